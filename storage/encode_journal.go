package storage

import "github.com/covey-mail/covey/internal/wire"

// typeJournal is a prefix of version 15 with Deliver.Journal, followed by a complete Deliver of a lower
// version.
const typeJournal = 67

// journalMarker takes the place of an encoded Notify value, which it cannot be, in a journal entry. The
// Journal follows. An entry has NotifyNever, and no other field of Forward.
const journalMarker = 0x7e

// appendJournalPrefix appends the typeJournal prefix if c needs it.
func appendJournalPrefix(b []byte, c Command) []byte {
	d, ok := c.(Deliver)
	if !ok || len(d.Journal) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, version15, typeJournal), uint64(len(d.Journal)))
	for i := range d.Journal {
		b = appendAddressee(b, &d.Journal[i])
	}
	return b
}

func (r decoder) commandV15(typ byte) Command {
	n := r.Count(4)
	if typ != typeJournal || n == 0 || n > maxRows {
		r.Fail("unknown command type for version 15, or invalid number of journal entries")
		return nil
	}
	entries := make([]Addressee, n)
	for i := range entries {
		entries[i] = r.addressee()
	}
	rest := r.Raw(r.Len())
	if len(rest) > 0 && rest[0] < version15 {
		c, _ := Decode(rest) // nil after an error
		if d, ok := c.(Deliver); ok {
			d.Journal = entries
			return d
		}
	}
	r.Fail("malformed command after the prefix with journal entries")
	return nil
}

func appendJournal(b []byte, j *Journal) []byte {
	b = wire.AppendBytes(b, j.Domain)
	b = wire.AppendUint(b, uint64(j.Archive))
	b = wire.AppendBytes(b, j.Sender)
	b = wire.AppendList(b, j.Recipients, func(b []byte, to JournalRecipient) []byte {
		b = wire.AppendBytes(b, to.Address)
		b = wire.AppendStrings(b, to.Members)
		return wire.AppendUint(b, uint64(to.Omitted))
	})
	b = wire.AppendList(b, j.Forwards, func(b []byte, to AliasTarget) []byte {
		return wire.AppendBytes(wire.AppendBytes(b, to.Address), to.Via)
	})
	b = wire.AppendStrings(b, j.Spellings)
	b = wire.AppendBool(b, j.IfForwarded)
	return wire.AppendBool(b, j.Dormant)
}

func (r decoder) journal() *Journal {
	j := &Journal{Domain: r.String(), Archive: r.account(), Sender: r.String()}
	for range r.Count(3) {
		j.Recipients = append(j.Recipients, JournalRecipient{Address: r.String(), Members: r.Strings(), Omitted: r.uint32()})
	}
	for range r.Count(2) {
		j.Forwards = append(j.Forwards, AliasTarget{Address: r.String(), Via: r.String()})
	}
	j.Spellings = r.Strings()
	j.IfForwarded = r.Bool()
	j.Dormant = r.Bool()
	return j
}
