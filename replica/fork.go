package replica

import (
	"bytes"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// When a leader sends entries below a follower's commit index, the core acknowledges that commit
// index without comparing anything, because a Raft leader always has all committed entries. That is
// not true of a leader elected by nodes restored from old backups. Such a leader would count the
// follower as holding its new entries, and acknowledge mail that only one node has stored.

// interceptFork checks a leader's entries or snapshot against what this replica has committed, and
// stops the group if they conflict. It reports whether it has handled m.
func (l *loop) interceptFork(g *group, m *raftpb.Message) bool {
	var start position
	switch m.GetType() {
	case raftpb.MsgApp:
		start = position{m.GetIndex(), m.GetLogTerm()}
	case raftpb.MsgSnap:
		meta := m.GetSnapshot().GetMetadata()
		start = position{meta.GetIndex(), meta.GetTerm()}
	default:
		return false
	}
	c := g.lastCommitted
	if m.GetTerm() < g.term || c.index <= firstIndex {
		return false
	}
	if g.contradicted(start, m.GetEntries()) {
		l.stopForked(g, covey.NodeID(m.GetFrom()))
		return true
	}
	end := start.index + uint64(len(m.GetEntries()))
	if end >= c.index || g.installing != nil {
		return false
	}
	if m.GetTerm() > g.term { // a heartbeat will bring the new term, and the leader then resends m
		return true
	}
	// Acknowledge only the entries that the leader has sent. The leader continues from there until
	// it reaches our last committed entry, which is then checked. If its log ends earlier, the read
	// started below detects that.
	l.pending.responses = append(l.pending.responses, response{g, &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), From: m.To, To: m.From, Term: m.Term, Index: &end,
	}})
	if len(m.GetEntries()) > 0 && len(g.reads.next)+len(g.reads.inFlight) == 0 {
		(&read{group: g, done: make(chan error, 1)}).handle(l)
	}
	return true
}

// excludes reports whether no log can have entries at both p and q. Terms never decrease in a log.
func (p position) excludes(q position) bool {
	return p.index <= q.index && p.term > q.term || p.index >= q.index && p.term < q.term
}

// contradicted reports whether a leader's entries, which follow the position start, conflict with
// what this replica has committed.
func (g *group) contradicted(start position, entries []*raftpb.Entry) bool {
	c := g.lastCommitted
	if c.excludes(start) {
		return true
	}
	if start.index >= c.index {
		return false
	}
	if slices.ContainsFunc(entries, func(e *raftpb.Entry) bool { return c.excludes(position{e.GetIndex(), e.GetTerm()}) }) {
		return true
	}
	// Two histories can use the same term, so also compare the contents that are still in the log.
	// Until a snapshot record is written, the log holds entries that the snapshot replaced.
	first, err := g.log.FirstIndex()
	if term, termErr := g.log.Term(c.index); err != nil || termErr != nil || term != c.term {
		return false
	}
	from, to := max(first, start.index+1), min(c.index, start.index+uint64(len(entries)))
	for from <= to {
		own, err := g.log.Entries(from, to+1, maxMessageBytes)
		if err != nil || len(own) == 0 { // compacted meanwhile
			return false
		}
		for _, e := range own {
			theirs := entries[e.GetIndex()-start.index-1]
			if e.GetTerm() != theirs.GetTerm() || !bytes.Equal(e.GetData(), theirs.GetData()) {
				return true
			}
		}
		from += uint64(len(own))
	}
	return false
}

// stopForked stops the group on this node and leaves its state untouched, because it may hold the
// only copy of some mail.
func (l *loop) stopForked(g *group, leader covey.NodeID) {
	g.fail(covey.Errorf(covey.Conflict,
		"this replica has committed entries (up to index %d, term %d) that its leader %s does not have: the nodes run on disk copies of different ages; "+
			"see docs/guides/recovery.md, \"A replica is ahead of its leader\"", g.lastCommitted.index, g.lastCommitted.term, leader))
	l.retire(g)
}
