package storage

import (
	"slices"

	"github.com/covey-mail/covey"
)

// maxPrefix bounds the header lines of one recipient's copy, in octets.
const maxPrefix = 1024

// MaxUndecided bounds Result.Undecided.
const MaxUndecided = 64

// deliver applies a Deliver.
func (m *machine) deliver(c *Deliver, r *Result) error {
	if d := m.unconfirmed.byID[c.ID]; d != nil {
		r.Placed = make([]Placed, len(d.placed))
		for i, p := range d.placed {
			p.Repeat = true
			r.Placed[i] = p
		}
		m.dropUpload(c.Body.Upload) // the retry sent it again
		return nil
	}
	extents, err := m.body(&c.Body)
	if err != nil {
		return err
	}
	refs, err := readReferences(c.Heading)
	if err != nil {
		return err
	}
	if err := m.checkRecipients(c); err != nil {
		return err
	}
	if err := c.checkFiled(); err != nil {
		return err
	}
	if err := m.checkElsewhere(c); err != nil {
		return err
	}
	if r.Undecided = m.undecided(c); len(r.Undecided) > 0 {
		return nil
	}
	m.confirm(c.Confirmed, c.RememberConfirmed)
	if c.Body.Chunks > 0 {
		// Whether or not the body is wanted: its chunks have done their duty. The
		// extents become the body's before anything else can look.
		defer m.dropUpload(c.Body.Upload)
	}
	m.tick(c.Time)
	r.Placed = make([]Placed, len(c.Recipients))
	stored := 0
	var claimed []bool
	for i := range c.Recipients {
		r.Placed[i] = m.deliverTo(c, i, r.Placed[:i], refs)
		switch p := r.Placed[i]; {
		case !p.Repeat:
			stored++
		case p.UID == 0: // found among the confirmed places: no resend can claim it
			if claimed == nil {
				claimed = make([]bool, len(c.Recipients))
			}
			claimed[i] = true
		}
	}
	if n := stored + m.deliverElsewhere(c, r); n > 0 {
		m.addBody(newBody{n, c.Body.Size, extents, c.Summary, c.Heading})
	}
	if claimed != nil {
		claimed = append(claimed, make([]bool, len(r.Placed)-len(claimed))...)
	}
	d := &delivery{index: m.entry.Index, id: c.ID, time: m.meta.clock, hash: c.Hash, placed: slices.Clone(r.Placed), claimed: claimed}
	if c.Outgoing != nil {
		d.outside = c.outside().hash
	}
	m.unconfirmed.add(d)
	return nil
}

// undecided returns the unconfirmed deliveries of the same message that the command
// does not mention, if it is one with AskAboutResends.
func (m *machine) undecided(c *Deliver) (ids []covey.DeliveryID) {
	if !c.AskAboutResends || c.Hash == [16]byte{} {
		return nil
	}
	ask := func(at place) {
		for d := range m.unconfirmed.at(at) {
			known := slices.Contains(c.NotResendOf, d.id) || slices.Contains(c.ResendOf, d.id) || slices.Contains(c.Confirmed, d.id)
			if !known && len(ids) < MaxUndecided && !slices.Contains(ids, d.id) {
				ids = append(ids, d.id)
			}
		}
	}
	for i := range c.Recipients {
		if to := m.recipientTarget(&c.Recipients[i]); to.have != nil {
			ask(place{c.Hash, to.have.ID})
		}
	}
	if c.Outgoing != nil {
		ask(c.outside())
	}
	return ids
}

// confirm forgets deliveries whose positive reply reached the sender. If one of them is
// in the queue too, it stays there: it is for other recipients.
func (m *machine) confirm(ids []covey.DeliveryID, remember bool) {
	for _, id := range ids {
		m.confirmQueued(id)
		d := m.unconfirmed.byID[id]
		if d == nil {
			continue
		}
		if remember {
			m.confirmed.addDelivery(d)
		}
		m.unconfirmed.forget(d)
	}
}

