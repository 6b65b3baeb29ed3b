package filter

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// An event is an action for the mail log.
type event struct {
	name   string
	target string // of a redirect
	detail string
	err    error
}

// carryOut converts the decision of a script or of simple rules into x.filed.
func (x *run) carryOut(a *rules.Actions) error {
	if keepsOnly(a) { // the usual case, which needs no change to the command
		x.filed.Note = x.vacationReply()
		return nil
	}
	if a.Reject != nil {
		x.reject(a.Reject)
		return nil
	}
	out := &storage.Actions{MaxMailboxes: mailbox.DefaultMaxMailboxes}
	uses, err := x.addCopies(out, a.Deliveries)
	if err != nil {
		return &serverError{err}
	}
	junk := x.decision.Spam || slices.Contains(uses, storage.Junk) && !x.wanted
	allSent := x.addRedirects(out, a.Redirects, junk)
	switch {
	case len(out.Copies) > 0:
	case !allSent || len(a.Redirects) == 0 && !a.Discard:
		out.Copies, uses = []storage.FiledCopy{{Mailbox: x.rcpt.Mailbox}}, []storage.SpecialUse{storage.NoUse}
	case len(a.Redirects) == 0:
		x.events = append(x.events, event{name: fixedtext.Discarded})
	}
	switch {
	case junk:
	case a.Vacation != nil:
		if x.filed.Note, err = x.scriptReply(a.Vacation); err != nil {
			return err
		}
	case slices.ContainsFunc(uses, func(u storage.SpecialUse) bool { return u != storage.Trash && u != storage.Junk }):
		x.filed.Note = x.vacationReply()
	}
	if len(out.Copies) == 0 {
		x.releaseForwards()
	} else {
		markKept(out.Redirects)
	}
	x.filed.Actions = out
	x.m.added += filedSize(&x.filed)
	return nil
}

// markKept records that the account has a copy of the message that it redirects.
func markKept(redirects []storage.Addressee) {
	for i := range redirects {
		cause := &redirects[i].Forward.Cause
		cause.Kept = cause.Forwarder != 0 // there is no cause until all nodes support it
	}
}

// releaseForwards records that the account keeps no copy for the forwards that count on one. If such
// a forward fails, the report then encloses the whole message.
func (x *run) releaseForwards() {
	list := x.m.outgoing()
	for i := range list {
		if f := &list[i].Forward; f.Judge == x.rcpt.Account && !f.NoCopy {
			f.Judge = 0
		}
		if cause := &list[i].Forward.Cause; cause.Forwarder == x.rcpt.Account {
			cause.Kept = false
		}
	}
}

// outgoing returns the outbound recipients that the command had before any redirect.
func (m *mail) outgoing() []storage.Addressee {
	if m.cmd.Outgoing == nil {
		return nil
	}
	return m.cmd.Outgoing.Recipients
}

// keepsOnly reports whether the actions are those of an empty script.
func keepsOnly(a *rules.Actions) bool {
	if len(a.Deliveries) != 1 || len(a.Redirects) > 0 || a.Vacation != nil {
		return false
	}
	d := &a.Deliveries[0]
	return d.Folder == rules.Inbox && d.Flags.System == 0 && len(d.Flags.Keywords) == 0
}

// addCopies adds the deliveries to out, and returns the special use of each one's folder. The Inbox
// stands for the recipient's mailbox, which is Junk for spam.
func (x *run) addCopies(out *storage.Actions, list []rules.Delivery) (uses []storage.SpecialUse, err error) {
	var names []string
	for _, d := range list {
		f, err := findFolder(x.r, x.rcpt.Account, d.Folder)
		if err != nil {
			return nil, err
		}
		if f.byUse {
			f.name = specialFolder(x.r, x.rcpt.Account, storage.DefaultFolder{Name: f.name, Use: f.use})
		}
		note := ""
		if !f.exists && (!d.Create || f.name == "") {
			f, note = folder{name: storage.Inbox, exists: true}, fmt.Sprintf(" (there is no folder %.100q)", d.Folder)
		}
		if f.name == storage.Inbox {
			f.name = x.rcpt.Mailbox
		}
		out.Copies = append(out.Copies, storage.FiledCopy{Mailbox: f.name, Flags: d.Flags, Create: d.Create})
		uses, names = append(uses, f.use), append(names, fmt.Sprintf("%.100s%s", f.name, note))
	}
	if len(names) > 0 {
		x.events = append(x.events, event{name: fixedtext.Filed, detail: strings.Join(names, ", ")})
	}
	return uses, nil
}

// addRedirects adds the redirects that are allowed to out, and reports whether all of them were.
func (x *run) addRedirects(out *storage.Actions, list []covey.Address, junk bool) (all bool) {
	all = true
	for _, to := range list {
		if x.forwardsTo(to) {
			continue
		}
		var a storage.Addressee
		var err error
		switch {
		case junk:
			err = covey.Errorf(covey.Denied, "spam is not redirected")
		case x.cfg.Redirect == nil:
			err = covey.Errorf(covey.Denied, "forwarding is not available")
		case len(x.m.outgoing())+x.m.redirects >= storage.MaxAddressees || x.m.added > maxAddedBytes:
			err = covey.Errorf(covey.Limit, "the message has too many forwards")
		default:
			start := time.Now()
			ctx, cancel := context.WithTimeout(context.Background(), min(waitTimeout, commandTimeout-x.m.spent))
			a, err = x.cfg.Redirect(ctx, delivery.Redirect{
				Account: x.rcpt.Account, To: to, Prefix: x.received, Sender: x.in.Sender, Summary: x.m.Summary, Delivery: x.m.cmd.ID,
			})
			cancel()
			x.m.charge(start)
		}
		if err != nil {
			all, x.events = false, append(x.events, event{name: fixedtext.NotForwarded, target: to.String(), err: err})
			continue
		}
		out.Redirects, out.Sender, out.Expires = append(out.Redirects, a), x.in.Sender.String(), time.Now().Add(x.cfg.redirectLifetime())
		x.m.redirects++
		x.events = append(x.events, event{name: fixedtext.Redirected, target: to.String()})
	}
	return all
}

// forwardsTo reports whether the account's forwarding setting already sends the message to an address.
func (x *run) forwardsTo(to covey.Address) bool {
	return slices.ContainsFunc(x.m.outgoing(), func(a storage.Addressee) bool {
		return a.Forward.Account == x.rcpt.Account && !a.Forward.Skip && strings.EqualFold(a.Address, to.String())
	})
}

// filedSize estimates the encoded size of a recipient's results.
func filedSize(f *storage.Filed) (n int) {
	for _, record := range []*storage.RecordChange{f.Note, f.Actions.Notice} {
		if record != nil {
			n += len(record.Key) + len(record.Value)
		}
	}
	for _, c := range f.Actions.Copies {
		n += len(c.Mailbox)
		for _, k := range c.Flags.Keywords {
			n += len(k) + 1
		}
	}
	for _, a := range f.Actions.Redirects {
		n += len(a.Address) + len(a.Domain) + len(a.Forward.Via) + len(a.Forward.Fields)
	}
	return n
}

// logEvents writes what happened to the mail log, for covey trace.
func (x *run) logEvents() {
	if len(x.events) == 0 {
		return
	}
	owner, by := prefixField(x.rcpt.Prefix, "Delivered-To: "), "filters"
	if x.set.script != nil {
		by = fmt.Sprintf("Sieve script %q", x.set.script.Name)
	}
	for _, e := range x.events {
		args := append(make([]any, 0, 12), "delivery", x.m.cmd.ID.String(), "from", x.in.Sender.String())
		if e.target == "" {
			args = append(args, "to", owner)
		} else {
			args = append(args, "to", e.target, "via", owner)
		}
		if e.detail == "" {
			args = append(args, "reason", by)
		} else {
			args = append(args, "reason", by+": "+e.detail)
		}
		if e.err != nil && e.err.Error() != e.detail {
			args = append(args, "err", textclean.Excerpt(e.err.Error(), maxExplanation))
		}
		x.cfg.Logger.Info(e.name, args...)
	}
}
