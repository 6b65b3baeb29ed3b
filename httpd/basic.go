package httpd

import (
	"errors"
	"io"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/logon"
)

const (
	basicChallenge = `Basic realm="Covey", charset="UTF-8"` // clients store passwords by realm, so it must never change

	retryAfterOutage = "10" // seconds
	retryAfterLimit  = "60" // seconds; the window of the limit on failed logins

	// maxBasicRequests limits an account's concurrent requests on the node that receives them, so that
	// its slow clients cannot occupy all connections to the leader. More wait for basicQueueTimeout.
	maxBasicRequests  = 32
	basicQueueTimeout = 30 * time.Second

	maxDrainBytes = 16 << 20 // see drainBody
	drainTimeout  = 30 * time.Second
)

// serveBasic authenticates a request for a Basic route, and runs it on the account's leader node.
func (s *Server) serveBasic(w http.ResponseWriter, r *http.Request) {
	if !feature.Collections.On(s.cfg.Directory.Level()) {
		retryLater(w, "calendars and contacts are unavailable until all nodes are upgraded and the upgrade is finalized (covey cluster finalize)")
		return
	}
	c := s.Client(r)
	a, err := s.authenticate(r, c)
	if err != nil {
		drainBody(w, r)
		failLogin(w, err)
		return
	}
	trustClient(r, a.ID)
	release, ok := s.basicRequests.Acquire(r.Context(), a.ID)
	if !ok {
		retryLater(w, "this account has too many requests in progress")
		return
	}
	defer release()
	if err := s.tryBasic(w, r, c, a); err != nil {
		s.failBasic(w, r, a, err)
	}
}

// failBasic responds to an authenticated request that failed. It does so even if the request was canceled:
// the client may still be connected, and would take the default status 200 for an acknowledgment.
func (s *Server) failBasic(w http.ResponseWriter, r *http.Request, a directory.Account, err error) {
	if errors.Is(err, errIncompleteBody) {
		http.Error(w, err.Error(), http.StatusRequestTimeout)
		return
	}
	if r.Context().Err() == nil {
		s.log.Warn("cannot serve DAV request", "account", a.Address.String(), "shard", a.Shard, "err", err)
	}
	retryLater(w, "the account is temporarily unavailable")
}

// authenticate verifies the credentials in r (RFC 7617). A request without any is not a failed login,
// because many clients wait for the challenge each time.
func (s *Server) authenticate(r *http.Request, c Client) (directory.Account, error) {
	user, pass, ok := r.BasicAuth()
	if !ok || user == "" && pass == "" {
		return directory.Account{}, ErrNoSession
	}
	conn := s.LogonConn(c) // without Delegation: sharing a mailbox shares only its mail
	conn.Protocol = logon.ProtocolDAV
	return s.cfg.Logon.Password(r.Context(), conn, decodeCredential(user), decodeCredential(pass))
}

// decodeCredential converts text that is not UTF-8 from Latin-1, which some HTTP libraries send whatever
// the challenge asks for.
func decodeCredential(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	runes := make([]rune, len(text))
	for i := range len(text) {
		runes[i] = rune(text[i])
	}
	return string(runes)
}

// failLogin responds to an error from authenticate. Clients discard their password after status 401, so
// it is used only for credentials that are missing or known to be wrong.
func failLogin(w http.ResponseWriter, err error) {
	if errors.Is(err, directory.ErrSuspended) { // after a 401, clients would discard the password
		http.Error(w, "the account's domain is suspended", http.StatusForbidden)
		return
	}
	switch covey.KindOf(err) {
	case covey.Denied:
		w.Header().Set("WWW-Authenticate", basicChallenge)
		http.Error(w, "log in with your email address and password, or with an app password if you use two-factor authentication", http.StatusUnauthorized)
	case covey.Limit:
		w.Header().Set("Retry-After", retryAfterLimit)
		http.Error(w, "too many failed logins", http.StatusTooManyRequests)
	default:
		retryLater(w, "logins are temporarily unavailable")
	}
}

func retryLater(w http.ResponseWriter, reason string) {
	w.Header().Set("Retry-After", retryAfterOutage)
	http.Error(w, reason, http.StatusServiceUnavailable)
}

// drainBody discards the body of a request that is about to be rejected. Otherwise an HTTP/1 client that
// is still sending a large one would get a connection reset instead of the challenge.
func drainBody(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 1 || r.ContentLength == 0 || r.Header.Get("Expect") != "" {
		return
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(drainTimeout)) // the listener has its own timeouts
	_, _ = io.CopyN(io.Discard, r.Body, maxDrainBytes)                              // if any is left, the server closes the connection
}
