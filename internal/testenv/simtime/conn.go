package simtime

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// window is how many unread bytes block a writer. Unlike net.Pipe, a conn has a buffer, because
// pipelining and TLS rely on both ends being able to write at the same time.
const window = 1 << 20

// A stream is one direction of a connection.
type stream struct {
	mu             sync.Mutex // guards the following fields
	changed        sync.Cond
	unread         bytes.Buffer
	reader, writer end
}

// An end is the state of a stream's reader or writer.
type end struct {
	closed   bool
	deadline time.Time
}

func (e *end) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && time.Until(e.deadline) <= 0:
		return os.ErrDeadlineExceeded
	}
	return nil
}

func newStream() *stream {
	s := new(stream)
	s.changed.L = &s.mu
	return s
}

// update makes a change and wakes the waiting calls.
func (s *stream) update(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	s.changed.Broadcast()
}

// wait waits for a change or the deadline. The caller holds s.mu.
func (s *stream) wait(deadline time.Time) {
	if !deadline.IsZero() {
		timer := time.AfterFunc(time.Until(deadline), func() { s.update(func() {}) })
		defer timer.Stop()
	}
	s.changed.Wait()
}

// A conn is one end of a connection in memory.
type conn struct {
	in, out       *stream
	local, remote net.Addr
}

func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch err := s.reader.err(); {
		case err != nil:
			return 0, c.opError("read", err)
		case s.unread.Len() > 0 || len(p) == 0:
			s.changed.Broadcast()
			return s.unread.Read(p)
		case s.writer.closed:
			return 0, io.EOF
		}
		s.wait(s.reader.deadline)
	}
}

func (c *conn) Write(p []byte) (int, error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch err := s.writer.err(); {
		case err != nil:
			return 0, c.opError("write", err)
		case s.reader.closed:
			return 0, c.opError("write", syscall.EPIPE)
		case s.unread.Len() < window:
			s.changed.Broadcast()
			return s.unread.Write(p)
		}
		s.wait(s.writer.deadline)
	}
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: c.local.Network(), Source: c.local, Addr: c.remote, Err: err}
}

func (c *conn) Close() error {
	c.in.update(func() { c.in.reader.closed = true })
	return c.CloseWrite()
}

func (c *conn) CloseWrite() error {
	c.out.update(func() { c.out.writer.closed = true })
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // cannot fail
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.reader.deadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writer.deadline = t })
	return nil
}
