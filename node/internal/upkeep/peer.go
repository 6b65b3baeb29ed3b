package upkeep

import (
	"context"
	"fmt"
	"time"

	"github.com/covey-mail/covey"
)

// stepTimeout limits each step whose time does not depend on the size of the database.
const stepTimeout = 5 * time.Second

// An action is what a request asks a replica to do. The values are part of the protocol.
type action string

const (
	actionShow     action = "show"     // only report a claim
	actionClaim    action = "claim"    // the caller wants to convert: report a claim, or fail if unhealthy
	actionCheck    action = "check"    // fail unless the invariants hold
	actionCompared action = "compared" // the caller has compared the contents
)

type request struct {
	Action action        `json:"action"`
	Shard  covey.ShardID `json:"shard"`
	From   covey.NodeID  `json:"from"`
}

type reply struct {
	Claimed     bool `json:"claimed,omitempty"`     // the replica is converting, or preparing to
	Checksummed bool `json:"checksummed,omitempty"` // only for actionClaim
}

func (s *Service) send(ctx context.Context, node covey.NodeID, a action, id covey.ShardID) (reply, error) {
	if !s.cfg.Connected(node) {
		return reply{}, errDown(node)
	}
	if a != actionCheck {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, stepTimeout)
		defer cancel()
	}
	r, err := s.call(ctx, node, request{Action: a, Shard: id, From: s.cfg.Self})
	if err != nil {
		return reply{}, covey.Errorf(covey.Unavailable, "node %s: %v", node, err)
	}
	return r, nil
}

func errDown(node covey.NodeID) error {
	return covey.Errorf(covey.Unavailable, "node %s is down", node)
}

func (s *Service) serve(ctx context.Context, req request) (reply, error) {
	switch req.Action {
	case actionShow:
		return reply{Claimed: s.Converter.Claimed(req.Shard)}, nil
	case actionClaim:
		return s.serveClaim(ctx, req)
	case actionCheck:
		return reply{}, s.serveCheck(ctx, req.Shard)
	case actionCompared:
		s.schedule.finish(taskID{req.Shard, comparison})
		return reply{}, nil
	}
	return reply{}, covey.Errorf(covey.Invalid, "unknown action %.32q", req.Action)
}

func (s *Service) serveClaim(ctx context.Context, req request) (reply, error) {
	if s.Converter.Claimed(req.Shard) {
		return reply{Claimed: true}, nil
	}
	if err := s.cfg.Ready(); err != nil {
		return reply{}, err
	}
	if err := s.catchUp(ctx, req.Shard); err != nil {
		return reply{}, err
	}
	s.Converter.claimants.Store(claimant{req.From, req.Shard}, time.Now())
	checksummed, err := s.cfg.Databases.Checksummed(req.Shard)
	return reply{Checksummed: checksummed}, err
}

// serveCheck catches up first, because a recent command may be what breaks the invariant.
func (s *Service) serveCheck(ctx context.Context, id covey.ShardID) error {
	if err := s.catchUp(ctx, id); err != nil {
		return err
	}
	found, err := s.cfg.Databases.CheckThrottled(ctx, id)
	if len(found) > 0 {
		return fmt.Errorf("its replica fails the check too: %w", found[0])
	}
	return err
}

// catchUp returns nil once this node has an undamaged and current replica.
func (s *Service) catchUp(ctx context.Context, id covey.ShardID) error {
	if s.cfg.Findings.Damaged(id) {
		return covey.Errorf(covey.Unavailable, "the replica is damaged")
	}
	if _, err := s.group(id); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	return s.cfg.Host.ReadIndex(ctx, id)
}
