package storage

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/wire"
)

// A Forward describes a recipient in the outbound queue whom the sender did not address: the target
// of an alias or of an account's forwarding. For an ordinary recipient, only Resolution and Cause can be set.
type Forward struct {
	Via     string          // the local address that forwards the message
	Account covey.AccountID // the account that forwards it, or 0 for an alias
	Sender  SenderTrust

	// SenderAccount is the local account that sent the message, if the sender is trusted and is one.
	// It is set from directory.LevelOwners on.
	SenderAccount covey.AccountID `json:",omitempty"`

	// Member is set if the recipient is a local account that could not accept the message yet. Fields
	// then holds the verdict, as in Enqueue. For a message that was written in this cluster, the Fields of
	// any forward name the domain that signs it.
	Member covey.AccountID
	Fields string

	// Judge is the recipient of the same command that gets the message if it is not forwarded, or 0.
	// NoCopy means that it gets the message only then. Its spam decision applies only to its own forwards.
	Judge  covey.AccountID
	NoCopy bool

	// Skip, in a Deliver, means that the recipient is not queued. It still counts when a resend is
	// detected, so a message is not forwarded again because its verdict has changed.
	Skip bool

	// Tracked, in a Deliver, means that a resend is detected for this Member on its own, as for a mailbox.
	// It is set from directory.LevelRoutes on.
	Tracked bool `json:",omitempty"`

	// Resolution is set if the recipient's address is local, from directory.LevelOwners on.
	Resolution *Resolution `json:",omitempty"`

	Cause Cause `json:",omitzero"`

	// Journal is set, instead of all other fields, in a journal entry.
	Journal *Journal `json:",omitempty"`
}

// A Cause names the users who caused a recipient to be queued, so that their holds can cover it. It is
// set from directory.LevelOffice on.
type Cause struct {
	// Writer is the person who logged in and submitted the message. For an ordinary recipient, it is set
	// only if that is a delegate.
	Writer covey.AccountID `json:",omitempty"`

	// Forwarder is the account whose user set up the forwarding or redirect.
	Forwarder covey.AccountID `json:",omitempty"`

	// Kept means that the Forwarder has a copy. For a target of its own forwarding setting, Forward.Judge
	// and Forward.NoCopy say so instead.
	Kept bool `json:",omitempty"`
}

// OverLimitReply is the reply recorded for a forward that waits for the hourly limit. The value is
// persisted.
const OverLimitReply = "waiting for the hourly limit on outbound recipients"

// CountedAsForward reports whether a forward that is being attempted has passed the hourly limits before. A
// hold replaces the reply that shows this, so a released forward counts again.
func (rcpt *OutgoingRecipient) CountedAsForward() bool {
	switch rcpt.Reply {
	case OverLimitReply, fixedtext.AccountReleased, fixedtext.DomainResumed, "":
		return false
	}
	return rcpt.Tries > 1
}

// SetReply records the reply to an attempt. Waiting for the hourly limit is not a delivery attempt,
// so the count restarts at the first other reply.
func (rcpt *OutgoingRecipient) SetReply(reply string) {
	if rcpt.Forwarded() && rcpt.Reply == OverLimitReply && reply != OverLimitReply {
		rcpt.Tries = 1
	}
	rcpt.Reply = reply
}

// SenderTrust says what is known about the envelope sender of a forwarded message. The values are
// persisted.
type SenderTrust uint8

const (
	SenderUnverified SenderTrust = iota // may be forged, so it must not get bounces
	SenderVerified                      // passed SPF or aligned DKIM
	SenderLoggedIn                      // a user of this cluster
)

// IsZero reports whether the recipient is an ordinary one without a Resolution or Cause.
func (f Forward) IsZero() bool {
	return f.Via == "" && f.Resolution == nil && f.Cause == Cause{} && f.Journal == nil
}

// Forwarded reports whether the recipient is one whom the sender did not address.
func (a *Addressee) Forwarded() bool { return a.Forward.Via != "" }

// DropCopies removes the recipients that forward the message without keeping a copy.
func (c *Deliver) DropCopies() {
	c.dropJudges(func(f *Forward) bool { return !f.Skip })
}

