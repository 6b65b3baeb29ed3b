package peer

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
)

// A peer holds a Net's state for another node. The lock order is peer.mu, Net.mu, sender.mu.
type peer struct {
	n       *Net
	id      covey.NodeID
	slots   callSlots    // limits its inbound calls
	streams atomic.Int64 // streams that it has opened

	silentRounds int // rounds without input on its inbound links; owned by the monitor

	mu       sync.Mutex // guards the fields below
	links    [bulk + 1]*link
	inbound  [bulk + 1][]*inbound // oldest first
	failures int                  // consecutive failures
	retryAt  time.Time            // no dial before this time
	reason   error                // cause of the last failure
}

// link returns the link of the given class. If there is none, it starts dialing one, unless the
// peer is in backoff.
func (p *peer) link(c class) (*link, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.links[c]; l != nil {
		return l, nil
	}
	if time.Now().Before(p.retryAt) {
		return nil, unreachable(p.id, p.reason)
	}
	l := newLink(p, c)
	if !p.n.start(l.run) {
		l.cancel()
		return nil, errStopped
	}
	p.links[c] = l
	return l, nil
}

// markDown takes a link out of use, given the time at which it came up (zero if it never did).
func (p *peer) markDown(l *link, since time.Time, cause error) {
	p.mu.Lock()
	if p.links[l.class] != l {
		p.mu.Unlock()
		return // already replaced
	}
	p.links[l.class] = nil
	before := p.failures
	if !since.IsZero() && time.Since(since) >= stableAfter && !silent(cause) {
		p.failures, p.retryAt = 0, time.Time{}
	} else {
		p.failLocked(cause)
	}
	p.mu.Unlock()
	p.log(l.class, since, cause, before)
}

// log reports a broken link or a failed dial. A series of failed dials produces one warning: on the
// second failure, because the peer may still be starting at the first, or after joinFailures
// failures if either node is still joining.
func (p *peer) log(c class, since time.Time, cause error, failures int) {
	warnAt := 1
	if errors.Is(cause, ErrNoCluster) {
		warnAt = joinFailures
	}
	log := p.n.cfg.Logger.With("peer", p.id, "class", c.String(), "err", clip(cause.Error()))
	switch {
	case p.n.ctx.Err() != nil: // we are closing
	case !since.IsZero():
		log.Warn("link down", "after", time.Since(since).Round(time.Millisecond))
	case failures == warnAt:
		log.Warn("cannot connect to peer, retrying")
	default:
		log.Debug("cannot connect to peer", "failures", failures+1)
	}
}

func (p *peer) failLocked(cause error) {
	p.failures++
	p.reason = cause
	p.retryAt = time.Now().Add(backoff(p.failures))
}

// backoff returns the delay after the given number of failures. It grows exponentially, and jitter
// shortens it by up to half.
func backoff(failures int) time.Duration {
	d := minBackoff << min(failures-1, 16)
	d = min(d, maxBackoff)
	return d/2 + rand.N(d/2)
}

func (p *peer) logUp(l *link) {
	p.n.cfg.Logger.Info("link up", "peer", p.id, "class", l.class.String())
}

// markReachable ends the backoff, because the peer has connected to us.
func (p *peer) markReachable() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures, p.retryAt = 0, time.Time{}
}

func (p *peer) failing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failures > 0
}

func (p *peer) lastReason() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reason
}

// retire takes a link out of use so that a new one replaces it. A non-nil cause means that the peer
// wants no calls for now, and starts a backoff.
func (p *peer) retire(l *link, cause error) {
	p.mu.Lock()
	if p.links[l.class] == l {
		p.links[l.class] = nil
		if cause != nil {
			p.failLocked(cause)
		}
	}
	p.mu.Unlock()
	l.retire()
}

// Reaches reports whether an outbound link to the peer is up, so that messages sent now are
// transmitted without waiting for a dial.
func (n *Net) Reaches(id covey.NodeID) bool {
	n.peersMu.RLock()
	p := n.peers[id]
	n.peersMu.RUnlock()
	return p != nil && slices.ContainsFunc(p.inUse(), (*link).isUp)
}

// inUse returns the current outbound links.
func (p *peer) inUse() (links []*link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.links {
		if l != nil {
			links = append(links, l)
		}
	}
	return links
}

// accepted returns the links that the peer dialed.
func (p *peer) accepted() (links []*inbound) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, in := range p.inbound {
		links = append(links, in...)
	}
	return links
}

