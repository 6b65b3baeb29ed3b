package bench

import (
	"context"
	"net"
	"time"
)

// A throttledConn limits a connection to a number of bytes per second, in both directions combined.
// Each chunk gets the full operation timeout.
type throttledConn struct {
	net.Conn
	rate          int             // bytes per second; 0 means no limit
	resetDeadline func()          // sets the deadline for the next chunk
	loadDone      <-chan struct{} // closed when the load ends, which lifts the limit
}

// throttle limits c to rate bytes per second until load ends.
func (c *conn) throttle(load context.Context, rate int, timeout time.Duration) {
	c.mu.Lock()
	c.net = &throttledConn{Conn: c.net, rate: rate, resetDeadline: func() { c.setTimeout(timeout) }, loadDone: load.Done()}
	c.mu.Unlock()
	c.use(c.net)
}

// chunk returns the prefix of b that can be transferred in a quarter of a second.
func (l *throttledConn) chunk(b []byte) []byte {
	if l.rate == 0 {
		return b
	}
	return b[:min(len(b), max(l.rate/4, 1))]
}

func (l *throttledConn) Read(b []byte) (int, error) {
	l.resetDeadline()
	n, err := l.Conn.Read(l.chunk(b))
	l.delay(n)
	return n, err
}

// Write implements net.Conn. It delays before writing, so that the server's processing time does
// not overlap the simulated transfer time.
func (l *throttledConn) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		part := l.chunk(b[done:])
		l.delay(len(part))
		l.resetDeadline()
		n, err := l.Conn.Write(part)
		done += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// delay sleeps for the transfer time of n bytes.
func (l *throttledConn) delay(n int) {
	if l.rate == 0 {
		return
	}
	timer := time.NewTimer(time.Duration(n) * time.Second / time.Duration(l.rate))
	defer timer.Stop()
	select {
	case <-l.loadDone:
	case <-timer.C:
	}
}
