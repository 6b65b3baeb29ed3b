package peer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

type callState uint8

const (
	callQueued  callState = iota
	callWritten           // all or part of the request may have been sent
	callFinished
)

// A call is an outbound call.
type call struct {
	done chan struct{} // closed when finished
	poll bool          // see Net.Poll

	// The link's mutex guards the fields below. They do not change after done is closed.
	state callState
	reply []byte
	err   error
}

func (c *call) finish(reply []byte, err error) {
	c.state, c.reply, c.err = callFinished, reply, err
	close(c.done)
}

// A link is a connection that we dial. It carries our requests to a peer and the peer's responses.
// It exists from the moment it is first needed, so that frames can be queued during the dial. When
// it breaks, a new link replaces it.
type link struct {
	n      *Net
	p      *peer
	class  class
	cancel context.CancelFunc // cancels ctx
	ctx    context.Context    // done when the link ends
	once   sync.Once          // runs end once
	sender                    // sender.err can be non-nil before ctx is canceled

	// For streams, on a control link.
	dials chan struct{} // one element per handshake in progress
	pool  pool

	// settled is closed when the link is up or calls should stop waiting for it.
	settled chan struct{}

	// sender.mu guards the fields below.
	isSettled bool
	c         *conn            // non-nil once the link is up
	failErr   error            // set while a slow dial is in progress; calls fail immediately with this error
	pending   map[uint64]*call // outstanding calls by ID
	lastID    uint64           // ID of the last call
	polls     int              // how many of the pending calls are long polls
	retired   bool             // the link was replaced, and ends when its calls have finished
	watch     watch
	patience  int // monitor rounds for which the link has a longer timeout; see overloadRounds
	upSince   time.Time
}

func newLink(p *peer, c class) *link {
	l := &link{n: p.n, p: p, class: c, pending: map[uint64]*call{}, settled: make(chan struct{})}
	l.dials = make(chan struct{}, maxDials)
	l.pool.release = p.n.release
	l.sender.init(p.n.cfg.QueueBytes)
	l.ctx, l.cancel = context.WithCancel(p.n.ctx)
	return l
}

// post queues a frame that has no response.
func (l *link) post(o outgoing) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failErr != nil {
		return l.failErr
	}
	l.noteSentLocked()
	return l.putLocked(o)
}

// begin queues a call and returns its ID.
func (l *link) begin(c *call, o outgoing) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.failErr != nil:
		return 0, l.failErr
	case l.retired && c.poll: // it would keep the link open
		return 0, errLinkDown
	case len(l.pending) >= maxPending:
		return 0, errQueueFull
	}
	l.lastID++
	o.id, o.call = l.lastID, c
	if err := l.putLocked(o); err != nil {
		return 0, err
	}
	l.pending[o.id] = c
	if c.poll {
		l.polls++
	} else {
		l.noteSentLocked()
	}
	return o.id, nil
}

// abandon fails a call whose context is done, unless it has already finished.
func (l *link) abandon(id uint64, c *call, cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch c.state {
	case callQueued:
		c.finish(nil, covey.Errorf(covey.Unavailable, "call to node %s: not sent yet: %w", l.p.id, cause))
	case callWritten:
		c.finish(nil, covey.Errorf(covey.Unknown, "call to node %s: no answer yet: %w", l.p.id, cause))
	case callFinished:
		return
	}
	l.forgetLocked(id)
}

func (l *link) forgetLocked(id uint64) {
	if c := l.pending[id]; c != nil && c.poll {
		l.polls--
	}
	delete(l.pending, id)
	l.endIfDoneLocked()
}

// endIfDoneLocked ends a replaced link that has no outstanding calls.
func (l *link) endIfDoneLocked() {
	if l.retired && len(l.pending) == 0 {
		l.drainLocked()
	}
}

// finishCall completes the call with the given ID, if it is still pending.
func (l *link) finishCall(id uint64, reply []byte, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.pending[id]; c != nil {
		c.finish(reply, err)
		l.forgetLocked(id)
	}
}

