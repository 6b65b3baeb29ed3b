package control

import (
	"context"
	"maps"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
)

// removals are the nodes that this node will remove when they are drained; see admin.NodeRequest.Finish.
type removals struct {
	added chan struct{} // wakes FinishRemovals

	mu     sync.Mutex // guards byNode
	byNode map[covey.NodeID]*pendingRemoval
}

// A pendingRemoval is a call to repeat. It keeps its caller, whose role is checked again.
type pendingRemoval struct {
	operation ops.Op[admin.NodeRequest, admin.NodeMove]
	request   admin.NodeRequest
	caller    Caller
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

func (r *removals) has(id covey.NodeID) bool { return r.all()[id] != nil }

// finishing adds support for admin.NodeRequest.Finish to RemoveNode or ReplaceNode.
func (s *Server) finishing(name ops.Op[admin.NodeRequest, admin.NodeMove], op Operation[admin.NodeRequest, admin.NodeMove]) Operation[admin.NodeRequest, admin.NodeMove] {
	return func(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
		if !r.Finish {
			return op(ctx, r)
		}
		m, err := s.peers.Member(ctx, r.Node)
		if err != nil {
			return admin.NodeMove{}, err
		}
		move, err := op(ctx, r)
		if err == nil && !move.Done {
			s.removals.add(m.ID, &pendingRemoval{name, admin.NodeRequest{Node: m.ID.String(), By: r.By}, CallerOf(ctx)})
		}
		return move, err
	}
}

// FinishRemovals completes the removals that were requested with Finish, until ctx ends.
func (s *Server) FinishRemovals(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.removals.added:
		}
		for len(s.removals.all()) > 0 && ctxtime.Sleep(ctx, moveInterval) {
			shards := s.allShards(ctx)
			for id, p := range s.removals.all() {
				if s.finishRemoval(ctx, id, p, shards) {
					s.removals.drop(id, p)
				}
			}
		}
	}
}

// finishRemoval removes a node if it is drained. It reports whether nothing is left to do.
func (s *Server) finishRemoval(ctx context.Context, id covey.NodeID, p *pendingRemoval, shards []admin.Shard) bool {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	if s.catchUp(ctx) != nil {
		return false
	}
	if m, _ := s.cfg.Directory.Node(id); m.State != directory.Draining {
		return true // the drain was undone, or someone else has removed the node
	}
	if !s.progressIn(id, shards).Done {
		return false
	}
	move, err := Run(WithCaller(ctx, p.caller), s, p.operation, p.request)
	if err != nil && !admin.Temporary(err) {
		s.log.Warn("cannot remove the drained node; remove it again", "drained", id.String(), "err", err)
		return true
	}
	return err == nil && move.Done
}
