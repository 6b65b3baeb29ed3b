package directory

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// AddAccounts creates accounts, each of which succeeds or fails independently. The result is a
// []AddResult with one element per account.
type AddAccounts struct {
	Accounts []NewAccount
	Update   bool // update the password of an existing account instead of failing with Exists
	Time     time.Time

	OnOldServer bool // for the accounts that are new; the version encodes it
}

func (c AddAccounts) format() commandFormat {
	if c.OnOldServer {
		return commandFormat{version19, typeAddAccounts}
	}
	return commandFormat{version1, typeAddAccounts}
}

func (c AddAccounts) changes() dumpChange {
	var d dumpChange
	for _, v := range c.Accounts {
		d.addresses = append(d.addresses, v.Address)
	}
	return d
}

func (c AddAccounts) encode(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(c.Accounts)))
	for _, a := range c.Accounts {
		b = a.append(b)
	}
	return appendTime(wire.AppendBool(b, c.Update), c.Time)
}

func readAddAccounts(r *wire.Reader) AddAccounts {
	return AddAccounts{Accounts: readList(r, 5, MaxBatch, readNewAccount), Update: r.Bool(), Time: readTime(r)}
}

func (c AddAccounts) apply(s *State) (any, error) {
	if s.meta.shards == 0 {
		return covey.Errorf(covey.Unavailable, "the cluster has not been initialized yet"), nil
	}
	results := make([]AddResult, len(c.Accounts))
	for i, a := range c.Accounts {
		var err error
		if results[i], err = s.addAccount(a, c); err != nil {
			return nil, err
		}
	}
	return results, nil
}

// A NewAccount describes an account that has no ID yet.
type NewAccount struct {
	Address  covey.Address
	Hash     string // in the format of package password; if empty, no one can log in
	Verifier string // SCRAM verifier in the format of package password; may be empty
	Quota    int64  // in bytes; 0 for unlimited, or DefaultQuota
}

// DefaultQuota, used as an account's quota, selects the value that the domain's Plan.DefaultQuota, or
// else Settings.Quota, has when the command is applied.
const DefaultQuota = -1

func (a NewAccount) append(b []byte) []byte {
	b = wire.AppendBytes(appendAddress(b, a.Address), a.Hash)
	return wire.AppendInt(wire.AppendBytes(b, a.Verifier), a.Quota)
}

func readNewAccount(r *wire.Reader) NewAccount {
	return NewAccount{Address: readAddress(r), Hash: readHash(r), Verifier: readHash(r), Quota: readQuota(r)}
}

// An AddResult is the result for one account of AddAccounts.
type AddResult struct {
	Account covey.AccountID // 0 if Err is set
	Outcome Outcome
	Err     error
}

// An Outcome describes the effect of adding an account.
type Outcome uint8

const (
	Added     Outcome = iota
	Updated           // the account existed, and its password was changed
	Unchanged         // the account existed with the same hash
)

func (s *State) addAccount(a NewAccount, c AddAccounts) (AddResult, error) {
	d, ok := s.domains[a.Address.Domain]
	if !ok {
		return AddResult{Err: errNoSuchDomain(a.Address.Domain)}, nil
	}
	template := Account{Created: c.Time, Migrating: c.OnOldServer, OnOldServer: c.OnOldServer}
	current, err := s.read(a.Address)
	switch {
	case err != nil:
		return AddResult{}, err
	case current.origin() != FromCovey: // taken over below
	case current.targets != nil:
		return AddResult{Err: covey.Errorf(covey.Exists, "%s is an alias; remove it first with `covey alias remove %s`", a.Address, a.Address)}, nil
	case current.account != nil && !c.Update:
		return AddResult{Err: covey.Errorf(covey.Exists, "account %s already exists; change it with `covey passwd` or `covey user set`", a.Address)}, nil
	case current.account != nil && current.account.Hash == a.Hash:
		return AddResult{Account: current.account.ID, Outcome: Unchanged}, nil
	case current.account != nil:
		return AddResult{Account: current.account.ID, Outcome: Updated}, s.replacePassword(*current.account, a.Hash, a.Verifier)
	}
	plans := planChecker{s: s}
	if a.Quota, err = plans.resolveQuota(a.Address.Domain, a.Quota, s.meta.quota); err != nil {
		return AddResult{}, err
	}
	if rejection, err := plans.checkAccount(a, current); err != nil {
		return AddResult{}, err
	} else if rejection != nil {
		return AddResult{Err: rejection.(error)}, nil
	}
	if current.origin() != FromCovey {
		return s.putAccount(current, a, d, template)
	}
	return s.insertAccount(a, d, template)
}

