package repair

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/replica"
)

// maxHandoverPause limits the time between attempts. A shard accepts no commands during one.
const maxHandoverPause = time.Minute

// A handover counts the attempts to transfer one group.
type handover struct {
	attempts int
	next     time.Time
}

// Unfit reports whether a node should leave the leadership of a shard to others. A damaged directory
// affects all its shards, because the leader serves their sessions. In a pair, only the operator moves
// leadership. Unfit does not block.
func (s *Service) Unfit(id covey.ShardID, node covey.NodeID) bool {
	if node == s.cfg.Self && s.cfg.Directory.Shards() == 0 { // it waits for a new copy
		return id != covey.DirectoryShard
	}
	affected := s.damaged(id, node) || s.damaged(covey.DirectoryShard, node)
	return affected && !s.cfg.Directory.Standbys().Paired()
}

// handOver gives up the leaderships that this node is unfit for, and reports whether it has begun a transfer.
func (s *Service) handOver(ctx context.Context) (begun bool) {
	for _, g := range s.cfg.Host.Status() {
		if g.Leader != s.cfg.Self || !s.Unfit(g.Group, s.cfg.Self) {
			delete(s.handovers, g.Group)
			continue
		}
		successors := slices.DeleteFunc(slices.Clone(g.Voters), func(node covey.NodeID) bool {
			return !keepsUp(g, node) || s.Unfit(g.Group, node)
		})
		h := s.handovers[g.Group]
		if len(successors) == 0 || time.Now().Before(h.next) {
			continue
		}
		if slices.ContainsFunc(g.Voters, s.runsOlderVersion) {
			s.stopIfSpared(ctx, g, len(successors))
			continue
		}
		to := successors[(int(g.Group)+h.attempts)%len(successors)]
		if err := s.cfg.Host.TransferLeader(ctx, g.Group, to); err != nil {
			continue // the next pass tries again
		}
		s.cfg.Logger.Info("a database is damaged; transferring shard leadership", "shard", uint32(g.Group), "to", to.String())
		h.attempts++
		h.next = time.Now().Add(min(time.Duration(h.attempts)*minBackoff, maxHandoverPause))
		s.handovers[g.Group] = h
		begun = true
	}
	return begun
}

func (s *Service) runsOlderVersion(node covey.NodeID) bool {
	m, _ := s.cfg.Directory.Node(node)
	return node != s.cfg.Self && !feature.ReplicaRepair.On(m.Level)
}

// stopIfSpared stops a leader whose reads fail, if the others have a quorum. An older version ignores
// reports, and would return a transferred leadership within seconds. The directory keeps running, because
// each node reads its own copy, whichever node leads.
func (s *Service) stopIfSpared(ctx context.Context, g replica.Status, others int) {
	e := s.cfg.Ledger.all()[g.Group]
	if g.Group != covey.DirectoryShard && e.inUse && others > len(g.Voters)/2 {
		_ = s.halt(ctx, g.Group) // the next pass tries again
	}
}
