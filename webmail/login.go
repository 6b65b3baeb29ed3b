package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/sso"
)

// maxLoginForm is the maximum size of the login form, in bytes.
const maxLoginForm = 16 << 10

// A loginPage is the data for the login page and the two-factor prompt.
type loginPage struct {
	User   string
	Next   string // where to go after logging in
	Reason string // why the last attempt failed
	Proof  string // token that shows that the password was correct, for the two-factor step; see logon.NeedsCode

	Provider string           // name of the OpenID Connect provider, if there is one
	Link     *sso.PendingLink // the identity that this login links to the account, if any
}

func (s *Server) showLogin(w http.ResponseWriter, r *http.Request) {
	s.renderLogin(w, r, http.StatusOK, loginPage{Next: webui.LocalPath(r.FormValue("next"))})
}

// logIn handles the login form. After a wrong password, package logon delays the response.
func (s *Server) logIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxLoginForm)
	page := loginPage{User: strings.TrimSpace(r.PostFormValue("user")), Next: webui.LocalPath(r.PostFormValue("next")), Proof: r.PostFormValue("proof")}
	var err error
	if page.Link, err = s.cfg.SSO.ParseLink(r.PostFormValue("link")); err != nil {
		s.showOIDCError(w, r, page.Next, err)
		return
	}
	if err := s.authenticate(w, r, &page); err != nil {
		s.showLoginError(w, r, page, err)
		return
	}
	http.Redirect(w, r, page.Next, http.StatusSeeOther)
}

const suspendedText = i18n.Text("Your account's domain is suspended. Contact your administrator.")

// showLoginError shows the login form again with an error, or asks for the two-factor code.
func (s *Server) showLoginError(w http.ResponseWriter, r *http.Request, page loginPage, err error) {
	lang := browserLanguage(r)
	status := http.StatusForbidden
	var needsCode *logon.NeedsCode
	switch kind := covey.KindOf(err); {
	case errors.As(err, &needsCode):
		status, page.Proof = http.StatusOK, needsCode.Proof
	case errors.Is(err, directory.ErrSuspended):
		page.Proof, page.Reason = "", lang.T(suspendedText)
	case kind == covey.Denied && page.Proof != "":
		page.Reason = lang.T("That code is incorrect or has already been used.")
	case kind == covey.Denied:
		page.Reason = lang.T("Incorrect email address or password.")
	case kind == covey.Limit:
		status, page.Reason = http.StatusTooManyRequests, lang.T("Too many attempts. Try again in a minute.")
	case errors.Is(err, directory.ErrMigrating):
		status, page.Reason = http.StatusServiceUnavailable, lang.T("Your mail is being moved to this server. Try again later.")
	case kind == covey.Exists && page.Link != nil:
		s.showOIDCError(w, r, page.Next, err)
		return
	case kind == covey.Conflict:
		page.Proof, page.Reason = "", lang.T("Your login timed out. Please log in again.")
	default:
		status, page.Reason = http.StatusServiceUnavailable, lang.T("Login is temporarily unavailable. Try again shortly.")
		s.log.Warn("cannot process login", "err", err)
	}
	s.renderLogin(w, r, status, page)
}

func (s *Server) renderLogin(w http.ResponseWriter, r *http.Request, status int, page loginPage) {
	lang := browserLanguage(r)
	page.Provider = s.cfg.SSO.Name()
	name := "login"
	if page.Proof != "" {
		name = "login-code"
	}
	s.rendererFor(nil, lang).render(w, r, status, pageData{name: name, Title: lang.T("Log in"), Page: page})
}

func (s *Server) authenticate(w http.ResponseWriter, r *http.Request, page *loginPage) error {
	if !s.cfg.Ready() {
		return covey.Errorf(covey.Unavailable, "some nodes do not support browser sessions yet")
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	conn := s.http.LogonConn(s.http.Client(r))
	a, err := directory.Account{}, error(nil)
	if page.Proof != "" {
		a, err = s.cfg.Logon.Code(ctx, conn, page.Proof, cmp.Or(r.PostFormValue("recovery"), r.PostFormValue("code")))
	} else {
		a, err = s.cfg.Logon.Password(ctx, conn, page.User, r.PostFormValue("password"))
	}
	if err == nil && page.Link != nil {
		err = s.cfg.SSO.Link(ctx, page.Link, a, s.site(r), conn.Remote)
	}
	if err != nil {
		return err
	}
	return s.http.LogIn(ctx, w, r, a)
}

// redirectToLogin responds to a request without a valid session. A POST gets an error page instead
// of a redirect, so that the browser keeps the form data and resubmits it on reload.
func (s *Server) redirectToLogin(w http.ResponseWriter, r *http.Request) {
	lang := browserLanguage(r)
	to := "/login"
	if next := inMailbox(r, r.URL.RequestURI()); r.Method == http.MethodGet && next != "/" {
		to += "?next=" + url.QueryEscape(next)
	}
	if r.Method == http.MethodPost && r.URL.Path != "/logout" {
		text := lang.T("Your session has expired, so nothing was changed. Log in from another tab, then reload this page to resubmit what you entered.")
		if strings.HasPrefix(r.URL.Path, "/settings/password") || r.URL.Path == "/settings/logins" { // these requests end sessions, so this may be a retry of one that succeeded
			text = lang.T("Your session has ended, but your change may have been saved. To check, log in from another tab. If you set a new password, use that one.")
		}
		s.rendererFor(nil, lang).renderError(w, r, userError{Status: http.StatusForbidden, LogIn: true, Text: text})
		return
	}
	http.Redirect(w, r, to, http.StatusSeeOther)
}

// logOut ends the session and returns to the login page.
func (v securityHandler) logOut() error {
	if err := v.session.LogOut(v.r.Context(), v.w); err != nil {
		return err
	}
	v.redirect("/login")
	return nil
}

// showHTTPError implements httpd.Route.Error.
func (s *Server) showHTTPError(w http.ResponseWriter, r *http.Request, err error) {
	lang := browserLanguage(r)
	page := userError{Status: http.StatusForbidden}
	switch {
	case errors.Is(err, httpd.ErrNoSession):
		s.redirectToLogin(w, r)
		return
	case errors.Is(err, httpd.ErrCrossOrigin):
		page.Text = lang.T("This request was blocked because it came from another website.")
	case errors.Is(err, httpd.ErrTLSRequired):
		page.Text = lang.T("Webmail is only available over HTTPS.")
	default:
		page = userError{Status: http.StatusServiceUnavailable, Text: lang.T("Your mailbox is temporarily unavailable. Go back and try again; it is safe to repeat your last action.")}
	}
	s.rendererFor(nil, lang).renderError(w, r, page)
}
