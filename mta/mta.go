// Package mta answers what a mail transfer agent in front of Covey has to know: where the
// mailbox of a recipient is, which recipients exist, who may send as whom. Postfix and
// sendmail ask for it as for any table, by the socketmap protocol (internal/socketmap):
//
//	transport_maps = socketmap:unix:/run/covey/socketmap.sock:transport       Postfix
//	Ktransport socket -T<TMPF> unix:/run/covey/socketmap.sock                 sendmail
//
// Exim gets the same by ${readsocket{/run/covey/socketmap.sock}{27:transport alice@example.org,}}:
// a netstring, whose length ${strlen:…} gives; the answer is one too. A connection whose
// peer has said all is answered to the end, and closed.
//
// # Maps
//
//	transport    address or local domain → where to bring mail for it by LMTP:
//	             lmtp:inet:[192.0.2.7]:24, lmtp:inet:[ipv6:2001:db8::7]:24 or
//	             lmtp:unix:/run/covey/lmtp.sock. That is the node that leads the account's
//	             shard; if that has no leader, or its node takes no LMTP from here, the node
//	             that was asked. So it is for addresses that nobody has, which that node
//	             refuses. It is answered from memory, and never TEMP where there is a domain.
//	mailbox      address that somebody here gets mail for → example.org/alice/, the account;
//	             of an alias the first one. For virtual_mailbox_maps, relay_recipient_maps.
//	alias        address of an alias → the accounts it leads to in the end, "a@example.org,
//	             b@example.org". Nothing for an account's own address, with detail or not, nor
//	             for what the answer consists of: who looks that up again is at the end. For
//	             virtual_alias_maps and sendmail's aliases. It can be left out: LMTP knows
//	             aliases too. With it each recipient gets to their own node.
//	senders      address → the log-in names that may send as it, with commas between: those who
//	             get mail for it. For smtpd_sender_login_maps.
//	domain       local domain → itself. For virtual_mailbox_domains, relay_domains.
//
// sendmail needs no virtusertable, mailertable or access entries for these domains: rules ask
// mailbox and transport.
//
// Catch-alls, postmaster and user+detail are followed where the whole address is looked up. So
// there is nothing under the parts that MTAs try afterwards, user, user+detail or @domain:
// a catch-all that was found there would take the mail of every account. Nor is there under
// what is no address, such as the * of transport tables.
//
// That there is no such user is said only when the directory has just confirmed it; until
// then the answer is TEMP, ask again later. Other domains are always NOTFOUND, for all mail
// that leaves asks too. A node that has no domain at all may have lost its disk: it answers
// TEMP for mailbox and domain, by which MTAs send mail back, and for the other maps as long as
// it cannot find out whether there are any domains.
//
// A node takes LMTP from another's host if it listens on more than loopback, and has that host in
// [limits] lmtp_peers or a file of authorities in [tls] lmtp_clients: then the MTAs need a
// certificate of theirs. Nodes that reach each other on loopback share a host.
//
// # Log-ins
//
// An MTA that takes mail from users has them log in by Dovecot's authentication protocol
// (doc/auth-protocol.txt there, version 1.2, the part for clients): smtpd_sasl_type = dovecot
// and smtpd_sasl_path = unix:/run/covey/auth.sock in Postfix, driver = dovecot and
// server_socket = /run/covey/auth.sock in Exim. The user's name comes back as the address
// of the account, as the map senders has it.
//
// Failures count by the address that the MTA names (rip), as those of Covey's own log-ins; who
// comes without one shares the count with all such. Without TLS (secured) a user may log in
// where they may without an MTA. A client that names no address is no MTA, and counts as the user:
// other programs on this host have passwords checked so.
//
// If a log-in cannot be decided now, a client with service=smtp finds the connection closed:
// Postfix and Exim take every FAIL for a wrong password, and this for what it is. Others get
// FAIL with temp and code=temp_fail.
package mta

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/logon"
)

// A Config says what a Server works with.
type Config struct {
	Directory *directory.Service // required

	// Owner returns where the node that leads a shard takes LMTP from other hosts. False: this
	// node leads it, or that is not known, or it takes none. It does not block. Nil: false.
	Owner func(covey.ShardID) (socketmap.LMTP, bool)

	// Here returns where this node takes LMTP from its own host, Outside from others. They do
	// not block. The zero value, and nil: nowhere.
	Here, Outside func() socketmap.LMTP

	Logon     Logon           // required for ServeAuth
	Register  logon.Register  // of users' sessions: the MTA does not say how long theirs last; nil: none
	ClearText logon.ClearText // from where users may log in to the MTA without TLS

	// Trusted are the networks beside loopback that may connect.
	Trusted []netip.Prefix

	Conns        int            // of each listener; 0: as package serve has it
	ServeMetrics *serve.Metrics // nil: none

	Logger *slog.Logger // nil discards

	// Sidecar is never called.
	//
	// Deprecated: The Server answers all lookups itself.
	Sidecar func() *exec.Cmd
}