// A Kind selects the handler of a post.
type Kind uint8

// A Method selects the handler of a call. Each peer has a control link and a separate bulk link.
// Methods from FirstBulk upward use the bulk link, and are meant for calls that have long replies
// or may block. Any request over 64 KiB also uses the bulk link.
type Method uint8

// FirstBulk is the first Method that always uses the bulk link.
const FirstBulk Method = 128

// bulkSize is the largest request that is sent on the control link.
const bulkSize = 64 << 10

func size(parts [][]byte) int {
	n := 0
	for _, p := range parts {
		n += len(p)
	}
	return n
}

// Post sends a one-way message made of the concatenated parts. It does not block. The message is
// dropped if the peer is unreachable or its queue is full, and lost if the link breaks. While a
// link lasts, messages arrive in the order of the calls to Post. The parts must never be modified
// afterwards.
func (n *Net) Post(to covey.NodeID, kind Kind, parts ...[]byte) {
	if cause := n.post(to, kind, outgoing{body: parts}); cause != "" {
		n.dropped[cause].Inc()
	}
}

// PostUrgent is like Post for a small message that must not wait behind bulk data. The message
// overtakes any backlog on the link, and is accepted even when the queue is full.
func (n *Net) PostUrgent(to covey.NodeID, kind Kind, parts ...[]byte) {
	if cause := n.post(to, kind, outgoing{body: parts, urgent: true}); cause != "" {
		n.dropped[cause].Inc()
	}
}

func (n *Net) post(to covey.NodeID, kind Kind, o outgoing) (dropped string) {
	length := size(o.body)
	if length > MaxPayload {
		return droppedSize
	}
	p, err := n.member(to)
	if err != nil {
		return droppedNoLink
	}
	l, err := p.link(control)
	if err != nil {
		return droppedNoLink
	}
	o.header = header{size: uint32(length), typ: framePost, code: uint8(kind)}
	err = l.post(o)
	switch {
	case errors.Is(err, errQueueFull):
		return droppedQueue
	case err != nil:
		return droppedNoLink
	}
	return ""
}

// Call sends a request made of the concatenated parts and waits for the reply, which the caller
// then owns. The parts must never be modified afterwards, even after Call has returned. Calls may
// be made concurrently.
//
// The error is Unavailable if the peer certainly did not handle the call. It is Unknown if the peer
// may have, because the link broke or ctx was done after the request was sent. If ctx was done, the
// error also wraps ctx.Err(). Any other error comes from the handler, with its kind and up to 1 KiB
// of its text; the handler may also return Unavailable or Unknown.
func (n *Net) Call(ctx context.Context, to covey.NodeID, m Method, parts ...[]byte) ([]byte, error) {
	reply, err := n.call(ctx, to, m, &call{done: make(chan struct{})}, parts)
	n.countCall(err)
	return reply, err
}

func (n *Net) call(ctx context.Context, to covey.NodeID, m Method, c *call, parts [][]byte) ([]byte, error) {
	length := size(parts)
	if length > MaxPayload {
		return nil, covey.Errorf(covey.TooBig, "call to node %s with %d bytes, at most %d are allowed", to, length, MaxPayload)
	}
	if err := ctx.Err(); err != nil {
		return nil, covey.Errorf(covey.Unavailable, "call to node %s: %w", to, err)
	}
	p, err := n.member(to)
	if err != nil {
		return nil, err
	}
	o := outgoing{header: header{size: uint32(length), typ: frameCall, code: uint8(m)}, body: parts}
	if deadline, ok := ctx.Deadline(); ok {
		o.millis = millisUntil(deadline)
	}
	class := control
	if m >= FirstBulk || length > bulkSize {
		class = bulk
	}
	l, id, err := p.begin(class, c, o)
	if err != nil {
		return nil, err
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		l.abandon(id, c, ctx.Err())
	}
	return c.reply, c.err
}

// begin queues a call. It retries once if the link has just broken.
func (p *peer) begin(class class, c *call, o outgoing) (l *link, id uint64, err error) {
	for range 2 {
		if l, err = p.link(class); err != nil {
			return nil, 0, err
		}
		if id, err = l.begin(c, o); err == nil {
			return l, id, nil
		}
		if !errors.Is(err, errLinkDown) {
			break
		}
	}
	return nil, 0, unreachable(p.id, err)
}
