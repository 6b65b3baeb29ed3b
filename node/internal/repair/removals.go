package repair

import (
	"context"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

// Bounds of the backoff after a failed removal. Each attempt may read all mail of the shard.
const (
	minBackoff = 2 * time.Second
	maxBackoff = time.Hour
)

// removals allows one removal per shard at a time. The zero value is ready to use.
type removals struct {
	mu      sync.Mutex
	byShard map[covey.ShardID]removal
}

type removal struct {
	node    covey.NodeID // 0 between attempts
	started bool

	err     error // of the last attempt
	backoff time.Duration
	retryAt time.Time
}

// request queues a removal, unless one is in progress or has just failed.
func (r *removals) request(id covey.ShardID, node covey.NodeID) (queued bool, lastErr error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	current := r.byShard[id]
	if current.node != 0 {
		return false, nil
	}
	if time.Now().Before(current.retryAt) {
		return false, current.err
	}
	if r.byShard == nil {
		r.byShard = make(map[covey.ShardID]removal)
	}
	r.byShard[id] = removal{node: node, backoff: current.backoff}
	return true, current.err
}

// start returns the queued removals. The caller must finish each.
func (r *removals) start() map[covey.ShardID]covey.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	queued := make(map[covey.ShardID]covey.NodeID)
	for id, current := range r.byShard {
		if current.node != 0 && !current.started {
			current.started = true
			r.byShard[id] = current
			queued[id] = current.node
		}
	}
	return queued
}

func (r *removals) finish(id covey.ShardID, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.byShard, id)
		return
	}
	backoff := min(max(2*r.byShard[id].backoff, minBackoff), maxBackoff)
	r.byShard[id] = removal{err: err, backoff: backoff, retryAt: time.Now().Add(backoff)}
}

func (s *Service) startRemovals(ctx context.Context, running *sync.WaitGroup) {
	for id, node := range s.removals.start() {
		running.Go(func() {
			err := s.remove(ctx, id, node)
			if err != nil && ctx.Err() == nil {
				s.cfg.Logger.Warn("cannot remove a damaged replica yet", "shard", uint32(id), "from", node.String(), "err", err)
			}
			s.removals.finish(id, err)
		})
	}
}
