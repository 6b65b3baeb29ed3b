package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
)

const frameSize = 16

// appendFrame appends the data of the entry that carries cmd.
func appendFrame(b []byte, node covey.NodeID, nonce uint64, cmd []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(node))
	b = binary.LittleEndian.AppendUint64(b, nonce)
	return append(b, cmd...)
}

// splitFrame is the inverse of appendFrame; cmd aliases data.
func splitFrame(data []byte) (node covey.NodeID, nonce uint64, cmd []byte, err error) {
	if len(data) <= frameSize {
		return 0, 0, nil, covey.Errorf(covey.Corrupt, "entry of %d bytes is too short for a command", len(data))
	}
	return covey.NodeID(binary.LittleEndian.Uint64(data)), binary.LittleEndian.Uint64(data[8:]), data[frameSize:], nil
}

// A proposal is a command with a waiting caller. The code that removes it from group.waiting sends
// its result, so the caller gets exactly one.
type proposal struct {
	group *group
	nonce uint64
	proposalOptions
	size int64        // length of the entry's data
	done chan outcome // buffered
	data *[]byte      // entry data from Host.frames; nil once passed to the core or dropped

	retryAt uint64 // tick at which it is forwarded again; owned by the loop

	// Guarded by group.mu.
	stepped  bool         // passed to the core or the leader, so it may be committed
	leader   covey.NodeID // the node it was forwarded to, or 0
	term     uint64       // the only term in which it can be logged; 0 if unknown
	index    uint64       // log index of its entry, once known
	deadline uint64       // tick at which the outcome becomes Unknown if the leader is lost or silent; 0 for never
}

type outcome struct {
	value any
	err   error
}

// proposalOptions control how a command is proposed.
type proposalOptions struct {
	requiredTerm uint64 // the term in which this node must be the leader; 0 for any
	exactlyOnce  bool   // forward from any member, and wait until the outcome is certain
}

// Propose replicates cmd to the group and returns the result from this node's state machine. It
// blocks until then or until ctx ends, and does not retain cmd. In a group listed in
// Config.Forward, a follower forwards the command to the leader.
//
// Errors:
//   - Unavailable or DiskFull: the command was not applied and never will be. This node is not the
//     leader (ErrNotLeading), too much is pending, the disk is full, or the host is stopping.
//   - Unknown: the command may still be applied. ctx ended, the leader was lost, a snapshot that
//     may contain the command was installed, or its result was lost when the disk became full.
//   - NotFound: the group is not on this node.
//   - TooBig: cmd is longer than MaxCommand.
func (h *Host) Propose(ctx context.Context, id covey.ShardID, cmd []byte) (any, error) {
	return h.propose(ctx, id, cmd, proposalOptions{})
}

// ProposeOnce proposes a command that is not idempotent, and so cannot be retried after an unknown
// outcome. Any member of any group accepts the command and forwards it to the leader. If the leader
// is lost, ProposeOnce waits until either the command or an entry of a later term is applied; the
// latter proves that the command was lost. Unknown is therefore rare: it means that ctx ended, the
// host is stopping, or a snapshot replaced the state.
func (h *Host) ProposeOnce(ctx context.Context, id covey.ShardID, cmd []byte) (any, error) {
	return h.propose(ctx, id, cmd, proposalOptions{exactlyOnce: true})
}

// ProposeIn is like Propose, but fenced: unless this node is the leader in exactly the given term
// when the command is processed, it proposes nothing and returns Unavailable.
func (h *Host) ProposeIn(ctx context.Context, id covey.ShardID, term uint64, cmd []byte) (any, error) {
	if term == 0 {
		return nil, covey.Errorf(covey.Invalid, "propose to shard %d: term is 0", id)
	}
	return h.propose(ctx, id, cmd, proposalOptions{requiredTerm: term})
}

func (h *Host) propose(ctx context.Context, id covey.ShardID, cmd []byte, opts proposalOptions) (any, error) {
	p, err := h.submit(ctx, id, cmd, opts)
	if err != nil {
		return nil, err
	}
	return p.await(ctx)
}

// submit passes a command to the loop. Commands that one goroutine submits keep their order.
func (h *Host) submit(ctx context.Context, id covey.ShardID, cmd []byte, opts proposalOptions) (*proposal, error) {
	g, err := h.group(id)
	if err != nil {
		return nil, err
	}
	if len(cmd) == 0 {
		return nil, covey.Errorf(covey.Invalid, "propose to shard %d: empty command", id)
	}
	if len(cmd) > MaxCommand {
		return nil, covey.Errorf(covey.TooBig, "propose to shard %d: command of %d bytes exceeds the limit of %d", id, len(cmd), MaxCommand)
	}
	if err := ctx.Err(); err != nil {
		return nil, covey.Errorf(covey.Unavailable, "propose to shard %d: %w", id, err)
	}
	if err := g.awaitBuffer(ctx, int64(len(cmd))); err != nil {
		return nil, err
	}
	p, err := g.admit(cmd, opts)
	if err != nil {
		return nil, err
	}
	if !h.events.put(p) {
		g.finish(p, nil, g.reject(rejectedStopping, "stopping"))
	}
	return p, nil
}

