package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

// checkTimeout limits a voter's check, which reads all mail of the shard.
const checkTimeout = 24 * time.Hour

// KeptOut reports whether a node must not be added to a shard, because it has yet to drop its damaged replica.
func (s *Service) KeptOut(id covey.ShardID, node covey.NodeID) bool {
	if !s.reports.of(node)[id] {
		return false
	}
	g, _ := s.group(id)
	return !isMember(g, node)
}

// decide answers a request to remove a node from a group that this node leads.
func (s *Service) decide(ctx context.Context, g replica.Status, node covey.NodeID) decision {
	if !isMember(g, node) {
		if err := s.confirmRemoved(ctx, g.Group, node); err != nil {
			return decision{Waiting: err.Error()}
		}
		return decision{Removed: true}
	}
	if err := s.situation(g).allowsRemoval(node); err != nil {
		return decision{Waiting: err.Error()}
	}
	queued, lastErr := s.removals.request(g.Group, node)
	if queued {
		s.cfg.Ledger.kick()
	}
	if lastErr != nil {
		return decision{Waiting: lastErr.Error()}
	}
	return decision{Waiting: "the repair starts when the other replicas have passed a check"}
}

// confirmRemoved returns nil if a node may delete its replica.
func (s *Service) confirmRemoved(ctx context.Context, id covey.ShardID, node covey.NodeID) error {
	if err := s.cfg.Host.ReadIndex(ctx, id); err != nil {
		return fmt.Errorf("the repair waits for a quorum: %w", err)
	}
	g, _ := s.group(id)
	if g.Leader != s.cfg.Self || g.Joint || isMember(g, node) {
		return errChanging
	}
	if s.cfg.Ledger.Damaged(id) {
		return errAlsoDamaged(s.cfg.Self)
	}
	// The last entries before the removal may have been committed by this node and the damaged one alone.
	current := 1
	var silent covey.NodeID
	for _, voter := range without(g.Voters, s.cfg.Self) {
		if keepsUp(g, voter) && s.catchUp(ctx, id, voter) == nil {
			current++
		} else {
			silent = voter
		}
	}
	if current <= len(g.Voters)/2 {
		return errSilent(silent)
	}
	return nil
}

func (s *Service) catchUp(ctx context.Context, id covey.ShardID, node covey.NodeID) error {
	_, err := s.cfg.Links.Call(ctx, node, cluster.MethodCatchUp, wire.AppendUint(nil, uint64(id)))
	return err
}

func (s *Service) situation(g replica.Status) situation {
	roles := s.cfg.Directory.Standbys()
	return situation{
		group:     g,
		wanted:    s.cfg.Directory.Voters(g.Group),
		switching: roles.Pair.Switching,
		damaged:   func(node covey.NodeID) bool { return s.damaged(g.Group, node) },
	}
}

// remove checks the other voters of a shard, and then removes a node from it.
func (s *Service) remove(ctx context.Context, id covey.ShardID, node covey.NodeID) error {
	before, _ := s.group(id)
	if err := s.checkVoters(ctx, id, without(before.Voters, node)); err != nil {
		return err
	}
	g, _ := s.group(id)
	unchanged := g.Term == before.Term && slices.Equal(g.Voters, before.Voters)
	if !unchanged || !s.reports.of(node)[id] {
		return errChanging
	}
	if err := s.situation(g).allowsRemoval(node); err != nil {
		return err
	}
	changes := []replica.MemberChange{{Node: node, Role: replica.Removed}}
	if err := s.cfg.Host.ProbeVoters(ctx, id, changes); err != nil {
		return err
	}
	s.cfg.Logger.Warn("removing a damaged replica, so that it gets a new copy", "shard", uint32(id), "from", node.String())
	return s.cfg.Host.ChangeMembers(ctx, id, changes)
}

func (s *Service) checkVoters(ctx context.Context, id covey.ShardID, voters []covey.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	checks, ctx := errgroup.WithContext(ctx)
	for _, voter := range voters {
		checks.Go(func() (err error) {
			if voter == s.cfg.Self {
				err = s.check(ctx, id)
			} else {
				_, err = s.cfg.Links.Poll(ctx, voter, cluster.MethodSound, wire.AppendUint(nil, uint64(id)))
			}
			if err != nil {
				return fmt.Errorf("the repair waits, because the replica on node %s has not passed its check (%w); run `covey check` there", voter, err)
			}
			return nil
		})
	}
	return checks.Wait()
}

func (s *Service) serveCheck(ctx context.Context, _ covey.NodeID, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	id := covey.ShardID(r.Uint())
	if err := r.End(); err != nil {
		return nil, err
	}
	return nil, s.check(ctx, id)
}

// check returns nil if this node's replica of a shard is current and sound.
func (s *Service) check(ctx context.Context, id covey.ShardID) error {
	if id != covey.DirectoryShard { // it is small, and a whole node waits for it
		select {
		case s.checking <- struct{}{}:
			defer func() { <-s.checking }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := s.cfg.Host.ReadIndex(ctx, id); err != nil {
		return err
	}
	if err := s.cfg.Check(ctx, id); err != nil {
		return err
	}
	if s.cfg.Ledger.Damaged(id) {
		return errors.New("it is damaged")
	}
	return nil
}
