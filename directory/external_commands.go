package directory

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// SyncAccount creates or updates an account from an external source, reactivating it if the source
// had deleted it (see Withdrawn). It fails with Exists if the address is managed by Covey, and with
// Conflict if the current hash differs from the Was field.
type SyncAccount struct {
	NewAccount // DefaultQuota leaves an existing account's quota unchanged
	Disabled   bool
	Was        string
	Time       time.Time
}

func (SyncAccount) format() commandFormat { return commandFormat{version6, typeSyncAccount} }

func (c SyncAccount) changes() dumpChange { return dumpChange{addresses: []covey.Address{c.Address}} }

func (c SyncAccount) encode(b []byte) []byte {
	return appendTime(wire.AppendBytes(wire.AppendBool(c.NewAccount.append(b), c.Disabled), c.Was), c.Time)
}

func readSyncAccount(r *wire.Reader) SyncAccount {
	return SyncAccount{NewAccount: readNewAccount(r), Disabled: r.Bool(), Was: readHash(r), Time: readTime(r)}
}

func (c SyncAccount) apply(s *State) (any, error) {
	d, ok := s.domains[c.Address.Domain]
	switch {
	case s.meta.shards == 0:
		return covey.Errorf(covey.Unavailable, "the cluster has not been initialized yet"), nil
	case !ok:
		return errNoSuchDomain(c.Address.Domain), nil
	}
	current, err := s.read(c.Address)
	switch {
	case err != nil:
		return nil, err
	case !current.empty() && current.origin() == FromCovey:
		return errManagedByCovey(c.Address), nil
	case current.account != nil && current.account.Hash != c.Was:
		return covey.Errorf(covey.Conflict, "the password of %s was changed concurrently", c.Address), nil
	}
	_, err = s.putAccount(current, c.NewAccount, d, Account{Disabled: c.Disabled, Origin: FromOutside, Created: c.Time})
	return nil, err
}

// putAccount creates an account or updates an external one, replacing any external alias at its
// address. It copies Disabled and Origin from template, and a new account is as in insertAccount.
func (s *State) putAccount(current row, a NewAccount, d domain, template Account) (AddResult, error) {
	if current.targets != nil {
		if err := s.dropAlias(a.Address); err != nil {
			return AddResult{}, err
		}
	}
	result := AddResult{Outcome: Updated}
	if current.account == nil {
		var err error
		if result, err = s.insertAccount(a, d, template); err != nil {
			return result, err
		}
		if current, err = s.read(a.Address); err != nil {
			return result, err
		}
	}
	old := *current.account
	updated := old
	updated.Hash, updated.Verifier, updated.Disabled, updated.Origin = a.Hash, a.Verifier, template.Disabled, template.Origin
	if a.Quota != DefaultQuota {
		updated.Quota = a.Quota
	}
	if err := (formerQuotaStore{s}).record(old.Account, updated.Quota, template.Created); err != nil {
		return result, err
	}
	result.Account = old.ID
	return result, s.replaceAccount(old, updated)
}

// replaceAccount updates all mutable fields of an account.
func (s *State) replaceAccount(old, updated Credentials) error {
	if err := s.revoke(old, updated); err != nil {
		return err
	}
	if err := s.replacePassword(old, updated.Hash, updated.Verifier); err != nil {
		return err
	}
	if updated.Disabled && !old.Disabled {
		s.endSessions(old.ID)
	}
	domainStore{s}.changeQuota(updated.Account, old.Quota)
	s.publishEntry(updated.Address, row{account: &updated}.entry())
	return s.db.exec("UPDATE account SET quota = ?, disabled = ?, origin = ? WHERE id = ?+0", updated.Quota, updated.Disabled, int64(updated.Origin), int64(updated.ID))
}

// SyncAlias creates or updates an alias from an external source. It fails with Exists if the
// address is managed by Covey. It also fails with Exists if the address is an external account,
// which may have mail.
type SyncAlias struct {
	Address covey.Address // an empty local part denotes the domain's catch-all
	Targets []covey.Address
}

func (SyncAlias) format() commandFormat { return commandFormat{version6, typeSyncAlias} }

func (SyncAlias) changes() dumpChange { return dumpChange{} }

func (c SyncAlias) encode(b []byte) []byte {
	return appendTargets(appendAddress(b, c.Address), c.Targets)
}

func readSyncAlias(r *wire.Reader) SyncAlias {
	return SyncAlias{Address: readAddress(r), Targets: readTargets(r)}
}

func (c SyncAlias) apply(s *State) (any, error) {
	if _, ok := s.domains[c.Address.Domain]; !ok {
		return errNoSuchDomain(c.Address.Domain), nil
	}
	current, err := s.read(c.Address)
	switch {
	case err != nil:
		return nil, err
	case !current.empty() && current.origin() == FromCovey:
		return errManagedByCovey(c.Address), nil
	case current.account != nil:
		return errAddressIsAccount(c.Address), nil
	case len(c.Targets) == 0:
		return covey.Errorf(covey.Invalid, "alias %s has no targets", aliasName(c.Address)), nil
	}
	return nil, s.putAlias(Alias{Address: c.Address, Targets: c.Targets, Origin: FromOutside}, nil, current.targets == nil)
}

// Withdraw removes an external alias, or marks an external account as deleted from its source.
// Addresses managed by Covey are not affected.
type Withdraw struct {
	Address covey.Address
}

func (Withdraw) format() commandFormat { return commandFormat{version6, typeWithdraw} }

func (c Withdraw) changes() dumpChange { return dumpChange{addresses: []covey.Address{c.Address}} }

func (c Withdraw) encode(b []byte) []byte { return appendAddress(b, c.Address) }

func readWithdraw(r *wire.Reader) Withdraw { return Withdraw{Address: readAddress(r)} }

func (c Withdraw) apply(s *State) (any, error) {
	current, err := s.read(c.Address)
	switch {
	case err != nil || current.origin() != FromOutside:
		return nil, err
	case current.targets != nil:
		return nil, s.dropAlias(c.Address)
	}
	if err := s.retireAdmin(current.account.ID); err != nil { // the source may give the address to someone else
		return nil, err
	}
	if err := s.dropShares(current.account.ID); err != nil {
		return nil, err
	}
	if err := s.dropSender(current.account.Account); err != nil {
		return nil, err
	}
	if err := dropExceptions(s, current.account.Account); err != nil {
		return nil, err
	}
	withdrawn := *current.account
	withdrawn.Hash, withdrawn.Verifier, withdrawn.Disabled, withdrawn.Origin = "", "", true, Withdrawn
	if err := (routeStore{s}).follow(withdrawn.Account); err != nil {
		return nil, err
	}
	return nil, s.replaceAccount(*current.account, withdrawn)
}
