package webmail

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
)

// A forwardingPage is the data for the forwarding form.
type forwardingPage struct {
	To       string // separated by commas
	Shown    string // To, as the form first showed it
	KeepCopy bool
	Locked   string // why the user cannot change the setting, if so
	Problem  string
	Baseline baseline
}

func forwardingBaseline(f directory.Forwarding) baseline {
	return fieldBaseline("to", strings.ToLower(fmt.Sprint(f.To))) + fieldBaseline("copy", f.KeepCopy || len(f.To) == 0)
}

// storedForwarding returns the forwarding with the addresses that the form shows, and all of its targets.
func (v securityHandler) storedForwarding() (directory.Forwarding, []directory.Target, error) {
	c, err := v.s.cfg.Directory.Credentials(v.r.Context(), v.account.Address)
	if err != nil {
		return directory.Forwarding{}, nil, err
	}
	targets, err := v.s.cfg.Directory.ForwardTargets(&c)
	f := c.Forwarding()
	f.To = directory.Editable(targets)
	return f, targets, err
}

func (v securityHandler) showForwarding() error {
	dir := v.s.cfg.Directory
	f, targets, err := v.storedForwarding()
	if err != nil {
		return err
	}
	page := forwardingPage{KeepCopy: f.KeepCopy || len(f.To) == 0, Baseline: forwardingBaseline(f)}
	switch {
	case f.SetBy == directory.SetBySource:
		page.Locked = v.lang.T("Your forwarding is managed by your administrator.")
	case !dir.UserForwarding() && f.SetBy == directory.SetByUser:
		page.Locked, f.To = v.lang.T("Your administrator has turned off forwarding."), nil
	case !dir.UserForwarding():
		page.Locked = v.lang.T("Only your administrator can change forwarding.")
	case !feature.Forwarding.On(dir.Level()):
		page.Locked = v.lang.T("Forwarding will be available when the server upgrade is complete.")
	}
	names := make([]string, len(f.To))
	for i, to := range f.To {
		names[i] = to.String()
	}
	page.To = strings.Join(names, ", ")
	page.Shown = page.To
	for _, t := range targets {
		if t.Missing {
			page.Problem = v.lang.T("Your mail is not forwarded to {address}, because that account has been removed.", t.Address.String())
		}
	}
	if len(f.To) > 0 && f.SetBy == directory.SetByUser && dir.SendHold(v.account.ID).Active() {
		page.Problem = v.lang.T("Your mail is not forwarded while your outbound mail is on hold. It stays in your mailbox.")
	}
	return v.renderWithConfirmation(http.StatusOK, "settings-forwarding", page)
}

func (v securityHandler) saveForwarding() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	page := forwardingPage{To: v.r.PostForm.Get("to"), Shown: v.r.PostForm.Get("shown"), KeepCopy: v.r.PostForm.Get("copy") != ""}
	page.Baseline = postedBaseline(v.r.PostForm)
	reject := func(problem string) error {
		page.Problem = problem
		return v.renderWithConfirmation(http.StatusBadRequest, "settings-forwarding", page)
	}
	f := directory.Forwarding{KeepCopy: page.KeepCopy, SetBy: directory.SetByUser}
	for text := range strings.FieldsFuncSeq(page.To, func(c rune) bool { return c == ',' || c == ';' || unicode.IsSpace(c) }) {
		to, err := covey.ParseAddress(text)
		if err != nil {
			return reject(v.lang.T("“{address}” is not a valid email address.", text))
		}
		if f.To = append(f.To, to); len(f.To) > directory.MaxForwards {
			break // SetForwarding reports the limit
		}
	}
	// Forwarding would let someone at an unattended browser read all future mail.
	if len(f.To) > 0 {
		if reason, err := v.confirmPassword(); err != nil {
			return err
		} else if reason != "" {
			return reject(reason)
		}
	}
	if err := v.s.cfg.Directory.CatchUp(v.r.Context()); err != nil { // another node may have changed it
		return err
	}
	stored, targets, err := v.storedForwarding()
	if err != nil {
		return err
	}
	if stale := reassignedForward(targets, page.Shown, f.To); !stale.IsZero() {
		page.Baseline = forwardingBaseline(stored)
		page.Shown = ""
		return reject(v.lang.T("{address} now belongs to someone else. Delete the address, or save again to forward to its new owner.", stale.String()))
	}
	if err := page.Baseline.requireCurrent(forwardingBaseline(stored), forwardingBaseline(f)); err != nil {
		return err
	}
	err = v.s.cfg.Directory.SetForwarding(v.r.Context(), v.account.Address, f)
	switch {
	case errors.As(err, new(covey.Bound)):
		return reject(v.lang.T("Not saved: {reason}", v.lang.Error(err, "")))
	case err != nil:
		return err
	case len(f.To) == 0:
		return v.saved(v.lang.T("Forwarding is off."))
	}
	return v.saved(v.lang.T("Forwarding is on."))
}

// reassignedForward returns one of the addresses that got a new owner after the form showed it, or the
// zero Address.
func reassignedForward(targets []directory.Target, shown string, to []covey.Address) covey.Address {
	for _, t := range targets {
		if t.Reassigned && slices.Contains(to, t.Address) && slices.Contains(strings.Split(shown, ", "), t.Address.String()) {
			return t.Address
		}
	}
	return covey.Address{}
}
