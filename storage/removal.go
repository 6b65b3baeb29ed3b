package storage

import (
	"cmp"
	"slices"
	"time"

	"github.com/covey-mail/covey"
)

// A Removal identifies one removal of mail by an administrator. A retained entry that is marked with a
// Removal expires like any other, but is not part of the account's deleted mail: Undelete skips it, a
// RetainedQuery returns it only on request, and Retention.Limit neither counts nor purges it.
//
// The commands that take a Removal require feature.MailRemoval, and are safe to repeat.
type Removal struct {
	ID         uint64 // never 0 in a mark
	ByOperator bool   // only an operator may undo it
}

// Undoes reports whether an UndoRemoval with r applies to an entry.
func (r Removal) Undoes(e *Retained) bool {
	return e.IsRemoved() && e.Removal.ID == r.ID && (r.ByOperator || !e.Removal.ByOperator)
}

// IsRemoved reports whether an administrator removed the entry's message.
func (e *Retained) IsRemoved() bool { return e.Removal.ID != 0 }

// removedKey returns the key under which the tables store an account's removed entries and their
// totals: the negated account ID. The two kinds of entries thus share an index, and reading one kind
// never scans the other.
func removedKey(a covey.AccountID) covey.AccountID { return -a }

// key returns the key under which the tables store the entry.
func (e *Retained) key() covey.AccountID {
	if e.IsRemoved() {
		return removedKey(e.Account)
	}
	return e.Account
}

// key returns the key of the entries that q selects.
func (q RetainedQuery) key() covey.AccountID {
	if q.Removed {
		return removedKey(q.Account)
	}
	return q.Account
}

// retainedAndRemoved returns a page of all entries of an account, in ascending order of ID.
func retainedAndRemoved(t retainedTables, a covey.AccountID, after uint64, limit int) []Retained {
	q := RetainedQuery{Account: a, After: after, Limit: limit}
	list := t.retainedOf(q)
	q.Removed = true
	list = append(list, t.retainedOf(q)...)
	slices.SortFunc(list, func(x, y Retained) int { return cmp.Compare(x.ID, y.ID) })
	return list[:min(limit, len(list))]
}

// mark replaces the mark of a message's entry. The entry keeps its ID and its time of deletion.
func (k *retainer) mark(e *Retained, r Removal, userDeleted bool) {
	k.count(e, -1)
	e.Removal = r
	e.UserDeleted = userDeleted
	k.count(e, 1)
	k.m.t.putRetained(e)
	k.m.retainedChanged(e)
	k.m.changed++
}

// RemoveMessages is an Expunge by an administrator, with the same Result. It retains every message,
// with all its flags, and marks the entries with Removal.
type RemoveMessages struct {
	Account covey.AccountID
	Mailbox covey.MailboxID
	UIDs    []UIDRange
	Time    time.Time
	Removal Removal
}

func (c RemoveMessages) account() covey.AccountID { return c.Account }
func (RemoveMessages) version() byte              { return version17 }

func (c RemoveMessages) apply(m *machine, r *Result) error {
	if c.Removal.ID == 0 || c.Time.IsZero() {
		return covey.Errorf(covey.Invalid, "removal without an ID or a time")
	}
	if mb := m.t.mailbox(m.renumbered(c.Account, c.Mailbox)); mb != nil && mb.Use == Collection {
		return covey.Errorf(covey.Invalid, "mailbox %d does not hold mail", mb.ID)
	}
	k := m.newRetainer(c.Account, Retention{Time: c.Time, Copies: true})
	k.removal = c.Removal
	return m.expunge(&Expunge{Account: c.Account, Mailbox: c.Mailbox, UIDs: c.UIDs}, k, r)
}

// HideRetained marks messages that the user has already deleted, or purges them if Removal.ID is 0. It
// skips an ID that is not a message in the account's deleted mail. Result.Placed has an element, with
// only Mailbox set, for each entry that was marked or purged.
type HideRetained struct {
	Account covey.AccountID
	IDs     []uint64 // at most MaxRetainedIDs
	Removal Removal
}

func (c HideRetained) account() covey.AccountID { return c.Account }
func (HideRetained) version() byte              { return version17 }

func (c HideRetained) apply(m *machine, r *Result) error {
	if err := checkRetainedIDs(c.IDs); err != nil {
		return err
	}
	k := m.newRetainer(c.Account, Retention{})
	defer k.finish()
	for _, id := range c.IDs {
		e := m.t.retained(id)
		if e == nil || e.Account != c.Account || e.IsRemoved() || e.IsFolder() || e.IsObject() {
			continue
		}
		if c.Removal.ID == 0 {
			k.purge(e)
		} else {
			k.mark(e, c.Removal, true)
		}
		r.Placed = append(r.Placed, Placed{Mailbox: e.Mailbox})
	}
	return nil
}

// UndoRemoval is an Undelete of the entries that Removal.Undoes, with the same Result. It ignores the
// account's limits, and never drops a message as a duplicate or as an old draft. An entry that was
// marked by HideRetained returns to the account's deleted mail, and its Placed has no UID.
type UndoRemoval struct {
	Account covey.AccountID
	IDs     []uint64 // at most MaxRetainedIDs
	Time    time.Time
	Removal Removal // ByOperator says who asks
}

func (c UndoRemoval) account() covey.AccountID { return c.Account }
func (UndoRemoval) version() byte              { return version17 }

func (c UndoRemoval) apply(m *machine, r *Result) error {
	return m.undelete(&Undelete{Account: c.Account, IDs: c.IDs, Time: c.Time}, c.Removal.Undoes, r)
}
