package storage

import (
	"slices"

	"github.com/covey-mail/covey"
)

// Outbound recipients are recognized as a resend only as a set, and only until they are confirmed. That is
// not enough in a split domain, where all mail for some accounts is queued. Each recipient with
// Forward.Tracked is therefore remembered as if it had been delivered to a mailbox.

// trackedMarker precedes the encoded Notify value, which it cannot be, of a recipient with Forward.Tracked.
const trackedMarker = 0x7d

// trackedPlacement returns the placement of an account's waiting copy. No mailbox has such a large ID.
func trackedPlacement(c *Deliver, id covey.AccountID) placement {
	return placement{c.Hash, 1<<63 | covey.MailboxID(id)}
}

// trackedPlacements returns the placements of c's tracked recipients.
func trackedPlacements(c *Deliver) (list []placement) {
	if c.Outgoing == nil {
		return nil
	}
	for i := range c.Outgoing.Recipients {
		if f := &c.Outgoing.Recipients[i].Forward; f.Tracked {
			list = append(list, trackedPlacement(c, f.Member))
		}
	}
	return list
}

// placeTracked is like deliverTo for a tracked recipient. As there, the UID is 0 for a duplicate that
// later resends must not match.
func placeTracked(m *machine, c *Deliver, at placement) Placed {
	if p, ok := m.unconfirmed.claim(at, c.NotResendOf); ok {
		return p
	}
	if queuedByResend(m, c, at) {
		return Placed{Mailbox: at.mailbox, UIDValidity: 1, Repeat: true}
	}
	return Placed{Mailbox: at.mailbox, UIDValidity: 1, UID: 1}
}

// queuedByResend reports whether a resend has overtaken c and queued the waiting copy.
func queuedByResend(m *machine, c *Deliver, at placement) bool {
	if c.MatchConfirmed && m.confirmed.has(at, c.Time.Unix()-maxClockSkew) {
		return true
	}
	return !c.Abandoned.IsZero() && placedMeanwhile(m, c, []covey.MailboxID{at.mailbox})
}

// queuedEarlier reports whether another attempt queued a waiting copy for an account that is open now.
func queuedEarlier(m *machine, c *Deliver, id covey.AccountID) bool {
	at := trackedPlacement(c, id)
	for d := range m.unconfirmed.at(at) {
		if !slices.Contains(c.NotResendOf, d.id) {
			return true
		}
	}
	return queuedByResend(m, c, at)
}

// newOutgoing returns o without the recipients that an earlier attempt has queued, or nil if none is left.
// tracked has an element for each tracked recipient, and resend applies to the others.
func newOutgoing(o *Outgoing, tracked []Placed, resend bool) *Outgoing {
	if len(tracked) == 0 && !resend {
		return o
	}
	rest := *o
	rest.Recipients = nil
	for _, a := range o.Recipients {
		repeat := resend
		if a.Forward.Tracked {
			repeat = tracked[0].Repeat
			tracked = tracked[1:]
			a.Forward.Tracked = false
		}
		if !repeat {
			rest.Recipients = append(rest.Recipients, a)
		}
	}
	if rest.Recipients == nil {
		return nil
	}
	return &rest
}
