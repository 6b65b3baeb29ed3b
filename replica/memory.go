package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Entries are in memory from their arrival until the log has them. Limits per group do not bound
// that for the node, so the host also counts over all groups. When it is short of memory it first
// rejects new proposals, then drops entries from other leaders, which send them again. Heartbeats,
// votes and small commands still pass, so leaders stay leaders and mail can still be deleted.

// smallCommand is the size up to which a command or message is exempt from the node-wide limits.
const smallCommand = 4 << 10

// bulky reports whether size bytes for the group count against the node-wide limits. The groups
// of Config.Forward never do: the cluster is administered through them.
func (g *group) bulky(size int64) bool {
	return size > smallCommand && !slices.Contains(g.h.cfg.Forward, g.id)
}

// canBuffer reports whether the node has memory for another proposal of size bytes.
func (h *Host) canBuffer(size int64) bool {
	return h.proposed.Load()+size <= h.cfg.MaxNodeProposalBytes && h.unwritten.Load() <= h.cfg.MaxInboundBytes/4*3
}

// shedInbound drops the bulky messages from those of a peer if the node has no memory for all.
// It returns the rest and their size.
func (h *Host) shedInbound(messages []arrival, size int64) ([]arrival, int64) {
	if h.inbound.Load()+h.unwritten.Load()+size <= h.cfg.MaxInboundBytes/8*7 {
		return messages, size
	}
	messages = slices.DeleteFunc(messages, func(a arrival) bool {
		n := messageBytes(a.Message)
		if !a.group.bulky(n) {
			return false
		}
		size -= n
		h.metrics.inboundDropped.Inc()
		return true
	})
	return messages, size
}

// Urgent reports whether leadership depends on the message arriving soon. A Transport should
// let such messages overtake entries that are waiting to be sent.
func (m Message) Urgent() bool {
	if m.Message == nil {
		return false
	}
	switch m.Message.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgPreVote, raftpb.MsgPreVoteResp, raftpb.MsgVote, raftpb.MsgVoteResp:
		return true
	}
	return false
}
