package replica

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// Entries stay in memory from their arrival until they are in the log. Per-group limits do not
// bound the total, so the host also counts across all groups. When it is short of memory it first
// delays new proposals, then drops entries from other leaders, which resend them. Heartbeats, votes
// and small commands still pass, so leaders keep their leadership and mail can still be deleted.

// smallCommand is the size up to which a command or message is exempt from the node-wide limits.
const smallCommand = 4 << 10

// countsAgainstLimits reports whether a command or message of this size is subject to the node-wide
// limits. The groups in Config.Forward are exempt, because the cluster is administered through
// them.
func (g *group) countsAgainstLimits(size int64) bool {
	return size > smallCommand && !slices.Contains(g.h.cfg.Forward, g.id)
}

// canBuffer reports whether the node has memory for another proposal of size bytes.
func (h *Host) canBuffer(size int64) bool {
	return h.proposed.Load()+size <= h.cfg.MaxNodeProposalBytes && h.unwritten.Load() <= h.cfg.MaxInboundBytes/4*3
}

// awaitBuffer waits up to two election timeouts until the node has memory for a proposal. Waiting
// is worthwhile: every log write frees buffers, and one rejected chunk would fail its whole
// message.
func (g *group) awaitBuffer(ctx context.Context, size int64) error {
	h := g.h
	if !g.countsAgainstLimits(size) || h.canBuffer(size) {
		return nil
	}
	const checksPerTick = 10
	check := time.NewTicker(h.cfg.Tick / checksPerTick)
	defer check.Stop()
	for range 2 * h.cfg.ElectionTicks * checksPerTick {
		select {
		case <-ctx.Done(): // Unknown, as for an accepted command, so that the caller retries
			return covey.Errorf(covey.Unknown, "propose to shard %d: wait for replication buffers: %w", g.id, ctx.Err())
		case <-check.C:
		}
		if h.canBuffer(size) || h.full.Load() || h.stopping.Load() { // admit reports a full disk or a shutdown
			return nil
		}
	}
	return g.reject(rejectedQueue, "the node's replication buffers are full")
}

// shedInbound drops a peer's large messages if the node lacks the memory for all of them. It
// returns the remaining messages and their size.
func (h *Host) shedInbound(messages []inboundMessage, size int64) ([]inboundMessage, int64) {
	if h.inbound.Load()+h.unwritten.Load()+size <= h.cfg.MaxInboundBytes/8*7 {
		return messages, size
	}
	messages = slices.DeleteFunc(messages, func(a inboundMessage) bool {
		n := messageBytes(a.Message)
		if !a.group.countsAgainstLimits(n) {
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
