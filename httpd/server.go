package httpd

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

// Connection limits, in addition to those of package serve.
const (
	headerTimeout  = 10 * time.Second
	idleTimeout    = 2 * time.Minute
	maxHeaderBytes = 64 << 10

	maxHTTP2Streams = 32              // concurrent requests per connection
	pingInterval    = 2 * time.Minute // idle time before an HTTP/2 ping; less than package serve's idle timeout

	requestTimeout = 5 * time.Minute // base time allowed for reading a request body
	minBodyRate    = 16 << 10        // bytes per second; a larger body extends the timeout at this rate
)

// connKey is the context key for a request's *serve.Conn.
type connKey struct{}

func (s *Server) newHTTPServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler: s.trackRequests(h), BaseContext: func(net.Listener) context.Context { return s.baseCtx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, serve.From(c))
		},
		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeaderBytes,
		// Disable the HPACK dynamic table, which mostly fills with dates and lengths that never
		// repeat. This adds about 0.5 KiB to each response, but saves about 10 KiB of memory per
		// connection.
		HTTP2:    &http.HTTP2Config{MaxConcurrentStreams: maxHTTP2Streams, MaxEncoderHeaderTableSize: 1, SendPingTimeout: pingInterval},
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
}

// trackRequests lets Shutdown wait for handlers to return. http.Server.Close only closes their
// connections.
func (s *Server) trackRequests(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.RLock()
		defer s.requests.RUnlock()
		defer s.logPanic(r)
		if s.stopped {
			retryLater(w, "stopping")
			return
		}
		if r.ContentLength != 0 {
			timeout := requestTimeout + time.Duration(max(r.ContentLength, 0)/minBodyRate)*time.Second
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(timeout)) // safe to ignore, because the listener has its own timeouts
		}
		if r.ProtoMajor == 2 {
			w = &chunkWriter{ResponseWriter: w}
		} else if c, _ := r.Context().Value(connKey{}).(*serve.Conn); c != nil {
			c.CountWrites() // or the read that watches for a disconnect would time out and cancel a long download
		}
		h.ServeHTTP(w, r)
	})
}

// logPanic logs a handler's panic at error level and aborts the response. http.Server would log the
// panic only at debug level.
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

// Serve accepts client connections on l until Shutdown, and takes ownership of l. The listener
// should come from package serve, with or without TLS.
func (s *Server) Serve(l net.Listener) error {
	if err := s.publicServer.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// ServePeers serves requests forwarded by other nodes until Shutdown.
func (s *Server) ServePeers() error {
	if err := s.peerServer.Serve(s.peerListener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// Accept hands a connection from another node to ServePeers, which serves it in the background and
// closes it.
func (s *Server) Accept(c net.Conn) { s.peerListener.add(c) }

// Shutdown stops accepting connections and ends all event streams. Other requests may run until ctx
// is done and are then canceled. Shutdown waits for every handler to return.
func (s *Server) Shutdown(ctx context.Context) error {
	s.closeStreams()
	stop := context.AfterFunc(ctx, s.cancel)
	defer stop()
	var errs []error
	for _, srv := range []*http.Server{s.publicServer, s.peerServer} {
		err := srv.Shutdown(ctx)
		if ctx.Err() != nil { // do not wait for clients that have stopped reading
			err = srv.Close()
		}
		errs = append(errs, err)
	}
	s.cancel()
	s.requests.Lock()
	s.stopped = true
	s.requests.Unlock()
	s.unread.running.Wait()
	s.relays.wait()
	s.peerTransport.CloseIdleConnections()
	s.checkTransport.CloseIdleConnections()
	s.peerListener.Close()
	return errors.Join(errs...)
}

// A connListener is a net.Listener for connections that were accepted elsewhere.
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
		_ = c.Close() // the other node will retry
	}
}

func (p *connListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

func (p *connListener) Close() error {
	p.once.Do(func() { close(p.done) })
	return nil
}

func (p *connListener) Addr() net.Addr { return &net.UnixAddr{Name: Service, Net: "covey"} }

// Refusal returns the raw HTTP response for a connection that exceeds a connection limit.
func Refusal(reason string) string {
	return "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n" + reason + "\r\n"
}

const (
	chunkSize     = 4 << 10  // bytes; the size of http.Server's own write buffer
	chunkedPrefix = 64 << 10 // bytes written in chunks; a longer response is a download, which small writes would slow down
)

// A chunkWriter splits the start of a response into small writes. This saves memory, because an
// HTTP/2 connection keeps a buffer the size of its largest write until it closes.
type chunkWriter struct {
	http.ResponseWriter
	written int
}

func (p *chunkWriter) Write(b []byte) (n int, err error) {
	for len(b) > chunkSize && p.written < chunkedPrefix && err == nil {
		var m int
		m, err = p.ResponseWriter.Write(b[:chunkSize])
		n, b = n+m, b[m:]
		p.written += m
	}
	if err != nil {
		return n, err
	}
	m, err := p.ResponseWriter.Write(b)
	p.written += m
	return n + m, err
}

// Unwrap returns the underlying writer, for http.ResponseController.
func (p *chunkWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }
