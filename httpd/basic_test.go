package httpd

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

func basicRoute(handle func(http.ResponseWriter, *http.Request) error) Route {
	return Route{Pattern: "/dav/", Basic: func(w http.ResponseWriter, r *http.Request, a directory.Account, _ *mailbox.Account) error {
		w.Header().Set("Account", a.Address.String())
		return handle(w, r)
	}}
}

func echoBody(w http.ResponseWriter, r *http.Request) error {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		_, err = w.Write(body)
	}
	return err
}

// forwardingSite returns a node that forwards to a leader, which it cannot reach at first.
func forwardingSite(t *testing.T, handle func(http.ResponseWriter, *http.Request) error) *site {
	leader := newSite(t)
	leader.Register(basicRoute(handle))
	peer := httptest.NewServer(http.HandlerFunc(leader.serveForwarded))
	t.Cleanup(peer.Close)
	front := newSiteWith(t, leader.cfg.Directory)
	front.cfg.Nodes = &otherNode{address: peer.Listener.Addr().String(), dead: 1}
	front.Register(basicRoute(nil))
	return front
}

// davRequest returns a request with alice's password and her session cookie.
func (s *site) davRequest(method, body string) *http.Request {
	r := httptest.NewRequestWithContext(s.t.Context(), method, "https://mail.example.org/dav/a%2Fb", strings.NewReader(body))
	r.SetBasicAuth("alice", "secret")
	r.AddCookie(s.token.cookie(s.browser, SessionTTL))
	return r
}

func (s *site) expect(r *http.Request, status int) *httptest.ResponseRecorder {
	s.t.Helper()
	w := httptest.NewRecorder()
	s.Handler().ServeHTTP(w, r)
	challenged := w.Header().Get("WWW-Authenticate") != ""
	deferred := w.Header().Get("Retry-After") != ""
	if w.Code != status || challenged != (status == 401) || deferred != (status == 429 || status == 503) {
		s.t.Errorf("%s with %v: got status %d and %v, want %d", r.Method, r.Header, w.Code, w.Header(), status)
	}
	return w
}

func TestBasicCredentials(t *testing.T) {
	s := newSite(t)
	s.Register(basicRoute(echoBody))
	bob := directorytest.Add(t, s.cfg.Directory, "bob@example.org", "grüne: Wiesen")
	phone, phoneErr := s.cfg.Logon.AddAppPassword(t.Context(), bob, "phone", []string{"imap"})
	printer, printerErr := s.cfg.Logon.AddAppPassword(t.Context(), bob, "printer", []string{"submission"})
	shareErr := s.cfg.Directory.SetShare(t.Context(), directory.Share{Owner: bob.ID, Delegate: s.alice.ID})
	if err := errors.Join(phoneErr, printerErr, shareErr); err != nil {
		t.Fatal(err)
	}
	logIn := func(user, pass string, status int) {
		t.Helper()
		r := s.davRequest("PROPFIND", "")
		r.SetBasicAuth(user, pass)
		s.expect(r, status)
	}
	for range 20 { // more than the limit on failed logins
		r := s.davRequest("PROPFIND", "")
		r.Header.Del("Authorization")
		r.Header.Set(basicHeader, fmt.Sprintf("%d", bob.ID))
		s.expect(r, 401)
	}
	logIn("bob", "grüne: Wiesen", 200)
	logIn("Bob@example.org", "gr\xfcne: Wiesen", 200)
	logIn("bob", phone, 200)
	logIn("bob", printer, 401)
	logIn("bob@example.org*alice@example.org", "secret", 401)

	shared := s.davRequest("PROPFIND", "")
	shared.URL.Path = "/shared/bob@example.org/dav/x"
	s.expect(shared, 404)
	clearText := s.davRequest("PROPFIND", "")
	clearText.TLS = nil
	s.expect(clearText, 403)
	form := s.davRequest("POST", "")
	form.Header.Set("Sec-Fetch-Site", "cross-site")
	s.expect(form, 403)

	for i := range 10 {
		logIn("alice", fmt.Sprint("guess", i), 401)
	}
	logIn("alice", "secret", 429)
}

