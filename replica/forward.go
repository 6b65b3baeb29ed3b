package replica

import (
	"bytes"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
)

// A follower forwards a proposal to the leader together with the leader's term, and resends it
// until it gets an answer. The leader proposes it once and remembers its answer for as long as the
// request may be repeated. Answers are therefore final, and lost or duplicated messages are
// harmless. The result comes from the follower's own state machine.

// maxForwarded limits how many forwarded proposals a leader remembers. A follower resends for a few
// seconds, or for half a minute with ProposeOnce.
const maxForwarded = 1 << 16

// noncesPerRun is the largest distance between two nonces that a node generates between restarts.
// Each run starts at a random nonce, so nonces from different runs are further apart than this in
// all but one case in millions.
const noncesPerRun = 1 << 40

// forwardedProposals records a leader's decisions on forwarded proposals in one term. It is owned
// by the loop.
type forwardedProposals struct {
	term      uint64
	decisions map[origin]*decision
	order     []origin // keys of decisions, oldest first; a ring buffer once full
	next      int      // index of the oldest in order

	// evicted holds each node's newest nonce that was dropped from decisions. For that nonce and
	// older ones, it is unknown whether the proposal was accepted.
	evicted map[covey.NodeID]uint64
}

// An origin identifies a proposal.
type origin struct {
	node  covey.NodeID
	nonce uint64
}

// A decision is the answer to a proposal. It is pending if the proposal was accepted but has no log
// index yet.
type decision struct {
	Answer
	pending bool
}

// reset discards the decisions of earlier terms, whose proposals can no longer be accepted.
func (s *forwardedProposals) reset(term uint64) {
	*s = forwardedProposals{term: term, decisions: map[origin]*decision{}, evicted: map[covey.NodeID]uint64{}}
}

func (s *forwardedProposals) add(o origin, v *decision) {
	s.decisions[o] = v
	if len(s.order) < maxForwarded {
		s.order = append(s.order, o)
		return
	}
	oldest := s.order[s.next]
	delete(s.decisions, oldest)
	if !s.mayBeEvicted(oldest) {
		s.evicted[oldest.node] = oldest.nonce
	}
	s.order[s.next] = o
	s.next = (s.next + 1) % maxForwarded
}

// mayBeEvicted reports whether a proposal may have been accepted and then evicted.
func (s *forwardedProposals) mayBeEvicted(o origin) bool {
	newest, ok := s.evicted[o.node]
	return ok && newest-o.nonce < noncesPerRun
}

// sendProposals forwards queued proposals to the leader and keeps them for resending. Proposals
// that may not be forwarded stay in the queue.
func (l *loop) sendProposals(g *group) {
	kept := g.proposals[:0]
	for _, p := range g.proposals {
		if !g.forward && !p.exactlyOnce {
			kept = append(kept, p)
			continue
		}
		g.mu.Lock()
		waits := g.waiting[p.nonce] == p
		if waits {
			p.stepped, p.leader, p.term = true, g.leader, g.term
			p.deadline, g.hasDeadlines = l.ticks+4*uint64(l.h.cfg.ElectionTicks), true
		}
		g.mu.Unlock()
		if !waits { // the caller has given up
			g.release([]*proposal{p})
			continue
		}
		g.sentToLeader = append(g.sentToLeader, p)
		l.sendProposal(g, p)
	}
	clear(g.proposals[len(kept):])
	g.proposals, g.proposalBytes = kept, 0
}

func (l *loop) sendProposal(g *group, p *proposal) {
	p.retryAt = l.ticks + max(1, uint64(l.h.cfg.ElectionTicks)/2)
	l.outbox[p.leader] = append(l.outbox[p.leader], Message{Group: g.id, Proposal: &Proposal{Term: p.term, Data: bytes.Clone(*p.data)}})
}

