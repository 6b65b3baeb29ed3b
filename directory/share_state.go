package directory

import (
	"cmp"
	"maps"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// SetShare creates a share or replaces its rights. It fails with NotFound if either account does
// not exist, and with Limit if there would be too many shares.
type SetShare struct{ Share }

func (SetShare) format() commandFormat { return commandFormat{version13, typeSetShare} }

func (SetShare) changes() dumpChange { return dumpChange{} }

func (c SetShare) encode(b []byte) []byte { return appendShare(b, c.Share) }

func readSetShare(r *wire.Reader) SetShare { return SetShare{readShare(r)} }

func (c SetShare) apply(s *State) (any, error) {
	return s.setShare(c.Share)
}

func appendShare(b []byte, s Share) []byte {
	b = wire.AppendUint(wire.AppendUint(b, uint64(s.Owner)), uint64(s.Delegate))
	return wire.AppendBool(wire.AppendBool(b, s.ReadOnly), s.SendAs)
}

func readShare(r *wire.Reader) Share {
	return Share{covey.AccountID(r.Uint()), covey.AccountID(r.Uint()), Rights{r.Bool(), r.Bool()}}
}

// RemoveShare removes a share. It fails with NotFound if there is none.
type RemoveShare struct{ Owner, Delegate covey.AccountID }

func (RemoveShare) format() commandFormat { return commandFormat{version13, typeRemoveShare} }

func (RemoveShare) changes() dumpChange { return dumpChange{} }

func (c RemoveShare) encode(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, uint64(c.Owner)), uint64(c.Delegate))
}

func readRemoveShare(r *wire.Reader) RemoveShare {
	return RemoveShare{covey.AccountID(r.Uint()), covey.AccountID(r.Uint())}
}

func (c RemoveShare) apply(s *State) (any, error) {
	if _, ok := s.shares.rows[shareKey{c.Owner, c.Delegate}]; !ok {
		return covey.Errorf(covey.NotFound, "%w", covey.Bound("the mailbox is not shared with that account")), nil
	}
	return nil, s.deleteShare(c.Owner, c.Delegate)
}

// LoadShares adds the shares of a dump, after its accounts. It skips any that SetShare would
// reject, because a damaged backup may lack some accounts.
type LoadShares struct{ Shares []Share }

func (LoadShares) format() commandFormat { return commandFormat{version13, typeLoadShares} }

func (LoadShares) changes() dumpChange { return dumpChange{} }

func (c LoadShares) encode(b []byte) []byte { return wire.AppendList(b, c.Shares, appendShare) }

func readLoadShares(r *wire.Reader) LoadShares {
	return LoadShares{readList(r, 4, maxLoadEntries, readShare)}
}

func (c LoadShares) apply(s *State) (any, error) {
	return nil, s.loadShares(c)
}

type shareKey struct{ owner, delegate covey.AccountID }

type shareRow struct {
	Rights
	since uint64 // the log index at which the share was created or last reduced
}

// A shareTable is the in-memory copy of the share table.
type shareTable struct {
	rows      map[shareKey]shareRow
	delegates idIndex // by owner
	owners    idIndex // by delegate
}

// An idIndex maps an account to a sorted, non-empty list of accounts.
type idIndex map[covey.AccountID][]covey.AccountID

func (x idIndex) add(key, id covey.AccountID) {
	if i, found := slices.BinarySearch(x[key], id); !found {
		x[key] = slices.Insert(x[key], i, id)
	}
}

func (x idIndex) remove(key, id covey.AccountID) {
	if x[key] = slices.DeleteFunc(x[key], func(other covey.AccountID) bool { return other == id }); len(x[key]) == 0 {
		delete(x, key)
	}
}

func (t *shareTable) put(k shareKey, row shareRow) {
	t.rows[k] = row
	t.delegates.add(k.owner, k.delegate)
	t.owners.add(k.delegate, k.owner)
}

func (t *shareTable) get(owner, delegate covey.AccountID) Share {
	return Share{owner, delegate, t.rows[shareKey{owner, delegate}].Rights}
}

func (t *shareTable) of(owner covey.AccountID) (list []Share) {
	for _, delegate := range t.delegates[owner] {
		list = append(list, t.get(owner, delegate))
	}
	return list
}

func (t *shareTable) with(delegate covey.AccountID) (list []Share) {
	for _, owner := range t.owners[delegate] {
		list = append(list, t.get(owner, delegate))
	}
	return list
}

