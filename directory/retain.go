package directory

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"golang.org/x/text/unicode/norm"
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/wire"
)

// A removed account passes through two stages. While it is retained, its mail and its directory
// data are kept, and ReviveAccount brings it back. PurgeAccount turns it into a Drop, which cannot
// be revived. Only then is its mail deleted, so a revived account never loses mail to a purge.

// Bounds of Settings.KeepDeleted, and its value in a new cluster.
const (
	DefaultKeepDeleted = 7 * 24 * time.Hour
	MaxKeepDeleted     = 10 * 365 * 24 * time.Hour
)

// RetainAccount removes an account, as RemoveAccount does, but keeps it until PurgeAccount. Its
// address is free immediately. The result is a Retained.
type RetainAccount struct {
	Address covey.Address
	Time    time.Time
}

func (RetainAccount) format() commandFormat { return commandFormat{version9, typeRetainAccount} }

func (c RetainAccount) changes() dumpChange { return dumpChange{addresses: []covey.Address{c.Address}} }

func (c RetainAccount) encode(b []byte) []byte {
	return appendTime(appendAddress(b, c.Address), c.Time)
}

func readRetainAccount(r *wire.Reader) RetainAccount {
	c := RetainAccount{Address: readAddress(r), Time: readTime(r)}
	if c.Time.IsZero() {
		r.Fail("no time of removal")
	}
	return c
}

func (c RetainAccount) apply(s *State) (any, error) {
	current, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	if current.account == nil {
		return errNoSuchAccount(c.Address), nil
	}
	a, err := s.db.dumpAccount(current.account.ID)
	if err != nil {
		return nil, err
	}
	if err := s.deleteAccount(current.account); err != nil {
		return nil, err
	}
	if err := s.retireAdmin(a.ID); err != nil {
		return nil, err
	}
	a.Removed, s.lastRemoval = c.Time, s.Applied()+1
	a.dropLogins()
	return Retained{a.Account(), c.Time}, s.db.putRetained(*a)
}

// PurgeAccount ends the retention of an account, if it was removed no later than RemovedBy. The
// result is a Drop. It fails with NotFound if there is no such retained account.
type PurgeAccount struct {
	Account   covey.AccountID
	RemovedBy time.Time
}

func (PurgeAccount) format() commandFormat { return commandFormat{version9, typePurgeAccount} }

func (c PurgeAccount) changes() dumpChange { return dumpChange{accounts: []covey.AccountID{c.Account}} }

func (c PurgeAccount) encode(b []byte) []byte {
	return appendTime(wire.AppendUint(b, uint64(c.Account)), c.RemovedBy)
}

func readPurgeAccount(r *wire.Reader) PurgeAccount {
	return PurgeAccount{Account: covey.AccountID(r.Uint()), RemovedBy: readTime(r)}
}

func (c PurgeAccount) apply(s *State) (any, error) {
	a, err := s.db.retainedByID(c.Account)
	if err != nil {
		return nil, err
	}
	if a == nil || a.Removed.After(c.RemovedBy) {
		return errNotRetained(c.Account), nil
	}
	if err := s.db.exec("DELETE FROM retained WHERE account = ?+0", int64(a.ID)); err != nil {
		return nil, err
	}
	if err := s.forgetAdmin(a.ID); err != nil {
		return nil, err
	}
	d := Drop{Account: a.ID, Shard: a.Shard, Address: a.Address.Address(), Time: a.Removed}
	return d, s.db.putDrop(d)
}

// ReviveAccount brings back a retained account without its app passwords and sessions, at the given
// address or, if that is zero, at its own. The result is the Account.
type ReviveAccount struct {
	Account covey.AccountID
	Address covey.Address
}

func (ReviveAccount) format() commandFormat { return commandFormat{version9, typeReviveAccount} }

func (c ReviveAccount) changes() dumpChange {
	return dumpChange{accounts: []covey.AccountID{c.Account}}
}

func (c ReviveAccount) encode(b []byte) []byte {
	return appendAddress(wire.AppendUint(b, uint64(c.Account)), c.Address)
}

func readReviveAccount(r *wire.Reader) ReviveAccount {
	return ReviveAccount{Account: covey.AccountID(r.Uint()), Address: readAddress(r)}
}