// tickForwarded resends proposals that the leader has not answered.
func (l *loop) tickForwarded(g *group) {
	kept := g.sentToLeader[:0]
	for _, p := range g.sentToLeader {
		g.mu.Lock()
		waits := g.waiting[p.nonce] == p && p.index == 0
		g.mu.Unlock()
		if !waits || p.term != g.term {
			g.release([]*proposal{p})
			continue
		}
		kept = append(kept, p)
		if l.ticks >= p.retryAt {
			l.sendProposal(g, p)
		}
	}
	clear(g.sentToLeader[len(kept):])
	g.sentToLeader = kept
}

// leaderLost sets a deadline for proposals sent to a leader that has been replaced or is silent.
func (g *group) leaderLost(deadline uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.waiting {
		if p.term != 0 && (p.term != g.term || g.leader == 0) && (p.deadline == 0 || p.deadline > deadline) {
			p.deadline = deadline
			g.hasDeadlines = true
		}
	}
}

func (l *loop) handleForwarded(g *group, from covey.NodeID, p *Proposal) {
	node, nonce, _, err := splitFrame(p.Data)
	if err != nil || node != from || p.Term != g.forwarded.term || g.dead {
		// Do not send a rejection: the first copy of this request may have been accepted in a term
		// whose decisions are gone.
		return
	}
	o := origin{node, nonce}
	v := g.forwarded.decisions[o]
	if v == nil {
		if g.forwarded.mayBeEvicted(o) {
			return // no rejection here either: the first copy may have been accepted
		}
		v = &decision{Answer: Answer{Term: p.Term, Nonce: nonce}, pending: true}
		g.forwarded.add(o, v)
		if err := l.proposeFor(g, p); err != nil {
			v.Kind, v.Text, v.pending = covey.KindOf(err), err.Error(), false
		}
	}
	if !v.pending {
		l.sendAnswer(g, from, v.Answer)
	}
}

// proposeFor passes a forwarded entry to the core.
func (l *loop) proposeFor(g *group, p *Proposal) (err error) {
	switch {
	case l.drainDeadline != 0:
		return g.reject(rejectedStopping, "stopping")
	case l.h.full.Load():
		l.h.countRejection(rejectedDiskFull)
		return covey.Errorf(covey.DiskFull, "shard %d: the leader is out of disk space", g.id)
	case !g.isLeader:
		return g.dropReason()
	}
	l.guard(g, func() {
		e := &raftpb.Entry{Type: raftpb.EntryNormal.Enum(), Data: p.Data}
		if g.rn.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: new(uint64(l.h.cfg.Node)), Entries: []*raftpb.Entry{e}}) != nil {
			err = g.dropReason()
			return
		}
		l.h.metrics.proposals.Inc()
	})
	l.mark(g)
	return err
}

// noteForwarded answers a forwarded proposal once it has a log index.
func (l *loop) noteForwarded(g *group, o origin, index uint64) {
	if v := g.forwarded.decisions[o]; v != nil && v.pending {
		v.Index, v.pending = index, false
		l.sendAnswer(g, o.node, v.Answer)
	}
}

func (l *loop) sendAnswer(g *group, to covey.NodeID, a Answer) {
	l.outbox[to] = append(l.outbox[to], Message{Group: g.id, Answer: &a})
}

// handleAnswer handles the leader's answer to a forwarded proposal.
func (g *group) handleAnswer(from covey.NodeID, a *Answer) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.waiting[a.Nonce]
	if p == nil || p.leader != from || p.term != a.Term || p.index != 0 {
		return
	}
	if a.Index == 0 {
		kind := covey.Unavailable
		if a.Kind == covey.DiskFull {
			kind = covey.DiskFull
		}
		g.finishLocked(p, nil, covey.Errorf(kind, "shard %d: node %s: %q", g.id, from, a.Text))
		return
	}
	p.index = a.Index
	if p.term == g.term && p.leader == g.leader {
		p.deadline = 0
	}
}