// await returns the proposal's result, or Unknown if ctx ends first.
func (p *proposal) await(ctx context.Context) (any, error) {
	select {
	case o := <-p.done:
		return o.value, o.err
	case <-ctx.Done():
		p.group.finish(p, nil, covey.Errorf(covey.Unknown, "propose to shard %d: %w", p.group.id, ctx.Err()))
		o := <-p.done
		return o.value, o.err
	}
}

// ErrNotLeading is wrapped in an Unavailable error if another node is the leader or there is no
// leader. A retry may succeed soon.
var ErrNotLeading = errors.New("this node is not the leader")

// reject counts a rejection and returns an Unavailable error.
func (g *group) reject(reason, text string) error {
	g.h.countRejection(reason)
	return covey.Errorf(covey.Unavailable, "shard %d: %s", g.id, text)
}

// admit registers a proposal if the limits allow it.
func (g *group) admit(cmd []byte, opts proposalOptions) (*proposal, error) {
	switch {
	case g.h.stopping.Load():
		return nil, g.reject(rejectedStopping, "stopping")
	case g.h.full.Load():
		g.h.countRejection(rejectedDiskFull)
		return nil, covey.Errorf(covey.DiskFull, "shard %d: no disk space for the log", g.id)
	}
	p := &proposal{group: g, nonce: g.h.nonce.Add(1), proposalOptions: opts, done: make(chan outcome, 1), size: int64(frameSize + len(cmd))}
	p.data = g.h.frames.Get(int(p.size))
	*p.data = appendFrame((*p.data)[:0], g.h.cfg.Node, p.nonce, cmd)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err != nil {
		g.h.countRejection(rejectedStopped)
		return nil, covey.Errorf(covey.Unavailable, "shard %d has stopped: %w", g.id, g.err)
	}
	if len(g.waiting) >= g.h.cfg.MaxProposals || g.waitingBytes+p.size > g.h.cfg.MaxProposalBytes {
		return nil, g.reject(rejectedQueue, "too many pending proposals")
	}
	g.waiting[p.nonce] = p
	g.waitingBytes += p.size
	g.h.proposed.Add(p.size)
	g.h.metrics.waiting.Inc()
	return p, nil
}

// finish sends a proposal's result, unless it already has one.
func (g *group) finish(p *proposal, value any, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.finishLocked(p, value, err)
}

func (g *group) finishLocked(p *proposal, value any, err error) {
	if g.waiting[p.nonce] != p {
		return
	}
	delete(g.waiting, p.nonce)
	g.waitingBytes -= p.size
	g.h.proposed.Add(-p.size)
	g.h.metrics.waiting.Dec()
	p.done <- outcome{value, err}
}

// drop does nothing; group.abandon fails the caller.
func (p *proposal) drop(*loop) {}

// handle queues the proposal until the loop has handled all pending events.
func (p *proposal) handle(l *loop) {
	g := p.group
	g.proposals = append(g.proposals, p)
	g.proposalBytes += p.size
	l.mark(g)
}

// stepProposals passes the queued proposals to the core in as few messages as possible, so that
// followers also receive them together.
func (l *loop) stepProposals(g *group) {
	g.fence()
	if !g.isLeader && g.leader != 0 {
		l.sendProposals(g)
	}
	switch {
	case len(g.proposals) == 0, !g.isLeader && g.leader == 0 && g.solo():
		// A sole voter is about to elect itself, so wait.
		return
	case g.isLeader && l.shouldDefer() && g.proposalBytes < maxMessageBytes:
		return
	}
	g.proposalBytes = 0
	for len(g.proposals) > 0 {
		n, size := 0, int64(0)
		for n < len(g.proposals) && (n == 0 || size+g.proposals[n].size <= maxMessageBytes) {
			size += g.proposals[n].size
			n++
		}
		g.stepBatch(g.proposals[:n])
		g.release(g.proposals[:n])
		clear(g.proposals[:n])
		g.proposals = g.proposals[n:]
	}
	g.proposals = nil
}

