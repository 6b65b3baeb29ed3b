// Package pop3d serves INBOX over POP3: RFC 1939 with CAPA, response codes and PIPELINING (RFC
// 2449, RFC 3206), STLS (RFC 2595) and SASL (RFC 5034). APOP and UTF8 (RFC 6856) are not supported.
//
// A maildrop is a snapshot of INBOX at login. It is locked against other POP3 sessions but not
// against IMAP. A message expunged over IMAP keeps its number, and retrieving it fails with -ERR.
// Messages with \Deleted are listed like any other. A message's unique-id is its mailbox's
// UIDVALIDITY, a dot and its UID, so it is never reused.
//
// Messages marked by DELE are removed at QUIT. A session that ends in any other way removes nothing
// (RFC 1939 sections 3 and 6).
//
// A command line is limited to 255 bytes and an AUTH line to 4,096. A session ends after 10 invalid
// commands or 5 failed logins. It holds the maildrop's UIDs as ranges, one bit per message once
// DELE is used, and two 4 KiB buffers. Messages of any size are streamed.
package pop3d

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/emersion/go-sasl"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/mailbox"
)

// Logon authenticates clients. After a failure its methods may delay until ctx ends. They return
// covey.Denied for any wrong credentials, without distinguishing an unknown account from a wrong
// password; covey.Limit after too many failures, which ends the session; or covey.Unavailable.
type Logon interface {
	// Mechanisms returns the SASL mechanisms to offer.
	Mechanisms(c logon.Conn) []string

	// SASL starts an exchange. On success, done is called once, before the last call to Next
	// returns. An unsupported mechanism yields covey.NotFound or covey.Invalid.
	SASL(ctx context.Context, c logon.Conn, mech string, done func(directory.Account)) (sasl.Server, error)

	// Password verifies a username and password.
	Password(ctx context.Context, c logon.Conn, user, password string) (directory.Account, error)

	// Allowed returns covey.Denied once a logged-in account has been removed or disabled. It must
	// not block.
	Allowed(ctx context.Context, a directory.Account) error
}

// Mail opens accounts. *mailbox.Service implements it.
type Mail interface {
	Account(id covey.AccountID, shard covey.ShardID, quota int64) *mailbox.Account
}

// Config configures a Server. Logon and Mail are required.
type Config struct {
	Hostname string // shown in the greeting; default "localhost"
	Logon    Logon
	Mail     Mail
	Homes    relay.Router   // finds the node that runs a session; nil runs all sessions locally
	Register logon.Register // records the sessions that log in through this Server; may be nil

	TLS       *tls.Config     // for STLS, which is not offered if this is nil
	ClearText logon.ClearText // which clients may log in without TLS

	// Idle is the timeout between commands. The default and minimum is 10 minutes (RFC 1939 section
	// 3).
	Idle time.Duration
	// LoginTime is the timeout from connecting to logging in. The default is 10 minutes.
	LoginTime time.Duration

	// PerUser limits the concurrent sessions of a read-only delegate, which do not lock the maildrop.
	// The default is 50.
	PerUser int

	// Memory is the budget for downloads of large messages. Nil means no limit.
	Memory *memory.Budget

	Logger  *slog.Logger // nil discards logs
	Metrics *Metrics     // nil uses unregistered metrics
}

