// Package serve sits between the kernel's listeners and the mail protocols. It enforces connection
// limits and timeouts.
//
// A Listener limits connections in total and per address, and sends a short explanation to those
// that it refuses. When the process runs out of file descriptors, it backs off instead of spinning
// or exiting. A Conn, which sits underneath TLS, puts a timeout on every wait for the peer.
// Protocol libraries set deadlines of their own; those can shorten these timeouts but never extend
// them, so a connection always has one.
//
// The package knows nothing about protocols, except that TLS records start with a byte from 20 to
// 23 (RFC 8446 section 5.1).
package serve

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/memory"
)

// Config sets a Listener's limits. The zero Config is usable.
type Config struct {
	Name string // for logs and metrics; "" means the listener's address

	// Conns is the maximum number of open connections; 0 means 4,096. Keep the sum over all
	// listeners well below RLIMIT_NOFILE: the process needs descriptors for other things, and a
	// connection without a descriptor cannot even be sent an error.
	Conns int

	// PerAddr is the maximum number of anonymous connections from one IPv4 address or IPv6 /64; 0 means
	// 50, and negative means no limit. Loopback and Unix sockets are exempt unless CapLocal is set.
	PerAddr  int
	CapLocal bool

	// Queue makes connections above PerAddr wait for a slot. It suits protocols with a login, which
	// frees a slot (Conn.Trust).
	Queue bool

	// PerUser is the number of an account's connections that Conn.TrustAs exempts from PerAddr; 0 means 50.
	PerUser int

	// Proxies lists the networks of reverse proxies, which are exempt from PerAddr. The protocol
	// layer limits their clients with a ClientLimiter.
	Proxies []netip.Prefix

	// Reserve is the number of Conns kept for loopback, Unix sockets and addresses from which a
	// user logged in within the last hour (Conn.Trust), so that users can connect even when
	// unauthenticated clients fill the rest. 0 means an eighth of Conns, and negative means none.
	// It is capped at half of Conns.
	Reserve int

	// Refusal formats the reply that a refused connection gets before it is closed, such as "421
	// 4.7.0 …\r\n". Its argument is a text such as "Too many connections, at most 50". Leave
	// Refusal nil for implicit TLS.
	Refusal func(reason string) string

	// Memory is a budget that several listeners share; nil means no limit. Each connection reserves
	// ConnBytes of it, and is refused if that much is not available immediately.
	Memory    *memory.Budget
	ConnBytes int64

	// Files is shared by several listeners; nil means no limit. Each connection counts as ConnFiles
	// descriptors. When the pool is used up, a listener still accepts OwnConns connections, an eighth
	// of which are kept like Reserve.
	Files     *FilePool
	ConnFiles int
	OwnConns  int

	// IdleKeepAlive is the time between TCP keepalives after Conn.RelaxKeepAlive; 0 means 10 minutes.
	IdleKeepAlive time.Duration

	Limits  Limits
	Logger  *slog.Logger // nil: discard logs
	Metrics *Metrics     // nil: not reported; listeners may share it
}

func (cfg Config) withDefaults(l net.Listener) Config {
	if cfg.Name == "" {
		cfg.Name = l.Addr().String()
	}
	if cfg.Conns <= 0 {
		cfg.Conns = 4096
	}
	cfg.PerAddr = cmp.Or(cfg.PerAddr, 50)
	cfg.PerUser = cmp.Or(cfg.PerUser, 50)
	cfg.Reserve = cmp.Or(cfg.Reserve, cfg.Conns/8)
	cfg.Reserve = min(max(cfg.Reserve, 0), cfg.Conns/2)
	cfg.IdleKeepAlive = cmp.Or(cfg.IdleKeepAlive, 10*time.Minute)
	cfg.Limits = cfg.Limits.withDefaults()
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Metrics = cmp.Or(cfg.Metrics, NewMetrics())
	return cfg
}

const (
	// maxRefusals limits the refusal replies that are written concurrently. Further connections are
	// closed silently.
	maxRefusals = 16
	// refusalTimeout is the write timeout for a refusal.
	refusalTimeout = time.Second

	minAcceptDelay = 5 * time.Millisecond
	maxAcceptDelay = time.Second
)

