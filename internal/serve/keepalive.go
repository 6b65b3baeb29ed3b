package serve

import (
	"net"
	"time"
)

// A connection starts with Go's TCP keepalive settings, which detect a vanished peer within
// vanishedTimeout.
const (
	shortKeepAlive  = 15 * time.Second
	vanishedTimeout = 150 * time.Second
)

// keepAliveState only advances, so Probe wins if it races with RelaxKeepAlive.
type keepAliveState uint8

const (
	keepAliveInitial keepAliveState = iota
	keepAliveRelaxed
	keepAliveProbing
)

// NearLimit reports whether so much of a limit is in use that its connections should be probed.
func NearLimit(used, limit int) bool { return used >= limit-limit/4 }

// RelaxKeepAlive switches to Config.IdleKeepAlive, so that an idle phone's radio can sleep. A peer
// that vanishes is then noticed that much later, so the caller must call Probe if others need what
// the connection holds. The Listener does so for its own limits.
//
// It does not affect a connection with a PROXY header. Those keepalives go to the load balancer,
// whose failure would leave all of its connections behind.
func (c *Conn) RelaxKeepAlive() {
	if _, direct := c.Conn.(*net.TCPConn); !direct || c.raw == nil {
		return
	}
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	_, open := l.open[c]
	if !open || c.keepAlive != keepAliveInitial {
		return
	}
	l.relaxed[c] = struct{}{}
	c.keepAlive = keepAliveRelaxed
	c.setKeepAlive(l.cfg.IdleKeepAlive)
}

// Probe permanently restores frequent keepalives. If the peer has vanished, reads fail within
// vanishedTimeout. Probe does not block, and may be called from any goroutine.
func (c *Conn) Probe() {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	c.probeLocked()
}

func (c *Conn) probeLocked() {
	if c.keepAlive == keepAliveRelaxed {
		delete(c.l.relaxed, c)
		c.setKeepAlive(shortKeepAlive)
		c.limitRetransmission(vanishedTimeout)
	}
	c.keepAlive = keepAliveProbing
}

// setKeepAlive sets the idle time before a keepalive. Unanswered ones are repeated as before.
func (c *Conn) setKeepAlive(idle time.Duration) {
	_ = c.Conn.(*net.TCPConn).SetKeepAlivePeriod(idle) // Limits.Idle applies in any case
}

func (l *Listener) probeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.relaxed {
		c.probeLocked()
	}
}