// fence rejects proposals that require a term in which this node is not the leader.
func (g *group) fence() {
	if !slices.ContainsFunc(g.proposals, func(p *proposal) bool { return p.requiredTerm != 0 }) {
		return
	}
	now := g.rn.BasicStatus() // exactly the state that the next step will see
	kept := g.proposals[:0]
	for _, p := range g.proposals {
		if p.requiredTerm == 0 || p.requiredTerm == now.GetTerm() && now.RaftState == raft.StateLeader {
			kept = append(kept, p)
			continue
		}
		g.finish(p, nil, g.reject(rejectedNotLeader, fmt.Sprintf("this node is not the leader in term %d", p.requiredTerm)))
		g.release([]*proposal{p})
	}
	clear(g.proposals[len(kept):])
	g.proposals = kept
}

func (g *group) stepBatch(proposals []*proposal) {
	entries := make([]*raftpb.Entry, 0, len(proposals))
	stepped := make([]*proposal, 0, len(proposals))
	g.mu.Lock()
	for _, p := range proposals {
		if g.waiting[p.nonce] == p { // otherwise the caller has given up
			p.stepped = true
			stepped = append(stepped, p)
			entries = append(entries, &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: *p.data})
		}
	}
	g.mu.Unlock()
	if len(entries) == 0 {
		return
	}
	err := g.rn.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(g.h.cfg.Node)), Entries: entries})
	if err == nil {
		g.h.metrics.proposals.Add(float64(len(entries)))
		return
	}
	for _, p := range stepped {
		g.finish(p, nil, g.dropReason())
	}
}

// release frees the buffers of proposals that were dropped, or that the core has copied.
func (g *group) release(proposals []*proposal) {
	for _, p := range proposals {
		g.h.frames.Put(p.data)
		p.data = nil
	}
}

// dropReason returns the error for a proposal that the core dropped.
func (g *group) dropReason() error {
	now := g.rn.BasicStatus() // g.isLeader is updated only by the next Ready
	switch {
	case now.RaftState == raft.StateLeader && now.LeadTransferee != 0:
		return g.rejectNotLeader(rejectedNotLeader, "leadership is being transferred")
	case now.RaftState == raft.StateLeader:
		return g.reject(rejectedBacklog, "too many uncommitted entries")
	case g.leader == 0:
		return g.rejectNotLeader(rejectedNoLeader, fixedtext.NoLeader)
	}
	return g.rejectNotLeader(rejectedNotLeader, "the leader is node "+g.leader.String())
}

// rejectNotLeader is like reject, for a command that another node may accept.
func (g *group) rejectNotLeader(reason, text string) error {
	g.h.countRejection(reason)
	return covey.Errorf(covey.Unavailable, "shard %d: %w: %s", g.id, ErrNotLeading, text)
}

// noteEntries records the log indexes that the leader assigned to proposals.
func (l *loop) noteEntries(g *group, entries []*raftpb.Entry) {
	if !g.isLeader || len(entries) == 0 {
		return
	}
	if g.termStart == 0 {
		for _, e := range entries {
			if e.GetTerm() == g.term {
				g.termStart = e.GetIndex()
				break
			}
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range entries {
		if e.GetType() != raftpb.EntryNormal {
			continue
		}
		node, nonce, _, err := splitFrame(e.GetData())
		switch {
		case err != nil:
		case node != g.h.cfg.Node:
			l.noteForwarded(g, origin{node, nonce}, e.GetIndex())
		default:
			if p := g.waiting[nonce]; p != nil {
				p.index, p.term = e.GetIndex(), e.GetTerm()
			}
		}
	}
}

// leadershipLost sets a deadline for proposals that the next leader may either commit or overwrite.
func (g *group) leadershipLost(deadline uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.waiting {
		if p.stepped && p.deadline == 0 {
			p.deadline = deadline
			g.hasDeadlines = true
		}
	}
}

// expireProposals returns Unknown to the callers of proposals whose deadline has passed.
func (g *group) expireProposals(now uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.hasDeadlines {
		return
	}
	g.hasDeadlines = false
	for _, p := range g.waiting {
		switch {
		case p.deadline == 0:
		case now >= p.deadline && !p.exactlyOnce:
			g.finishLocked(p, nil, covey.Errorf(covey.Unknown, "shard %d: the leader was lost or is not responding", g.id))
		default:
			g.hasDeadlines = true
		}
	}
}

// appliedLocked is called after the entries up to index are applied and their results sent. A
// pending proposal with a lower index or an earlier term has been overwritten, and can never be
// applied.
func (g *group) appliedLocked(index, term uint64) {
	g.applied = index
	if !g.hasDeadlines {
		return
	}
	for _, p := range g.waiting {
		if p.index != 0 && p.index <= index || p.term != 0 && p.term < term {
			g.finishLocked(p, nil, g.rejectNotLeader(rejectedOverwritten, "the entry was overwritten by another leader"))
		}
	}
}
