package storage

import "github.com/covey-mail/covey/internal/wire"

// Command types for retained mail, all in version 9.
const (
	typeRetain = 30 + iota // a Retention, followed by a version 1 Expunge or DeleteMailbox
	typeUndelete
	typePurge
)

// typeUndeleteIdentical is an Undelete with KeepIdentical, in version 13. It has the same fields.
const typeUndeleteIdentical = 65

// typeUndeleteToInbox is an Undelete with ToInbox, in version 14. It has the same fields.
const typeUndeleteToInbox = 66

// appendRetention appends the prefix that adds a Retention to a command, if it has one.
func appendRetention(b []byte, c Command) []byte {
	var r Retention
	switch c := c.(type) {
	case Expunge:
		r = c.Retain
	case DeleteMailbox:
		r = c.Retain
	}
	if !r.enabled() {
		return b
	}
	b = appendTime(append(b, version9, typeRetain), r.Time)
	return wire.AppendBool(wire.AppendInt(b, r.Limit), r.Copies)
}

// encode appends the command's type and fields.
func (c Undelete) encode(b []byte) []byte {
	switch {
	case c.ToInbox:
		b = append(b, typeUndeleteToInbox)
	case c.KeepIdentical:
		b = append(b, typeUndeleteIdentical)
	default:
		b = append(b, typeUndelete)
	}
	b = wire.AppendUints(wire.AppendUint(b, uint64(c.Account)), c.IDs)
	return wire.AppendUint(wire.AppendInt(appendTime(b, c.Time), c.Quota), uint64(c.MaxMailboxes))
}

func (r decoder) ids() []uint64 {
	n := r.Count(1)
	if n == 0 {
		return nil
	}
	ids := make([]uint64, n)
	for i := range ids {
		ids[i] = r.Uint()
	}
	return ids
}

func (r decoder) undelete() Undelete {
	return Undelete{Account: r.account(), IDs: r.ids(), Time: r.time(), Quota: r.Int(), MaxMailboxes: r.uint32()}
}

func (r decoder) commandV9(typ byte) Command {
	switch typ {
	case typeRetain:
		return r.retaining()
	case typeUndelete:
		return r.undelete()
	case typePurge:
		return Purge{IDs: r.ids()}
	}
	return r.importCommand(typ)
}

// retaining decodes a Retention and the command that follows it.
func (r decoder) retaining() Command {
	retain := Retention{Time: r.time(), Limit: r.Int(), Copies: r.Bool()}
	if retain.enabled() && r.Byte() == version1 {
		switch c := r.commandV1(r.Byte()).(type) {
		case Expunge:
			c.Retain = retain
			return c
		case DeleteMailbox:
			c.Retain = retain
			return c
		}
	}
	r.Fail("malformed command after the Retention prefix")
	return nil
}
