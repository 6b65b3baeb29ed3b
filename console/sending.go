package console

import (
	"cmp"
	"errors"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

func (v *request) showSending() error {
	held, err := call(v, ops.SendingHeld, admin.Empty{})
	if err != nil {
		return err
	}
	overrides, err := call(v, ops.SendingLimits, admin.Empty{})
	if err != nil {
		return err
	}
	return v.show("sending", "Sending", struct {
		Held      []admin.AccountHold
		Overrides []admin.SendLimitOverride
		Form      limitsForm
	}{held, overrides, limitsFormOf(v.field("name"), overrides)})
}

// heldItems returns the overview's item for accounts on hold, if there are any.
func heldItems(held []admin.AccountHold) []attentionItem {
	if len(held) == 0 {
		return nil
	}
	item := attentionItem{Tone: "error", Topic: "Sending", Link: "/sending", LinkText: "Show held accounts"}
	item.Message = "the outbound mail of " + held[0].Name() + " is on hold (" + held[0].Reason + ")"
	if len(held) > 1 {
		item.Message = "the outbound mail of " + plural(len(held), "account") + " is on hold, including " + held[0].Name()
	}
	return []attentionItem{item}
}

// A limitsForm holds the initial values of the form that setSendLimits handles.
type limitsForm struct{ Hourly, Daily, Bounces string }

// limitsFormOf returns the limits that an account or domain already has, so that changing one does not
// reset the others.
func limitsFormOf(name string, overrides []admin.SendLimitOverride) limitsForm {
	text := func(limit int) string {
		if limit < 0 {
			return ""
		}
		return settings.FormatLimit(limit)
	}
	for _, o := range overrides {
		if o.Name == name {
			return limitsForm{text(o.Hourly), text(o.Daily), text(o.Bounces)}
		}
	}
	return limitsForm{}
}

func (v *request) showAccountSending() error {
	account, err := v.loadAccount("sending")
	if err != nil {
		return err
	}
	sending, err := call(v, ops.SendingShow, admin.Name{Name: account.Address})
	if err != nil {
		return err
	}
	return v.show("account-sending", account.Address, struct {
		accountPage
		Sending admin.Sending
	}{account, sending})
}

func sendingURL(address string) string {
	if !strings.Contains(address, "@") { // the ID of a removed account, which has no page
		return "/sending"
	}
	return link("/sending/account", "address", address)
}

func (v *request) holdAccount() error {
	address := v.field("address")
	if _, err := call(v, ops.SendingHold, admin.HoldAccountRequest{Address: address, Reason: v.field("reason")}); err != nil {
		return err
	}
	return v.done(sendingURL(address), "The account's outbound mail is on hold.")
}

func (v *request) releaseAccount() error {
	return v.endHold(ops.SendingRelease, "released", confirmation{Button: "Release", Safe: true, Effects: []string{
		"The mail will be sent. This cannot be undone.",
	}})
}

func (v *request) removeHeldMail() error {
	return v.endHold(ops.SendingRemove, "deleted", confirmation{Button: "Delete", Effects: []string{
		"The mail will never be delivered, and the user will not be notified. This cannot be undone.",
	}})
}

func (v *request) endHold(op ops.Op[admin.Name, admin.HeldMail], result string, c confirmation) error {
	address := v.field("address")
	if !v.confirmed() {
		s, err := call(v, ops.SendingShow, admin.Name{Name: address})
		if err != nil {
			return err
		}
		c.Title, c.Cancel = c.Button+" "+plural(s.Messages, "held message")+"?", sendingURL(address)
		if s.Hold == nil || s.Hold.FormerID == 0 {
			c.Effects = append(c.Effects, s.Address+" will be able to send again. If the account was compromised, secure it first.")
		}
		return v.confirm(c)
	}
	res, err := call(v, op, admin.Name{Name: address})
	if err != nil {
		return err
	}
	notice := plural(res.Messages, "message") + " " + result + ". The hold has ended."
	if v.s.cfg.Control.OutboundHold() != nil {
		notice += " Nothing is sent until the hold on all outbound mail ends."
	}
	return v.done(sendingURL(address), notice)
}

// setSendLimits saves the edited limits. An empty field means the default. It saves all three if the
// form was filled in for another name.
func (v *request) setSendLimits() error {
	form := shownForm(v.r.PostForm)
	savesAll := form.edited("name") && v.field("shown_name") != ""
	var limits [3]*int
	for i, name := range []string{"hourly", "daily", "bounces"} {
		limit, err := settings.ParseLimit(cmp.Or(v.field(name), "default"))
		if errors.Is(err, settings.ErrZeroLimit) {
			return invalid("0 is not a limit. Enter “none” for no limit, or hold the account to stop its outbound mail.")
		} else if err != nil {
			return invalid("Enter each limit as a number or “none”, or leave it empty.")
		}
		if savesAll || form.edited(name) {
			limits[i] = &limit
		}
	}
	req := admin.SendLimitsRequest{Name: v.field("name"), Hourly: limits[0], Daily: limits[1], Bounces: limits[2]}
	if _, err := call(v, ops.SendingSetLimits, req); err != nil {
		return err
	}
	return v.done("/sending", "The sending limits were saved.")
}
