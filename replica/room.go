package replica

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// What a node does whose disk is short of room: it leaves leading to others, and it may
// leave entries to them for a while. To the core both look like messages that are lost, so
// neither can harm more than a bad network.

// heldAnswers is the number of ticks between answers to heartbeats of a replica that takes no
// entries. Each answer may have the leader send the same ones again.
const heldAnswers = 4

// declines reports whether a replica takes no entries now, of which a message brings some or the
// news. While the log waits for room none can be taken, and answers would only pile up.
func (l *loop) declines(g *group, m *raftpb.Message) bool {
	g.hear(m.GetTerm(), m.GetCommit())
	hold := l.h.cfg.Hold
	g.held = l.h.full.Load() || hold != nil && hold(g.id)
	return g.held
}

// hear notes what the leader of a term says is committed.
func (g *group) hear(term, index uint64) {
	if term >= g.term && index > g.heard.Load() {
		g.heard.Store(index)
	}
}

// refuses reports whether a node takes in no copies of a group's state for want of room.
func (l *loop) refuses(g *group, node covey.NodeID) bool {
	refuse := l.h.cfg.Refuse
	return refuse != nil && refuse(g.id, node)
}

// tickCopy ends a copy on its way here for which there is no room any more: what is left of the
// disk is for votes, for the directory and for deleting. One that is whole is let in, since what
// it replaces goes.
func (l *loop) tickCopy(g *group) {
	if f := g.fetch; f != nil && !f.cancelled && !f.whole && l.refuses(g, l.h.cfg.Node) {
		g.out.Warn("no room for a copy of the state: it is begun again when there is", "from", f.from.String())
		l.delayFetchForSpace(g)
		f.stop()
	}
}

// delayFetchForSpace sets when a copy that found no disk space is fetched again. The first retries
// come soon, because the disk may have been full only for a moment.
func (l *loop) delayFetchForSpace(g *group) {
	wait := uint64(fetchAfterFull)
	if g.fetchesFull++; g.fetchesFull <= quickFullRetries {
		wait = fetchAfterFault
	}
	g.fetchAfter = l.ticks + wait*uint64(l.h.cfg.ElectionTicks)
}

// keepsQuiet reports whether a message is not sent for want of room.
func (l *loop) keepsQuiet(g *group, m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote:
		// Others have as long to win an election. If none can, for want of a log that is
		// complete, say, this node must.
		yield := l.h.cfg.Yield
		return yield != nil && l.ticks-g.leaderless < 2*uint64(l.h.cfg.ElectionTicks) && yield(g.id)
	case raftpb.MsgHeartbeatResp:
		if !g.held || len(m.GetContext()) > 0 { // with a context it confirms a read
			return false
		}
		if l.ticks < g.answerAt {
			return true
		}
		g.answerAt = l.ticks + heldAnswers
	}
	return false
}
