package storage

import (
	"slices"
	"time"

	"github.com/covey-mail/covey"
)

// A Period is an interval on the clock of the node that proposes a command.
type Period struct{ From, To time.Time }

// IsZero reports whether the period is unset.
func (p Period) IsZero() bool { return p.From.IsZero() }

// includes reports whether a time on the shard's clock may be in the period. The upper bound matters
// if that clock is far ahead, because all deliveries, however old, would otherwise look recent.
func (p Period) includes(clock int64) bool {
	return !p.IsZero() && p.From.Unix()-maxClockSkew <= clock && clock <= p.To.Unix()+maxClockSkew
}

// storedMeanwhile reports whether another delivery stored the message in a mailbox during
// c.Abandoned. With c.AnyMailbox, the account's other mailboxes count too.
func (m *machine) storedMeanwhile(c *Deliver, mb *mailbox) bool {
	if c.Abandoned.IsZero() || c.Hash == [16]byte{} {
		return false
	}
	candidates := []*mailbox{mb}
	if c.AnyMailbox {
		candidates = m.t.mailboxes(mb.Account, "")
	}
	ids := make([]covey.MailboxID, len(candidates))
	for i, candidate := range candidates {
		ids[i] = candidate.ID
	}
	return placedMeanwhile(m, c, ids)
}

// placedMeanwhile is like storedMeanwhile for any of the given mailboxes.
func placedMeanwhile(m *machine, c *Deliver, ids []covey.MailboxID) bool {
	keys := make(map[uint64]bool, len(ids))
	for _, id := range ids {
		at := placement{c.Hash, id}
		for d := range m.unconfirmed.at(at) {
			if c.Abandoned.includes(d.time) {
				return true
			}
		}
		keys[at.key()] = true
	}
	return slices.ContainsFunc(m.confirmed.entries, func(p confirmedPlacement) bool { return c.Abandoned.includes(p.time) && keys[p.key] })
}

// overtaken reports whether a recipient was skipped because of c.Abandoned. It uses only the
// placements, so that a retried command gets the same result.
func (c *Deliver) overtaken(placed []Placed) bool {
	return !c.Abandoned.IsZero() && slices.ContainsFunc(placed, func(p Placed) bool { return p.UIDValidity != 0 && p.UID == 0 })
}

// typeAbandoned, in version 12, adds Deliver.Abandoned to the command that follows. It precedes all
// other prefixes.
const typeAbandoned = 54

// appendAbandoned appends the typeAbandoned prefix, if the command needs it.
func appendAbandoned(b []byte, c Command) []byte {
	if d, ok := c.(Deliver); ok && !d.Abandoned.IsZero() {
		b = appendTime(appendTime(append(b, version12, typeAbandoned), d.Abandoned.From), d.Abandoned.To)
	}
	return b
}

// withAbandoned decodes the rest of a typeAbandoned prefix and the command that follows it.
func (r decoder) withAbandoned() Command {
	period := Period{From: r.time(), To: r.time()}
	if rest := r.Raw(r.Len()); !period.IsZero() && !hasAbandoned(rest) && !hasVersion13(rest) {
		c, _ := Decode(rest) // nil after an error
		if d, ok := c.(Deliver); ok {
			d.Abandoned = period
			return d
		}
	}
	r.Fail("malformed command after the prefix of an abandoned delivery")
	return nil
}

func hasAbandoned(command []byte) bool {
	return len(command) > 1 && command[0] == version12 && command[1] == typeAbandoned
}
