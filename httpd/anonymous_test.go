package httpd

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/covey-mail/covey/internal/serve"
)

func TestOnlyVerifiedSessionFreesItsSlot(t *testing.T) {
	s := newSite(t)
	leader := httptest.NewServer(http.HandlerFunc(s.serveForwarded))
	defer leader.Close()
	front := newServer(t, &otherNode{address: leader.Listener.Addr().String()})
	for name, server := range map[string]*Server{"leader": s.Server, "other node": front} {
		// The first connection holds the only slot, and the second waits for it.
		inner := newConnListener()
		l := serve.Wrap(inner, serve.Config{PerAddr: 1, Queue: true})
		defer l.Close()
		go func() {
			for range 2 {
				c, _ := proxyListener{}.Accept()
				inner.add(c)
			}
			c, _ := proxyListener{}.Accept()
			inner.add(c.(proxyConn).Conn) // local, so it passes the queue
		}()
		first, _ := l.Accept()
		_, _ = l.Accept()
		conn := serve.From(first)
		for _, cookie := range []token{newToken(s.alice.ID), s.token} {
			r := httptest.NewRequestWithContext(context.WithValue(t.Context(), connKey{}, conn), "GET", "/", nil)
			r.AddCookie(cookie.cookie(s.browser, SessionTTL))
			w := httptest.NewRecorder()
			err := server.tryLeader(w, r, s.browser, s.alice)
			forged := cookie != s.token
			if err != nil || conn.Contended() != forged || w.Header().Get(verifiedHeader) != "" {
				t.Errorf("%s, forged %v: holds its slot %v, headers %v, error %v", name, forged, conn.Contended(), w.Header(), err)
			}
		}
	}
}
