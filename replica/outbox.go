package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// Under load, every proposal, write and acknowledgment produces a message for the followers. Sent
// individually, most would carry one entry or none, and each must be encoded, decoded, processed
// and answered. So a leader merges consecutive messages. It also defers proposals and commit
// updates while its own log write is in progress, since they would wait for the next batch anyway.

// shouldDefer reports whether proposals and commit updates should wait for the current write. They
// wait at most one tick, so that if the disk hangs the entries still reach the next leader.
func (l *loop) shouldDefer() bool { return l.writing && l.ticks == l.writeStart }

// releaseDeferred releases the deferred messages and proposals.
func (l *loop) releaseDeferred() {
	for to, messages := range l.deferred {
		l.outbox[to] = append(messages, l.outbox[to]...)
		delete(l.deferred, to)
	}
	for _, g := range l.groups {
		if len(g.proposals) > 0 {
			l.mark(g)
		}
	}
}

// post queues a message from the core for sending.
func (l *loop) post(g *group, m *raftpb.Message) {
	to := covey.NodeID(m.GetTo())
	box := l.outbox
	if l.shouldDefer() && m.GetType() == raftpb.MsgApp && len(m.GetEntries()) == 0 {
		box = l.deferred
	}
	g.announceReplicated(m)
	box[to] = appendOrMerge(box[to], Message{Group: g.id, Message: m, Since: g.memberSinceFor(to, m)})
}

// send sends the queued messages, in one frame per peer.
func (l *loop) send() {
	for to, messages := range l.outbox {
		delete(l.outbox, to)
		if l.h.cfg.Transport != nil {
			l.h.cfg.Transport.Send(to, messages)
		}
	}
}

// appendOrMerge appends m to a peer's messages, or merges it into the last message of its group.
func appendOrMerge(list []Message, m Message) []Message {
	for i := range slices.Backward(list) {
		last := &list[i]
		if last.Group != m.Group {
			continue
		}
		if last.Message != nil && last.Since == m.Since {
			if joined := merge(last.Message, m.Message); joined != nil {
				last.Message = joined
				return list
			}
		}
		break
	}
	return append(list, m)
}

// merge returns one message equivalent to a followed by b, or nil if there is none. It does not
// modify a or b, which may be shared.
func merge(a, b *raftpb.Message) *raftpb.Message {
	if a.GetType() != b.GetType() || a.GetTerm() != b.GetTerm() || a.GetReject() || b.GetReject() {
		return nil
	}
	switch a.GetType() {
	case raftpb.MsgAppResp:
		// Acknowledgments are cumulative.
		if b.GetIndex() >= a.GetIndex() {
			return b
		}
	case raftpb.MsgApp:
		if b.GetIndex() != a.GetIndex()+uint64(len(a.GetEntries())) || entryBytes(a)+entryBytes(b) > maxMessageBytes {
			return nil
		}
		return &raftpb.Message{
			Type: a.Type, To: a.To, From: a.From, Term: a.Term, LogTerm: a.LogTerm, Index: a.Index,
			Entries: slices.Concat(a.GetEntries(), b.GetEntries()),
			Commit:  new(max(a.GetCommit(), b.GetCommit())),
		}
	}
	return nil
}

func entryBytes(m *raftpb.Message) (n int) {
	for _, e := range m.GetEntries() {
		n += len(e.GetData())
	}
	return n
}