// dropJudges removes the recipients with NoCopy, unless drop is false for one of their forwards.
func (c *Deliver) dropJudges(drop func(*Forward) bool) {
	if c.Outgoing == nil {
		return
	}
	var dropped map[covey.AccountID]bool
	for i := range c.Outgoing.Recipients {
		f := &c.Outgoing.Recipients[i].Forward
		if !f.NoCopy {
			continue
		}
		if dropped == nil {
			dropped = make(map[covey.AccountID]bool)
		}
		earlier, seen := dropped[f.Judge]
		dropped[f.Judge] = drop(f) && (earlier || !seen)
	}
	if dropped == nil {
		return
	}
	var rcpts []Recipient
	var filed []Filed
	for i, r := range c.Recipients {
		if dropped[r.Account] {
			continue
		}
		if k := slices.IndexFunc(c.Filed, func(f Filed) bool { return f.Recipient == uint32(i) }); k >= 0 {
			filed = append(filed, c.Filed[k])
			filed[len(filed)-1].Recipient = uint32(len(rcpts))
		}
		rcpts = append(rcpts, r)
	}
	c.Recipients, c.Filed = rcpts, filed
}

// dropCopiesOfResend keeps a resend that is now considered spam out of the accounts for which an
// earlier attempt was forwarded without a copy.
func (m *machine) dropCopiesOfResend(c *Deliver) {
	if c.Outgoing == nil || !slices.ContainsFunc(c.Outgoing.Recipients, func(a Addressee) bool { return a.Forward.NoCopy && a.Forward.Skip }) {
		return
	}
	for d := range m.unconfirmed.at(c.remotePlacement()) {
		if slices.Contains(c.ResendOf, d.id) {
			c.dropJudges(func(*Forward) bool { return true })
			return
		}
	}
}

// resendKeys returns the strings that identify the recipients when a resend is detected. Whether a
// member has to wait can change between attempts, so members count only if there is nothing else.
func (o *Outgoing) resendKeys() []string {
	var keys, members []string
	for _, a := range o.Recipients {
		switch f := &a.Forward; {
		case f.Via == "":
			keys = append(keys, a.Address)
		case f.Member == 0:
			keys = append(keys, f.Via+"\x00"+a.Address)
		default:
			members = append(members, a.Address)
		}
	}
	if keys == nil {
		return members
	}
	return keys
}

// notifyForward is set in an encoded Notify value if a Forward follows it. It is used from cluster
// level 17 on.
const notifyForward = 0x80

// causeMarker takes the place of an encoded Notify value, which it cannot be, if a Cause precedes that
// value. It is used from cluster level 27 on.
const causeMarker = 0x7f

func appendNotify(b []byte, a *Addressee) []byte {
	f := &a.Forward
	if f.Journal != nil {
		return appendJournal(append(b, journalMarker), f.Journal)
	}
	if f.Tracked {
		b = append(b, trackedMarker)
	}
	if f.Cause != (Cause{}) {
		b = append(b, causeMarker)
		b = wire.AppendUint(b, uint64(f.Cause.Writer))
		b = wire.AppendUint(b, uint64(f.Cause.Forwarder))
		b = wire.AppendBool(b, f.Cause.Kept)
	}
	if f.Via == "" {
		return append(b, byte(a.Notify))
	}
	b = wire.AppendUint(wire.AppendBytes(append(b, byte(a.Notify)|notifyForward), f.Via), uint64(f.Account))
	b = wire.AppendBytes(wire.AppendUint(append(b, byte(f.Sender)), uint64(f.Member)), f.Fields)
	return wire.AppendBool(wire.AppendBool(wire.AppendUint(b, uint64(f.Judge)), f.NoCopy), f.Skip)
}

// notify decodes the output of appendNotify.
func (r decoder) notify() (Notify, Forward) {
	n := r.Byte()
	if n == journalMarker {
		return NotifyNever, Forward{Journal: r.journal()}
	}
	tracked := n == trackedMarker
	if tracked {
		n = r.Byte()
	}
	var cause Cause
	if n == causeMarker {
		cause = Cause{Writer: r.account(), Forwarder: r.account(), Kept: r.Bool()}
		if cause == (Cause{}) {
			r.Fail("empty cause of a recipient")
		}
		n = r.Byte()
	}
	if n&notifyForward == 0 {
		return Notify(n), Forward{Cause: cause, Tracked: tracked}
	}
	f := Forward{
		Via: r.String(), Account: r.account(), Sender: SenderTrust(r.Byte()), Member: r.account(), Fields: r.String(),
		Judge: r.account(), NoCopy: r.Bool(), Skip: r.Bool(), Cause: cause, Tracked: tracked,
	}
	if f.Via == "" {
		r.Fail("forward without an address")
	}
	return Notify(n &^ notifyForward), f
}
