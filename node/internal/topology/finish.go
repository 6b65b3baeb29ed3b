package topology

import (
	"context"
	"maps"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/admin"
)

// removals are the nodes that this node will remove when they are drained; see admin.NodeRequest.Finish.
type removals struct {
	added chan struct{} // wakes FinishRemovals

	mu     sync.Mutex // guards byNode
	byNode map[covey.NodeID]*pendingRemoval
}

// A MoveFunc is DrainNode, RemoveNode or ReplaceNode, called directly or on behalf of an admin.
type MoveFunc = func(context.Context, admin.NodeRequest) (admin.NodeMove, error)

// A pendingRemoval is a call to repeat.
type pendingRemoval struct {
	repeat  MoveFunc
	request admin.NodeRequest
}

func (r *removals) add(id covey.NodeID, p *pendingRemoval) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode == nil {
		r.byNode = make(map[covey.NodeID]*pendingRemoval)
	}
	r.byNode[id] = p
	select {
	case r.added <- struct{}{}:
	default:
	}
}

// drop forgets p, unless a newer request has replaced it.
func (r *removals) drop(id covey.NodeID, p *pendingRemoval) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byNode[id] == p {
		delete(r.byNode, id)
	}
}

func (r *removals) all() map[covey.NodeID]*pendingRemoval {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.byNode)
}

// Removing reports whether this node will remove a node once it is drained.
func (s *Service) Removing(id covey.NodeID) bool { return s.removals.all()[id] != nil }

// StartRemoval calls op. If r.Finish is set and the move is not done, FinishRemovals calls repeat
// once the node is drained.
func (s *Service) StartRemoval(ctx context.Context, r admin.NodeRequest, op, repeat MoveFunc) (admin.NodeMove, error) {
	if !r.Finish {
		return op(ctx, r)
	}
	m, err := s.cfg.Peers.Member(ctx, r.Node)
	if err != nil {
		return admin.NodeMove{}, err
	}
	move, err := op(ctx, r)
	if err == nil && !move.Done {
		s.removals.add(m.ID, &pendingRemoval{repeat, admin.NodeRequest{Node: m.ID.String(), By: r.By}})
	}
	return move, err
}

// FinishRemovals completes the removals that were requested with Finish, until ctx ends.
func (s *Service) FinishRemovals(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.removals.added:
		}
		for len(s.removals.all()) > 0 && ctxtime.Sleep(ctx, moveInterval) {
			job.Do(ctx, func() {
				shards := s.cfg.View.All(ctx)
				for id, p := range s.removals.all() {
					if s.finishRemoval(ctx, id, p, shards) {
						s.removals.drop(id, p)
					}
				}
			})
		}
	}
}

// finishRemoval removes a node if it is drained. It reports whether nothing is left to do.
func (s *Service) finishRemoval(ctx context.Context, id covey.NodeID, p *pendingRemoval, shards []admin.Shard) bool {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	if s.cfg.CatchUp(ctx) != nil {
		return false
	}
	if m, _ := s.cfg.Directory.Node(id); m.State != directory.Draining {
		return true // the drain was undone, or someone else has removed the node
	}
	if !s.ProgressIn(id, shards).Done {
		return false
	}
	move, err := p.repeat(ctx, p.request)
	if err != nil && !admin.Temporary(err) {
		job.Fail(ctx, err)
		s.cfg.Logger.Warn("cannot remove the drained node; remove it again", "drained", id.String(), "err", err)
		return true
	}
	return err == nil && move.Done
}