func (t *shareTable) all() (list []Share) {
	for _, owner := range slices.Sorted(maps.Keys(t.delegates)) {
		list = append(list, t.of(owner)...)
	}
	return list
}

func (db *database) loadShares() (*shareTable, error) {
	t := &shareTable{rows: make(map[shareKey]shareRow), delegates: make(idIndex), owners: make(idIndex)}
	err := db.query("SELECT owner, delegate, read_only, send_as, since FROM share", nil, func(q *sqlite.Stmt) error {
		k := shareKey{covey.AccountID(q.ColumnInt64(0)), covey.AccountID(q.ColumnInt64(1))}
		t.put(k, shareRow{Rights{q.ColumnBool(2), q.ColumnBool(3)}, uint64(q.ColumnInt64(4))})
		return nil
	})
	return t, err
}

func (s *State) setShare(c Share) (any, error) {
	for _, id := range []covey.AccountID{c.Owner, c.Delegate} {
		if a, err := s.readID(id); err != nil {
			return nil, err
		} else if a == nil || a.Origin == Withdrawn {
			return covey.Errorf(covey.NotFound, "unknown account ID %d", id), nil
		}
	}
	k := shareKey{c.Owner, c.Delegate}
	row, exists := s.shares.rows[k]
	switch {
	case c.Owner == c.Delegate:
		return covey.Errorf(covey.Invalid, "%w", covey.Bound("a mailbox cannot be shared with its owner")), nil
	case exists:
	case len(s.shares.delegates[c.Owner]) >= MaxDelegates:
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("a mailbox can be shared with at most %d accounts", MaxDelegates)), nil
	case len(s.shares.owners[c.Delegate]) >= MaxSharedMailboxes:
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("an account can have access to at most %d shared mailboxes", MaxSharedMailboxes)), nil
	case len(s.shares.rows) >= maxShares:
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("the limit of %d shares has been reached", maxShares)), nil
	}
	if !exists || !row.Includes(c.Rights) { // the delegate gains access
		if err := s.db.deleteInvitation(c.Delegate); err != nil {
			return nil, err
		}
	}
	if !exists || !c.Includes(row.Rights) {
		row.since = s.Applied() + 1
	}
	row.Rights = c.Rights
	s.viewMu.Lock()
	s.shares.put(k, row)
	s.viewMu.Unlock()
	s.changed |= SharesChanged
	return nil, s.db.exec("REPLACE INTO share VALUES (?, ?, ?, ?, ?)", int64(c.Owner), int64(c.Delegate), c.ReadOnly, c.SendAs, int64(row.since))
}

func (s *State) loadShares(c LoadShares) error {
	for _, share := range c.Shares {
		if _, err := s.setShare(share); err != nil {
			return err
		}
	}
	return nil
}

func (s *State) deleteShare(owner, delegate covey.AccountID) error {
	s.viewMu.Lock()
	delete(s.shares.rows, shareKey{owner, delegate})
	s.shares.delegates.remove(owner, delegate)
	s.shares.owners.remove(delegate, owner)
	s.viewMu.Unlock()
	s.changed |= SharesChanged
	return s.db.exec("DELETE FROM share WHERE owner = ?+0 AND delegate = ?+0", int64(owner), int64(delegate))
}

// dropShares removes the mail and calendar shares in which an account is the owner or the delegate.
func (s *State) dropShares(id covey.AccountID) error {
	for _, share := range append(s.shares.of(id), s.shares.with(id)...) {
		if err := s.deleteShare(share.Owner, share.Delegate); err != nil {
			return err
		}
	}
	return calendarStore{s}.removeAccount(id)
}

func (s *State) checkShares(report func(format string, args ...any)) error {
	disk, err := s.db.loadShares()
	if err == nil && !maps.Equal(disk.rows, s.shares.rows) {
		report("shares differ between memory and disk")
	}
	return err
}

// readShares reads the next page of shares. A page holds the shares of a range of owner IDs.
func (d *dumper) readShares(page *Dump) (more bool, _ error) {
	if len(d.shares) == 0 {
		return false, nil
	}
	n, _ := slices.BinarySearchFunc(d.shares, d.shares[0].Owner/ownersPerPage+1, func(s Share, next covey.AccountID) int {
		return cmp.Compare(s.Owner/ownersPerPage, next)
	})
	page.Shares, d.shares = d.shares[:n:n], d.shares[n:]
	return true, nil
}
