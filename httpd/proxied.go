package httpd

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/covey-mail/covey/internal/serve"
)

// slotTimeout is how long a request waits when its client is at the per-address limit. A proxy
// turns each HTTP/2 stream into a request, so a page with many images exceeds the limit briefly.
const slotTimeout = 2 * time.Second

// A proxiedLimit applies the listener's per-IP-address limit to clients behind trusted proxies.
type proxiedLimit struct {
	s        *Server
	next     http.Handler
	clients  serve.ClientLimiter
	limitLog serve.LimitLog
}

func (s *Server) limitProxied(next http.Handler) http.Handler { return &proxiedLimit{s: s, next: next} }

// ServeHTTP implements http.Handler. The admit method does the work, to keep this stack frame
// small; see streamEvents.
func (p *proxiedLimit) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if release := p.admit(w, r); release != nil {
		defer release()
		p.next.ServeHTTP(w, r)
	}
}

// admit returns the function to call when the request is done, or rejects the request and returns nil.
func (p *proxiedLimit) admit(w http.ResponseWriter, r *http.Request) (release func()) {
	conn, _ := r.Context().Value(connKey{}).(*serve.Conn)
	remote := p.s.Client(r).Remote
	if conn == nil || conn.PerAddr() < 0 || remote == conn.Remote() || remote.IsLoopback() {
		return func() {}
	}
	ctx, cancel := context.WithTimeout(r.Context(), slotTimeout)
	defer cancel()
	if release = p.clients.Enter(ctx, remote, conn.PerAddr()); release == nil && r.Context().Err() == nil {
		p.limitLog.Exceeded(p.s.log, "[limits] per_address", int64(conn.PerAddr()), "listener", Service, "remote", remote)
		http.Error(w, fmt.Sprintf("Too many requests from your address (limit: %d at a time)", conn.PerAddr()), http.StatusServiceUnavailable)
	}
	return release
}
