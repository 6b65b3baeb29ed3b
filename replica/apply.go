package replica

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/storage/seglog"
)

// A task is one job for the applier, the goroutine that owns a group's state machine. It holds
// either committed entries or one of the other requests.
type task struct {
	entries    []*raftpb.Entry
	responses  []*raftpb.Message // for the core, after the entries are applied
	checkpoint func(error)       // request to run a checkpoint; called with the result
	confIndex  uint64            // index of the membership: set by entries, or required of a snapshot
	conf       *raftpb.ConfState // the new membership, if entries changed it
	offer      bool              // open a snapshot for followers
	close      *offer            // close this snapshot
	install    *installation
	leave      bool // the group was removed; always the last task
}

// applied notifies the loop that entries have been applied.
type applied struct {
	group     *group
	responses []*raftpb.Message
}

func (applied) drop(*loop) {}

func (a applied) handle(l *loop) {
	for _, m := range a.responses {
		l.step(a.group, m)
	}
	a.group.changeApplied()
	l.elect(a.group)
}

// queueApply queues committed entries for the state machine. The core limits the bytes in flight.
// Entries that follow a membership change wait until that membership is on disk. Otherwise the
// state could get ahead of the stored membership, and the change would be repeated after a restart.
func (l *loop) queueApply(g *group, m *raftpb.Message) {
	w := task{entries: m.GetEntries(), responses: m.GetResponses()}
	last := w.entries[len(w.entries)-1]
	g.setLastCommitted(position{last.GetIndex(), last.GetTerm()})
	changed := false
	for _, e := range w.entries {
		if e.GetType() != raftpb.EntryNormal {
			l.applyChange(g, e)
			changed = true
		}
	}
	if changed {
		w.conf, w.confIndex = g.conf, g.confIndex
	}
	l.h.metrics.applyQueue.Add(float64(len(w.entries)))
	if changed || g.heldTasks > 0 {
		g.heldTasks++
		l.pending.tasks = append(l.pending.tasks, heldTask{g, w})
		return
	}
	g.tasks.put(w)
}

// applyLoop is the applier: it runs the group's tasks until the queue is closed.
func (g *group) applyLoop() {
	var items []task
	for {
		var open bool
		items, open = g.tasks.drain(items)
		for _, w := range items {
			g.runTask(w)
		}
		if len(items) > 0 {
			continue
		}
		if !open {
			return
		}
		<-g.tasks.wake
	}
}

func (g *group) runTask(w task) {
	g.h.metrics.applyQueue.Sub(float64(len(w.entries)))
	switch {
	case w.leave:
		g.leave()
		return
	case w.close != nil:
		g.closeSnapshot(w.close)
		return
	}
	if err := g.stopReason(); err != nil {
		if w.checkpoint != nil {
			w.checkpoint(covey.Errorf(covey.Unavailable, "shard %d has stopped: %w", g.id, err))
		}
		g.abortTask(w, err)
		return
	}
	switch {
	case w.checkpoint != nil:
		w.checkpoint(g.checkpoint())
	case w.offer:
		g.offer(w.confIndex)
	case w.install != nil:
		if err := g.install(w.install); err == nil {
			g.h.events.put(installed{g})
		} else if !errors.Is(err, errStopping) {
			g.fail(err)
		}
	default:
		if err := g.apply(w.entries); err != nil {
			g.fail(err)
			return
		}
		if w.conf != nil {
			g.applyConf, g.applyConfIndex = w.conf, w.confIndex
		}
		g.h.events.put(applied{g, w.responses})
	}
}

// abortTask releases the resources of a task whose group has stopped.
func (g *group) abortTask(w task, reason error) {
	switch {
	case w.offer:
		g.h.offers.open.Add(-1)
		g.h.events.put(opened{g, nil, reason})
	case w.install != nil:
		if err := w.install.restorer.Abort(); err != nil {
			g.logger.Warn("abort snapshot", "error", err)
		}
	}
}

// apply applies committed entries and returns the results to waiting proposers. The group's mutex
// is not held while the state machine runs.
func (g *group) apply(entries []*raftpb.Entry) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = panicError(g.id, fmt.Sprintf("apply entries %d to %d", entries[0].GetIndex(), entries[len(entries)-1].GetIndex()), v)
		}
	}()
	began := time.Now()
	commands, nonces, err := g.commands(entries)
	if err != nil {
		return err
	}
	skipped := 0
	results, err := g.run(commands)
	if errors.Is(err, covey.DiskFull) {
		results, skipped, err = g.recoverFromDiskFull(err, commands)
	}
	if err != nil {
		return err
	}
	if len(results) != len(commands)-skipped {
		return covey.Errorf(covey.Internal, "%d commands gave %d results", len(commands)-skipped, len(results))
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, nonce := range nonces {
		switch p := g.waiting[nonce]; {
		case p == nil || nonce == 0:
		case i < skipped:
			g.finishLocked(p, nil, covey.Errorf(covey.Unknown, "shard %d: the result was lost because the disk is full", g.id))
		default:
			g.finishLocked(p, results[i-skipped], nil)
		}
	}
	last := entries[len(entries)-1]
	g.appliedLocked(last.GetIndex(), last.GetTerm())
	g.wakeReadersLocked()
	g.h.metrics.applySeconds.Observe(time.Since(began).Seconds())
	return nil
}

