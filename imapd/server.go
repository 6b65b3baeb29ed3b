package imapd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/internal/serve"
)

// A Server serves IMAP on any number of listeners. Its methods may be called
// concurrently.
type Server struct {
	cfg       Config
	buffers   sync.Pool // of *[]byte; see output
	deflaters deflaters
	conns     sync.WaitGroup // fronts and sessions; added to under mu before stopping, or by one of them
	waiting   sync.WaitGroup // for conns
	notices   serve.Notices

	mu        sync.Mutex // guards what follows
	stopping  bool
	listeners map[net.Listener]struct{}
	fronts    map[*front]struct{}
	sessions  map[*session]struct{}
	relays    map[*relay.Relay]directory.Account
	perUser   map[covey.AccountID]int // sessions
}

// New returns a Server, or what is wrong with cfg. It starts nothing.
func New(cfg Config) (*Server, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	return &Server{
		cfg:       cfg,
		listeners: make(map[net.Listener]struct{}),
		fronts:    make(map[*front]struct{}),
		sessions:  make(map[*session]struct{}),
		relays:    make(map[*relay.Relay]directory.Account),
		perUser:   make(map[covey.AccountID]int),
	}, nil
}

// Serve accepts connections from l, which it closes, until Shutdown or Close; it
// then returns nil. A listener of implicit TLS gives *tls.Conn.
func (s *Server) Serve(l net.Listener) error {
	if !s.listen(l) {
		return errors.Join(net.ErrClosed, l.Close())
	}
	for {
		conn, err := l.Accept()
		if err == nil {
			s.accept(conn)
			continue
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.listeners, l)
		if s.stopping {
			return nil
		}
		return fmt.Errorf("accept imap connection: %w", err)
	}
}

// listen registers a listener.
func (s *Server) listen(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	s.listeners[l] = struct{}{}
	return true
}

// accept starts the login front of a connection.
func (s *Server) accept(conn net.Conn) {
	f := newFront(s, conn)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		_ = conn.Close() // never greeted
		return
	}
	_ = conn.SetReadDeadline(time.Now().Add(s.cfg.LoginTime)) // a closed connection shows at the read
	s.fronts[f] = struct{}{}
	s.conns.Go(func() { s.greet(f) })
}

// greet does the login front of a connection and hands it on.
func (s *Server) greet(f *front) {
	defer s.forget(f)
	var l *login
	if t, ok := f.conn.(*tls.Conn); !ok || t.HandshakeContext(f.ctx) == nil {
		l = f.run()
	}
	if l == nil {
		_ = f.conn.Close() // nothing left to say to it
		return
	}
	l.ended = s.cfg.Register.Begin(f.peer(), l.Account)
	if l.home != nil {
		defer l.ended()
		s.relay(f.conn, *l)
		return
	}
	s.begin(f.conn, *l)
}

// forget ends a front, also one that panicked.
func (s *Server) forget(f *front) {
	if v := recover(); v != nil {
		s.cfg.Logger.Error("panic in login front", "session", f.id, "panic", v, "stack", string(debug.Stack()))
		_ = f.raw.Close() // nothing sensible left to say
	}
	f.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.fronts, f)
}

// begin starts the session of a connection that is logged in, here or on another node.
func (s *Server) begin(conn net.Conn, l login) {
	if c := serve.From(conn); c != nil {
		c.Trust()
		c.Renew(serve.Limits{Idle: s.cfg.IdleTime + time.Minute, Write: s.cfg.WriteTime + time.Minute})
	}
	c := newSession(s, conn, l)
	s.cfg.Metrics.Sessions.Inc()
	s.mu.Lock()
	s.sessions[c] = struct{}{}
	stopping := s.stopping
	s.mu.Unlock()
	if stopping {
		c.stop()
	}
	s.conns.Go(c.run)
}

// ended is called once for each session, when it is over.
func (s *Server) ended(c *session) {
	s.mu.Lock()
	delete(s.sessions, c)
	s.mu.Unlock()
	s.leave(c.login.Account.ID)
	if c.login.ended != nil {
		c.login.ended()
	}
	s.cfg.Metrics.Sessions.Dec()
	s.cfg.Logger.Info("imap session", "session", c.login.Session, "account", c.login.Account.Address.String(),
		"remote", c.login.Remote, "tls", c.login.TLS, "mechanism", c.login.Mechanism,
		"commands", c.count, "written", c.written, "duration", time.Since(c.since).Round(time.Millisecond))
}

// enter counts a session of an account, or refuses it with covey.InUse.
func (s *Server) enter(id covey.AccountID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return covey.Errorf(covey.Unavailable, "server is stopping")
	}
	if s.perUser[id] >= s.cfg.PerUser {
		s.cfg.Metrics.Refused.WithLabelValues("sessions").Inc()
		s.notices.Over(s.cfg.Logger, "[limits] sessions_per_user", int64(s.cfg.PerUser), "account_id", id)
		return covey.Errorf(covey.InUse, "account has %d sessions", s.perUser[id])
	}
	s.perUser[id]++
	return nil
}

// leave undoes enter.
func (s *Server) leave(id covey.AccountID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.perUser[id]--; s.perUser[id] == 0 {
		delete(s.perUser, id)
	}
}

func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// Shutdown stops accepting, tells each session BYE once the command it is doing
// is done, and waits until all have ended. When ctx ends first it closes the rest
// and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.dismissAll()
	idle := make(chan struct{})
	s.waiting.Go(func() {
		s.conns.Wait()
		close(idle)
	})
	var err error
	select {
	case <-idle:
	case <-ctx.Done():
		err = ctx.Err()
	}
	return errors.Join(err, s.Close())
}

// dismissAll stops accepting and asks everybody to leave.
func (s *Server) dismissAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for l := range s.listeners {
		_ = l.Close() // Serve notices
	}
	for r := range s.relays {
		r.Stop() // before its front is woken: it must know why
	}
	for f := range s.fronts {
		f.cancel()
		_ = f.raw.SetReadDeadline(time.Unix(1, 0)) // as in accept
	}
	for c := range s.sessions {
		c.stop()
	}
}

// Close closes all listeners and connections and waits for their goroutines. It
// may be called again and during Shutdown.
func (s *Server) Close() error {
	s.dismissAll()
	s.mu.Lock()
	for f := range s.fronts {
		_ = f.raw.Close() // its goroutine notices
	}
	for c := range s.sessions {
		c.abort()
	}
	for r := range s.relays {
		r.Abort()
	}
	s.mu.Unlock()
	s.conns.Wait()
	s.waiting.Wait()
	return nil
}