// A Listener is a net.Listener that returns *Conn connections. It is safe for concurrent use, but
// only one goroutine may call Accept.
type Listener struct {
	inner net.Listener
	cfg   Config

	closing  sync.Once
	done     chan struct{} // closed by Close
	running  sync.WaitGroup
	limitLog LimitLog
	queue    *waitQueue     // stays empty without Config.Queue
	accounts SessionLimiter // for Config.PerUser; locked after mu

	mu       sync.Mutex // guards the fields below
	closed   bool
	refusals int // refusal replies being written, at most maxRefusals
	gate     gate
	open     map[*Conn]struct{}
	relaxed  map[*Conn]struct{} // connections in state keepAliveRelaxed
}

// Wrap returns a Listener that accepts connections from l and takes ownership of it.
func Wrap(l net.Listener, cfg Config) *Listener {
	cfg = cfg.withDefaults(l)
	cfg.Metrics.addListener(cfg.Name)
	wrapped := &Listener{
		inner: l,
		cfg:   cfg,
		done:  make(chan struct{}),
		gate:  newGate(cfg),
		open:  make(map[*Conn]struct{}),

		relaxed: make(map[*Conn]struct{}),
	}
	wrapped.queue = newWaitQueue(wrapped)
	return wrapped
}

// Accept waits for the next connection that is within the limits and returns it as a *Conn. It
// retries when the process is out of descriptors or memory. After Close it returns net.ErrClosed;
// any other error is fatal to the listener.
func (l *Listener) Accept() (net.Conn, error) {
	var delay time.Duration
	for {
		c, err := l.next()
		if err != nil {
			if delay, err = l.afterError(err, delay); err != nil {
				return nil, err
			}
			continue
		}
		delay = 0
		conn, reason := l.admit(c)
		if reason == "" {
			return conn, nil
		}
		mayWait := reason == byAddress && l.cfg.Queue
		if !mayWait || !l.queue.add(c) {
			l.refuse(c, reason)
		}
	}
}

// next waits for a connection to admit or refuse.
func (l *Listener) next() (net.Conn, error) {
	if l.cfg.Queue {
		return l.queue.accept()
	}
	return l.inner.Accept()
}

// afterError backs off after an accept error and returns the delay that it used. It returns an
// error if Accept must not retry.
func (l *Listener) afterError(err error, delay time.Duration) (time.Duration, error) {
	select {
	case <-l.done:
		return 0, net.ErrClosed
	default:
	}
	if !isTransient(err) {
		return 0, fmt.Errorf("accept on %s: %w", l.cfg.Name, err)
	}
	l.cfg.Metrics.AcceptErrors.WithLabelValues(l.cfg.Name).Inc()
	if delay == 0 { // once per series of errors
		l.cfg.Logger.Warn("accept failed, retrying", "listener", l.cfg.Name, "err", err)
	}
	delay = min(max(2*delay, minAcceptDelay), maxAcceptDelay)
	select {
	case <-time.After(delay):
		return delay, nil
	case <-l.done:
		return 0, net.ErrClosed
	}
}

// isTransient reports whether an accept(2) error is temporary or concerns only one connection,
// rather than the listener.
func isTransient(err error) bool {
	for _, e := range []syscall.Errno{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM,
		syscall.ECONNABORTED, syscall.ECONNRESET, syscall.EPROTO, syscall.EPERM,
		syscall.ENETDOWN, syscall.ENETUNREACH, syscall.EHOSTDOWN, syscall.EHOSTUNREACH,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// admit wraps and counts a connection, or returns the reason for refusing it.
func (l *Listener) admit(c net.Conn) (*Conn, string) {
	conn := newConn(l, c)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, "closing"
	}
	if conn.memory = l.cfg.Memory.Empty(); !conn.memory.TryGrowTo(l.cfg.ConnBytes) {
		return nil, byMemory
	}
	if reason := l.gate.enter(conn.remote, conn.accepted); reason != "" {
		conn.memory.Release()
		return nil, reason
	}
	if !l.takeFilesLocked(conn) {
		l.gate.leave(conn.remote)
		conn.memory.Release()
		return nil, byFiles
	}
	conn.counted = l.gate.capped(conn.remote)
	l.open[conn] = struct{}{}
	l.cfg.Metrics.Accepted.WithLabelValues(l.cfg.Name).Inc()
	l.cfg.Metrics.Open.WithLabelValues(l.cfg.Name).Inc()
	return conn, ""
}

// leave undoes admit.
func (l *Listener) leave(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, c)
	c.memory.Release()
	l.gate.open--
	c.releaseAddressLocked()
	if c.releaseAccount != nil {
		c.releaseAccount()
	}
	l.returnFiles()
	delete(l.relaxed, c)
	l.cfg.Metrics.Open.WithLabelValues(l.cfg.Name).Dec()
}

