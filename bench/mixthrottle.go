package bench

import (
	"context"
	"net"
	"time"
)

// A line is a connection that carries so many octets a second, both ways together,
// and waits for each part of what it carries as long as for a whole operation.
type line struct {
	net.Conn
	rate int             // 0: as many as it can
	arm  func()          // gives the next part its time
	over <-chan struct{} // closed at the end of the load: from then on it carries all it can
}

// through has c carry no more than rate octets a second until load ends.
func (c *conn) through(load context.Context, rate int, timeout time.Duration) {
	c.mu.Lock()
	c.net = &line{Conn: c.net, rate: rate, arm: func() { c.arm(timeout) }, over: load.Done()}
	c.mu.Unlock()
	c.use(c.net)
}

// part is how much goes at a time: a quarter of a second's.
func (l *line) part(b []byte) []byte {
	if l.rate == 0 {
		return b
	}
	return b[:min(len(b), max(l.rate/4, 1))]
}

// Read implements net.Conn.
func (l *line) Read(b []byte) (int, error) {
	l.arm()
	n, err := l.Conn.Read(l.part(b))
	l.carry(n)
	return n, err
}

// Write implements net.Conn. Octets are on their way before the server has them: what it does
// with the last ones is no part of that time.
func (l *line) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		part := l.part(b[done:])
		l.carry(len(part))
		l.arm()
		n, err := l.Conn.Write(part)
		done += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// carry takes the time that n octets need.
func (l *line) carry(n int) {
	if l.rate == 0 {
		return
	}
	timer := time.NewTimer(time.Duration(n) * time.Second / time.Duration(l.rate))
	defer timer.Stop()
	select {
	case <-l.over:
	case <-timer.C:
	}
}
