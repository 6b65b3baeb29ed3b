package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// The log keeps applied entries only for members that lack them. Only the leader knows what each
// member has, but any voter may be the next leader. So heartbeats carry the index up to which every
// member has stored the log, in their Index field, which the Raft core does not use. Older versions
// ignore the field and send 0, which keeps everything. A wrong value loses nothing: a member that
// lacks entries gets a snapshot.

// noteReplicated uses a heartbeat or its response to update the index that all members have stored.
func (g *group) noteReplicated(m *raftpb.Message) {
	switch {
	case g.dead || m.GetTerm() != g.term || len(m.GetContext()) > 0: // skip the many heartbeats that reads cause
	case m.GetType() == raftpb.MsgHeartbeat && !g.isLeader:
		g.log.SetReplicated(min(m.GetIndex(), m.GetCommit()))
	case m.GetType() == raftpb.MsgHeartbeatResp && g.isLeader:
		index := g.committed
		g.rn.WithProgress(func(_ uint64, _ raft.ProgressType, pr tracker.Progress) { index = min(index, pr.Match) })
		g.log.SetReplicated(index)
	}
}

// announceReplicated adds the index that all members have stored to an outgoing heartbeat.
func (g *group) announceReplicated(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgHeartbeat {
		m.Index = new(g.log.Replicated())
	}
}
