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

// A twoFactorPage shows how to set up a device that makes codes, and then the recovery codes.
type twoFactorPage struct {
	Secret string // in groups, to be typed
	Whole  int    // size of the picture in squares, with four of white around it
	Path   string // of its dark squares, as SVG has it
	Reason string // why the last try did not work

	Recovery []string // not empty: it is done
}

func (v securityHandler) showTwoFactor() error {
	return v.renderTwoFactor(200, logon.NewFactorSecret(), "")
}

// renderTwoFactor shows a secret. It is stored nowhere until a code has shown that the device has it.
func (v securityHandler) renderTwoFactor(status int, secret, reason string) error {
	code, err := qr.Encode(logon.FactorURL(v.account.Address, secret), qr.M)
	if err != nil {
		return fmt.Errorf("make a QR code: %w", err)
	}
	page := twoFactorPage{Whole: code.Size + 8, Reason: reason}
	var path strings.Builder
	for y := range code.Size {
		for x := 0; x < code.Size; x++ {
			from := x
			for code.Black(x, y) { // false outside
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
	why, err := v.confirmPassword()
	if err != nil {
		return err
	}
	if why != "" {
		return v.renderTwoFactor(403, secret, why)
	}
	recovery, err := v.s.cfg.Logon.AddSecondFactor(v.r.Context(), v.account, secret, v.r.PostForm.Get("code"))
	switch {
	case errors.Is(err, covey.Denied):
		return v.renderTwoFactor(403, secret, "That is not the code for this picture. Is the clock of your device right?")
	case err != nil:
		return err
	}
	page := twoFactorPage{Recovery: recovery}         // whatever happens now: nobody can tell them later
	if err := v.session.Reset(v.w, v.r); err != nil { // others had the password alone
		v.s.log.Warn("sessions go on that had no second factor", "account", v.account.Address.String(), "err", err)
		page.Reason = "Other browsers may still be logged in: end their sessions under Log-ins."
	}
	return v.showSettings("settings-twofactor", page)
}
