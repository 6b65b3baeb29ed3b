package moves

import (
	"context"
	"fmt"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/move"
	"github.com/covey-mail/covey/node/rebalance"
	"github.com/covey-mail/covey/storage"
)

func (s *Service) rebalancer() *rebalance.Service {
	return rebalance.New(rebalance.Config{
		Directory: s.cfg.Directory,
		Survey:    s.surveyAccounts,
		Logger:    s.cfg.Logger,
		Leads:     s.cfg.LeadsDirectory,
		Move: func(ctx context.Context, m rebalance.Move, rate int64, copied func(int64)) error {
			return s.Mover().Move(ctx, move.Request{
				Account:  m.ID,
				To:       m.To,
				Rate:     rate,
				Progress: func(p move.Progress) { copied(p.Bytes) },
			})
		},
	})
}

// RunRebalances does this node's share of every rebalance, until ctx ends.
func (s *Service) RunRebalances(ctx context.Context) { s.rebalancer().Run(ctx) }

// StartRebalance starts to even out the shards, or changes the rate of the running rebalance. The
// cluster continues without the caller, and after the failure of any node.
func (s *Service) StartRebalance(ctx context.Context, r admin.RebalanceRequest) (admin.Rebalance, error) {
	if err := s.checkRebalance(ctx); err != nil {
		return admin.Rebalance{}, err
	}
	return s.rebalancer().Start(ctx, r)
}

// StopRebalance stops the running rebalance, if there is one.
func (s *Service) StopRebalance(ctx context.Context, _ admin.Empty) (admin.Rebalance, error) {
	if err := s.cfg.CatchUp(ctx); err != nil {
		return admin.Rebalance{}, err
	}
	return s.rebalancer().Stop(ctx)
}

// RebalanceStatus describes the running or the latest rebalance. It reads only local memory.
func (s *Service) RebalanceStatus(context.Context) admin.Rebalance { return s.rebalancer().Status() }

func (s *Service) checkRebalance(ctx context.Context) error {
	if err := s.cfg.CatchUp(ctx); err != nil {
		return err
	}
	if err := feature.AccountMoves.Require(s.cfg.Directory.Level()); err != nil {
		return err
	}
	if lost := s.cfg.Directory.LostShards(); len(lost) > 0 {
		return covey.Errorf(covey.Unavailable, "no replica of %s survived: see covey status", cluster.ShardList(lost))
	}
	return nil
}

// PlanRebalance returns the moves that a rebalance would make now.
func (s *Service) PlanRebalance(ctx context.Context, _ admin.Empty) (admin.PlannedMoves, error) {
	survey, err := s.surveyAccounts(ctx, func(covey.AccountID) bool { return false })
	if err != nil {
		return admin.PlannedMoves{}, err
	}
	moves := rebalance.Plan(survey)
	plan := admin.PlannedMoves{
		Planned: int64(len(moves)),
		Moves:   []admin.PlannedMove{},
		Partial: survey.Sampled() && len(moves) > 0,
	}
	for _, m := range moves {
		plan.PlannedBytes += m.Bytes
		if len(plan.Moves) == admin.MaxListedMoves {
			continue
		}
		if a, err := s.cfg.Directory.ByID(ctx, m.ID); err == nil { // it may just have been removed
			plan.Moves = append(plan.Moves, admin.PlannedMove{
				Address: a.Address.String(),
				From:    m.Shard,
				To:      m.To,
				Bytes:   m.Bytes,
			})
		}
	}
	describe := func(l rebalance.Load) admin.ShardLoad {
		return admin.ShardLoad{Accounts: l.Accounts, Bytes: l.Bytes, Traffic: int64(math.Round(l.Traffic))}
	}
	for i, after := range survey.After(moves) {
		plan.Shards = append(plan.Shards, admin.ShardChange{
			ID:     covey.ShardID(i + 1),
			Before: describe(survey.Loads[i]),
			After:  describe(after),
		})
	}
	return plan, nil
}

