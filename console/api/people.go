package api

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type listAccountsInput struct {
	Prefix  string `query:"prefix" maxLength:"400" doc:"The start of the local part, optionally followed by @ and a domain or its start. @example.org selects a domain."`
	Search  string `query:"search" maxLength:"400" doc:"Words of the name or address, ignoring case and accents. Implies details."`
	Details bool   `query:"details" doc:"Include the name, two_factor and last_login_at."`
	Paging
}

func (s *Server) listAccounts(ctx context.Context, in *listAccountsInput) (*response[page[account]], error) {
	switch {
	case in.Search == "" && !in.Details:
		return search(ctx, s, ops.UserList, &searchInput{in.Prefix, in.Paging}, func(u admin.User) (account, string) { return accountOf(u), u.Address })
	case in.Prefix != "":
		return nil, fail(covey.Invalid, "prefix cannot be combined with search or details: add it to the search text")
	}
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	found, err := call(ctx, s, ops.UserSearch, admin.SearchRequest{Text: in.Search, After: pos.Key, Limit: in.Limit, Logins: true})
	result := page[account]{Items: convert(found.Users, func(u admin.UserMatch) account {
		a := accountOf(u.User)
		a.LastLoginAt = u.LastLogin
		return a
	})}
	if found.Next != "" {
		result.NextCursor = position{Key: found.Next}.cursor()
	}
	if found.Stopped {
		result.Notes = append(result.Notes, "The search stopped early, because there are too many accounts. Continue it with next_cursor.")
	}
	if result.Incomplete = found.LoginsIncomplete; result.Incomplete {
		result.Notes = append(result.Notes, "A node did not respond, so last_login_at may be missing or too early.")
	}
	return respond(result, err)
}

type bulkChange struct {
	Action     string   `json:"action" enum:"disable,enable,logout,quota,remove"`
	Addresses  []string `json:"addresses" minItems:"1" maxItems:"100"`
	QuotaBytes *int64   `json:"quota_bytes,omitempty" minimum:"-1" doc:"For the quota action. 0 means no limit, and -1 the cluster's setting."`
}

type bulkResult struct {
	Items  []bulkOutcome `json:"items" nullable:"false" doc:"One for each address, in the same order."`
	Failed int           `json:"failed"`
}

type bulkOutcome struct {
	Address string `json:"address"`
	OK      bool   `json:"ok"`
	Error   string `json:"error,omitempty"`
	Warning string `json:"warning,omitempty" doc:"The change was made, but something is left to do."`
}

func (s *Server) changeAccounts(ctx context.Context, in *struct{ Body bulkChange }) (*response[bulkResult], error) {
	outcomes, err := call(ctx, s, ops.UserBulk, admin.BulkRequest{
		Action: admin.BulkAction(in.Body.Action), Quota: in.Body.QuotaBytes,
		Accounts: convert(in.Body.Addresses, func(address string) admin.BulkAccount { return admin.BulkAccount{Address: address} }),
	})
	var result bulkResult
	for _, o := range outcomes {
		if result.Items = append(result.Items, bulkOutcome(o)); !o.OK {
			result.Failed++
		}
	}
	return respond(result, err)
}
