package quotawarn

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/quota"
)

// maxVerified is how many matching accounts List looks up, if only their number is needed. The others
// are counted even if they have been removed, so that covey status stays cheap.
const maxVerified = 1000

// List returns the nearly full accounts in the shards that this node leads, fullest first. The request
// must have a limit, and its domains must be in the directory's form.
func (s *Service) List(ctx context.Context, req admin.NearlyFullRequest) (admin.NearlyFull, error) {
	s.mu.Lock()
	near := slices.Collect(maps.Values(s.near))
	s.mu.Unlock()
	led := s.cfg.Led()
	scanning := slices.ContainsFunc(led, func(id covey.ShardID) bool { return !s.cfg.Scanned(id) })
	list := admin.NearlyFull{Incomplete: scanning || len(near) >= maxAccounts}
	near = slices.DeleteFunc(near, func(u quota.Usage) bool {
		return percent(u.Bytes, u.Quota) < firstThreshold || !slices.Contains(led, u.Shard)
	})
	slices.SortFunc(near, func(a, b quota.Usage) int {
		return cmp.Or(cmp.Compare(percent(b.Bytes, b.Quota), percent(a.Bytes, a.Quota)), cmp.Compare(a.Account, b.Account))
	})
	for i, u := range near {
		if req.Domains == nil && list.Total >= max(req.Limit, maxVerified) {
			list.Total += len(near) - i
			break
		}
		a, err := s.cfg.Directory.ByID(ctx, u.Account)
		if errors.Is(err, covey.NotFound) {
			continue
		}
		if err != nil {
			return admin.NearlyFull{}, err
		}
		p := percent(u.Bytes, a.Quota)
		selected := req.Domains == nil || slices.Contains(req.Domains, a.Address.Domain)
		if !selected || a.Shard != u.Shard || p < firstThreshold {
			continue
		}
		list.Total++
		if len(list.Accounts) < req.Limit {
			list.Accounts = append(list.Accounts, admin.QuotaUsage{Address: a.Address.String(), ID: a.ID, Bytes: u.Bytes, Quota: a.Quota, Percent: p})
		}
	}
	return list, nil
}
