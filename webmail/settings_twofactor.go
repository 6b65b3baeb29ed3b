package webmail

import (
	"errors"
	"net/http"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/logon"
)

// A twoFactorPage is the data for setting up an authenticator app, and then for showing the
// recovery codes.
type twoFactorPage struct {
	webui.QRCode
	Secret   string   // in groups of four, for manual entry
	Reason   string   // why the last attempt failed
	Required bool     // the account cannot be used without it
	Recovery []string // set once setup is complete
}

// divertToEnrollment redirects a user who must set up two-factor authentication to the page for that,
// and reports whether it has responded.
func (v securityHandler) divertToEnrollment(route string) bool {
	const path = "/settings/password/factor"
	if v.r.URL.Path == path || route == "POST /logout" {
		return false
	}
	must, err := v.s.cfg.Logon.MustEnroll(v.r.Context(), v.account.Actor())
	switch {
	case err != nil:
		v.fail(err)
	case must && v.r.Method == http.MethodPost: // a redirect would look like success to an autosave
		v.showError(http.StatusForbidden, v.lang.T("Your administrator requires two-factor authentication. Set it up in another tab, then try again."))
	case must:
		http.Redirect(v.w, v.r, path, http.StatusSeeOther) // in the user's own mailbox
	}
	return must || err != nil
}

func (v securityHandler) showTwoFactor() error {
	return v.renderTwoFactor(200, logon.NewFactorSecret(), "")
}

// renderTwoFactor shows the setup form. The secret is not stored until the user has entered a valid
// code for it.
func (v securityHandler) renderTwoFactor(status int, secret, reason string) error {
	code, err := webui.NewQRCode(logon.FactorURL(v.account.Address, secret))
	if err != nil {
		return err
	}
	return v.renderWithConfirmation(status, "settings-twofactor", twoFactorPage{
		Secret: webui.GroupKey(secret), QRCode: code, Reason: reason, Required: v.s.cfg.Directory.RequiresTwoFactor(v.account),
	})
}

func (v securityHandler) enableTwoFactor() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := feature.Authenticators.Require(v.s.cfg.Directory.Level()); err != nil {
		return err
	}
	secret := strings.ReplaceAll(v.r.PostForm.Get("secret"), " ", "")
	reason, err := v.confirmPassword()
	if err != nil {
		return err
	}
	if reason != "" {
		return v.renderTwoFactor(403, secret, reason)
	}
	recovery, err := v.s.cfg.Logon.AddSecondFactor(v.r.Context(), v.account, secret, v.r.PostForm.Get("code"))
	switch {
	case errors.Is(err, covey.Denied):
		return v.renderTwoFactor(403, secret, v.lang.T("That code is incorrect. Check that the clock on your device is set correctly."))
	case err != nil:
		return err
	}
	page := twoFactorPage{Recovery: recovery}         // show the codes even if Reset fails: they cannot be shown again
	if err := v.session.Reset(v.w, v.r); err != nil { // the other sessions were started without a code
		v.s.log.Warn("cannot end other sessions after enabling two-factor authentication", "account", v.account.Address.String(), "err", err)
		page.Reason = v.lang.T("Other browsers may still be logged in. You can log them out on the Sessions tab.")
	}
	return v.showSettings("settings-twofactor", page)
}
