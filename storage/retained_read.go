package storage

import (
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// A RetainedReader reads the deleted messages and mailboxes that a shard retains.
type RetainedReader interface {
	// Retained returns a page of an account's entries. The page is empty only if there are no more.
	Retained(RetainedQuery) ([]Retained, error)

	// OldestRetained returns the shard's oldest entries, in order of deletion time. It is meant for
	// purging: Folder and Use are not filled in, and recovered mailboxes are included.
	OldestRetained(limit int) ([]Retained, error)

	// RetainedTotal returns the totals of an account, or of the whole shard for account 0. Only the
	// shard's totals include the messages that an administrator removed.
	RetainedTotal(covey.AccountID) (RetainedTotal, error)

	// RetainingAccounts returns a page of the accounts that retain something, in ascending order.
	RetainingAccounts(after covey.AccountID, limit int) ([]covey.AccountID, error)
}

// A RetainedQuery selects a page of an account's retained entries, in order of ID.
type RetainedQuery struct {
	Account covey.AccountID
	After   uint64 // continue after the entry with this ID; 0 starts at the beginning
	Newest  bool   // descending order
	Limit   int
	Kind    RetainedKind
	Removed bool // select the messages that an administrator removed, which are otherwise left out
}

func (s *shard) Retained(q RetainedQuery) ([]Retained, error) {
	for {
		var list []Retained
		scanned := 0
		err := s.readAccount(q.Account, func() error {
			homes := map[covey.MailboxID]home{}
			for _, e := range s.m.t.retainedOf(q) {
				scanned++
				if q.After = e.ID; e.Successor != 0 || !q.Kind.includes(&e) {
					continue
				}
				if e.IsObject() {
					list = append(list, e)
					continue
				}
				h, ok := homes[e.Mailbox]
				if !ok {
					h = s.m.homeOf(e.Account, e.Mailbox)
					homes[e.Mailbox] = h
				}
				e.Folder, e.Use = h.name, h.use
				list = append(list, e)
			}
			return nil
		})
		if err != nil || len(list) > 0 || scanned == 0 {
			return list, err
		}
	}
}

func (s *shard) OldestRetained(limit int) (list []Retained, err error) {
	err = s.read(func() error {
		list = poll(s, &s.empty.retained, limit > 0, func() []Retained { return s.m.t.oldestRetained(limit) })
		return nil
	})
	return list, err
}

func (s *shard) RetainedTotal(a covey.AccountID) (total RetainedTotal, err error) {
	err = s.read(func() error {
		total = s.m.t.retainedTotal(a).RetainedTotal
		return nil
	})
	return total, err
}

func (s *shard) RetainingAccounts(after covey.AccountID, limit int) (list []covey.AccountID, err error) {
	err = s.read(func() error {
		list = poll(s, &s.empty.retaining, after == 0 && limit > 0, func() []covey.AccountID { return s.m.t.retainingAccounts(after, limit) })
		return nil
	})
	return list, err
}

// A RetainedFilter selects retained entries. The zero value selects all that the user deleted.
type RetainedFilter struct {
	Since  time.Time // deleted at this time or later
	Folder string    // in this mailbox or its descendants; must be a clean name

	Removed bool // as in RetainedQuery
}

// Matches reports whether f selects an entry.
func (f RetainedFilter) Matches(e *Retained) bool {
	return e.IsRemoved() == f.Removed && e.Deleted.Unix() >= f.Since.Unix() && f.MatchesFolder(e.Folder)
}

// MatchesFolder reports whether f selects entries of the named mailbox.
func (f RetainedFilter) MatchesFolder(name string) bool {
	rest, ok := strings.CutPrefix(name, f.Folder)
	return f.Folder == "" || ok && (rest == "" || rest[0] == '/')
}

// RetainedIDs returns the IDs of the given entries.
func RetainedIDs(entries []Retained) []uint64 {
	ids := make([]uint64, len(entries))
	for i := range entries {
		ids[i] = entries[i].ID
	}
	return ids
}
