package replica

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// A batch is one log write shared by all groups, and the actions that must wait for it.
type batch struct {
	records   seglog.Batch
	entries   int
	bytes     int64             // total size of the entries' data; counted in Host.unwritten
	sync      seglog.Durability // whether the write must be fsynced before it is acknowledged
	responses []response        // delivered in order after the write
	tasks     []heldTask        // queued in order after the write
	err       error             // set by the writer
}

// A response is a message that may be delivered only after a write.
type response struct {
	group   *group
	message *raftpb.Message
}

type heldTask struct {
	group *group
	task  task
}

func (b *batch) reset() {
	b.records.Reset()
	clear(b.responses)
	clear(b.tasks)
	b.entries, b.bytes, b.sync, b.responses, b.tasks, b.err = 0, 0, seglog.Buffered, b.responses[:0], b.tasks[:0], nil
}

// addToBatch adds a MsgStorageAppend to the pending batch. A hard state that only advances the
// commit index does not force a write: a replica that loses it learns it again from the leader, or
// by being elected.
func (l *loop) addToBatch(g *group, m *raftpb.Message, mustSync bool) {
	b := l.pending
	if len(m.GetEntries()) > 0 {
		b.records.Append(g.id, m.GetEntries())
		b.entries += len(m.GetEntries())
		size := int64(entryBytes(m))
		b.bytes += size
		l.h.unwritten.Add(size)
		l.noteLoad(size)
	}
	if m.Term != nil {
		g.hard = &raftpb.HardState{Term: m.Term, Vote: new(m.GetVote()), Commit: new(m.GetCommit())}
		if !g.hardMarked {
			g.hardMarked = true
			l.hard = append(l.hard, g)
		}
	}
	b.sync = b.sync || seglog.Durability(mustSync)
	for _, r := range m.GetResponses() {
		b.responses = append(b.responses, response{g, r})
	}
}

// submit hands the pending batch to the writer, unless the writer is busy. A batch that needs no
// write is delivered immediately; submit then returns true, because groups may have new work.
func (l *loop) submit() bool {
	if l.writing {
		return false
	}
	b := l.pending
	if !b.sync && !(len(l.hard) > 0 && l.ticks-l.flushed >= flushTicks) {
		if len(b.responses) == 0 && len(b.tasks) == 0 {
			return false
		}
		// The responses and tasks depend only on earlier batches, which are already written.
		l.pending, l.spare = l.spare, l.pending
		l.deliver(b)
		b.reset()
		return true
	}
	for _, g := range l.hard {
		b.records.HardState(g.id, g.hard)
		g.hardMarked = false
	}
	l.hard = l.hard[:0]
	l.pending, l.spare = l.spare, nil
	l.writing, l.writeStart, l.flushed = true, l.ticks, l.ticks
	l.jobs <- b
	return false
}

// complete handles a batch that has been written.
func (l *loop) complete(b *batch) {
	l.writing = false
	l.h.unwritten.Add(-b.bytes)
	l.releaseDeferred()
	l.deliver(b)
	b.reset()
	l.spare = b
}

// deliver sends the responses and queues the tasks that waited for the batch.
func (l *loop) deliver(b *batch) {
	for _, r := range b.responses {
		if r.group.dead {
			continue
		}
		if r.message.GetTo() != uint64(l.h.cfg.Node) {
			l.post(r.group, r.message)
			continue
		}
		l.step(r.group, r.message)
	}
	for _, w := range b.tasks {
		w.group.heldTasks--
		w.group.tasks.put(w.task)
	}
}

// step passes a message to the Raft core.
func (l *loop) step(g *group, m *raftpb.Message) {
	l.guard(g, func() {
		if err := g.rn.Step(m); err != nil && !errors.Is(err, raft.ErrProposalDropped) {
			g.logger.Debug("message ignored", "type", m.GetType().String(), "from", m.GetFrom(), "error", err)
		}
	})
	l.mark(g)
}

const (
	fullBackoff    = 100 * time.Millisecond
	maxFullBackoff = 2 * time.Second
)

// writeLoop is the writer goroutine: it writes batches until jobs is closed.
func (l *loop) writeLoop(end <-chan struct{}) {
	for b := range l.jobs {
		m := l.h.metrics
		m.batchEntries.Observe(float64(b.entries))
		m.batchBytes.Observe(float64(b.records.Bytes()))
		began := time.Now()
		b.err = l.write(b, end)
		if b.sync && b.err == nil {
			m.syncSeconds.Observe(time.Since(began).Seconds())
		}
		l.written <- b
	}
}

// write writes one batch. If the disk is full, nothing has been written, and write retries with
// backoff. New proposals are rejected meanwhile.
func (l *loop) write(b *batch, end <-chan struct{}) error {
	log := l.h.cfg.Log
	err := log.Write(&b.records, b.sync)
	if err == nil || covey.KindOf(err) != covey.DiskFull {
		return err
	}
	l.h.full.Store(true)
	defer l.h.full.Store(false)
	l.h.cfg.Logger.Error("no disk space for the log; waiting", "error", err)
	pause := time.NewTimer(fullBackoff)
	defer pause.Stop()
	for wait := fullBackoff; ; wait = min(2*wait, maxFullBackoff) {
		pause.Reset(wait)
		select {
		case <-pause.C:
		case <-end:
			return err
		}
		if err = log.Write(&b.records, b.sync); err == nil {
			l.h.cfg.Logger.Info("disk space is available for the log again")
			return nil
		}
		if covey.KindOf(err) != covey.DiskFull {
			return err
		}
	}
}