func (c ReviveAccount) apply(s *State) (any, error) {
	a, err := s.db.retainedByID(c.Account)
	if err != nil {
		return nil, err
	}
	if a == nil {
		return errNotRetained(c.Account), nil
	}
	if c.Address.IsZero() {
		c.Address = a.Address.Address()
	}
	if rejection, err := s.checkFree(c.Address); rejection != nil || err != nil {
		return rejection, err
	}
	if rejection, err := (planChecker{s: s}).check(accountChange(c.Address.Domain, a.Quota, 1)); rejection != nil || err != nil {
		return rejection, err
	}
	if err := s.db.exec("DELETE FROM retained WHERE account = ?+0", int64(a.ID)); err != nil {
		return nil, err
	}
	if err := s.forgetAdmin(a.ID); err != nil {
		return nil, err
	}
	a.recover(c.Address, 0)
	return a.Account(), s.bringBack(*a)
}

// A Retained is a removed account that can still be revived.
type Retained struct {
	Account
	Removed time.Time
}

// RetainAccount removes an account but keeps its mail and directory data; see the RetainAccount
// command.
func (s *Service) RetainAccount(ctx context.Context, addr covey.Address) (Retained, error) {
	c := RetainAccount{Address: speller{s.state}.accountToChange(addr), Time: s.now()}
	// AddDomain may date a domain a second ahead. An earlier removal would count as that of a previous owner.
	if created := s.DomainCreated(addr.Domain); c.Time.Before(created) {
		c.Time = created
	}
	return resultOf[Retained](ctx, s, c)
}

// PurgeAccount ends the retention of an account. Its mail is deleted later; see Drops. It returns
// NotFound if the account has been purged or revived since r was read, and ErrCopying while its mail is
// being copied.
func (s *Service) PurgeAccount(ctx context.Context, r Retained) (Drop, error) {
	if err := s.CheckNotCopying(r.ID); err != nil {
		return Drop{}, err
	}
	return resultOf[Drop](ctx, s, PurgeAccount{Account: r.ID, RemovedBy: r.Removed})
}

// ReviveAccount brings back a retained account with its ID and shard; see the ReviveAccount command.
// It returns Exists if the address is in use, and NotFound if the account is not retained or the
// domain is gone.
func (s *Service) ReviveAccount(ctx context.Context, id covey.AccountID, addr covey.Address) (Account, error) {
	if !addr.IsZero() {
		if err := checkAddress(addr, false); err != nil {
			return Account{}, err
		}
	}
	r, err := s.RetainedByID(id)
	if errors.Is(err, covey.NotFound) { // this replica may not have applied the removal yet
		if err = s.CatchUp(ctx); err == nil {
			r, err = s.RetainedByID(id)
		}
	}
	if err != nil {
		return Account{}, err
	}
	addr, err = speller{s.state}.returning(r.Address, addr, r.Removed)
	if err != nil {
		return Account{}, err
	}
	return resultOf[Account](ctx, s, ReviveAccount{Account: id, Address: addr})
}

// RetainedByID returns a retained account, or NotFound if the local replica has none with that ID.
func (s *Service) RetainedByID(id covey.AccountID) (Retained, error) {
	list, err := s.state.listRetained("WHERE account = ?+0", int64(id))
	if err != nil {
		return Retained{}, err
	}
	if len(list) == 0 {
		return Retained{}, errNotRetained(id)
	}
	return list[0], nil
}

// RetainedAt returns the retained accounts that had an address when they were removed, most recently
// removed first. If none had exactly this spelling, it returns those with an equivalent one.
func (s *Service) RetainedAt(addr covey.Address) ([]Retained, error) {
	addr = s.state.canonical(addr)
	list, err := speller{s.state}.retainedAsSpelled(addr)
	if err != nil || len(list) > 0 || charset.IsASCII(addr.Local) {
		return list, err
	}
	current, _, err := s.state.lookup(addr)
	if err != nil {
		return nil, err
	}
	list, err = s.state.listRetained("WHERE domain = ?||'' AND "+localIsNotASCII+newestFirst, addr.Domain, int64(MaxPage))
	return slices.DeleteFunc(list, func(r Retained) bool {
		// If two accounts existed side by side, neither was a previous owner of the other's address.
		coexisted := current.kind == kindAccount && r.Removed.After(current.account.Created)
		return coexisted || inForm(norm.NFC, r.Address) != inForm(norm.NFC, addr)
	}), err
}

