package peer

import (
	"slices"
	"sync"
	"time"
)

const (
	// maxIdle limits the connections to one peer that wait for a session.
	maxIdle = 128
	// idleTimeout is how long the dialer keeps such a connection. The acceptor waits twice as long,
	// so that it does not close one that is about to be used.
	idleTimeout = 30 * time.Second
)

// A pool holds idle reusable connections. It belongs to a control link and is closed with it, because
// whatever ends the link (a restart, a network failure, a new certificate) also makes them unusable.
type pool struct {
	release func(*conn)

	mu     sync.Mutex  // guards the fields below
	idle   []*idleConn // oldest first
	closed bool
}

type idleConn struct {
	*conn
	expiry *time.Timer
}

// get returns the most recently used connection, so that surplus ones expire, or nil if there is none.
func (p *pool) get() *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	return p.removeLocked(last)
}

func (p *pool) removeLocked(i int) *conn {
	c := p.idle[i]
	c.expiry.Stop()
	p.idle = slices.Delete(p.idle, i, i+1)
	return c.conn
}

// put takes ownership of a connection that is between two sessions.
func (p *pool) put(c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) >= maxIdle {
		p.release(c)
		return
	}
	idle := &idleConn{conn: c}
	idle.expiry = time.AfterFunc(idleTimeout, func() { p.expire(idle) })
	p.idle = append(p.idle, idle)
}

func (p *pool) expire(c *idleConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.idle, c); i >= 0 {
		p.release(p.removeLocked(i))
	}
}

// clear closes the idle connections.
func (p *pool) clear() {
	for c := p.get(); c != nil; c = p.get() {
		p.release(c)
	}
}

// close closes the idle connections, and those that are returned later.
func (p *pool) close() {
	p.mu.Lock()
	p.closed = true
	p.mu.Unlock()
	p.clear()
}
