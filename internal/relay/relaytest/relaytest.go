// Package relaytest relays the sessions of one server to another in the same process.
package relaytest

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/covey-mail/covey/internal/relay"
)

// A Router sends every session to one server over a TCP connection, as a stream between nodes
// would. It implements relay.Router.
type Router struct {
	T       testing.TB
	Service string                             // the service that all sessions must request
	Resume  func(conn net.Conn, l relay.Login) // the server's entry point
	Err     error                              // if non-nil, Home fails with this error

	mu   sync.Mutex // guards the fields below
	last relay.Login
	conn net.Conn
}

// Home implements relay.Router.
func (h *Router) Home(ctx context.Context, service string, l relay.Login) (net.Conn, error) {
	if h.Err != nil {
		return nil, h.Err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	near, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		return nil, err
	}
	far, err := listener.Accept()
	if err != nil {
		return nil, err
	}
	got, err := relay.Decode(l.Encode())
	if err != nil || service != h.Service {
		h.T.Errorf("service %q, login %+v: %v", service, l, err)
	}
	h.mu.Lock()
	h.last, h.conn = got, far
	h.mu.Unlock()
	h.Resume(far, got)
	return near, relay.Await(ctx, near)
}

// Last returns the most recent session's Login and the server's end of its connection.
func (h *Router) Last() (relay.Login, net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, h.conn
}
