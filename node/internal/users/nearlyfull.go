package users

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/peers"
)

type nearlyFullMethod = peers.Method[admin.NearlyFullRequest, admin.NearlyFull]

const (
	longListMethod  = nearlyFullMethod(cluster.MethodNearlyFull)
	shortListMethod = nearlyFullMethod(cluster.MethodFullest) // opens no bulk connection

	nearlyFullTimeout = 5 * time.Second
)

// NearlyFull returns the fullest of the accounts that use at least 80% of their quota.
func (s *Service) NearlyFull(ctx context.Context, req admin.NearlyFullRequest) (admin.NearlyFull, error) {
	if err := feature.QuotaWarnings.Require(s.cfg.Directory.Level()); err != nil {
		return admin.NearlyFull{}, err
	}
	if req.Limit <= 0 || req.Limit > naming.PageSize {
		req.Limit = naming.PageSize
	}
	req.Domains = slices.Clone(req.Domains)
	for i, name := range req.Domains {
		if !s.cfg.Directory.Local(name) {
			return admin.NearlyFull{}, covey.Errorf(covey.NotFound, "unknown domain %s", name)
		}
		req.Domains[i] = s.cfg.Directory.DomainName(name)
	}
	ctx, cancel := context.WithTimeout(ctx, nearlyFullTimeout)
	defer cancel()
	return s.collectNearlyFull(ctx, longListMethod, req), nil
}

// AddQuotaStatus names the fullest accounts. They are not a problem of the cluster, so it adds no warning.
func (s *Service) AddQuotaStatus(ctx context.Context, status *admin.Status) {
	const shown = 5
	if !feature.QuotaWarnings.On(s.cfg.Directory.Level()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	if list := s.collectNearlyFull(ctx, shortListMethod, admin.NearlyFullRequest{Limit: shown}); list.Total > 0 {
		status.NearlyFull = &list
	}
}

// collectNearlyFull merges the lists of the shards' leaders.
func (s *Service) collectNearlyFull(ctx context.Context, method nearlyFullMethod, req admin.NearlyFullRequest) admin.NearlyFull {
	leaders := make(map[covey.NodeID]bool) // has 0 if a shard has no leader
	_, shards := s.cfg.Directory.Cluster()
	for i := range covey.ShardID(shards) {
		leader, _ := s.cfg.Table.Known(i + 1)
		leaders[leader] = true
	}
	parts, _ := peers.QueryAll(s.cfg.Peers, func(n directory.Node) (admin.NearlyFull, error) {
		switch {
		case leaders[n.ID] && n.ID == s.cfg.Self:
			return s.cfg.NearlyFull(ctx, req)
		case leaders[n.ID] && s.cfg.Links.Connected(n.ID):
			return method.Call(ctx, s.cfg.Peers, n.ID, req)
		}
		return admin.NearlyFull{}, peers.ErrSkipped
	})
	all := admin.NearlyFull{Accounts: []admin.QuotaUsage{}, Incomplete: len(parts) < len(leaders)}
	seen := make(map[covey.AccountID]bool)
	for _, part := range parts {
		all.Total += part.Total
		all.Incomplete = all.Incomplete || part.Incomplete
		for _, a := range part.Accounts {
			if seen[a.ID] { // its shard has just changed leaders
				all.Total--
				continue
			}
			seen[a.ID] = true
			all.Accounts = append(all.Accounts, a)
		}
	}
	slices.SortFunc(all.Accounts, func(a, b admin.QuotaUsage) int {
		return cmp.Or(cmp.Compare(b.Percent, a.Percent), cmp.Compare(a.ID, b.ID))
	})
	all.Accounts = all.Accounts[:min(len(all.Accounts), req.Limit)]
	return all
}
