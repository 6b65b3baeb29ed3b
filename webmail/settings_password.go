package webmail

import (
	"errors"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/logon"
)

// A securityHandler serves the password, two-factor and session settings.
type securityHandler struct{ *request }

// minPasswordLength is how many characters a password has that a user chooses here.
const minPasswordLength = 8

// A passwordPage shows by what one logs in.
type passwordPage struct {
	Outside  bool // the password is changed elsewhere
	Least    int
	Factor   bool // there is a second factor
	Recovery int  // codes that are left
	Apps     []appPassword
	NewApps  []choice // protocols to choose from

	At     string // the form that was not taken, and why
	Reason string
	Name   string // of the app password that was typed
	Secret string // of the one that was just made
}

// An appPassword is one line of a list.
type appPassword struct {
	Name, For string
	Made      time.Time
	Used      time.Time // zero: not yet, as far as it is known
}

// A choice is a box to tick.
type choice struct {
	Value, Label string
	On           bool
}

// protocolName is what people call a protocol.
func protocolName(protocol string) string {
	switch protocol {
	case "imap":
		return "IMAP"
	case "pop3":
		return "POP3"
	case "submission":
		return "Sending"
	case Service:
		return "Browser"
	}
	return protocol
}

func (v securityHandler) showPasswords() error { return v.renderPasswords(200, passwordPage{}) }

// renderPasswords shows the page with what is in page of a form.
func (v securityHandler) renderPasswords(status int, page passwordPage) error {
	ctx := v.r.Context()
	var err error
	page.Outside, page.Least = v.account.Origin != directory.FromCovey, minPasswordLength
	if page.Recovery, page.Factor, err = v.s.cfg.Logon.SecondFactor(ctx, v.account); err != nil {
		return err
	}
	list, err := v.s.cfg.Logon.AppPasswords(ctx, v.account)
	if err != nil {
		return err
	}
	if len(list) > 0 {
		used := v.appPasswordUse()
		for _, p := range list {
			one := appPassword{Name: p.Name, Made: p.Made}
			if last := used[p.Name]; !last.Before(p.Made) { // else it was another of that name
				one.Used = last
			}
			var names []string
			for _, protocol := range p.Protocols {
				names = append(names, protocolName(protocol))
			}
			one.For = strings.Join(names, ", ")
			page.Apps = append(page.Apps, one)
		}
	}
	if page.NewApps == nil {
		for _, protocol := range logon.AppProtocols() {
			page.NewApps = append(page.NewApps, choice{protocol, protocolName(protocol), protocol != "pop3"})
		}
	}
	return v.renderSettings(status, "settings-password", page)
}

// appPasswordUse returns when each app password was last seen.
func (v securityHandler) appPasswordUse() map[string]time.Time {
	last := make(map[string]time.Time)
	nodes, _ := v.s.cfg.Logins.Logins(v.r.Context(), v.account.ID)
	for _, known := range nodes {
		for _, l := range known.Open {
			last[l.AppPassword] = v.s.cfg.Now()
		}
		for _, l := range known.Past {
			if l.Last.After(last[l.AppPassword]) {
				last[l.AppPassword] = l.Last
			}
		}
	}
	return last
}

// changePasswords does what one of the forms of the page asks for.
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
		if err := v.s.cfg.Logon.RemoveAppPassword(v.r.Context(), v.account, v.r.PostForm.Get("name")); err != nil {
			return err
		}
		return v.saved("The app password works no more.")
	case "off":
		if why, err := v.confirmPassword(); why != "" || err != nil {
			return v.rejectForm(do, why, err)
		}
		if err := v.s.cfg.Logon.RemoveSecondFactor(v.r.Context(), v.account); err != nil {
			return err
		}
		return v.saved("Your password alone logs you in again.")
	}
	return covey.Errorf(covey.Invalid, "unknown action")
}

// confirmPassword asks for the password once more, in the field old: somebody else may sit there.
func (v securityHandler) confirmPassword() (why string, err error) {
	err = v.s.cfg.Logon.Confirm(v.r.Context(), v.s.http.LogonConn(v.client), v.account, v.r.PostForm.Get("old"))
	switch covey.KindOf(err) {
	case covey.Denied:
		return "The password is wrong.", nil
	case covey.Limit:
		return "Too many wrong passwords. Wait a minute.", nil
	}
	return "", err
}

func (v securityHandler) changePassword() error {
	f := v.r.PostForm
	next := f.Get("new")
	why := ""
	switch {
	case utf8.RuneCountInString(next) < minPasswordLength:
		why = "The new password is too short."
	case next != f.Get("again"):
		why = "The two new passwords differ."
	case !utf8.ValidString(next) || password.Acceptable(next) != nil:
		why = "That cannot be a password. It may be too long."
	}
	var err error
	if why == "" {
		why, err = v.confirmPassword()
	}
	if why != "" || err != nil {
		return v.rejectForm("password", why, err)
	}
	ctx := v.r.Context()
	if err := v.s.cfg.Directory.SetPassword(ctx, v.account.Address, "{PLAIN}"+next); err != nil {
		return err
	}
	// All sessions are over, this one too: the browser gets another.
	if err := v.session.Reset(v.w, v.r); err != nil {
		v.s.log.Warn("no new session after another password", "account", v.account.Address.String(), "err", err)
		return userError{Status: 503, Text: "Your password is changed. Log in again with the new one."}
	}
	return v.saved("Your password is changed. Give it to your mail programs, too.")
}

func (v securityHandler) addAppPassword() error {
	if err := v.user().RequireLevel(directory.LevelSettings); err != nil {
		return err
	}
	f := v.r.PostForm
	page := passwordPage{At: "add", Name: textclean.Line(f.Get("name"), directory.MaxAuthenticatorName)}
	for _, protocol := range logon.AppProtocols() {
		page.NewApps = append(page.NewApps, choice{protocol, protocolName(protocol), slices.Contains(f["for"], protocol)})
	}
	var err error
	switch {
	case page.Name == "":
		page.Reason = "Give it a name, such as that of the device."
	case len(f["for"]) == 0:
		page.Reason = "Choose what it is for."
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
		page.Reason = "There is one with that name already. If you never got to see it, remove it first."
		return v.renderPasswords(409, page)
	case errors.Is(err, covey.Limit):
		page.Reason = "There are too many. Remove one first."
		return v.renderPasswords(429, page)
	case err != nil:
		return err
	}
	return v.renderPasswords(200, passwordPage{Name: page.Name, Secret: secret})
}

// rejectForm shows the page with why a form was not taken, or returns the error.
func (v securityHandler) rejectForm(form, why string, err error) error {
	if err != nil {
		return err
	}
	return v.renderPasswords(403, passwordPage{At: form, Reason: why})
}