// refuse sends c the reason for its refusal and closes it. The write happens in another goroutine,
// so that a peer that does not read cannot block Accept.
func (l *Listener) refuse(c net.Conn, reason string) {
	text := l.reportRefusal(c, reason)
	if reason != byAddress {
		l.probeAll()
	}
	if !l.startRefusal(c, text) {
		_ = c.Close()
	}
}

// reportRefusal counts and logs a refusal, and returns the text for the client.
func (l *Listener) reportRefusal(c net.Conn, reason string) string {
	label := reason
	if reason == byFiles {
		label = byTotal
	}
	l.cfg.Metrics.Refused.WithLabelValues(l.cfg.Name, label).Inc()
	l.cfg.Logger.Debug("connection refused", "listener", l.cfg.Name, "remote", c.RemoteAddr(), "reason", reason)
	var text string
	switch reason {
	case byTotal:
		text = fmt.Sprintf("Too many connections, at most %d", l.cfg.Conns)
		l.limitLog.Exceeded(l.cfg.Logger, "[limits] connections", int64(l.cfg.Conns), "listener", l.cfg.Name, "remote", c.RemoteAddr())
	case byMemory:
		text = "Too many connections, try again later"
		l.limitLog.Exceeded(l.cfg.Logger, "[limits] memory", l.cfg.Memory.Stats().Limit, "listener", l.cfg.Name, "remote", c.RemoteAddr())
	case byFiles:
		text = "Too many connections, try again later"
		l.limitLog.Exceeded(l.cfg.Logger, "LimitNOFILE", l.cfg.Files.Limit, "listener", l.cfg.Name, "remote", c.RemoteAddr())
	case byAddress:
		text = fmt.Sprintf("Too many connections from your address, at most %d", l.cfg.PerAddr)
		l.limitLog.Exceeded(l.cfg.Logger, "[limits] per_address", int64(l.cfg.PerAddr), "listener", l.cfg.Name, "remote", c.RemoteAddr())
	}
	return text
}

// startRefusal starts a goroutine to write a refusal, unless there are too many or the listener is
// closed.
func (l *Listener) startRefusal(c net.Conn, text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.cfg.Refusal == nil || l.refusals == maxRefusals {
		return false
	}
	l.refusals++
	l.running.Go(func() {
		l.writeRefusal(c, text)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.refusals--
	})
	return true
}

// writeRefusal sends a refusal, if the protocol has one, and closes c.
func (l *Listener) writeRefusal(c net.Conn, text string) {
	if l.cfg.Refusal != nil {
		_ = c.SetDeadline(time.Now().Add(refusalTimeout))
		_, _ = io.WriteString(c, l.cfg.Refusal(text))
	}
	_ = c.Close()
}

// Addr returns the listener's address.
func (l *Listener) Addr() net.Addr { return l.inner.Addr() }

// Close stops accepting and waits up to a second for pending refusals to be written. Accepted
// connections stay open, and queued ones are closed. It is idempotent.
func (l *Listener) Close() error {
	var err error
	l.closing.Do(func() {
		l.mu.Lock()
		l.closed = true
		l.mu.Unlock()
		close(l.done)
		l.queue.close()
		if err = l.inner.Close(); err != nil {
			err = fmt.Errorf("close listener %s: %w", l.cfg.Name, err)
		}
	})
	l.running.Wait()
	return err
}

// TLS returns a listener for an implicit TLS port. Its connections are *tls.Conn over *Conn. The
// handshake runs in the connection's goroutine on the first Read, Write or Handshake, under the
// rules of BeginTLS. Closing either listener closes both.
func TLS(l *Listener, config *tls.Config) net.Listener {
	return &tlsListener{Listener: l, config: config}
}

type tlsListener struct {
	*Listener
	config *tls.Config
}

// Accept returns a *tls.Conn.
func (l *tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	From(c).BeginTLS()
	return tls.Server(c, l.config), nil
}
