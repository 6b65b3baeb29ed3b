package smtpd

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

// A Server serves any number of listeners of any kind. It is safe for concurrent use.
type Server struct {
	cfg      Config
	svc      Services
	log      *slog.Logger
	resolver resolver

	// mxTLS is Config.TLS without session tickets, which reportedly make one large provider's
	// servers drop the connection.
	mxTLS *tls.Config

	// lmtpTLS also requests a client certificate. An unknown certificate must not fail the
	// handshake, because the client may be on a trusted network.
	lmtpTLS *tls.Config

	ctx      context.Context // parent of all session contexts
	cancel   context.CancelFunc
	draining atomic.Bool
	serving  sync.WaitGroup // calls of Serve
	stopped  chan struct{}  // closed when all goroutines have finished
	inputs   sync.Pool      // *bufio.Reader of inputBuffer bytes
	headers  sync.Pool      // *peekReader
	notices  serve.LimitLog
	perUser  serve.SessionLimiter

	mu        sync.Mutex // guards the fields below
	closed    bool
	endpoints []*endpoint
	conns     map[*conn]struct{}
}

// An endpoint is a listener with its go-smtp server.
type endpoint struct {
	srv  *Server
	kind Kind
	l    net.Listener
	smtp *smtp.Server
}

// New returns a Server. It does no I/O.
func New(cfg Config, svc Services) (*Server, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if svc.Delivery == nil {
		return nil, covey.Errorf(covey.Invalid, "smtpd: Services.Delivery is required")
	}
	if svc.Register == nil {
		svc.Register = logon.NoRegister{}
	}
	s := &Server{
		cfg: cfg, svc: svc, log: cfg.Logger.With("component", "smtpd"),
		resolver: resolver{svc.Delivery, cfg.Hostname},
		conns:    make(map[*conn]struct{}), stopped: make(chan struct{}),
	}
	if cfg.TLS != nil {
		s.mxTLS = cfg.TLS.Clone()
		s.mxTLS.SessionTicketsDisabled = true
		s.lmtpTLS = s.mxTLS.Clone()
		s.lmtpTLS.ClientAuth = tls.RequestClientCert
	}
	s.headers.New = func() any { return new(peekReader) }
	s.inputs.New = func() any { return bufio.NewReaderSize(nil, inputBuffer) }
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// drainLimit is how many bytes of an oversized message are read while looking for its end.
func (s *Server) drainLimit() int64 { return s.cfg.MaxMessageBytes + s.cfg.MaxMessageBytes/2 }

// Serve takes ownership of l and accepts connections until Shutdown or Close, then returns nil. It
// returns an error for LMTP on port 25 (RFC 2033 section 5), or if k needs TLS or a service that is
// not configured.
func (s *Server) Serve(k Kind, l net.Listener) error {
	e, err := s.open(k, l)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	defer s.serving.Done()
	if err := e.smtp.Serve(e); err != nil && !s.draining.Load() {
		return fmt.Errorf("serve %s on %s: %w", k, l.Addr(), err)
	}
	return nil
}

// open creates an endpoint for l and adds it to s.serving.
func (s *Server) open(k Kind, l net.Listener) (*endpoint, error) {
	if err := s.checkListener(k, l.Addr()); err != nil {
		return nil, err
	}
	e := &endpoint{srv: s, kind: k, l: serve.Wrap(l, s.listenerConfig(k))}
	e.smtp = smtp.NewServer(smtp.BackendFunc(newSession))
	e.smtp.Domain = s.cfg.Hostname
	e.smtp.LMTP = k == LMTP
	e.smtp.MaxMessageBytes = s.cfg.MaxMessageBytes
	e.smtp.MaxRecipients = s.cfg.MaxRecipients
	e.smtp.MaxLineLength = 0        // conn enforces the limit; go-smtp would also apply it to message data
	e.smtp.AllowInsecureAuth = true // session.mayAuth decides, because go-smtp cannot see TLS
	e.smtp.EnableSMTPUTF8 = true
	e.smtp.EnableDSN = k.isSubmission()
	e.smtp.ErrorLog = errorLog{s.log}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, covey.Errorf(covey.Unavailable, "serve %s: server is shut down", k)
	}
	s.endpoints = append(s.endpoints, e)
	s.serving.Add(1)
	return e, nil
}

func (s *Server) checkListener(k Kind, a net.Addr) error {
	tcp, _ := a.(*net.TCPAddr)
	switch {
	case k >= numKinds:
		return covey.Errorf(covey.Invalid, "serve: unknown listener kind %d", k)
	case k == LMTP && tcp != nil && tcp.Port == 25:
		return covey.Errorf(covey.Invalid, "serve lmtp on %s: port 25 is for SMTP (RFC 2033 section 5)", a)
	case k == Submissions && s.cfg.TLS == nil:
		return covey.Errorf(covey.Invalid, "serve %s: no TLS certificate", k)
	case k.isSubmission() && (s.svc.Directory == nil || s.svc.Logon == nil):
		return covey.Errorf(covey.Invalid, "serve %s: Services.Directory and Services.Logon are required", k)
	}
	return nil
}

