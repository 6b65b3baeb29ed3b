package webmail

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/logon"
)

// A securityHandler serves the password, two-factor and session settings.
type securityHandler struct{ *request }

// A passwordPage is the data for the Security tab: the password, two-factor authentication and app passwords.
type passwordPage struct {
	External  bool // the password is managed by an external system
	MinLength int
	TwoFactor bool // two-factor authentication is on
	Recovery  int  // unused recovery codes
	Apps      []appPassword
	Protocols []choice // the protocols offered for a new app password

	FailedForm string // the form that was rejected, if any; Reason says why
	Reason     string
	Name       string // the name entered for a new app password
	Secret     string // the app password that was just created
}

// An appPassword is a row in the list of app passwords.
type appPassword struct {
	Name, Protocols string
	Created         time.Time
	Used            time.Time // zero if the login history shows no use
}

// A choice is a checkbox.
type choice struct {
	Value, Label string
	On           bool
}

// protocolName returns the label for a protocol.
func protocolName(lang *i18n.Language, protocol string) string {
	switch protocol {
	case "imap":
		return "IMAP"
	case "pop3":
		return "POP3"
	case logon.ProtocolManageSieve:
		return "ManageSieve"
	case logon.ProtocolDAV:
		return "CalDAV/CardDAV"
	case "submission":
		return "SMTP"
	case Service:
		return lang.T("Browser")
	}
	return protocol
}

func (v securityHandler) showPasswords() error { return v.renderPasswords(200, passwordPage{}) }

// renderPasswords fills in the account's current state and renders page.
func (v securityHandler) renderPasswords(status int, page passwordPage) error {
	ctx := v.r.Context()
	var err error
	page.External, page.MinLength = v.account.Origin != directory.FromCovey, v.s.cfg.Directory.PasswordPolicy().MinLength
	if page.Recovery, page.TwoFactor, err = v.s.cfg.Logon.SecondFactor(ctx, v.account); err != nil {
		return err
	}
	list, err := v.s.cfg.Logon.AppPasswords(ctx, v.account)
	if err != nil {
		return err
	}
	if len(list) > 0 {
		used := v.appPasswordUse()
		for _, p := range list {
			row := appPassword{Name: p.Name, Created: p.Made}
			if last := used[p.Name]; !last.Before(p.Made) { // any earlier use belongs to a deleted password with the same name
				row.Used = last
			}
			var names []string
			for _, protocol := range p.Protocols {
				names = append(names, protocolName(v.lang, protocol))
			}
			row.Protocols = strings.Join(names, ", ")
			page.Apps = append(page.Apps, row)
		}
	}
	if page.Protocols == nil {
		for _, protocol := range logon.AppProtocols() {
			page.Protocols = append(page.Protocols, choice{protocol, protocolName(v.lang, protocol), protocol != "pop3"})
		}
	}
	return v.renderWithConfirmation(status, "settings-password", page)
}

// appPasswordUse returns the time of last use for each app password name.
func (v securityHandler) appPasswordUse() map[string]time.Time {
	last := make(map[string]time.Time)
	nodes, _ := v.s.cfg.Logins.Logins(v.r.Context(), v.account.ID)
	for _, logons := range nodes {
		for _, l := range logons.Open {
			if l.Delegate == "" { // a delegate's app password may have the same name
				last[l.AppPassword] = v.s.cfg.Now()
			}
		}
		for _, l := range logons.Past {
			if l.Delegate == "" && l.Last.After(last[l.AppPassword]) {
				last[l.AppPassword] = l.Last
			}
		}
	}
	return last
}

// changePasswords handles all of the forms on the password page.
func (v securityHandler) changePasswords() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	switch do := v.r.PostForm.Get("do"); do {
	case "password":
		return v.changePassword()
	case "add":
		return v.addAppPassword()
	case "remove":
		if err := v.s.cfg.Directory.CatchUp(v.r.Context()); err != nil { // another node may have just created it
			return err
		}
		if err := v.s.cfg.Logon.RemoveAppPassword(v.r.Context(), v.account, v.r.PostForm.Get("name")); err != nil {
			return err
		}
		return v.saved(v.lang.T("App password revoked."))
	case "off":
		if reason, err := v.confirmPassword(); reason != "" || err != nil {
			return v.rejectForm(do, reason, err)
		}
		if err := v.s.cfg.Logon.RemoveSecondFactor(v.r.Context(), v.account); err != nil {
			return err
		}
		return v.saved(v.lang.T("Two-factor authentication is off."))
	}
	return covey.Errorf(covey.Invalid, "unknown action")
}

