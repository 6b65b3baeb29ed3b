package replica

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// A node that is low on disk space leaves leadership to other nodes, and may stop accepting entries
// for a while. To the core both look like lost messages, so they are no more harmful than a bad
// network.

// pausedReplyTicks is the interval between the heartbeat responses of a replica that accepts no
// entries. Each response may make the leader resend the same entries.
const pausedReplyTicks = 4

// declinesEntries reports whether the replica must ignore a MsgApp. It always does while the log is
// waiting for disk space, because responses would pile up in memory.
func (l *loop) declinesEntries(g *group, m *raftpb.Message) bool {
	g.noteLeaderCommit(m.GetTerm(), m.GetCommit())
	hold := l.h.cfg.Hold
	g.paused = l.h.full.Load() || hold != nil && hold(g.id)
	return g.paused
}

// noteLeaderCommit records a commit index reported by the leader of a term.
func (g *group) noteLeaderCommit(term, index uint64) {
	if term >= g.term && index > g.leaderCommit.Load() {
		g.leaderCommit.Store(index)
	}
}

// refusesSnapshots reports whether a node lacks the disk space for a snapshot of the group.
func (l *loop) refusesSnapshots(g *group, node covey.NodeID) bool {
	refuse := l.h.cfg.Refuse
	return refuse != nil && refuse(g.id, node)
}

// tickFetch cancels an incoming snapshot when disk space runs out. The remaining space is reserved
// for votes, the directory and deletions. A complete snapshot is still installed, because that
// frees the old state.
func (l *loop) tickFetch(g *group) {
	if f := g.fetch; f != nil && !f.cancelled && !f.complete && l.refusesSnapshots(g, l.h.cfg.Node) {
		g.logger.Warn("no disk space for the snapshot; it will be fetched again when there is space", "from", f.from.String())
		l.delayFetchForSpace(g)
		f.stop()
	}
}

// delayFetchForSpace schedules a retry after a fetch ran out of disk space. The first few delays
// are short, because the disk may have been full only briefly.
func (l *loop) delayFetchForSpace(g *group) {
	wait := uint64(fetchRetryDelayFull)
	if g.fetchesFull++; g.fetchesFull <= quickFullRetries {
		wait = fetchRetryDelay
	}
	g.fetchAfter = l.ticks + wait*uint64(l.h.cfg.ElectionTicks)
}

// suppresses reports whether an outgoing message is dropped because this node is low on disk space.
func (l *loop) suppresses(g *group, m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgPreVote:
		// Give the other voters two election timeouts to win. If none can, for example because
		// their logs are incomplete, this node must lead.
		yield := l.h.cfg.Yield
		return yield != nil && l.ticks-g.leaderlessSince < 2*uint64(l.h.cfg.ElectionTicks) && yield(g.id)
	case raftpb.MsgHeartbeatResp:
		if !g.paused || len(m.GetContext()) > 0 { // a response with a context confirms a read
			return false
		}
		if l.ticks < g.nextHeartbeatReply {
			return true
		}
		g.nextHeartbeatReply = l.ticks + pausedReplyTicks
	}
	return false
}
