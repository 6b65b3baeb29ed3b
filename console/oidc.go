package console

import (
	"errors"
	"net/http"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/sso"
)

func (v *request) site() sso.Site { return sso.Site{Name: "console", TLS: v.client.TLS} }

// startOIDC sends the browser to the OpenID Connect provider.
func (v *request) startOIDC() error {
	if v.s.cfg.SSO == nil {
		return errNoPage
	}
	next := webui.LocalPath(v.field("next"))
	if err := v.s.cfg.SSO.Start(v.w, v.r, v.site(), next); err != nil {
		v.showOIDCError(next, err)
	}
	return nil
}

// finishOIDC handles the provider's callback. A user whose identity is not linked yet is asked for
// the account's password.
func (v *request) finishOIDC() error {
	if v.s.cfg.SSO == nil {
		return errNoPage
	}
	user, next, err := v.s.cfg.SSO.Finish(v.w, v.r, v.site())
	if err != nil {
		v.showOIDCError(next, err)
		return nil
	}
	page := loginPage{Next: next}
	a, err := v.s.cfg.Logon.Identity(v.ctx, v.logonConn(), user.Identity)
	if err == nil {
		err = v.startSession(a)
	} else if errors.Is(err, covey.NotFound) {
		page.User = user.Email
		page.Link, err = v.s.cfg.SSO.OfferLink(user)
	}
	switch {
	case errors.Is(err, covey.Denied) && !errors.Is(err, directory.ErrSuspended):
		page.Reason = "Your account is disabled or cannot log in with a browser."
		v.renderLogin(http.StatusForbidden, page)
	case err != nil:
		v.showLoginError(page, err)
	case page.Link != nil:
		v.renderLogin(http.StatusOK, page)
	default:
		v.redirect(next)
	}
	return nil
}

func (v *request) showOIDCError(next string, err error) {
	status, reason := sso.Explanation(err)
	v.renderLogin(status, loginPage{Next: next, Reason: reason})
}

// hasNoPassword reports whether the administrator logs in only through the provider.
func (v *request) hasNoPassword() (bool, error) {
	c, err := v.s.cfg.Directory.Credentials(v.ctx, v.session.account.Address)
	return err == nil && c.Hash == "", err
}

// confirmUser verifies the administrator's password. One who has none must have logged in recently.
func (v *request) confirmUser(password string) error {
	switch none, err := v.hasNoPassword(); {
	case err != nil:
		return err
	case !none:
		return v.s.cfg.Logon.Confirm(v.ctx, v.logonConn(), v.session.account, password)
	}
	// Sessions have a fixed lifetime, so only a recent one is still valid at this time.
	_, err := v.s.cfg.Directory.ConsoleSession(v.ctx, v.session.token.key(), v.s.cfg.Now().Add(sessionTTL-sso.RecentLogin))
	if errors.Is(err, covey.NotFound) {
		return userError{http.StatusForbidden, "Your last login was too long ago. Log out, log in again, and then repeat the setup."}
	}
	return err
}
