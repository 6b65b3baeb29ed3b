package delivery

import (
	"cmp"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/imip"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

var errCalendarQueued = covey.Errorf(covey.Unavailable, "the shard gets the meeting message from the queue")

// addressed returns the recipient's accounts before any forwarding. It may return nil if those are the targets.
func (r *route) addressed() []directory.Account {
	if r.direct != nil {
		return r.direct.Accounts
	}
	return r.members
}

// addCalendars adds the accounts that forward a meeting message to local addresses and keep no copy, so that
// their calendars follow it. They are no recipient's targets, so their failure does not fail the mail.
// c may be nil.
func (p *plan) addCalendars(c *ForwardConfig, rcpts []Recipient, summary *message.Summary) {
	forwarded := slices.ContainsFunc(rcpts, func(r Recipient) bool { return r.addressed() != nil })
	mayBeVerified := len(p.fields) > 0
	if !forwarded || !mayBeVerified || p.queueAll || imip.Find(summary.Root) == nil || !feature.Scheduling.On(c.Directory.Level()) {
		return
	}
	planned := len(p.parts)
	for _, r := range rcpts {
		for _, a := range r.addressed() {
			if a.Migrating || r.junk != nil {
				continue
			}
			i := p.index(a.Shard)
			p.parts[i].calendarsOnly = i >= planned
			if d := &p.parts[i]; d.position(a.ID) < 0 {
				lines := withFields(prefix(p.from, a.Address.String()), p.fields)
				d.rcpts = append(d.rcpts, storage.Recipient{Account: a.ID, Mailbox: imip.CalendarOnly, Prefix: lines})
			}
		}
	}
}

// queueCalendars leaves the parts that addCalendars has created to the cross-shard queue, if their shards
// may be down or lack the uploaded body.
func queueCalendars(added []part, rcpts []Recipient, body storage.Body) {
	unchecked := slices.ContainsFunc(rcpts, func(r Recipient) bool { return r.direct != nil && r.ifSpam == nil })
	for i := range added {
		if unchecked || len(body.Inline) == 0 {
			added[i].down = errCalendarQueued
		}
	}
}

// cutCalendars separates the parts that addCalendars has created, which come last.
func cutCalendars(parts []part) (mail, calendars []part) {
	i := slices.IndexFunc(parts, func(d part) bool { return d.calendarsOnly })
	if i < 0 {
		return parts, nil
	}
	return parts[:i], parts[i:]
}

// deferCalendars holds those parts back if the mail may be retried. By then an account may have stopped
// forwarding, and its shard would drop the only copy as a duplicate.
func deferCalendars(mail, calendars []part) {
	if !slices.ContainsFunc(mail, func(d part) bool { return d.retryable() && !d.hasMessage() }) {
		return
	}
	for i := range calendars {
		calendars[i].err = cmp.Or(calendars[i].err, errCalendarQueued)
	}
}
