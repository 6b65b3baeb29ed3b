package webmail

import (
	"errors"
	"fmt"
	"strings"

	"rsc.io/qr"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/logon"
)

// A twoFactorPage is the data for setting up an authenticator app, and then for showing the
// recovery codes.
type twoFactorPage struct {
	Secret   string   // in groups of four, for manual entry
	Size     int      // width of the QR code in modules (squares), including a margin of four on each side
	Path     string   // SVG path of the dark modules
	Reason   string   // why the last attempt failed
	Recovery []string // set once setup is complete
}

func (v securityHandler) showTwoFactor() error {
	return v.renderTwoFactor(200, logon.NewFactorSecret(), "")
}

// renderTwoFactor shows the setup form. The secret is not stored until the user has entered a valid
// code for it.
func (v securityHandler) renderTwoFactor(status int, secret, reason string) error {
	code, err := qr.Encode(logon.FactorURL(v.account.Address, secret), qr.M)
	if err != nil {
		return fmt.Errorf("generate QR code: %w", err)
	}
	page := twoFactorPage{Size: code.Size + 8, Reason: reason}
	var path strings.Builder
	for y := range code.Size {
		for x := 0; x < code.Size; x++ {
			from := x
			for code.Black(x, y) { // false beyond the edge
				x++
			}
			if x > from {
				fmt.Fprintf(&path, "M%d %dh%dv1h-%dz", from, y, x-from, x-from)
			}
		}
	}
	page.Path = path.String()
	for i := 0; i < len(secret); i += 4 {
		page.Secret += " " + secret[i:min(i+4, len(secret))]
	}
	page.Secret = strings.TrimSpace(page.Secret)
	return v.renderSettings(status, "settings-twofactor", page)
}

func (v securityHandler) enableTwoFactor() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := v.user().RequireLevel(directory.LevelSettings); err != nil {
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
		return v.renderTwoFactor(403, secret, "That code is incorrect. Check that the clock on your device is set correctly.")
	case err != nil:
		return err
	}
	page := twoFactorPage{Recovery: recovery}         // show the codes even if Reset fails: they cannot be shown again
	if err := v.session.Reset(v.w, v.r); err != nil { // the other sessions were started without a code
		v.s.log.Warn("cannot end other sessions after enabling two-factor authentication", "account", v.account.Address.String(), "err", err)
		page.Reason = "Other browsers may still be logged in. You can log them out on the Sessions tab."
	}
	return v.showSettings("settings-twofactor", page)
}
