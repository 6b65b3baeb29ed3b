package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

// Shutdown timeouts of an httpServer.
const (
	httpGrace = 2 * time.Second // time for requests to finish before they are canceled
	httpFlush = time.Second     // time for clients to read the last responses
)

// An httpServer serves the admin socket, or a metrics or console listener.
type httpServer struct {
	srv    *http.Server
	cancel context.CancelFunc // cancels all requests
	done   sync.WaitGroup     // the Serve call

	mu       sync.Mutex // guards closed, and additions to requests
	closed   bool
	requests sync.WaitGroup
}

// serveHTTP takes ownership of l and serves it until stop is called.
func serveHTTP(l net.Listener, h http.Handler, log *slog.Logger) *httpServer {
	ctx, cancel := context.WithCancel(context.Background())
	s := &httpServer{cancel: cancel}
	s.srv = &http.Server{
		Handler: s.track(logPanics(h, log)), ConnContext: admin.ConnContext, BaseContext: func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: time.Minute, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug), // failed TLS handshakes, for example
	}
	s.done.Go(func() {
		if err := s.srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("listener failed", "address", address(l), "err", err)
		}
	})
	return s
}

// logPanics logs the panics of h as errors. http.Server would log them only at debug level.
func logPanics(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			v := recover()
			if v == nil {
				return
			}
			if v != http.ErrAbortHandler {
				log.Error("request panicked", "panic", v, "stack", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		h.ServeHTTP(w, r)
	})
}

// track wraps h so that stop can wait for its requests. http.Server closes connections but does not
// wait for their handlers.
func (s *httpServer) track(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !s.admit() {
			http.Error(w, "stopping", http.StatusServiceUnavailable)
			return
		}
		defer s.requests.Done()
		h.ServeHTTP(w, r)
	})
}

// admit counts a new request, unless the server is stopping.
func (s *httpServer) admit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.requests.Add(1)
	}
	return !s.closed
}

// stop gives requests time to finish, then cancels them and waits for them to return.
func (s *httpServer) stop() error {
	t := time.AfterFunc(httpGrace, s.cancel)
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.requests.Wait()
	t.Stop()
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), httpFlush)
	defer cancel()
	err := s.srv.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) { // disconnect clients that are not reading
		err = s.srv.Close()
	}
	s.done.Wait()
	return err
}
