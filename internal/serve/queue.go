package serve

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// queueFactor is the length of one address's queue, as a multiple of Config.PerAddr.
	queueFactor = 40

	// A client waits for as long as its queue moves, because hashing the passwords of a whole office
	// can take a minute. Behind connections that never log in, it is refused much sooner.
	stallTimeout = 15 * time.Second
	queueTimeout = 3 * time.Minute

	// idleGrace spares an idle connection whose next request is probably on its way.
	idleGrace = 2 * time.Second

	sweepInterval = 250 * time.Millisecond
)

// waitDeadline returns when a client stops waiting, given when its queue last moved.
func waitDeadline(arrived, moved time.Time) time.Time {
	if moved.Before(arrived) {
		moved = arrived
	}
	return earlier(arrived.Add(queueTimeout), moved.Add(stallTimeout))
}

// A waitQueue holds the connections that exceed Config.PerAddr. They have no goroutine or buffer, and
// do not count toward Config.Conns, so that one address cannot fill the listener with them.
type waitQueue struct {
	l        *Listener
	start    sync.Once
	incoming chan acceptResult
	freed    chan struct{}    // signals that an address with a queue has a free slot
	sweepDue <-chan time.Time // nil if no sweep is scheduled; used only by accept

	// Guarded by l.mu.
	total  int
	byAddr map[netip.Addr]*addrQueue // by addrKey; no empty entries
	idle   map[*Conn]time.Time       // anonymous connections, and when MarkIdle was called
}

type addrQueue struct {
	waiters []waiter // oldest first
	moved   time.Time
}

type waiter struct {
	conn    net.Conn
	arrived time.Time
}

func newWaitQueue(l *Listener) *waitQueue {
	return &waitQueue{
		l: l, incoming: make(chan acceptResult), freed: make(chan struct{}, 1),
		byAddr: make(map[netip.Addr]*addrQueue), idle: make(map[*Conn]time.Time),
	}
}

// accept returns a waiting connection whose turn has come, or else a new one.
func (q *waitQueue) accept() (net.Conn, error) {
	q.start.Do(func() { q.l.running.Go(q.acceptLoop) })
	for {
		c, waiting := q.next()
		if c != nil {
			return c, nil
		}
		if waiting > 0 && q.sweepDue == nil {
			q.sweepDue = time.After(sweepInterval)
		}
		select {
		case r := <-q.incoming:
			return r.conn, r.err
		case <-q.freed:
		case <-q.sweepDue:
			q.sweepDue = nil
			for _, c := range q.evictable() {
				_ = c.Close()
			}
			q.expire()
		case <-q.l.done:
			return nil, net.ErrClosed
		}
	}
}

func (q *waitQueue) acceptLoop() {
	for {
		c, err := q.l.inner.Accept()
		select {
		case q.incoming <- acceptResult{c, err}: // after an error, the caller's backoff paces this loop
		case <-q.l.done:
			if err == nil {
				_ = c.Close()
			}
			return
		}
	}
}

// add queues c, or returns false if there is no space.
func (q *waitQueue) add(c net.Conn) bool {
	l := q.l
	remote := RemoteIP(c)
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	maxTotal := l.cfg.Conns
	if l.gate.mayUseReserve(remote, now) {
		maxTotal *= 2 // a flood from other addresses must leave space for users
	}
	key := addrKey(remote)
	a := q.byAddr[key]
	if a == nil {
		a = new(addrQueue)
	}
	full := q.total >= maxTotal || len(a.waiters) >= queueFactor*l.cfg.PerAddr
	if l.closed || full || !l.cfg.Files.takeSpare() {
		return false
	}
	a.waiters = append(a.waiters, waiter{c, now})
	q.byAddr[key] = a
	q.total++
	l.cfg.Metrics.Waiting.WithLabelValues(l.cfg.Name).Inc()
	return true
}

// popLocked removes the oldest connection of an address.
func (q *waitQueue) popLocked(key netip.Addr) net.Conn {
	a := q.byAddr[key]
	c := a.waiters[0].conn
	a.waiters[0] = waiter{}
	a.waiters = a.waiters[1:]
	if len(a.waiters) == 0 {
		delete(q.byAddr, key)
	}
	q.total--
	q.l.cfg.Files.returnSpare()
	q.l.cfg.Metrics.Waiting.WithLabelValues(q.l.cfg.Name).Dec()
	return c
}

// next removes a connection whose address has a free slot, if there is one.
func (q *waitQueue) next() (c net.Conn, waiting int) {
	q.l.mu.Lock()
	defer q.l.mu.Unlock()
	for key, a := range q.byAddr {
		if q.l.gate.from[key] < q.l.cfg.PerAddr {
			a.moved = time.Now()
			c = q.popLocked(key)
			break
		}
	}
	return c, q.total
}

// releasedLocked notes that c no longer counts for its address.
func (q *waitQueue) releasedLocked(c *Conn) {
	delete(q.idle, c)
	if q.byAddr[addrKey(c.remote)] == nil {
		return
	}
	select {
	case q.freed <- struct{}{}:
	default:
	}
}

// evictable returns the idle connections whose slots others are waiting for.
func (q *waitQueue) evictable() (conns []*Conn) {
	q.l.mu.Lock()
	defer q.l.mu.Unlock()
	evicted := make(map[*addrQueue]int)
	for c, since := range q.idle {
		a := q.byAddr[addrKey(c.remote)]
		if a != nil && evicted[a] < len(a.waiters) && time.Since(since) >= idleGrace {
			evicted[a]++
			conns = append(conns, c)
		}
	}
	return conns
}

// expire refuses the connections that have waited too long.
func (q *waitQueue) expire() {
	now := time.Now()
	q.l.mu.Lock()
	defer q.l.mu.Unlock()
	var expired []net.Conn
	for key, a := range q.byAddr {
		for len(a.waiters) > 0 && !now.Before(waitDeadline(a.waiters[0].arrived, a.moved)) {
			expired = append(expired, q.popLocked(key))
		}
	}
	if len(expired) == 0 {
		return
	}
	// A burst expires together, and would exceed maxRefusals. The first write to a socket does not block.
	q.l.running.Go(func() {
		for _, c := range expired {
			q.l.writeRefusal(c, q.l.reportRefusal(c, byAddress))
		}
	})
}

// close closes the waiting connections. The listener must already be marked as closed.
func (q *waitQueue) close() {
	q.start.Do(func() {}) // no goroutine may start while Listener.Close waits
	q.l.mu.Lock()
	defer q.l.mu.Unlock()
	for key, a := range q.byAddr {
		for len(a.waiters) > 0 {
			_ = q.popLocked(key).Close()
		}
	}
}

// MarkIdle records that c is between requests, and that its client would reconnect by itself. Until
// MarkBusy or a login, the listener may close c to admit a waiting connection.
func (c *Conn) MarkIdle() {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	if c.counted {
		c.l.queue.idle[c] = time.Now()
	}
}

// MarkBusy undoes MarkIdle.
func (c *Conn) MarkBusy() {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	delete(c.l.queue.idle, c)
}

// Contended reports whether other connections are waiting for the slot that c holds.
func (c *Conn) Contended() bool {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	return c.counted && c.l.queue.byAddr[addrKey(c.remote)] != nil
}
