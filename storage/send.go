package storage

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/covey-mail/covey"
)

// An outgoingTotal is the sums over a shard's outgoing mail: all that is kept of it in
// memory.
type outgoingTotal struct {
	messages   int
	recipients int
	waiting    int // of the recipients, those that are Waiting or Trying
}

// A recipientKey finds a recipient on another server: the number of its message, and in
// the low bits its own.
type recipientKey uint64

const recipientBits = 10 // enough for MaxAddressees

func keyOf(message uint64, n uint32) recipientKey {
	return recipientKey(message<<recipientBits | uint64(n))
}

func (k recipientKey) message() uint64 { return uint64(k >> recipientBits) }

func (k recipientKey) number() uint32 { return uint32(k & (1<<recipientBits - 1)) }

// waits reports whether there may be another attempt, or the end of one.
func (s RecipientState) waits() bool { return s == Waiting || s == Trying }

// unreported reports whether the sender is still to be told.
func (s RecipientState) unreported() bool { return s == Failed || s == Relayed }

// reported returns the state that follows once the sender was told, or is not to be.
func (s RecipientState) reported() RecipientState {
	if s.delivered() {
		return Delivered
	}
	return Done
}

// delivered reports whether another server has the message.
func (s RecipientState) delivered() bool { return s == Delivered || s == Relayed }

// finished reports whether nothing is to be done any more.
func (s RecipientState) finished() bool { return s == Delivered || s == Done }

// checkElsewhere judges what a Deliver has for recipients elsewhere.
func (m *machine) checkElsewhere(c *Deliver) error {
	if c.Outgoing != nil {
		if err := c.Outgoing.check(); err != nil {
			return err
		}
		if len(c.Sender) > maxAddressText {
			return tooLong("reverse-path", maxAddressText)
		}
		if m.outgoing.recipients+len(c.Outgoing.Recipients) > maxOutgoingRows {
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("too much mail waits for other servers, at most %d recipients", maxOutgoingRows))
		}
		if err := m.checkDraft(c); err != nil {
			return err
		}
	}
	if len(c.Rest) > 0 {
		e := c.enqueue()
		if err := e.check(); err != nil {
			return err
		}
		if err := m.queue.room(len(c.Rest)); err != nil {
			return err
		}
	}
	return m.checkReports(c.Reports)
}

func (o *Outgoing) check() error {
	switch {
	case len(o.Recipients) == 0 || o.Return > ReturnHeader:
		return covey.Errorf(covey.Invalid, "message to %d recipients on other servers, with RET %d", len(o.Recipients), o.Return)
	case len(o.Recipients) > MaxAddressees:
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("too many recipients on other servers, at most %d", MaxAddressees))
	case len(o.EnvelopeID) > maxEnvelopeText:
		return tooLong("ENVID", maxEnvelopeText)
	case len(o.Key) > maxKeyText:
		return tooLong("name of a DKIM key", maxKeyText)
	}
	for i := range o.Recipients {
		if err := o.Recipients[i].check(); err != nil {
			return err
		}
	}
	return nil
}

func (a *Addressee) check() error {
	switch {
	case a.Address == "" || !plainDomain(a.Domain):
		return covey.Errorf(covey.Invalid, "recipient on another server without an address, or under %q", clip(a.Domain))
	case a.Notify >= NotifyDelay<<1 || a.Notify&NotifyNever != 0 && a.Notify != NotifyNever:
		return covey.Errorf(covey.Invalid, "recipient on another server with NOTIFY %#x", uint8(a.Notify))
	case len(a.Address) > maxAddressText:
		return tooLong("address", maxAddressText)
	case len(a.Domain) > maxDomainText:
		return tooLong("domain", maxDomainText)
	case len(a.Original) > maxOriginalText:
		return tooLong("ORCPT", maxOriginalText)
	}
	return nil
}

// plainDomain reports whether a name is one under which mail can wait: printable ASCII
// without capitals.
func plainDomain(s string) bool {
	for _, c := range []byte(s) {
		if c <= ' ' || c >= 0x7f || 'A' <= c && c <= 'Z' {
			return false
		}
	}
	return s != ""
}

func clip(s string) string { return s[:min(len(s), 64)] }

func tooLong(what string, most int) error {
	return covey.Errorf(covey.Limit, "%w", covey.Boundf("%s too long, at most %d octets", what, most))
}