func TestBasicForwarding(t *testing.T) {
	s := forwardingSite(t, func(w http.ResponseWriter, r *http.Request) error {
		for name, values := range r.Header {
			w.Header()["Got-"+name] = values
		}
		w.Header().Set("Got-Target", r.Host+r.URL.EscapedPath())
		return echoBody(w, r)
	})
	for method, size := range map[string]int{"PUT": 4 * maxReplayBody, "REPORT": 100, "MOVE": 0} {
		r := s.davRequest(method, strings.Repeat("x", size))
		r.Header.Set("Origin", "moz-extension://cardbook")
		r.Header.Set(basicHeader, "99")
		want := map[string]string{"Account": "alice@example.org", "Got-Target": "mail.example.org/dav/a%2Fb", "Got-Cookie": "", "Got-Authorization": ""}
		for name := range strings.FieldsSeq("If If-Match If-None-Match If-Unmodified-Since Depth Destination Overwrite Prefer Brief") {
			r.Header.Set(name, "x")
			want["Got-"+name] = "x"
		}
		w := s.expect(r, 200)
		if w.Body.Len() != size {
			t.Errorf("%s: got %d bytes, want %d", method, w.Body.Len(), size)
		}
		for name, value := range want {
			if got := w.Header().Get(name); got != value {
				t.Errorf("%s: got %s %q, want %q", method, name, got, value)
			}
		}
	}
}

func TestBasicRetries(t *testing.T) {
	lost := covey.Errorf(covey.Unavailable, "leadership lost")
	for _, tt := range []struct {
		method string
		first  error
		status int
	}{
		{"PUT", http.ErrAbortHandler, 503},
		{"REPORT", http.ErrAbortHandler, 200},
		{"DELETE", lost, 503},
		{"PROPFIND", lost, 200},
		{"PUT", storage.ErrMoved, 200},
		{"GET", covey.Errorf(covey.NotFound, "no such shard"), 503},
	} {
		var called atomic.Bool
		s := forwardingSite(t, func(w http.ResponseWriter, r *http.Request) error {
			if called.Swap(true) {
				return echoBody(w, r)
			}
			if errors.Is(tt.first, http.ErrAbortHandler) {
				panic(tt.first) // breaks the connection
			}
			return tt.first
		})
		if w := s.expect(s.davRequest(tt.method, "body"), tt.status); w.Code == 200 && w.Body.String() != "body" {
			t.Errorf("%+v: the retry had the body %q", tt, w.Body)
		}
	}
}

func TestIncompleteBodyIsNotAcknowledged(t *testing.T) {
	s := newSite(t)
	s.Register(basicRoute(echoBody))
	r := s.davRequest("PUT", "body")
	r.Body = io.NopCloser(iotest.ErrReader(io.ErrUnexpectedEOF))
	s.expect(r, 408)
}

func TestBasicWaitsForUpgrade(t *testing.T) {
	dir, _ := directorytest.AtLevel(t, feature.Collections.Level()-1)
	directorytest.Add(t, dir, "alice@example.org", secretHash)
	s := newSiteWith(t, dir)
	s.Register(basicRoute(echoBody))
	s.expect(s.davRequest("PROPFIND", ""), 503)
}

func FuzzDecodeCredential(f *testing.F) {
	f.Add("gr\xfcn")
	f.Add("grün")
	f.Fuzz(func(t *testing.T, text string) {
		if got := decodeCredential(text); !utf8.ValidString(got) || utf8.ValidString(text) && got != text {
			t.Errorf("got %q", got)
		}
	})
}

// A web page can post only the media types of a form without a preflight request.
func TestBasicPostFromAnotherOrigin(t *testing.T) {
	s := forwardingSite(t, echoBody)
	for contentType, status := range map[string]int{"text/calendar; charset=utf-8": 200, "": 403, "text/plain": 403, "text/calendar;,text/plain": 403} {
		r := s.davRequest("POST", "x")
		r.Header.Set("Sec-Fetch-Site", "cross-site")
		r.Header.Set("Content-Type", contentType)
		s.expect(r, status)
	}
}
