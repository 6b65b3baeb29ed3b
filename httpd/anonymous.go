package httpd

import (
	"net"
	"net/http"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
)

// trustClient makes r and its connection count for an account instead of the client's address. The
// caller must have verified a password or a session: anyone can put an account's ID in a cookie.
func trustClient(r *http.Request, id covey.AccountID) {
	if conn, _ := r.Context().Value(connKey{}).(*serve.Conn); conn != nil {
		conn.TrustAs(id)
	}
	if proxied, ok := r.Context().Value(proxiedKey{}).(*serve.Request); ok {
		proxied.TrustAs(id)
	}
}

// reportVerified notifies the node that has the client's connection that the session is valid.
func (c *Claim) reportVerified(w http.ResponseWriter) {
	if c.request.Header.Get(verifiedHeader) != "" {
		w.Header().Set(verifiedHeader, "1")
		return
	}
	trustClient(c.request, c.AccountID())
}

// trackIdle lets the listener close idle anonymous connections when others are waiting. Otherwise
// browsers that show the login page would hold their address's slots for idleTimeout.
func trackIdle(c net.Conn, state http.ConnState) {
	conn := serve.From(c)
	if conn == nil {
		return
	}
	switch state {
	case http.StateIdle:
		conn.MarkIdle()
	case http.StateActive:
		conn.MarkBusy()
	}
}

// closeIfContended turns off keep-alive if conn will stay anonymous while others wait for its slot.
func closeIfContended(w http.ResponseWriter, r *http.Request, conn *serve.Conn) {
	mayLogIn := r.Method == http.MethodPost || r.Header.Get("Authorization") != ""
	if conn.Contended() && !mayLogIn && !HasSessionCookie(r) {
		w.Header().Set("Connection", "close")
	}
}