const newestFirst = " ORDER BY time DESC, account DESC LIMIT ?+0"

// retainedAsSpelled is like RetainedAt, for exactly one spelling of a canonical address.
func (s speller) retainedAsSpelled(addr covey.Address) ([]Retained, error) {
	return s.state.listRetained("WHERE domain = ?||'' AND local = ?||''"+newestFirst, addr.Domain, addr.Local, int64(MaxPage))
}

// RetainedAccounts returns a page of retained accounts, ordered by time of removal and then by ID.
// The page starts after the given account, or at the oldest if that is zero. A limit of 0 or above
// MaxPage means MaxPage.
func (s *Service) RetainedAccounts(after Retained, limit int) ([]Retained, error) {
	return s.state.listRetained("WHERE (time, account) > (?+0, ?+0) ORDER BY time, account LIMIT ?+0",
		after.Removed.Unix(), int64(after.ID), int64(Page{Limit: limit}.limit()))
}

// LastRemoval returns a value that changes whenever an account becomes retained, or 0 if there are
// no retained accounts.
func (s *Service) LastRemoval() (uint64, error) {
	if list, err := s.RetainedAccounts(Retained{}, 1); len(list) == 0 {
		return 0, err
	}
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	return s.state.lastRemoval, nil
}

func (s *State) listRetained(clauses string, args ...any) ([]Retained, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	rows, err := s.db.retained(clauses, args...)
	list := make([]Retained, len(rows))
	for i, a := range rows {
		list[i] = Retained{a.Account(), a.Removed}
	}
	return list, err
}

// retained returns the rows of the retained table that the SQL clauses select.
func (db *database) retained(clauses string, args ...any) (list []DumpedAccount, err error) {
	err = db.query("SELECT data FROM retained "+clauses, args, func(q *sqlite.Stmt) error {
		r := wire.NewReader(columnBytes(q, 0))
		list = append(list, readDumpedAccount(r))
		return r.End()
	})
	return list, err
}

func (db *database) retainedByID(id covey.AccountID) (*DumpedAccount, error) {
	list, err := db.retained("WHERE account = ?+0", int64(id))
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return &list[0], nil
}

func (db *database) putRetained(a DumpedAccount) error {
	db.byTarget.addAccount(a)
	return db.exec("INSERT INTO retained VALUES (?, ?, ?, ?, ?)", int64(a.ID), a.Address.Local, a.Address.Domain, a.Removed.Unix(), appendDumpedAccount(nil, a))
}

// purging reports whether an account is listed by Drops.
func (db *database) purging(id covey.AccountID) (found bool, err error) {
	err = db.query("SELECT 1 FROM removed WHERE account = ?+0", []any{int64(id)}, func(*sqlite.Stmt) error {
		found = true
		return nil
	})
	return found, err
}

func errNotRetained(id covey.AccountID) error {
	return covey.Errorf(covey.NotFound, "no removed account with ID %d is being kept; see `covey user list --removed`", id)
}

// dropLogins removes the app passwords, and the identities, which may be linked to another account
// before this one returns.
func (a *DumpedAccount) dropLogins() {
	a.Authenticators = slices.DeleteFunc(slices.Clone(a.Authenticators), func(o DumpedAuthenticator) bool { return o.Kind == AppPassword || o.Kind == IdentityLink })
}

// recover prepares an account to return at an address. It starts a new SessionEpoch, no lower than
// minEpoch, which invalidates the browser sessions that its shard may still store.
func (a *DumpedAccount) recover(addr covey.Address, minEpoch uint64) {
	if addr != a.Address.Address() { // an external source would not know the account at this address
		a.Address, a.Origin = DumpedAddress(addr), FromCovey
	}
	a.Removed = time.Time{}
	a.dropLogins()
	var epoch uint64
	a.Authenticators = slices.DeleteFunc(a.Authenticators, func(o DumpedAuthenticator) bool {
		if o.Kind == SourceState && o.Name == epochName {
			epoch, _ = binary.Uvarint(o.Value)
			return true
		}
		return o.Kind == SourceState && o.Name != movesName && a.Origin == FromCovey
	})
	a.Authenticators = append(a.Authenticators, DumpedAuthenticator{SourceState, epochName, binary.AppendUvarint(nil, max(epoch+1, minEpoch))})
}
