package replica

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// Entries are in memory from their arrival until the log has them. Limits per group do not bound
// that for the node, so the host also counts over all groups. When it is short of memory it first
// delays new proposals, then drops entries from other leaders, which send them again. Heartbeats,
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

// awaitBuffer waits until the node has memory for a proposal, at most two election timeouts. The
// buffers empty with each write of the log, and a rejected chunk would cost its whole message.
func (g *group) awaitBuffer(ctx context.Context, size int64) error {
	h := g.h
	if !g.bulky(size) || h.canBuffer(size) {
		return nil
	}
	const checksPerTick = 10
	check := time.NewTicker(h.cfg.Tick / checksPerTick)
	defer check.Stop()
	for range 2 * h.cfg.ElectionTicks * checksPerTick {
		select {
		case <-ctx.Done(): // Unknown, as when the command had been taken: the caller tries again
			return covey.Errorf(covey.Unknown, "propose to shard %d: wait for replication buffers: %w", g.id, ctx.Err())
		case <-check.C:
		}
		if h.canBuffer(size) || h.full.Load() || h.stopping.Load() { // admit reports the last two
			return nil
		}
	}
	return g.refuse(refusedQueue, "the node's replication buffers are full")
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
