package api

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addQuota() {
	handle(s, route{pattern: "GET /nearly-full-accounts", id: "list_nearly_full_accounts", summary: "List the accounts that use at least 80% of their quota, up to the fullest 1,000", needs: admin.UserNearlyFull}, s.listNearlyFull)
}

type quotaUsage struct {
	Address string          `json:"address"`
	ID      covey.AccountID `json:"id"`
	Bytes   int64           `json:"used_bytes"`
	Quota   int64           `json:"quota_bytes"`
	Percent int             `json:"percent" doc:"Rounded down. It can exceed 100."`
}

type nearlyFullInput struct {
	Paging
	Domain string `query:"domain" maxLength:"255" doc:"Only the accounts of this domain."`
}

func (s *Server) listNearlyFull(ctx context.Context, in *nearlyFullInput) (*response[page[quotaUsage]], error) {
	var req admin.NearlyFullRequest
	if in.Domain != "" {
		req.Domains = []string{in.Domain}
	}
	list, err := call(ctx, s, ops.UserNearlyFull, req)
	if err != nil {
		return nil, err
	}
	items := convert(list.Accounts, func(u admin.QuotaUsage) quotaUsage { return quotaUsage(u) })
	resp, err := pageOf(items, in.Paging, func(u quotaUsage) string { return u.Address })
	if err != nil {
		return nil, err
	}
	resp.Body.Incomplete = list.Incomplete || list.Total > len(items)
	return resp, nil
}