func (s *Server) listenerConfig(k Kind) serve.Config {
	c := s.cfg.Listeners[k]
	c.Name = k.String()
	c.Queue = k.isSubmission()
	if k != Submissions {
		c.Refusal = func(cause string) string {
			return "421 4.7.0 " + s.cfg.Hostname + " " + cause + "; try again later\r\n"
		}
	}
	c.Limits.Session = cmp.Or(c.Limits.Session, defaultSessionTimeout)
	c.Logger, c.Metrics = s.cfg.Logger, s.cfg.ServeMetrics
	return c
}

// Accept implements net.Listener for go-smtp.
func (e *endpoint) Accept() (net.Conn, error) {
	for {
		c, err := e.l.Accept()
		if err != nil {
			return nil, err
		}
		if g := e.srv.addConn(e.kind, serve.From(c)); g != nil {
			return g, nil
		}
		_ = c.Close()
	}
}

func (e *endpoint) Close() error { return e.l.Close() }

func (e *endpoint) Addr() net.Addr { return e.l.Addr() }

// addConn wraps and registers a connection. It returns nil if the server is closed.
func (s *Server) addConn(k Kind, raw *serve.Conn) *conn {
	c := &conn{srv: s, kind: k, id: randomID(), openedAt: s.cfg.Now(), raw: raw, net: raw}
	c.s, c.connectedFunc = &session{c: c}, c.connected
	c.updateLastSeen()
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.in = s.inputs.Get().(*bufio.Reader)
	c.in.Reset(input{c})
	c.out = bufio.NewWriter(output{c})
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		c.cancel()
		return nil
	}
	s.conns[c] = struct{}{}
	return c
}

// removeConn unregisters a connection that has stopped reading.
func (s *Server) removeConn(c *conn) {
	c.in.Reset(nil)
	s.inputs.Put(c.in)
	c.in = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
}

// newSession gives go-smtp the session of a conn.
func newSession(c *smtp.Conn) (smtp.Session, error) {
	g, ok := c.Conn().(*conn)
	if !ok {
		return nil, errors.New("smtpd: unexpected connection type")
	}
	return g.s, nil
}

// Shutdown stops accepting connections, sends 421 4.3.2 to sessions outside a transaction, and
// waits for open transactions to finish. If ctx is done first, it closes the remaining connections
// and returns the context's error. It returns only after all of the Server's goroutines have
// finished, and may be called repeatedly and concurrently.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.stopAccepting()
	s.each((*conn).drain)
	select {
	case <-s.stopped:
	case <-ctx.Done():
		err = ctx.Err()
		s.each((*conn).abort)
		<-s.stopped
	}
	s.cancel()
	return err
}

// Recheck ends the sessions of users whose access Logon has revoked. A message that is being
// received is discarded.
func (s *Server) Recheck() { s.each((*conn).recheck) }

// Close closes all connections and waits for the Server's goroutines to finish.
func (s *Server) Close() error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := s.Shutdown(ctx); err != nil && !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// stopAccepting closes the listeners on its first call. After that no connection is added, and
// s.stopped is closed when the last one ends.
func (s *Server) stopAccepting() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	s.draining.Store(true)
	s.mu.Unlock()
	var err error
	for _, e := range s.endpoints { // no longer modified
		err = errors.Join(err, e.Close())
	}
	go func() { // every call of Shutdown waits for it
		defer close(s.stopped)
		s.serving.Wait()
		for _, e := range s.endpoints {
			_ = e.smtp.Shutdown(context.Background()) // also closes the listener a second time, which is harmless
		}
	}()
	return err
}

func (s *Server) each(f func(*conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		f(c)
	}
}

// errorLog receives go-smtp's log output: panics and read errors.
type errorLog struct{ log *slog.Logger }

func (l errorLog) Printf(format string, v ...any) {
	text := fmt.Sprintf(format, v...)
	if strings.HasPrefix(format, "panic") { // go-smtp has no other way to report that it has recovered
		cause, stack, _ := strings.Cut(text, "\n")
		l.log.Error("panic", "panic", clip(cause), "stack", stack)
		return
	}
	l.log.Error("smtp library", "msg", clip(text))
}

func (l errorLog) Println(v ...any) {
	l.log.Error("smtp library", "msg", clip(strings.TrimSpace(fmt.Sprintln(v...))))
}
