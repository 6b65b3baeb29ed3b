package replica

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey"
)

// Stop stops a group on this node, as a failed command would, and Status reports the reason. When Stop
// returns nil, the replica handles no further message. It stays stopped until Remove or a restart.
func (h *Host) Stop(ctx context.Context, id covey.ShardID, reason error) error {
	g, err := h.group(id)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	stop := func(l *loop) {
		g.fail(reason)
		l.retire(g)
		done <- nil
	}
	if !h.events.put(call{g, done, stop}) {
		return g.reject(rejectedStopping, "stopping")
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return covey.Errorf(covey.Unknown, "stop shard %d: %w", id, ctx.Err())
	}
}

// AddStopped adds a group whose state machine cannot be opened. It never runs, but Status describes it
// from its log, and Remove can remove it.
func (h *Host) AddStopped(id covey.ShardID, reason error) error {
	return h.addWith(id, nil, func(g *group) error {
		if err := g.force(); err != nil {
			return err
		}
		hs, cs, err := g.log.InitialState()
		if err != nil {
			return fmt.Errorf("read the log: %w", err)
		}
		g.conf = cs
		g.term = hs.GetTerm()
		g.vote = hs.GetVote()
		g.committed = hs.GetCommit()
		g.dead = true
		g.err = reason
		g.publishMembers()
		g.publish()
		h.metrics.stopped.Inc()
		return nil
	})
}
