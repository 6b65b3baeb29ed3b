package console

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/sso"
)

// A loginPage is the data for the login page, which also prompts for the two-factor code.
type loginPage struct {
	User   string
	Next   string // where to go after logging in
	Reason string // why the last attempt failed
	Proof  string // shows that the password was correct; see logon.NeedsCode

	Provider string           // name of the OpenID Connect provider, if there is one
	Link     *sso.PendingLink // the identity that this login links to the account, if any
}

func (v *request) showLogin() error {
	v.renderLogin(http.StatusOK, loginPage{Next: webui.LocalPath(v.field("next"))})
	return nil
}

func (v *request) renderLogin(status int, page loginPage) {
	page.Provider = v.s.cfg.SSO.Name()
	v.render(status, "login", "Log in", page)
}

// logonConn describes the client to package logon. The console shares webmail's protocol name, and
// with it the rule that app passwords are not accepted. Only a listener on loopback has no TLS.
func (v *request) logonConn() logon.Conn {
	return logon.Conn{Remote: v.client.Remote, Protocol: httpd.Service, Secure: true, TLS: v.client.TLS}
}

// logIn handles the login form. Package logon applies the rate limits and delays failures.
func (v *request) logIn() error {
	form := v.r.PostForm
	page := loginPage{User: strings.TrimSpace(form.Get("user")), Next: webui.LocalPath(form.Get("next")), Proof: form.Get("proof")}
	a, err := directory.Account{}, error(nil)
	if page.Link, err = v.s.cfg.SSO.ParseLink(form.Get("link")); err != nil {
		v.showOIDCError(page.Next, err)
		return nil
	}
	if page.Proof != "" {
		a, err = v.s.cfg.Logon.Code(v.ctx, v.logonConn(), page.Proof, cmp.Or(form.Get("recovery"), form.Get("code")))
	} else {
		a, err = v.s.cfg.Logon.Password(v.ctx, v.logonConn(), page.User, form.Get("password"))
	}
	if err == nil && page.Link != nil {
		err = v.s.cfg.SSO.Link(v.ctx, page.Link, a, v.site(), v.client.Remote)
	}
	if err == nil {
		err = v.startSession(a)
	}
	if err != nil {
		v.showLoginError(page, err)
	} else {
		v.redirect(page.Next)
	}
	return nil
}

// showLoginError shows the login form again with an error, or asks for the two-factor code.
func (v *request) showLoginError(page loginPage, err error) {
	status := http.StatusForbidden
	var needsCode *logon.NeedsCode
	switch kind := covey.KindOf(err); {
	case errors.As(err, &needsCode):
		status, page.Proof = http.StatusOK, needsCode.Proof
	case errors.Is(err, errNotAdministrator):
		page.Proof, page.Reason = "", errNotAdministrator.Text
	case errors.Is(err, directory.ErrSuspended):
		page.Proof, page.Reason = "", "Your domain is suspended. Contact your provider."
	case kind == covey.Denied && page.Proof != "":
		page.Reason = "That code is incorrect or has already been used."
	case kind == covey.Denied:
		page.Reason = "Incorrect email address or password."
	case kind == covey.Limit:
		status, page.Reason = http.StatusTooManyRequests, "Too many attempts. Try again in a minute."
	case kind == covey.Exists && page.Link != nil:
		v.showOIDCError(page.Next, err)
		return
	case kind == covey.Conflict:
		page.Proof, page.Reason = "", "Your login timed out. Please log in again."
	default:
		status, page.Reason = http.StatusServiceUnavailable, "Login is temporarily unavailable. Try again shortly, or use the covey command on a node."
		v.s.log.Warn("cannot process login", "err", err)
	}
	v.renderLogin(status, page)
}

// redirectToLogin responds to a request without a valid session.
func (v *request) redirectToLogin() {
	switch next := v.r.URL.RequestURI(); {
	case v.r.Method == http.MethodPost && v.r.URL.Path != "/logout":
		v.renderLogin(http.StatusForbidden, loginPage{Next: "/", Reason: "Your session has ended, so nothing was changed. Log in again."})
	case v.r.Method == http.MethodGet && next != "/":
		v.redirect(link("/login", "next", next))
	default:
		v.redirect("/login")
	}
}