// enqueue returns the Enqueue that says the same of a Deliver's Rest.
func (c *Deliver) enqueue() Enqueue {
	return Enqueue{ID: c.ID, Time: c.Time, Hash: c.Hash, Sender: c.Sender, Rest: c.Rest}
}

// deliverElsewhere puts a message on its way to recipients elsewhere, and marks what it
// reports. It returns how many references to the message's body that makes.
func (m *machine) deliverElsewhere(c *Deliver, r *Result) (refs int) {
	m.report(c)
	if c.Outgoing != nil {
		p := m.send(c)
		if r.Placed = append(r.Placed, p); !p.Repeat {
			refs++
		}
		m.fileDraft(c.Outgoing, p)
	}
	if len(c.Rest) > 0 && m.queue.byID[c.ID] == nil {
		m.wait(&Queued{Enqueue: c.enqueue(), Index: m.entry.Index, Body: covey.BodyID(m.entry.Index)})
		refs++
	}
	return refs
}

// send adds a message to the outgoing mail, unless it is a resend.
func (m *machine) send(c *Deliver) Placed {
	if p, ok := m.unconfirmed.claim(c.outside(), c.NotResendOf); ok {
		return p
	}
	o := c.Outgoing
	msg := &OutgoingMessage{
		Envelope: o.Envelope, Number: m.entry.Index, ID: c.ID, Time: c.Time, Hash: c.Hash, Sender: c.Sender,
		Unfinished: len(o.Recipients), Recipients: make([]OutgoingRecipient, len(o.Recipients)),
	}
	due := c.Time
	if due.Before(o.NotBefore) {
		due = o.NotBefore
	}
	for i, a := range o.Recipients {
		msg.Recipients[i] = OutgoingRecipient{Addressee: a, Number: uint32(i), Held: o.Held, Due: due}
	}
	m.t.addOutgoing(msg)
	m.outgoing.messages++
	m.outgoing.recipients += len(msg.Recipients)
	m.outgoing.waiting += len(msg.Recipients)
	return Placed{Outgoing: msg.Number}
}

// outside returns the place that stands for recipients on other servers.
func (c *Deliver) outside() place {
	list := make([]string, len(c.Outgoing.Recipients))
	for i, a := range c.Outgoing.Recipients {
		list[i] = a.Address
	}
	return outside(c.Hash, addresseesSum(list))
}

// addresseesSum returns a number for a set of addresses, whose order it changes.
func addresseesSum(list []string) uint64 {
	slices.Sort(list)
	d := xxhash.New()
	for _, s := range list {
		d.WriteString(s)
		d.Write([]byte{0})
	}
	return d.Sum64()
}

// outside returns the place of a message that left for a set of recipients. A client may
// split a long list, and send the same bytes to each part of it: only what goes to the
// same ones is a resend.
func outside(hash [16]byte, to uint64) place {
	binary.LittleEndian.PutUint64(hash[:], binary.LittleEndian.Uint64(hash[:])^to)
	return place{hash: hash}
}

// checkReports judges whether anything is left to be told of what a message reports.
func (m *machine) checkReports(list []Report) error {
	if len(list) == 0 {
		return nil
	}
	named := 0
	for i := range list {
		named += len(list[i].Recipients)
	}
	if err := checkNamed(named); err != nil {
		return err
	}
	for i := range list {
		for _, n := range list[i].Recipients {
			if one := m.recipient(list[i].Message, n); one != nil && list[i].owed(one) {
				return nil
			}
		}
	}
	return covey.Errorf(covey.Conflict, "the sender was told already, or there is nothing to tell any more")
}

func checkNamed(n int) error {
	if n > maxNamed {
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("too many recipients in one command, at most %d", maxNamed))
	}
	return nil
}

// owed reports whether the sender is still to be told what the report says of a
// recipient.
func (p *Report) owed(one *OutgoingRecipient) bool {
	if p.Delayed.IsZero() {
		return one.State.unreported()
	}
	return one.State.waits() && seconds(one.Told) < seconds(p.Delayed)
}

// report marks what the message of a Deliver tells its sender.
func (m *machine) report(c *Deliver) {
	for i := range c.Reports {
		p := &c.Reports[i]
		m.changeRecipients(p.Selection, func(_ *OutgoingMessage, one *OutgoingRecipient) bool {
			switch {
			case !p.owed(one):
				return false
			case p.Delayed.IsZero():
				one.State = one.State.reported()
			case c.Time.Before(p.Delayed): // by a slow clock
				one.Told = p.Delayed
			default:
				one.Told = c.Time
			}
			return true
		})
	}
}
