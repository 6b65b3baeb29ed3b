package storage

import "github.com/covey-mail/covey/internal/wire"

// Command types for removals by an administrator, all in version 17.
const (
	typeRemoveMessages = 70 + iota
	typeHideRetained
	typeUndoRemoval
)

func appendRemoval(b []byte, r Removal) []byte {
	return wire.AppendBool(wire.AppendUint(b, r.ID), r.ByOperator)
}

func (r decoder) removal() Removal { return Removal{ID: r.Uint(), ByOperator: r.Bool()} }

func (c RemoveMessages) appendTo(b []byte) []byte {
	b = appendTarget(append(b, typeRemoveMessages), c.Account, c.Mailbox, c.UIDs)
	return appendRemoval(appendTime(b, c.Time), c.Removal)
}

func (c HideRetained) appendTo(b []byte) []byte {
	b = wire.AppendUint(append(b, typeHideRetained), uint64(c.Account))
	return appendRemoval(wire.AppendUints(b, c.IDs), c.Removal)
}

func (c UndoRemoval) appendTo(b []byte) []byte {
	b = wire.AppendUint(append(b, typeUndoRemoval), uint64(c.Account))
	b = wire.AppendUints(b, c.IDs)
	return appendRemoval(appendTime(b, c.Time), c.Removal)
}

func (r decoder) commandV17(typ byte) Command {
	switch typ {
	case typeRemoveMessages:
		return RemoveMessages{Account: r.account(), Mailbox: r.mailbox(), UIDs: r.ranges(), Time: r.time(), Removal: r.removal()}
	case typeHideRetained:
		return HideRetained{Account: r.account(), IDs: r.ids(), Removal: r.removal()}
	case typeUndoRemoval:
		return UndoRemoval{Account: r.account(), IDs: r.ids(), Time: r.time(), Removal: r.removal()}
	}
	r.Fail("unknown command type for version 17")
	return nil
}
