package simtime

import (
	"context"
	"net"
	"sync"
	"syscall"
)

// A socket is an address, with at most one listener at a time. It implements sockets.Fake.
type socket struct {
	addr net.Addr

	mu       sync.Mutex // guards the following fields
	listener *listener  // nil if there is none
	dials    int
}

// backlog is how many connections can wait for Accept.
const backlog = 1024

func (s *socket) Listen() (net.Listener, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener != nil {
		return nil, s.opError("listen", syscall.EADDRINUSE)
	}
	s.listener = &listener{socket: s, pending: make(chan net.Conn, backlog)}
	return s.listener, nil
}

func (s *socket) Dial(ctx context.Context) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, s.opError("dial", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener == nil || len(s.listener.pending) == backlog {
		return nil, s.opError("dial", syscall.ECONNREFUSED)
	}
	from := s.addr
	if tcp, ok := from.(*net.TCPAddr); ok {
		const ephemeral = 1 << 15
		s.dials++
		from = &net.TCPAddr{IP: tcp.IP, Port: ephemeral + s.dials%ephemeral}
	}
	up, down := newStream(), newStream()
	s.listener.pending <- &conn{in: up, out: down, local: s.addr, remote: from}
	return &conn{in: down, out: up, local: from, remote: s.addr}, nil
}

func (s *socket) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: s.addr.Network(), Addr: s.addr, Err: err}
}

type listener struct {
	socket  *socket
	pending chan net.Conn
}

func (l *listener) Addr() net.Addr { return l.socket.addr }

func (l *listener) Accept() (net.Conn, error) {
	c, ok := <-l.pending
	if !ok {
		return nil, l.socket.opError("accept", net.ErrClosed)
	}
	return c, nil
}

func (l *listener) Close() error {
	s := l.socket
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listener != l {
		return s.opError("close", net.ErrClosed)
	}
	s.listener = nil
	close(l.pending)
	for c := range l.pending {
		_ = c.Close() // cannot fail
	}
	return nil
}
