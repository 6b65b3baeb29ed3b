package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

// maxLoginForm bounds the form of a log-in, in octets.
const maxLoginForm = 16 << 10

// publicHandler returns what answers browsers. Requests that change something must come from a page
// of this server.
func (s *Server) publicHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+assetPath, s.serveAsset)
	mux.HandleFunc("GET /assets/", s.serveLocalAsset) // pages of earlier programs look there
	mux.HandleFunc("GET /login", s.showLogin)
	mux.HandleFunc("POST /login", s.logIn)
	mux.HandleFunc("GET /events", s.serveEvents)
	mux.HandleFunc("/", s.route)
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.renderer.renderError(w, r, userError{Status: http.StatusForbidden, Text: "This did not come from a page of this server."})
	}))
	return s.limitProxied(dropUnusedBody(guard.Handler(s.requireTLS(mux))))
}

// dropUnusedBody takes the body off requests that need none. Else http.Request.FormValue would read a
// form from it, whatever the method, and write it to the disk if it is large.
func dropUnusedBody(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			r.Body, r.ContentLength = http.NoBody, 0
		}
		h.ServeHTTP(w, r)
	})
}

// requireTLS sends those who may not log in as they come to the port with TLS.
func (s *Server) requireTLS(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.allowsLogin(s.client(r)) {
			h.ServeHTTP(w, r)
		} else {
			s.redirectToTLS(w, r)
		}
	})
}

// redirectToTLS answers a request that should have come over TLS. It is apart from requireTLS, which is on the
// stack of each open page: see streamEvents.
func (s *Server) redirectToTLS(w http.ResponseWriter, r *http.Request) {
	if s.cfg.HTTPS == 0 || r.Method != http.MethodGet && r.Method != http.MethodHead {
		s.renderer.renderError(w, r, userError{Status: http.StatusForbidden, Text: "Mail is read over HTTPS only."})
		return
	}
	to := url.URL{Scheme: "https", Host: (&url.URL{Host: r.Host}).Hostname(), Path: r.URL.Path, RawQuery: r.URL.RawQuery}
	if strings.Contains(to.Host, ":") {
		to.Host = "[" + to.Host + "]"
	}
	if s.cfg.HTTPS != 443 {
		to.Host += ":" + strconv.Itoa(s.cfg.HTTPS)
	}
	http.Redirect(w, r, to.String(), http.StatusTemporaryRedirect)
}

// A loginPage is what the page for the log-in shows.
type loginPage struct {
	User   string
	Next   string // where to go then
	Reason string // why the last try did not work
	Proof  string // that the password was right, if a code is asked for; see logon.NeedsCode
}

func (s *Server) showLogin(w http.ResponseWriter, r *http.Request) {
	s.renderer.render(w, r, http.StatusOK, pageData{name: "login", Title: "Log in", Page: loginPage{Next: localPath(r.FormValue("next"))}})
}

// logIn verifies a password, which may take as long as package logon has a failure wait.
func (s *Server) logIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginForm)
	c := s.client(r)
	page := loginPage{User: strings.TrimSpace(r.PostFormValue("user")), Next: localPath(r.PostFormValue("next")), Proof: r.PostFormValue("proof")}
	t, err := s.authenticate(r, c, &page)
	if err != nil {
		s.showLoginError(w, r, page, err)
		return
	}
	http.SetCookie(w, t.cookie(c, sessionTTL))
	http.Redirect(w, r, page.Next, http.StatusSeeOther)
}

// showLoginError asks for what a log-in lacks, or did not get right.
func (s *Server) showLoginError(w http.ResponseWriter, r *http.Request, page loginPage, err error) {
	status := http.StatusForbidden
	var half *logon.NeedsCode
	switch kind := covey.KindOf(err); {
	case errors.As(err, &half):
		status, page.Proof = http.StatusOK, half.Proof
	case kind == covey.Denied && page.Proof != "":
		page.Reason = "That code is wrong, or it was used before."
	case kind == covey.Denied:
		page.Reason = "The address or the password is wrong."
	case kind == covey.Limit:
		status, page.Reason = http.StatusTooManyRequests, "Too many tries. Wait a minute."
	case kind == covey.Conflict:
		page.Proof, page.Reason = "", "That took too long. Log in again."
	default:
		status, page.Reason = http.StatusServiceUnavailable, "That cannot be done at the moment. Try again soon."
		s.log.Warn("log-in could not be answered", "err", err)
	}
	name := "login"
	if page.Proof != "" {
		name = "login-code"
	}
	s.renderer.render(w, r, status, pageData{name: name, Title: "Log in", Page: page})
}

func (s *Server) authenticate(r *http.Request, c client, page *loginPage) (token, error) {
	if !s.cfg.Ready() {
		return token{}, covey.Errorf(covey.Unavailable, "not all nodes understand sessions in browsers yet")
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	a, err := directory.Account{}, error(nil)
	if page.Proof != "" {
		a, err = s.cfg.Logon.Code(ctx, s.logonConn(c), page.Proof, cmp.Or(r.PostFormValue("recovery"), r.PostFormValue("code")))
	} else {
		a, err = s.cfg.Logon.Password(ctx, s.logonConn(c), page.User, r.PostFormValue("password"))
	}
	if err != nil {
		return token{}, err
	}
	if k, _ := r.Context().Value(connKey{}).(*serve.Conn); k != nil {
		k.Trust()
	}
	if old, ok := tokenOf(r); ok && old.account == a.ID { // one browser, one session
		defer func() { _ = s.endSession(ctx, old, a.Shard) }() // it expires by itself
	}
	return s.startSession(ctx, a, c, r.UserAgent())
}

// logonConn is what package logon knows of a browser.
func (s *Server) logonConn(c client) logon.Conn {
	return logon.Conn{Remote: c.remote, Protocol: Service, Secure: s.allowsLogin(c), TLS: c.tls}
}

// localPath returns a path of this server as it was given, and that of the start page for all
// else.
func localPath(p string) string {
	u, err := url.Parse(p)
	if err != nil || u.IsAbs() || u.Host != "" || !strings.HasPrefix(p, "/") || strings.HasPrefix(p, "//") || strings.ContainsAny(p, "\\\r\n\t") {
		return "/"
	}
	return p
}

// redirectToLogin answers a request without a session that counts. What was to be changed stays in the
// browser, which sends it again when the page is loaded again.
func (s *Server) redirectToLogin(w http.ResponseWriter, r *http.Request, c client) {
	to := "/login"
	if next := r.URL.RequestURI(); r.Method == http.MethodGet && next != "/" {
		to += "?next=" + url.QueryEscape(next)
	}
	if _, err := r.Cookie(sessionCookie); !errors.Is(err, http.ErrNoCookie) {
		http.SetCookie(w, token{}.cookie(c, 0))
	}
	if r.Method == http.MethodPost && r.URL.Path != "/logout" {
		text := "You are not logged in any more, and nothing was done. Log in in another tab, then reload this page: what you wrote comes with it."
		if strings.HasPrefix(r.URL.Path, "/settings/password") || r.URL.Path == "/settings/logins" { // they end sessions, and the answer may have been lost with a node
			text = "You are not logged in any more. Your change may have been made: log in in another tab, by a new password if you chose one, and look there."
		}
		s.renderer.renderError(w, r, userError{Status: http.StatusForbidden, LogIn: true, Text: text})
		return
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}