func (m *machine) checkRecipients(c *Deliver) error {
	if len(c.Recipients) == 0 && c.Outgoing == nil && len(c.Rest) == 0 {
		return covey.Errorf(covey.Invalid, "delivery to nobody")
	}
	for i := range c.Recipients {
		rc := &c.Recipients[i]
		if rc.Account == 0 || len(rc.Prefix) > maxPrefix {
			return covey.Errorf(covey.Invalid, "recipient of account %d with a prefix of %d octets", rc.Account, len(rc.Prefix))
		}
		if err := m.recipientTarget(rc).room(1); err != nil {
			return err
		}
	}
	return nil
}

// recipientTarget returns the mailbox that a recipient names, or INBOX.
func (m *machine) recipientTarget(rc *Recipient) target {
	if to, err := m.target(rc.Account, rc.Mailbox); err == nil {
		return to
	}
	return target{rc.Account, Inbox, m.named(rc.Account, Inbox)}
}

// deliverTo puts the message into the mailbox of recipient i, unless it is there
// already, for an earlier recipient of the same command or by an earlier try.
func (m *machine) deliverTo(c *Deliver, i int, earlier []Placed, refs references) Placed {
	rc := &c.Recipients[i]
	mb := m.destination(m.recipientTarget(rc))
	if p, ok := placedIn(earlier, mb.ID); ok {
		return p
	}
	if p, ok := m.unconfirmed.claim(place{c.Hash, mb.ID}, c.NotResendOf); ok {
		return p
	}
	if c.MatchConfirmed && m.confirmed.has(place{c.Hash, mb.ID}, c.Time.Unix()-clockSlack) {
		return Placed{Mailbox: mb.ID, UIDValidity: mb.UIDValidity, Repeat: true}
	}
	filed := c.filed(i)
	uid := m.put(mb, &Message{
		ModSeq: m.bump(mb),
		Flags:  covey.Flags{System: filed.Flags},
		Date:   c.Time,
		Size:   c.Body.Size + int64(len(rc.Prefix)),
		Prefix: rc.Prefix,
		Body:   covey.BodyID(m.entry.Index),

		Conversation: m.converse(rc.Account, refs),
	})
	m.note(rc.Account, filed.Note, c)
	return Placed{Mailbox: mb.ID, UIDValidity: mb.UIDValidity, UID: uid}
}

// append applies an Append.
func (m *machine) append(c *Append, r *Result) error {
	extents, err := m.body(&c.Body)
	if err != nil {
		return err
	}
	to, err := m.target(c.Account, c.Mailbox)
	if err != nil {
		return err
	}
	refs, err := readReferences(c.Heading)
	if err != nil {
		return err
	}
	if err := to.room(1); err != nil {
		return err
	}
	if err := m.withinQuota(c.Account, c.Body.Size, c.Quota); err != nil {
		return err
	}
	flags, keywords, err := spell(to.have, c.Flags)
	if err != nil {
		return err
	}
	if c.Body.Chunks > 0 {
		defer m.dropUpload(c.Body.Upload)
	}
	m.tick(c.Time)
	m.file(to, keywords, &Message{
		Flags: flags, Date: c.Date, Size: c.Body.Size, Body: covey.BodyID(m.entry.Index), Conversation: m.converse(c.Account, refs),
	}, r)
	m.addBody(newBody{1, c.Body.Size, extents, c.Summary, c.Heading})
	return nil
}

// addBody stores the body that the command brings.
func (m *machine) addBody(b newBody) {
	id := covey.BodyID(m.entry.Index)
	m.t.addBody(id, b)
	if len(b.heading) == 0 {
		m.meta.lastBare = id
	}
}

// file puts one message into a mailbox, which has keywords from then on.
func (m *machine) file(to target, keywords []string, msg *Message, r *Result) {
	mb := m.destination(to)
	mb.Keywords = keywords
	msg.ModSeq = m.bump(mb)
	uid := m.put(mb, msg)
	r.Placed = []Placed{{Mailbox: mb.ID, UIDValidity: mb.UIDValidity, UID: uid}}
	r.Mailbox, r.ModSeq = mb.public(), msg.ModSeq
}
