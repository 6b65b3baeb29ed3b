package users

import (
	"context"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

// usage is an account's storage use.
type usage struct{ bytes, messages int64 }

// unknownUsage is reported for an account whose shard is unreachable.
var unknownUsage = usage{-1, -1}

// usages returns the usage of each account. It reads the local replica if there is one, and
// otherwise queries the shard's leader.
func (s *Service) usages(ctx context.Context, accounts []directory.Account) ([]usage, error) {
	used := make([]usage, len(accounts))
	remote := make(map[covey.NodeID][]int) // indexes into accounts, by leader
	for i, a := range accounts {
		used[i] = unknownUsage
		if r, ok := s.cfg.Replicas.Reader(a.Shard); ok {
			stored, err := r.Account(a.ID)
			if err != nil {
				return nil, err
			}
			used[i] = usage{stored.Bytes, stored.Messages}
		} else if leader, _ := s.cfg.Table.Known(a.Shard); leader != 0 && leader != s.cfg.Self {
			remote[leader] = append(remote[leader], i)
		}
	}
	if len(remote) == 0 {
		return used, nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	var wg sync.WaitGroup
	for leader, indexes := range remote {
		wg.Go(func() {
			s.fetchUsages(ctx, leader, accounts, indexes, used)
		})
	}
	wg.Wait()
	return used, nil
}

// fetchUsages queries a leader for the accounts at the given indexes, and stores each result at the
// same index of the used slice.
func (s *Service) fetchUsages(ctx context.Context, leader covey.NodeID, accounts []directory.Account, indexes []int, used []usage) {
	req := wire.AppendUint(nil, uint64(len(indexes)))
	for _, i := range indexes {
		req = wire.AppendUint(wire.AppendUint(req, uint64(accounts[i].Shard)), uint64(accounts[i].ID))
	}
	b, err := s.cfg.Links.Call(ctx, leader, cluster.MethodAccounts, req)
	if err != nil {
		return // their usage stays unknown
	}
	r := wire.NewReader(b)
	got := make([]usage, len(indexes))
	for i := range got {
		got[i] = usage{r.Int(), r.Int()}
	}
	if r.End() != nil {
		return
	}
	for k, i := range indexes {
		used[i] = got[k]
	}
}

// maxUsageAccounts limits the accounts in one request. A page of accounts never exceeds it.
const maxUsageAccounts = directory.MaxPage

// serveAccounts handles the request that fetchUsages sends.
func (s *Service) serveAccounts(_ context.Context, _ covey.NodeID, req []byte) ([]byte, error) {
	r := wire.NewReader(req)
	count := r.Count(2)
	if count > maxUsageAccounts {
		r.Fail("number of accounts")
	}
	var reply []byte
	for range count {
		shard := r.Uint()
		account := covey.AccountID(r.Uint())
		if r.Err() != nil {
			break
		}
		used := unknownUsage
		if state, ok := s.cfg.Replicas.Reader(covey.ShardID(shard)); ok && shard == uint64(covey.ShardID(shard)) {
			if stored, err := state.Account(account); err == nil {
				used = usage{stored.Bytes, stored.Messages}
			}
		}
		reply = wire.AppendInt(wire.AppendInt(reply, used.bytes), used.messages)
	}
	return reply, r.End()
}