// run passes commands to the state machine. If Apply panics with an error, run returns that error.
func (g *group) run(commands []seglog.Command) (results []any, err error) {
	if len(commands) == 0 {
		return nil, nil
	}
	defer func() {
		if v := recover(); v != nil {
			if err, _ = v.(error); err == nil {
				panic(v)
			}
		}
	}()
	return g.sm.Apply(commands), nil
}

// recoverFromDiskFull keeps the state machine running after it ran out of disk space. It replays
// from the log whatever was not durable, then applies commands and returns their results. Stopping
// the group instead would leave it down after space is freed.
//
// The state machine may have committed the first commands before it failed. Those are skipped, and
// have no results.
func (g *group) recoverFromDiskFull(cause error, commands []seglog.Command) (results []any, skipped int, err error) {
	g.logger.Error("no disk space for the shard database; continuing in memory", "error", cause)
	g.mu.Lock()
	last := g.applied
	g.mu.Unlock()
	err = g.sm.Recover(func(after uint64, apply func([]seglog.Command) []any) error {
		if err := g.replay(after, last, apply); err != nil {
			return err
		}
		for skipped < len(commands) && commands[skipped].Index <= after {
			skipped++
		}
		if skipped < len(commands) {
			results = apply(commands[skipped:])
		}
		return nil
	})
	if err != nil {
		return nil, 0, fmt.Errorf("recover: %w", err)
	}
	return results, skipped, nil
}

// replay applies the log entries in (after, last]. The log keeps everything above the last
// checkpoint, so none is missing.
func (g *group) replay(after, last uint64, apply func([]seglog.Command) []any) error {
	after = max(after, g.covered)
	for after < last {
		entries, err := g.log.Entries(after+1, last+1, maxMessageBytes)
		if err != nil {
			return fmt.Errorf("entries from %d: %w", after+1, err)
		}
		commands, _, err := g.commands(entries)
		if err != nil {
			return err
		}
		if len(commands) > 0 {
			apply(commands)
		}
		after += uint64(len(entries))
	}
	return nil
}

// commands extracts the commands and their nonces from entries. The nonce is 0 for a command that
// another node proposed.
func (g *group) commands(entries []*raftpb.Entry) ([]seglog.Command, []uint64, error) {
	commands := make([]seglog.Command, 0, len(entries))
	nonces := make([]uint64, 0, len(entries))
	bytes := int64(0)
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		node, nonce, cmd, err := splitFrame(e.GetData())
		if err != nil {
			return nil, nil, fmt.Errorf("entry %d: %w", e.GetIndex(), err)
		}
		place, err := g.h.cfg.Log.Place(g.id, e.GetIndex())
		if err != nil {
			return nil, nil, fmt.Errorf("locate entry %d: %w", e.GetIndex(), err)
		}
		place.Offset += frameSize
		place.Length -= frameSize
		place.Sum = 0
		if node != g.h.cfg.Node {
			nonce = 0
		}
		commands = append(commands, seglog.Command{Index: e.GetIndex(), Data: cmd, Place: place})
		nonces = append(nonces, nonce)
		bytes += int64(len(e.GetData()))
	}
	g.sinceCheckpoint.Add(bytes)
	return commands, nonces, nil
}

// checkpoint makes the state durable and tells the log which entries it may discard.
func (g *group) checkpoint() (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = panicError(g.id, "checkpoint", v)
			g.fail(err)
		}
		outcome := "done"
		if err != nil {
			outcome = "failed"
		}
		g.h.metrics.checkpoints.WithLabelValues(outcome).Inc()
	}()
	g.sinceCheckpoint.Store(0)
	index, err := g.sm.Checkpoint()
	if err != nil {
		if damage.Is(err) { // no further command could be applied either
			g.fail(err)
		}
		// Retry when this group's next checkpoint is due.
		g.sinceCheckpoint.Add(1)
		if errors.Is(err, covey.DiskFull) {
			if _, _, rerr := g.recoverFromDiskFull(err, nil); rerr != nil {
				g.fail(rerr)
			}
		}
		return fmt.Errorf("checkpoint shard %d: %w", g.id, err)
	}
	g.h.cfg.Log.Applied(g.id, g.pinned(index))
	return nil
}

func (g *group) closeMachine() (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = panicError(g.id, "close", v)
		}
	}()
	g.closed = true
	for len(g.snapshots) > 0 {
		g.closeSnapshot(g.snapshots[0])
	}
	if g.sm == nil { // see AddStopped
		return nil
	}
	// Damage was reported when it was found, and the log still has what a checkpoint could not store.
	if err := g.sm.Close(); err != nil && !damage.Is(err) {
		return fmt.Errorf("close shard %d: %w", g.id, err)
	}
	return nil
}
