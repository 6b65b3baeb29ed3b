package cluster

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/relay"
)

// Homes returns the router that sends each session to its "home": the leader of its account's shard.
func (l *Links) Homes() relay.Router { return sessionRouter{l} }

type sessionRouter struct{ *Links }

const (
	// leaderTimeout limits how long a login may take to find and connect to the leader. After a
	// failover, it may be queued behind thousands of others. If the shard has no reachable leader, the
	// login fails much sooner.
	leaderTimeout = 50 * time.Second
	// firstRetryDelay is the pause before the second attempt to open a session. It doubles each time.
	firstRetryDelay = 10 * time.Millisecond
	// sessionAttempts makes the pauses add up to more than a second, in which a failed leader is
	// normally replaced.
	sessionAttempts = 8
)

// Home implements relay.Router. It retries after temporary errors, such as a stale pooled connection or
// a change of leader.
func (h sessionRouter) Home(ctx context.Context, service string, l relay.Login) (net.Conn, error) {
	if leader, _ := h.cfg.Table.Known(l.Shard); leader == h.cfg.Folder.ID {
		return nil, nil // this node is the leader
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	delay := firstRetryDelay
	for attempt := 1; ; attempt++ {
		leader, err := h.cfg.Table.Leader(ctx, l.Shard)
		if err != nil || leader == h.cfg.Folder.ID {
			return nil, err
		}
		c, err := relay.Open(ctx, l, func(header []byte) (net.Conn, error) {
			return h.dialSession(ctx, leader, service, header)
		})
		if !errors.Is(err, covey.Unavailable) || attempt == sessionAttempts || !ctxtime.Sleep(ctx, delay) {
			return c, err
		}
		delay *= 2
	}
}

func (h sessionRouter) dialSession(ctx context.Context, leader covey.NodeID, service string, header []byte) (net.Conn, error) {
	dial := h.Dial
	if d := h.directory.Load(); d != nil && feature.PooledSessions.On(d.Level()) {
		dial = h.DialPooled
	}
	c, err := dial(ctx, leader, service, header)
	if err != nil {
		return nil, covey.Errorf(covey.Unavailable, "session at node %s: %w", leader, err)
	}
	return c, nil
}

// ServeSessions calls the resume function for each session of the given service that another node
// has authenticated and relayed here.
func (l *Links) ServeSessions(service string, resume func(net.Conn, relay.Login)) {
	l.HandleConn(service, l.session(resume))
}

// ServeConns calls the accept function for each connection that another node opens to a service.
func (l *Links) ServeConns(service string, accept func(net.Conn)) {
	l.HandleConn(service, func(from covey.NodeID, _ []byte, c net.Conn) {
		conn := &notifyingConn{Conn: c, closed: make(chan struct{})}
		accept(enteredConn{conn, from})
		<-conn.closed
	})
}

// session returns the stream handler for one service. The handler blocks until the session closes
// the stream.
func (l *Links) session(resume func(net.Conn, relay.Login)) func(covey.NodeID, []byte, net.Conn) {
	return func(_ covey.NodeID, header []byte, c net.Conn) {
		login, err := relay.Decode(header)
		if err == nil {
			if leader, _ := l.cfg.Table.Known(login.Shard); leader != l.cfg.Folder.ID {
				err = covey.Errorf(covey.Unavailable, "node %s does not lead shard %d", l.cfg.Folder.ID, login.Shard)
			}
		}
		if err != nil {
			_ = relay.Reject(c, err) // the relaying node may be gone
			return
		}
		conn := &notifyingConn{Conn: c, closed: make(chan struct{})}
		resume(conn, login)
		<-conn.closed
	}
}

// An EntryAddr is the local address of a connection from ServeConns: the node that the client
// connected to.
type EntryAddr struct {
	net.Addr
	Node covey.NodeID
}

type enteredConn struct {
	net.Conn
	at covey.NodeID
}

func (c enteredConn) LocalAddr() net.Addr { return EntryAddr{c.Conn.LocalAddr(), c.at} }

// A notifyingConn signals when it is closed.
type notifyingConn struct {
	net.Conn
	once   sync.Once
	closed chan struct{}
}

func (h *notifyingConn) Close() error {
	err := h.Conn.Close()
	h.once.Do(func() { close(h.closed) })
	return err
}

// CloseWrite lets a session that has ended disconnect its client without waiting for it.
func (h *notifyingConn) CloseWrite() error {
	if c, ok := h.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return errors.ErrUnsupported
}
