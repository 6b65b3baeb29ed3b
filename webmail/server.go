package webmail

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/textclean"
)

// Bounds on connections; those of package serve hold too.
const (
	headerTimeout  = 10 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10

	maxHTTP2Streams = 32              // of a browser at a time
	pingInterval    = 2 * time.Minute // without a word from a browser, before it is asked whether it is there; less than package serve waits

	requestTimeout = 5 * time.Minute // for a body to come, and for an answer to begin
	minBodyRate    = 16 << 10        // octets for which there is a second more
)

// connKey is where the context of a request has its connection.
type connKey struct{}

func (s *Server) newHTTPServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler: s.trackRequests(h), BaseContext: func(net.Listener) context.Context { return s.baseCtx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, serve.From(c))
		},
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		// Without a table, answers have all of their headers in full: half a KiB. With one, each browser
		// that is connected costs ten, most of it for times and lengths that never come again.
		HTTP2:    &http.HTTP2Config{MaxConcurrentStreams: maxHTTP2Streams, MaxEncoderHeaderTableSize: 1, SendPingTimeout: pingInterval},
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
}

// trackRequests lets Shutdown wait for requests: http.Server ends their connections, not them.
func (s *Server) trackRequests(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.RLock()
		defer s.requests.RUnlock()
		defer s.logPanic(r)
		if s.stopped {
			http.Error(w, "stopping", http.StatusServiceUnavailable)
			return
		}
		if r.ContentLength != 0 {
			by := requestTimeout + time.Duration(max(r.ContentLength, 0)/minBodyRate)*time.Second
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(by)) // the listener has bounds of its own
		}
		if r.ProtoMajor == 2 {
			w = &chunkWriter{ResponseWriter: w}
		}
		h.ServeHTTP(w, r)
	})
}

// logPanic logs a panic, which http.Server would do where nobody looks. The browser sees that the
// answer breaks off.
func (s *Server) logPanic(r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if v != http.ErrAbortHandler {
		s.log.Error("request panicked", "path", textclean.Line(r.URL.Path, 200), "panic", v, "stack", string(debug.Stack()))
	}
	panic(http.ErrAbortHandler)
}

// Serve answers browsers on l, which it owns, until Shutdown. The connections are those of
// package serve, with or without TLS.
func (s *Server) Serve(l net.Listener) error {
	if err := s.publicServer.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// ServePassed answers what other nodes pass on, until Shutdown.
func (s *Server) ServePassed() error {
	if err := s.peerServer.Serve(s.peerListener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Accept takes a connection that another node has opened, and closes it in the end. It does
// not wait for that.
func (s *Server) Accept(c net.Conn) { s.peerListener.add(c) }

// Shutdown takes nothing new, ends streams of events, lets other requests finish until ctx ends,
// and waits for all of them.
func (s *Server) Shutdown(ctx context.Context) error {
	s.closeStreams()
	stop := context.AfterFunc(ctx, s.cancel)
	defer stop()
	var errs []error
	for _, srv := range []*http.Server{s.publicServer, s.peerServer} {
		err := srv.Shutdown(ctx)
		if ctx.Err() != nil { // those who do not read do not matter
			err = srv.Close()
		}
		errs = append(errs, err)
	}
	s.cancel()
	s.requests.Lock()
	s.stopped = true
	s.requests.Unlock()
	s.relays.wait()
	s.peerTransport.CloseIdleConnections()
	s.peerListener.Close()
	return errors.Join(errs...)
}

// connListener is a net.Listener for connections that others have accepted.
type connListener struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{} // closed by Close
}

func newConnListener() *connListener {
	return &connListener{conns: make(chan net.Conn), done: make(chan struct{})}
}

func (p *connListener) add(c net.Conn) {
	select {
	case p.conns <- c:
	case <-p.done:
		_ = c.Close() // the other node finds another way
	}
}

// Accept implements net.Listener.
func (p *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *connListener) Close() error {
	p.once.Do(func() { close(p.done) })
	return nil
}

// Addr implements net.Listener.
func (p *connListener) Addr() net.Addr { return &net.UnixAddr{Name: Service, Net: "covey"} }

// Refusal returns the answer to a connection that is one too many.
func Refusal(why string) string {
	return "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n" + why + "\r\n"
}
