package webmail

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/sso"
)

func (s *Server) site(r *http.Request) sso.Site {
	return sso.Site{Name: "webmail", TLS: s.http.Client(r).TLS}
}

// startOIDC sends the browser to the OpenID Connect provider.
func (s *Server) startOIDC(w http.ResponseWriter, r *http.Request) {
	next := webui.LocalPath(r.FormValue("next"))
	if err := s.cfg.SSO.Start(w, r, s.site(r), next); err != nil {
		s.showOIDCError(w, r, next, err)
	}
}

// finishOIDC handles the provider's callback. A user whose identity is not linked yet is asked for
// the account's password.
func (s *Server) finishOIDC(w http.ResponseWriter, r *http.Request) {
	user, next, err := s.cfg.SSO.Finish(w, r, s.site(r))
	if err != nil {
		s.showOIDCError(w, r, next, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	page := loginPage{Next: next}
	a, err := s.cfg.Logon.Identity(ctx, s.http.LogonConn(s.http.Client(r)), user.Identity)
	if err == nil {
		err = s.http.LogIn(ctx, w, r, a)
	} else if errors.Is(err, covey.NotFound) {
		page.User = user.Email
		page.Link, err = s.cfg.SSO.OfferLink(user)
	}
	switch {
	case errors.Is(err, covey.Denied) && !errors.Is(err, directory.ErrSuspended):
		page.Reason = browserLanguage(r).T("Your account is disabled or cannot use webmail. Contact your administrator.")
		s.renderLogin(w, r, http.StatusForbidden, page)
	case err != nil:
		s.showLoginError(w, r, page, err)
	case page.Link != nil:
		s.renderLogin(w, r, http.StatusOK, page)
	default:
		http.Redirect(w, r, next, http.StatusSeeOther)
	}
}

func (s *Server) showOIDCError(w http.ResponseWriter, r *http.Request, next string, err error) {
	status, reason := sso.Explanation(err)
	s.renderLogin(w, r, status, loginPage{Next: next, Reason: browserLanguage(r).T(i18n.Text(reason))})
}

// A confirmation is the data for the template "confirm", which asks for the current password.
type confirmation struct {
	NoPassword bool   // the user logs in only through the provider
	LogInURL   string // set if such a user must log in again first
}

// confirmation returns how the user confirms a change on the current page.
func (v securityHandler) confirmation() (c confirmation, err error) {
	creds, err := v.s.cfg.Directory.Credentials(v.r.Context(), v.account.Address)
	if c.NoPassword = creds.Hash == ""; err != nil || !c.NoPassword {
		return confirmation{}, err
	}
	started, err := v.session.Started(v.r.Context())
	if v.s.cfg.Now().Sub(started) > sso.RecentLogin {
		c.LogInURL = sso.StartPath + "?again=1&next=" + url.QueryEscape(v.r.URL.Path)
	}
	return c, err
}

// renderWithConfirmation is renderSettings for a page that uses the template "confirm".
func (v securityHandler) renderWithConfirmation(status int, name string, page any) (err error) {
	data := settingsPage(v.lang, v.r.URL.Path, name, page)
	if data.Confirm, err = v.confirmation(); err != nil {
		return err
	}
	return v.render(status, "", data)
}