// A Server answers on any number of listeners. Its methods may be called by several
// goroutines.
type Server struct {
	cfg    Config
	log    *slog.Logger
	ctx    context.Context // of all questions
	cancel context.CancelFunc
	served atomic.Uint32 // connections for log-ins so far

	metrics metrics

	mu        sync.Mutex // guards what follows
	closed    bool
	listeners []net.Listener
	conns     map[*serve.Conn]struct{}
	running   sync.WaitGroup // connections; added to under mu before closed
}

// New returns a Server. It does no I/O.
func New(cfg Config) (*Server, error) {
	if cfg.Directory == nil {
		return nil, covey.Errorf(covey.Invalid, "mta: Directory is needed")
	}
	if cfg.Register == nil {
		cfg.Register = logon.NoRegister{}
	}
	if cfg.Owner == nil {
		cfg.Owner = func(covey.ShardID) (socketmap.LMTP, bool) { return socketmap.LMTP{}, false }
	}
	for _, f := range []*func() socketmap.LMTP{&cfg.Here, &cfg.Outside} {
		if *f == nil {
			*f = func() socketmap.LMTP { return socketmap.LMTP{} }
		}
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg, log: cfg.Logger.With("component", "mta"), conns: make(map[*serve.Conn]struct{}), metrics: newMetrics()}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// ServeMaps answers look-ups on a listener, which it owns from then on, until Shutdown; then
// it returns nil.
func (s *Server) ServeMaps(l net.Listener) error { return s.serve("socketmap", l, s.lookups) }

// serve has every connection of a listener handled. An MTA keeps one open for as long as one
// of its processes lives, and has many of them.
func (s *Server) serve(name string, inner net.Listener, handle func(*serve.Conn)) error {
	l := serve.Wrap(inner, serve.Config{
		Name: name, Conns: s.cfg.Conns, PerAddr: -1, Limits: serve.Limits{Idle: time.Hour, Write: 30 * time.Second},
		Logger: s.cfg.Logger, Metrics: s.cfg.ServeMetrics,
	})
	if !s.listen(l) {
		return errors.Join(net.ErrClosed, l.Close())
	}
	for {
		c, err := l.Accept()
		if err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.closed {
				return nil
			}
			return fmt.Errorf("serve %s: %w", name, err)
		}
		if conn := serve.From(c); !s.enter(conn) {
			_ = c.Close()
		} else {
			go func() { // running waits for it
				defer s.leave(conn)
				handle(conn)
			}()
		}
	}
}

func (s *Server) listen(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.listeners = append(s.listeners, l)
	}
	return !s.closed
}

// enter takes a connection in, if its peer may ask.
func (s *Server) enter(c *serve.Conn) bool {
	if !serve.Trusts(s.cfg.Trusted, c.Remote()) {
		s.log.Warn("somebody connects who may not: [limits] lmtp_peers", "remote", c.Remote(), "listener", c.LocalAddr().String())
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.conns[c] = struct{}{}
	s.running.Add(1)
	return true
}

// leave ends a connection, also one that panicked.
func (s *Server) leave(c *serve.Conn) {
	if v := recover(); v != nil {
		s.log.Error("panic in a connection of an MTA", "remote", c.Remote(), "panic", v, "stack", string(debug.Stack()))
	}
	_ = c.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.running.Done()
}

// Shutdown stops accepting, and ends each connection when what it asks is answered; when ctx
// ends, at once, and returns its error. It returns when nothing of the Server runs any more,
// and may be called again.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	first := !s.closed
	s.closed = true
	s.mu.Unlock()
	var err error
	if first {
		for _, l := range s.listeners { // not appended to any more
			err = errors.Join(err, l.Close())
		}
	}
	s.each(func(c *serve.Conn) { _ = c.SetReadDeadline(time.Unix(1, 0)) })
	done := make(chan struct{})
	go func() { // waited for below
		s.running.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
		err = ctx.Err()
		s.cancel()
		s.each(func(c *serve.Conn) { _ = c.Close() })
		<-done
	}
	s.cancel()
	return err
}

func (s *Server) each(f func(*serve.Conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		f(c)
	}
}

// RunSidecar does nothing and returns nil.
//
// Deprecated: A Server answers all lookups itself and starts no second process.
func RunSidecar(*slog.Logger) error { return nil }