// insertAccount creates an account with the creation time and migration stage of template.
func (s *State) insertAccount(a NewAccount, d domain, template Account) (AddResult, error) {
	created := template.Created.Unix()
	id := s.meta.nextAccount
	shard := ShardFor(id, s.meta.shards)
	quota, err := planChecker{s: s}.resolveQuota(a.Address.Domain, a.Quota, s.meta.quota)
	if err != nil {
		return AddResult{}, err
	}
	s.updateMeta(func(m *meta) {
		m.nextAccount++
		m.accounts++
		m.unverified += lacksVerifier(a.Hash, a.Verifier)
	})
	s.publishEntry(a.Address, entry{kindAccount, Account{
		ID: id, Shard: shard, Quota: quota, Created: unixTime(created),
		Migrating: template.Migrating, OnOldServer: template.OnOldServer,
	}})
	if err := (domainStore{s}).countAccount(a.Address.Domain, quota, 1); err != nil {
		return AddResult{}, err
	}
	err = s.db.exec("INSERT INTO account VALUES (?, ?, ?, ?, ?, ?, ?, 0, ?, 0, ?)",
		int64(id), d.id, a.Address.Local, int64(shard), a.Hash, a.Verifier, quota, created, template.migrationStage())
	return AddResult{Account: id, Outcome: Added}, err
}

// lacksVerifier returns 1 if an account has a password but no SCRAM verifier, and 0 otherwise. SCRAM
// is not offered while any such account exists.
func lacksVerifier(hash, verifier string) int64 {
	if hash != "" && verifier == "" {
		return 1
	}
	return 0
}

// RemoveAccount removes an account. The result is a Drop. Service.Drops lists the account until the
// caller has deleted its data from the shard and reported that with a Dropped command.
type RemoveAccount struct {
	Address covey.Address
	Time    time.Time
}

func (RemoveAccount) format() commandFormat { return commandFormat{version1, typeRemoveAccount} }

func (c RemoveAccount) changes() dumpChange { return dumpChange{addresses: []covey.Address{c.Address}} }

func (c RemoveAccount) encode(b []byte) []byte {
	return appendTime(appendAddress(b, c.Address), c.Time)
}

func readRemoveAccount(r *wire.Reader) RemoveAccount {
	return RemoveAccount{Address: readAddress(r), Time: readTime(r)}
}

func (c RemoveAccount) apply(s *State) (any, error) {
	current, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	if current.account == nil {
		return errNoSuchAccount(c.Address), nil
	}
	if err := s.deleteAccount(current.account); err != nil {
		return nil, err
	}
	if err := s.forgetAdmin(current.account.ID); err != nil {
		return nil, err
	}
	d := Drop{Account: current.account.ID, Shard: current.account.Shard, Address: c.Address, Time: c.Time}
	return d, s.db.putDrop(d)
}

// A Drop is an account that has been removed from the directory but whose data is still in its
// shard.
type Drop struct {
	Account covey.AccountID
	Shard   covey.ShardID
	Address covey.Address
	Time    time.Time
}

// deleteAccount ends an account's sessions, frees its address and deletes its rows.
func (s *State) deleteAccount(a *Credentials) error {
	if err := s.releaseAddress(a.Account); err != nil {
		return err
	}
	s.endSessions(a.ID)
	s.publishEntry(a.Address, entry{})
	s.viewMu.Lock()
	s.rooms.set(a.Account, false)
	s.viewMu.Unlock()
	s.updateMeta(func(m *meta) {
		m.accounts--
		m.unverified -= lacksVerifier(a.Hash, a.Verifier)
	})
	for _, query := range []string{"DELETE FROM account WHERE id = ?+0", "DELETE FROM info WHERE account = ?+0", "DELETE FROM authenticator WHERE account = ?+0"} {
		if err := s.db.exec(query, int64(a.ID)); err != nil {
			return err
		}
	}
	if err := s.dropShares(a.ID); err != nil {
		return err
	}
	return domainStore{s}.countAccount(a.Address.Domain, a.Quota, -1)
}

func (db *database) putDrop(d Drop) error {
	return db.exec("INSERT INTO removed VALUES (?, ?, ?, ?, ?)", int64(d.Account), int64(d.Shard), d.Address.Local, d.Address.Domain, d.Time.Unix())
}

// Dropped records that a removed account's data has been deleted.
type Dropped struct {
	Account covey.AccountID
}

func (Dropped) format() commandFormat { return commandFormat{version1, typeDropped} }

func (Dropped) changes() dumpChange { return dumpChange{headOnly: true} }

func (c Dropped) encode(b []byte) []byte { return wire.AppendUint(b, uint64(c.Account)) }

func readDropped(r *wire.Reader) Dropped { return Dropped{Account: covey.AccountID(r.Uint())} }

func (c Dropped) apply(s *State) (any, error) {
	return nil, s.db.exec("DELETE FROM removed WHERE account = ?+0", int64(c.Account))
}

// SetAccount changes the account attributes whose fields are not nil.
type SetAccount struct {
	Address  covey.Address
	Quota    *int64
	Disabled *bool
}

func (SetAccount) format() commandFormat { return commandFormat{version1, typeSetAccount} }

func (c SetAccount) changes() dumpChange { return dumpChange{addresses: []covey.Address{c.Address}} }