// confirmPassword verifies the current password in the field "old", in case someone else is using
// an unattended browser. If the password is not accepted, it returns the reason to show. A user
// who has no password must have logged in recently instead.
func (v securityHandler) confirmPassword() (reason string, err error) {
	switch c, err := v.confirmation(); {
	case err != nil:
		return "", err
	case c.LogInURL != "":
		return v.lang.T("Nothing was changed, because your last login was too long ago."), nil
	case c.NoPassword:
		return "", nil
	}
	err = v.s.cfg.Logon.Confirm(v.r.Context(), v.s.http.LogonConn(v.client), v.account, v.r.PostForm.Get("old"))
	switch covey.KindOf(err) {
	case covey.Denied:
		return v.lang.T("Incorrect password."), nil
	case covey.Limit:
		return v.lang.T("Too many incorrect passwords. Try again in a minute."), nil
	}
	return "", err
}

func (v securityHandler) changePassword() error {
	f := v.r.PostForm
	newPassword := f.Get("new")
	c, err := v.confirmation()
	reason := ""
	switch {
	case c.NoPassword: // a password would still work after the provider has disabled the user
		reason = v.lang.T("Only your administrator can set a password for this account.")
	case newPassword != f.Get("again"):
		reason = v.lang.T("The new passwords do not match.")
	case err == nil:
		if err = v.s.cfg.Directory.CheckNewPassword(v.r.Context(), v.account.Address, "", newPassword); errors.Is(err, covey.Invalid) {
			reason, err = v.lang.Error(err, "The password contains invalid characters."), nil
		}
	}
	if reason == "" && err == nil {
		reason, err = v.confirmPassword()
	}
	if reason != "" || err != nil {
		return v.rejectForm("password", reason, err)
	}
	ctx := v.r.Context()
	if err := v.s.cfg.Directory.SetPassword(ctx, v.account.Address, "{PLAIN}"+newPassword); err != nil {
		return err
	}
	// The change has invalidated every session, so this browser needs a new one.
	if err := v.session.Reset(v.w, v.r); err != nil {
		v.s.log.Warn("cannot start a new session after a password change", "account", v.account.Address.String(), "err", err)
		return userError{Status: 503, Text: v.lang.T("Your password has been changed. Log in again with the new password.")}
	}
	return v.saved(v.lang.T("Your password has been changed. Remember to update it in your mail clients."))
}

func (v securityHandler) addAppPassword() error {
	if err := feature.Authenticators.Require(v.s.cfg.Directory.Level()); err != nil {
		return err
	}
	f := v.r.PostForm
	page := passwordPage{FailedForm: "add", Name: textclean.Line(f.Get("name"), directory.MaxAuthenticatorName)}
	for _, protocol := range logon.AppProtocols() {
		page.Protocols = append(page.Protocols, choice{protocol, protocolName(v.lang, protocol), slices.Contains(f["for"], protocol)})
	}
	var err error
	switch {
	case page.Name == "":
		page.Reason = v.lang.T("Enter a name, such as the name of the device.")
	case len(f["for"]) == 0:
		page.Reason = v.lang.T("Select at least one protocol.")
	default:
		page.Reason, err = v.confirmPassword()
	}
	if err != nil {
		return err
	}
	if page.Reason != "" {
		return v.renderPasswords(403, page)
	}
	secret, err := v.s.cfg.Logon.AddAppPassword(v.r.Context(), v.account, page.Name, f["for"])
	switch {
	case errors.Is(err, covey.Exists):
		page.Reason = v.lang.T("An app password with that name already exists. To replace it, revoke it first.")
		return v.renderPasswords(409, page)
	case errors.Is(err, covey.Limit):
		page.Reason = v.lang.T("You have reached the limit of app passwords. Revoke one first.")
		return v.renderPasswords(429, page)
	case err != nil:
		return err
	}
	return v.renderPasswords(200, passwordPage{Name: page.Name, Secret: secret})
}

// rejectForm returns err if it is not nil. Otherwise it shows the page again, with the given reason
// above the form that was rejected.
func (v securityHandler) rejectForm(form, reason string, err error) error {
	if err != nil {
		return err
	}
	return v.renderPasswords(403, passwordPage{FailedForm: form, Reason: reason})
}
