package httpd

import (
	"context"
	"net/http"
	"strconv"

	"github.com/covey-mail/covey/internal/serve"
)

// proxiedKey is the context key for the *serve.Request of a client behind a proxy.
type proxiedKey struct{}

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
	if r, release := p.admit(w, r); release != nil {
		defer release()
		p.next.ServeHTTP(w, r)
	}
}

// admit returns the request to serve and the function to call when it is done, or rejects the request
// and returns nil.
func (p *proxiedLimit) admit(w http.ResponseWriter, r *http.Request) (_ *http.Request, release func()) {
	conn, _ := r.Context().Value(connKey{}).(*serve.Conn)
	if conn == nil || conn.PerAddr() < 0 {
		return r, func() {}
	}
	remote := p.s.Client(r).Remote
	if remote == conn.Remote() || remote.IsLoopback() {
		closeIfContended(w, r, conn)
		return r, func() {}
	}
	if admitted := p.clients.Enter(r.Context(), conn, remote); admitted != nil {
		return r.WithContext(context.WithValue(r.Context(), proxiedKey{}, admitted)), admitted.Leave
	}
	if r.Context().Err() == nil {
		p.limitLog.Exceeded(p.s.log, "[limits] per_address", int64(conn.PerAddr()), "listener", Service, "remote", remote)
		lang := browserLanguage(r)
		text := lang.T("Too many requests from your address (limit: {limit} at a time)", strconv.Itoa(conn.PerAddr()))
		retryLater(w, text)
	} else {
		retryLater(w, "the request was canceled") // the default status 200 would acknowledge a write
	}
	return nil, nil
}
