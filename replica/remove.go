package replica

import (
	"context"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// A removal is a request to remove a group from this node.
type removal struct {
	group *group
	done  chan error // buffered
}

// Remove removes a group from this node. Waiting callers get Unavailable or Unknown, and the state
// machine is closed without a checkpoint. The log keeps only the group's term, vote and last
// position, so that the group can be added again safely (see group.blank). When Remove returns nil,
// the removal is durable and Add may be called again. The caller deletes the state machine's files.
//
// The caller must ensure that the group has already removed this node from its membership. A voter
// that discards its log can cause the loss of acknowledged entries.
//
// Errors:
//   - Invalid: this node is the leader. Call TransferLeader first.
//   - InUse: a removal is already in progress.
//   - Unavailable: the host is stopping.
//   - Unknown: ctx ended or the host stopped. The group is gone, or will be after another call.
func (h *Host) Remove(ctx context.Context, id covey.ShardID) error {
	g, err := h.group(id)
	if err != nil {
		return err
	}
	r := &removal{group: g, done: make(chan error, 1)}
	if !h.events.put(r) {
		return g.reject(rejectedStopping, "stopping")
	}
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return covey.Errorf(covey.Unknown, "remove shard %d: %w", id, ctx.Err())
	}
}

func (r *removal) handle(l *loop) {
	g := r.group
	switch {
	case g.removal != nil:
		r.done <- covey.Errorf(covey.InUse, "shard %d is being removed", g.id)
		return
	case l.drainDeadline != 0:
		r.done <- g.reject(rejectedStopping, "stopping")
		return
	case g.isLeader:
		r.done <- covey.Errorf(covey.Invalid, "shard %d: this node is the leader; transfer leadership first", g.id)
		return
	}
	last, err := g.lastEntry()
	if err != nil {
		r.done <- err
		return
	}
	if last.index < g.lastCommitted.index {
		// A snapshot is about to be logged, and the log would reject an older position after it.
		last = g.lastCommitted
	}
	g.removal = r
	g.halt(covey.Errorf(covey.NotFound, "shard %d was removed from this node", g.id))
	l.retire(g)
	// The removal record replaces any pending hard state.
	l.hard = slices.DeleteFunc(l.hard, func(h *group) bool { return h == g })
	g.hardMarked = false
	l.pending.records.Leave(g.id, &raftpb.HardState{Term: new(g.term), Vote: new(g.vote)}, last.index, last.term)
	l.pending.sync = true
	g.heldTasks++
	l.pending.tasks = append(l.pending.tasks, heldTask{g, task{leave: true}})
	g.logger.Info("removing replica from this node")
}

func (r *removal) drop(*loop) { r.done <- r.group.reject(rejectedStopping, "stopping") }

// leave closes the state machine once the removal is in the log. It is the applier's last task.
func (g *group) leave() {
	g.fetchDone.Wait()                       // the fetch has been cancelled
	if err := g.closeMachine(); err != nil { // the removal is durable, and the state is of no further use
		g.logger.Warn("close the state of a removed replica", "error", err)
	}
	g.tasks.close()
	g.h.events.put(groupRemoved{g})
}

// groupRemoved notifies the loop that a removal is complete.
type groupRemoved struct{ group *group }

func (e groupRemoved) handle(l *loop) {
	l.groups = slices.DeleteFunc(l.groups, func(g *group) bool { return g == e.group })
	h := l.h
	h.mu.Lock()
	delete(h.groups, e.group.id)
	h.order = slices.DeleteFunc(h.order, func(g *group) bool { return g == e.group })
	h.mu.Unlock()
	e.group.removal.done <- nil
}

func (e groupRemoved) drop(l *loop) { e.handle(l) }

// removalResult returns the result of a Remove that was interrupted by shutdown. The state machine
// is closed only after the removal is in the log.
func (g *group) removalResult() error {
	if g.closed {
		return nil
	}
	return covey.Errorf(covey.Unknown, "shard %d: stopped before it was removed", g.id)
}