// await waits until the link is up, or returns the reason to stop waiting.
func (l *link) await(ctx context.Context) error {
	select {
	case <-l.settled:
	case <-ctx.Done():
		return ctx.Err()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failErr != nil {
		return l.failErr
	}
	return l.err
}

// retire closes the link once its calls have finished. No new calls may be started on it.
func (l *link) retire() {
	l.pool.close()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.retired {
		return
	}
	l.retired = true
	timeout := time.AfterFunc(retireTimeout, func() { l.stop(errRetired) })
	context.AfterFunc(l.ctx, func() { timeout.Stop() })
	for id, c := range l.pending {
		if c.poll {
			c.finish(nil, errPollRetired)
			l.forgetLocked(id)
		}
	}
	l.endIfDoneLocked()
}

// run connects, serves the link until it breaks, and cleans up.
func (l *link) run() {
	l.end(l.connectAndServe())
	if n := l.drop(); n > 0 {
		l.n.dropped[droppedBroken].Add(float64(n))
	}
}

func (l *link) connectAndServe() error {
	c, err := l.connect()
	if err != nil {
		return err
	}
	defer l.n.release(c)
	if err := l.markUp(c); err != nil {
		return err
	}
	gauge := l.n.cfg.Metrics.links.WithLabelValues(l.class.String(), "us")
	gauge.Inc()
	defer gauge.Dec()
	var reading sync.WaitGroup
	reading.Go(func() { l.end(c.cause(l.read(c))) })
	err = c.cause(l.write(c, l.n.cfg.SilenceTimeout/heartbeats, l.heartbeat))
	l.end(err)
	reading.Wait()
	return err
}

// connect dials the peer. If the peer was already unreachable and the dial is slow, callers stop
// waiting for it after redialWait.
func (l *link) connect() (*conn, error) {
	if l.p.failing() {
		var waiting sync.WaitGroup
		defer waiting.Wait()
		connected := make(chan struct{})
		defer close(connected)
		waiting.Go(func() {
			select {
			case <-time.After(redialWait):
				l.failFast(fmt.Errorf("still trying: %v", l.p.lastReason()))
			case <-connected:
			}
		})
	}
	c, err := l.n.dialMember(l.ctx, l.p.id, hello{class: l.class})
	outcome := "ok"
	if err != nil {
		outcome = "failed"
	}
	l.n.cfg.Metrics.dials.WithLabelValues(outcome).Inc()
	return c, err
}

// failFast makes calls fail immediately until the link is up.
func (l *link) failFast(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.c != nil || l.err != nil {
		return
	}
	l.failErr = cause
	l.failLocked(cause)
	l.n.dropped[droppedNoLink].Add(float64(posts(l.queue)))
	l.queue, l.bytes = nil, 0
	l.settleLocked()
}

func (l *link) isUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c != nil && l.err == nil
}

func (l *link) settleLocked() {
	if !l.isSettled {
		l.isSettled = true
		close(l.settled)
	}
}

// failLocked fails all pending calls.
func (l *link) failLocked(cause error) {
	for id, c := range l.pending {
		if c.state == callWritten {
			c.finish(nil, covey.Errorf(covey.Unknown, "call to node %s: the link broke before the response: %v", l.p.id, cause))
		} else {
			c.finish(nil, unreachable(l.p.id, cause))
		}
		delete(l.pending, id)
	}
	l.polls = 0
}

// markUp marks the link as connected and wakes the callers that are waiting for it.
func (l *link) markUp(c *conn) error {
	if err := c.sock.configureForLink(l.n.cfg.SilenceTimeout); err != nil {
		return err
	}
	l.p.logUp(l)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	l.c, l.failErr, l.upSince = c, nil, time.Now()
	l.settleLocked()
	return nil
}

// end closes the link and immediately fails all pending calls. Calling end again has no effect.
func (l *link) end(cause error) {
	l.once.Do(func() {
		l.mu.Lock()
		c, since := l.c, l.upSince
		l.mu.Unlock()
		l.p.markDown(l, since, cause) // from now on, callers get a new link or an error
		l.mu.Lock()
		l.stopLocked(cause)
		l.failLocked(l.err)
		l.settleLocked()
		l.mu.Unlock()
		l.cancel()
		l.pool.close()
		if c == nil {
			return
		}
		_ = c.sock.Close() // stops the reader and writer
		if silent(cause) {
			l.n.cutStreams(l.p.id, c.sock.silentSince())
		}
	})
}

// heartbeat is called periodically by the writer.
func (l *link) heartbeat() {
	code := pingPlain
	if l.n.cfg.Quiet() {
		code = pingQuiet
		l.n.startMonitor()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// If the queue is full, the ping is not needed: the peer is receiving other frames.
	_ = l.putLocked(outgoing{header: header{typ: framePing, code: code, id: uint64(time.Since(l.upSince))}})
}

func (l *link) read(c *conn) error {
	r := frameReader{r: bufio.NewReaderSize(c, 16<<10), max: MaxPayload}
	for {
		h, payload, err := r.next()
		if err != nil {
			return err
		}
		switch h.typ {
		case frameReply:
			l.finishCall(h.id, payload, nil)
		case frameError:
			l.finishCall(h.id, nil, parseError(h.code, payload))
		case framePong:
			l.pong(h.id)
			if h.code == pingQuiet {
				if err := c.sock.goQuiet(); err != nil {
					return err
				}
			}
		case frameBye:
			var cause error
			if h.code == byeStopping {
				cause = errors.New("the node is stopping")
			}
			l.p.retire(l, cause)
		default:
			return covey.Errorf(covey.Corrupt, "unexpected frame type %d from peer on an outbound link", h.typ)
		}
	}
}

// pong records a round-trip time. The ID is the time at which the ping was queued, in nanoseconds
// since the link came up, or 0 for an unsolicited pong.
func (l *link) pong(id uint64) {
	l.mu.Lock()
	since := time.Since(l.upSince)
	l.mu.Unlock()
	if id > 0 && id <= uint64(since) {
		l.n.cfg.Metrics.roundTrip.Observe((since - time.Duration(id)).Seconds())
	}
}

// unreachable returns the error for a request that was certainly not handled.
func unreachable(to covey.NodeID, cause error) error {
	return covey.Errorf(covey.Unavailable, "node %s cannot be reached: %v", to, cause)
}