func (cfg Config) validate() (Config, error) {
	if cfg.Logon == nil || cfg.Mail == nil {
		return cfg, errors.New("pop3d: Logon and Mail are required")
	}
	const minIdle = 10 * time.Minute
	cfg.Idle = cmp.Or(cfg.Idle, minIdle)
	if cfg.Idle < minIdle {
		return cfg, fmt.Errorf("pop3d: idle timeout %v is below the minimum of %v in RFC 1939", cfg.Idle, minIdle)
	}
	if cfg.LoginTime <= 0 {
		cfg.LoginTime = minIdle
	}
	cfg.PerUser = cmp.Or(cfg.PerUser, 50)
	cfg.Hostname = cmp.Or(cfg.Hostname, "localhost")
	if cfg.Register == nil {
		cfg.Register = logon.NoRegister{}
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Logger = cfg.Logger.With("component", "pop3")
	cfg.Metrics = cmp.Or(cfg.Metrics, NewMetrics())
	return cfg, nil
}

// A Server runs POP3 sessions. It is safe for concurrent use.
type Server struct {
	cfg          Config
	buffers      sync.Pool       // *[]byte of bufferSize, for sending messages
	readers      sync.Pool       // *bufio.Reader of maxAuthLine
	writers      sync.Pool       // *bufio.Writer of replyBuffer
	largeWriters sync.Pool       // *bufio.Writer of sendBuffer
	ctx          context.Context // shared by all sessions; canceled by Close
	cancel       context.CancelFunc
	stop         chan struct{}  // closed by Shutdown and Close
	running      sync.WaitGroup // sessions
	growths      growthCache
	perUser      serve.SessionLimiter
	limitLog     serve.LimitLog

	mu        sync.Mutex // guards the following fields
	stopping  bool
	listeners map[net.Listener]struct{}
	sessions  map[*session]directory.Account // the account is zero before login and for relayed sessions
	relays    map[*relay.Relay]directory.Account
}

// bufferSize is the block size for reading and sending messages.
const bufferSize = 32 << 10

// New returns a Server. It does no I/O and starts no goroutines.
func New(cfg Config) (*Server, error) {
	cfg, err := cfg.validate()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	return &Server{
		cfg: cfg, ctx: ctx, cancel: cancel,
		buffers:      sync.Pool{New: func() any { b := make([]byte, bufferSize); return &b }},
		readers:      sync.Pool{New: func() any { return bufio.NewReaderSize(nil, maxAuthLine) }},
		writers:      sync.Pool{New: func() any { return bufio.NewWriterSize(nil, replyBuffer) }},
		largeWriters: sync.Pool{New: func() any { return bufio.NewWriterSize(nil, sendBuffer) }},
		stop:         make(chan struct{}),
		growths:      growthCache{entries: recent.New[maildropID, growth](maxCachedGrowths)},
		listeners:    make(map[net.Listener]struct{}),
		sessions:     make(map[*session]directory.Account),
		relays:       make(map[*relay.Relay]directory.Account),
	}, nil
}

// Refusal formats the reply for a connection that is rejected before the greeting. It is the
// serve.Config.Refusal of a listener without implicit TLS.
func Refusal(reason string) string { return "-ERR [SYS/TEMP] " + reason + "; try again later\r\n" }

// Serve runs a session for each connection from l, and takes ownership of l, which must be a
// *serve.Listener, optionally wrapped by serve.TLS. It may be called for several listeners. It
// returns nil after Shutdown or Close, or the error from Accept.
func (s *Server) Serve(l net.Listener) error {
	if !s.addListener(l) {
		return l.Close()
	}
	for {
		c, err := l.Accept()
		if err != nil {
			select {
			case <-s.stop:
				return nil
			default:
				return fmt.Errorf("serve POP3: %w", err)
			}
		}
		raw := serve.From(c)
		if raw == nil {
			_ = c.Close()
			return fmt.Errorf("serve POP3: connection is a %T, not a *serve.Conn", c)
		}
		s.start(newSession(s, c, raw))
	}
}

func (s *Server) addListener(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	s.listeners[l] = struct{}{}
	return true
}

// start runs a session in its own goroutine. It registers the session under the lock, so that
// Shutdown cannot miss it.
func (s *Server) start(ss *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		_ = ss.conn.Close()
		return
	}
	s.sessions[ss] = directory.Account{}
	s.running.Go(func() {
		s.run(ss)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.sessions, ss)
	})
}

// run serves one connection until it closes, and recovers from any panic in it.
func (s *Server) run(ss *session) {
	defer ss.finish()
	defer func() {
		if p := recover(); p != nil {
			s.cfg.Metrics.Panics.Inc()
			ss.reason = "panic"
			ss.log().Error("session panicked", "panic", p, "stack", string(debug.Stack()))
		}
	}()
	ss.reason = ss.serve(s.ctx)
}

// Shutdown stops accepting connections, ends idle sessions and waits for commands in progress. If
// ctx ends first, it calls Close and returns ctx.Err().
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.halt()
	done := make(chan struct{})
	go func() { // exits with the sessions, at the latest after Close below
		defer close(done)
		s.running.Wait()
	}()
	select {
	case <-done:
		s.cancel()
		return err
	case <-ctx.Done():
		_ = s.Close() // Close would only repeat the error from s.halt
		<-done
		return ctx.Err()
	}
}

// halt closes the listeners and wakes the sessions that are waiting for a command.
func (s *Server) halt() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return nil
	}
	s.stopping = true
	close(s.stop)
	var errs []error
	for l := range s.listeners {
		errs = append(errs, l.Close())
	}
	for r := range s.relays {
		r.Stop() // must precede the read deadline below, or r would report the wrong reason
	}
	for ss := range s.sessions {
		_ = ss.raw.SetReadDeadline(time.Unix(1, 0))
	}
	return errors.Join(errs...)
}

// Close closes all connections, cancels commands in progress and waits for the sessions to end. It
// may be called more than once, and concurrently with Shutdown.
func (s *Server) Close() error {
	err := s.halt()
	s.cancel()
	s.mu.Lock()
	for ss := range s.sessions {
		_ = ss.raw.Close() // closing the TLS layer could block on close_notify
	}
	for r := range s.relays {
		r.Abort()
	}
	s.mu.Unlock()
	s.running.Wait()
	return err
}
