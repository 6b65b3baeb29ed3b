package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
)

// pass takes the next step for each of this node's damaged replicas.
func (s *Service) pass(ctx context.Context) error {
	ledger := s.cfg.Ledger
	handingOver := s.handOver(ctx)
	s.noteProgress()
	var saveErr error
	if s.enabled() {
		saveErr = ledger.save(s.peerAddrs())
	}

	// A decision counts for a replica only if that had stopped before the report was sent.
	stopped := make(map[covey.ShardID]bool)
	for _, g := range s.cfg.Host.Status() {
		stopped[g.Group] = g.Fault != nil && ledger.all()[g.Group].halted
	}
	r := make(report)
	for id, e := range ledger.all() {
		if !e.damaged() {
			continue
		}
		obstacle := s.obstacle(id, e, saveErr)
		r[id] = obstacle == ""
		if obstacle != "" {
			ledger.explain(id, obstacle)
		}
	}
	if durable.IsFull(saveErr) { // status reports that, and the next pass or start saves the ledger
		saveErr = nil
	}
	if len(r) == 0 && !s.reported {
		return saveErr
	}
	s.reported = len(r) > 0
	replies := s.send(ctx, r)

	errs := []error{saveErr}
	for id, requested := range r {
		switch {
		case !requested:
		case !replies[id].Removed:
			ledger.explain(id, cmp.Or(replies[id].Waiting, noLeaderAdvice))
		case id == covey.DirectoryShard && handingOver: // the restart would leave those shards without a leader
		case !stopped[id]:
			errs = append(errs, s.halt(ctx, id))
		default:
			errs = append(errs, s.drop(ctx, id))
		}
	}
	return errors.Join(errs...)
}

// halt stops a damaged replica.
func (s *Service) halt(ctx context.Context, id covey.ShardID) error {
	ledger := s.cfg.Ledger
	e := ledger.all()[id]
	if !e.damaged() { // it has just passed a check
		return nil
	}
	if err := s.cfg.Host.Stop(ctx, id, damage.Mark(errors.New(e.Cause))); err != nil {
		return err
	}
	e.halted = true
	ledger.update(id, func(current *entry) { *current = e }) // a check that passes now comes too late
	ledger.kick()
	return nil
}

// drop gives up a stopped replica that is no longer a member of its shard.
func (s *Service) drop(ctx context.Context, id covey.ShardID) error {
	ledger := s.cfg.Ledger
	if err := ledger.advance(id, dropping); err != nil {
		return err
	}
	if id == covey.DirectoryShard {
		s.cfg.Restart()
		return nil
	}
	if err := s.cfg.Replicas.Reset(ctx, id); err != nil {
		return fmt.Errorf("drop the damaged replica of shard %d: %w", id, err)
	}
	s.cfg.Logger.Warn(droppedMessage, "shard", uint32(id))
	ledger.kick()
	return ledger.advance(id, copying)
}

const droppedMessage = "set a damaged database aside; fetching a new copy from the other replicas"

// noteProgress updates the entries whose replicas have a new copy, or are gone.
func (s *Service) noteProgress() {
	ledger := s.cfg.Ledger
	for id, e := range ledger.all() {
		if !e.damaged() && e.Stage != copying {
			continue
		}
		g, here := s.group(id)
		shouldVote := slices.Contains(s.cfg.Directory.Voters(id), s.cfg.Self)
		wanted := shouldVote || s.cfg.Directory.Standbys().Has(s.cfg.Self)
		hasRole := slices.Contains(g.Voters, s.cfg.Self) || !shouldVote && isMember(g, s.cfg.Self)
		switch {
		case !here && !wanted: // the shard has moved away
			ledger.update(id, func(e *entry) { *e = entry{Dropped: e.Dropped} })
		case e.Stage == dropping && here && len(g.Voters) == 0 && g.Fault == nil: // dropped before a crash
			ledger.move(id, dropping, copying)
		case e.Stage == copying && hasRole && !g.Receiving && g.Fault == nil:
			ledger.move(id, copying, repaired)
			s.cfg.Logger.Warn("repaired a damaged database with a copy from the other replicas", "shard", uint32(id), "cause", e.Cause)
		}
	}
}