// surveyAccounts implements rebalance.Config.Survey. It fails if a shard with accounts is unavailable,
// because that shard would look empty.
func (s *Service) surveyAccounts(ctx context.Context, pinned func(covey.AccountID) bool) (*rebalance.Survey, error) {
	const pageSize = 2000
	if err := s.checkRebalance(ctx); err != nil {
		return nil, err
	}
	if growing := s.cfg.Member.Growing(); growing != "" {
		return nil, covey.Errorf(covey.Unavailable, "%s", growing)
	}
	survey := rebalance.NewSurvey(int(s.cfg.Directory.Shards()))
	for page := (directory.Page{Limit: pageSize}); ; {
		accounts, err := s.cfg.Directory.Accounts(page)
		if err != nil || len(accounts) == 0 {
			return survey, err
		}
		loads, err := s.accountLoads(ctx, accounts)
		if err != nil {
			return nil, err
		}
		for i, a := range accounts {
			survey.Add(rebalance.Account{
				ID:      a.ID,
				Shard:   a.Shard,
				Bytes:   loads[i].bytes,
				Traffic: loads[i].perDay(time.Since(a.Created)),
				Pinned:  a.Migrating || pinned(a.ID),
			})
		}
		page.After = accounts[len(accounts)-1].Address
	}
}

// An accountLoad is what a shard knows about the load of an account.
type accountLoad struct {
	bytes   int64
	changes int64 // deliveries, flag changes and expunges since the account was created
}

// perDay returns the account's traffic. An average over its whole life needs no counters beyond the
// MODSEQs, which move with the account, and is steady enough that one busy day causes no moves.
func (l accountLoad) perDay(age time.Duration) float64 {
	const minDays = 7
	return float64(l.changes) / max(age.Hours()/24, minDays)
}

// accountLoads queries the leaders of the accounts' shards.
func (s *Service) accountLoads(ctx context.Context, accounts []directory.Account) ([]accountLoad, error) {
	const timeout, maxCalls = 30 * time.Second, 16
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	byLeader := make(map[covey.NodeID][]int) // indexes into accounts
	for i, a := range accounts {
		leader, err := s.cfg.Table.Leader(ctx, a.Shard)
		if err != nil {
			return nil, err
		}
		byLeader[leader] = append(byLeader[leader], i)
	}
	loads := make([]accountLoad, len(accounts))
	var calls errgroup.Group
	calls.SetLimit(maxCalls)
	for leader, indexes := range byLeader {
		req := wire.AppendUint(nil, uint64(len(indexes)))
		for _, i := range indexes {
			req = wire.AppendUint(wire.AppendUint(req, uint64(accounts[i].Shard)), uint64(accounts[i].ID))
		}
		calls.Go(func() error {
			reply, err := s.callLoads(ctx, leader, req)
			if err != nil {
				return fmt.Errorf("measure the accounts on node %s: %w", leader, err)
			}
			r := wire.NewReader(reply)
			for _, i := range indexes {
				loads[i] = accountLoad{bytes: max(r.Int(), 0), changes: max(r.Int(), 0)}
			}
			return r.End()
		})
	}
	return loads, calls.Wait()
}

func (s *Service) callLoads(ctx context.Context, node covey.NodeID, req []byte) ([]byte, error) {
	if node == s.cfg.Self {
		return s.serveLoads(ctx, node, req)
	}
	return s.cfg.Links.Call(ctx, node, cluster.MethodLoads, req)
}

// serveLoads handles the request that accountLoads sends.
func (s *Service) serveLoads(_ context.Context, _ covey.NodeID, req []byte) (reply []byte, err error) {
	r := wire.NewReader(req)
	count := r.Count(2)
	if count > directory.MaxPage {
		r.Fail("number of accounts")
	}
	for range count {
		shard := covey.ShardID(r.Uint())
		account := covey.AccountID(r.Uint())
		if r.Err() != nil {
			break
		}
		state, err := s.cfg.Shards.Local(shard)
		if err != nil {
			return nil, err
		}
		mailboxes, err := state.Mailboxes(account)
		if err != nil {
			return nil, err
		}
		collections, err := storage.Collections(state, account)
		if err != nil {
			return nil, err
		}
		var load accountLoad
		for _, box := range append(mailboxes, collections...) {
			load.bytes += box.Bytes
			load.changes += max(int64(box.HighestModSeq)-1, 0) // a new mailbox has 1
		}
		reply = wire.AppendInt(wire.AppendInt(reply, load.bytes), load.changes)
	}
	return reply, r.End()
}
