package storage

import (
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
)

// MaxCopies limits Actions.Copies.
const MaxCopies = 64

// Actions is what a recipient's Sieve script or filters do with a message, in place of storing it in
// Recipient.Mailbox. An action that cannot be carried out never fails the delivery: the message is
// stored in Recipient.Mailbox instead.
//
// The shard remembers the delivery under Recipient.Mailbox wherever the copies went. A resend is
// therefore recognized whatever the script decides the second time, and none of its actions are
// carried out. A discarded message is not remembered, so a resend that the script keeps is stored.
//
// The recipient's Placed has UID 0 and UIDValidity 0 unless Recipient.Mailbox got a copy.
type Actions struct {
	Copies       []FiledCopy // if there are no Copies and no Redirects, the message is discarded
	MaxMailboxes uint32      // as CreateMailbox.Most, for copies with Create

	// Redirects are added to the outbound queue, all or none. They join the command's Outgoing if it
	// has one, and otherwise use Sender and Expires.
	Redirects []Addressee
	Sender    string
	Expires   time.Time

	// Notice is like Filed.Note, but records a pending message to the account's owner.
	//
	// A Conditional notice, which is used from directory.LevelReject on, tells the sender that the message
	// was rejected. The other actions are then carried out only if the notice cannot be recorded.
	Notice *RecordChange
}

// A FiledCopy is one copy of a message. Copies that end up in the same mailbox are merged.
type FiledCopy struct {
	Mailbox string
	Flags   covey.Flags // the keywords are left out if the mailbox cannot take them
	Create  bool        // create and subscribe to the mailbox if it is missing
}

// effects collects what a Deliver has done for its recipients so far.
type effects struct {
	refs      references // of the message
	stored    int        // new messages, each of which refers to the body
	redirects []Addressee
	diverted  bool     // the message follows an account that has moved
	envelope  *Actions // supplies the envelope of redirects; nil if there are none
}

// A resolvedCopy is a FiledCopy whose mailbox exists.
type resolvedCopy struct {
	mb    *mailbox
	flags covey.Flags
}

// carryOut carries out a recipient's actions. fallback is the recipient's mailbox. It reports
// whether the message was discarded.
func (m *machine) carryOut(c *Deliver, rc *Recipient, a *Actions, fallback *mailbox, fx *effects) (p Placed, discarded bool) {
	if m.putReplyRecord(rc.Account, a.Notice, c) && a.Notice.Conditional {
		return Placed{Mailbox: fallback.ID}, false
	}
	var copies []resolvedCopy
	add := func(mb *mailbox, f covey.Flags) {
		i := slices.IndexFunc(copies, func(r resolvedCopy) bool { return r.mb.ID == mb.ID })
		if i < 0 {
			copies = append(copies, resolvedCopy{mb, f})
			return
		}
		earlier := copies[i].flags
		copies[i].flags = covey.NewFlags(earlier.System|f.System, slices.Concat(earlier.Keywords, f.Keywords)...)
	}
	for _, fc := range a.Copies {
		add(m.copyDestination(rc.Account, fc, a.MaxMailboxes, fallback), fc.Flags)
	}
	switch {
	case len(a.Redirects) == 0:
	case m.canRedirect(c, a, len(fx.redirects)):
		fx.redirects, fx.envelope = append(fx.redirects, a.Redirects...), a
	case len(copies) == 0:
		add(fallback, covey.Flags{})
	}
	p = Placed{Mailbox: fallback.ID}
	var conversation uint64
	for i, r := range copies {
		if i == 0 {
			conversation = m.assignConversation(rc.Account, fx.refs)
		}
		flags := covey.Flags{System: r.flags.System & allSystemFlags}
		if full, keywords, err := canonicalFlags(r.mb, r.flags); err == nil {
			flags, r.mb.Keywords = full, keywords
		}
		if uid := m.putDelivered(c, rc, r.mb, flags, conversation); r.mb.ID == fallback.ID {
			p.UIDValidity, p.UID = fallback.UIDValidity, uid
		}
	}
	fx.stored += len(copies)
	return p, len(copies)+len(a.Redirects) == 0
}

// copyDestination returns the mailbox for a copy, which it creates if the copy asks for that.
func (m *machine) copyDestination(id covey.AccountID, fc FiledCopy, maxMailboxes uint32, fallback *mailbox) *mailbox {
	to, err := m.target(id, fc.Mailbox)
	if err == nil && to.checkUIDSpace(1) == nil {
		return m.destination(to)
	}
	if !fc.Create || !errors.Is(err, covey.NotFound) {
		return fallback
	}
	name, _ := CleanName(fc.Mailbox) // target has validated it
	if a := m.t.account(id); a == nil || maxMailboxes > 0 && a.mailboxes+m.countMissing(id, name) > int(maxMailboxes) {
		return fallback
	}
	mb := m.createWithParents(id, name, NoUse)
	if len(m.t.subscriptions(id)) < MaxSubscriptions { // some mail clients show only subscribed folders
		m.t.subscribe(id, name)
	}
	return mb
}

// canRedirect reports whether the outbound queue can take a recipient's redirects, in addition to
// the given number from earlier recipients.
func (m *machine) canRedirect(c *Deliver, a *Actions, earlier int) bool {
	n := earlier + len(a.Redirects)
	if o := c.Outgoing; o != nil {
		if o.Held || o.Draft != nil || !o.NotBefore.IsZero() { // a redirect must not wait, or be withdrawn with the message
			return false
		}
		n += len(o.Recipients)
	}
	invalid := func(to Addressee) bool { return to.check() != nil || !to.Forwarded() || to.Forward.Skip }
	rows := n + len(c.Journal)
	return n <= MaxAddressees && rows <= maxRows && m.outgoing.recipients+rows <= maxOutgoingRows && len(a.Sender) <= maxAddressText &&
		!slices.ContainsFunc(a.Redirects, invalid)
}

// filedElsewhere reports whether p stands for a message that Actions kept out of p.Mailbox.
func (p Placed) filedElsewhere() bool { return p.Mailbox != 0 && p.UIDValidity == 0 }

// earlierBody returns the body of the newest earlier attempt to deliver the same message. It serves
// resends whose placements do not say where the copies are.
func (m *machine) earlierBody(d *delivery) (covey.BodyID, bool) {
	if d.hash == [16]byte{} || !slices.ContainsFunc(d.placed, Placed.filedElsewhere) {
		return 0, false
	}
	for earlier := d.prev; earlier != nil; earlier = earlier.prev {
		if earlier.hash != d.hash {
			continue
		}
		if _, ok := m.t.extents(covey.BodyID(earlier.index)); ok {
			return covey.BodyID(earlier.index), true
		}
	}
	return 0, false
}