func (c SetAccount) encode(b []byte) []byte {
	return appendOptional(appendOptional(appendAddress(b, c.Address), c.Quota, wire.AppendInt), c.Disabled, wire.AppendBool)
}

func readSetAccount(r *wire.Reader) SetAccount {
	return SetAccount{Address: readAddress(r), Quota: readOptional(r, readQuota), Disabled: readOptional(r, (*wire.Reader).Bool)}
}

func (c SetAccount) apply(s *State) (any, error) { return SetAccountAt{SetAccount: c}.apply(s) }

func (c SetAccountAt) apply(s *State) (any, error) {
	current, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	switch {
	case current.account == nil:
		return errNoSuchAccount(c.Address), nil
	case current.account.Origin != FromCovey:
		return errExternalAccount(c.Address), nil
	}
	a := current.account
	oldQuota, quota, disabled := a.Quota, a.Quota, a.Disabled
	if c.Quota != nil {
		plans := planChecker{s: s}
		if quota, err = plans.resolveQuota(c.Address.Domain, *c.Quota, s.meta.quota); err != nil {
			return nil, err
		}
		if rejection, err := plans.check(quotaChange(c.Address.Domain, oldQuota, quota)); rejection != nil || err != nil {
			return rejection, err
		}
		if err := (formerQuotaStore{s}).record(a.Account, quota, c.Time); err != nil {
			return nil, err
		}
	}
	if c.Disabled != nil {
		disabled = *c.Disabled
	}
	if disabled && !a.Disabled {
		s.endSessions(a.ID)
		if err := s.db.deleteInvitation(a.ID); err != nil {
			return nil, err
		}
	}
	current.account.Quota, current.account.Disabled = quota, disabled
	s.publishEntry(c.Address, current.entry())
	domainStore{s}.changeQuota(a.Account, oldQuota)
	return nil, s.db.exec("UPDATE account SET quota = ?, disabled = ? WHERE id = ?+0", quota, disabled, int64(a.ID))
}

// SetPassword replaces an account's hash and verifier. If the Was field is not empty, it must equal
// the current hash, or the command fails with Conflict.
type SetPassword struct {
	Account  covey.AccountID
	Hash     string
	Verifier string
	Was      string
}

func (SetPassword) format() commandFormat { return commandFormat{version1, typeSetPassword} }

func (c SetPassword) changes() dumpChange { return dumpChange{accounts: []covey.AccountID{c.Account}} }

func (c SetPassword) encode(b []byte) []byte {
	b = wire.AppendBytes(wire.AppendUint(b, uint64(c.Account)), c.Hash)
	return wire.AppendBytes(wire.AppendBytes(b, c.Verifier), c.Was)
}

func readSetPassword(r *wire.Reader) SetPassword {
	return SetPassword{Account: covey.AccountID(r.Uint()), Hash: readHash(r), Verifier: readHash(r), Was: readHash(r)}
}

func (c SetPassword) apply(s *State) (any, error) {
	a, err := s.readID(c.Account)
	switch {
	case err != nil:
		return nil, err
	case a == nil:
		return covey.Errorf(covey.NotFound, "unknown account ID %d", c.Account), nil
	case c.Was != "" && c.Was != a.Hash:
		return covey.Errorf(covey.Conflict, "the password of %s was changed concurrently", a.Address), nil
	case c.Was == "" && a.Origin != FromCovey:
		return errExternalAccount(a.Address), nil
	}
	return nil, s.replacePassword(*a, c.Hash, c.Verifier)
}

func (s *State) replacePassword(a Credentials, hash, verifier string) error {
	s.viewMu.Lock()
	s.secrets.Delete(a.ID)
	s.viewMu.Unlock()
	if hash != a.Hash {
		s.endSessions(a.ID)
		if err := s.db.deleteInvitation(a.ID); err != nil {
			return err
		}
	}
	s.updateMeta(func(m *meta) { m.unverified += lacksVerifier(hash, verifier) - lacksVerifier(a.Hash, a.Verifier) })
	return s.db.exec("UPDATE account SET hash = ?, verifier = ? WHERE id = ?+0", hash, verifier, int64(a.ID))
}

// EndLogons ends all sessions of an account, as a password change does.
type EndLogons struct {
	Address covey.Address
}

func (EndLogons) format() commandFormat { return commandFormat{version6, typeEndLogons} }

func (EndLogons) changes() dumpChange { return dumpChange{headOnly: true} }

func (c EndLogons) encode(b []byte) []byte { return appendAddress(b, c.Address) }

func readEndLogons(r *wire.Reader) EndLogons { return EndLogons{Address: readAddress(r)} }

func (c EndLogons) apply(s *State) (any, error) {
	current, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	if current.account == nil {
		return errNoSuchAccount(c.Address), nil
	}
	s.endSessions(current.account.ID)
	return nil, nil
}

func errNoSuchAccount(addr covey.Address) error {
	return covey.Errorf(covey.NotFound, "unknown account %s; see `covey user list`", addr)
}
