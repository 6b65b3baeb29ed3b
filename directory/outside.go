package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
)

// An Origin says where an account or an alias comes from. The numbers are stored.
type Origin uint8

const (
	FromCovey   Origin = iota // `covey` has made it, or taken it over
	FromOutside               // made by Service.Sync
	Withdrawn                 // an account that is gone there: its mail stays, and it gets no more
)

// String returns one lower-case word.
func (o Origin) String() string {
	switch o {
	case FromCovey:
		return "covey"
	case FromOutside:
		return "outside"
	case Withdrawn:
		return "withdrawn"
	}
	return fmt.Sprintf("origin %d", uint8(o))
}

// Outside is where accounts and aliases are kept that `covey` has not made, such as an SQL
// database.
type Outside interface {
	// Ask has the directory know what there is under an address now, by Service.Sync and
	// Service.Withdraw. It is called before Resolve, Owns and Credentials read the
	// directory, by any number of goroutines, and holds them up. addr is folded, and of a
	// local domain; with an empty local part it is the domain's catch-all. Nobody asks for
	// what `covey` has made.
	//
	// An error is returned to who looks the address up, as it is, if the directory does
	// not know it. If it does, that holds.
	Ask(ctx context.Context, addr covey.Address) error
}

// ErrReplaced is in the error of Outside.Ask for an account that is an alias there now. New mail for it
// waits, also what comes by lists, until RemoveAccount makes room for the alias.
var ErrReplaced = covey.Errorf(covey.Unavailable, "it is an alias there now, and an account with its mail here: see `covey user remove`")

// External is what there is under an address outside: an alias if it has Targets, else an
// account.
type External struct {
	Address  covey.Address   // an alias with an empty local part is the domain's catch-all
	Secret   string          // as AddAccount takes it
	Quota    int64           // bytes; DefaultQuota: that of the settings when the account is made, and then what it has
	Disabled bool            // may not log in
	Policy   Policy          // of an account; stored from LevelPolicies on
	Targets  []covey.Address // of local domains; those that do not exist are passed over
}

// Sync has the directory know what there is under an address outside. An account gets its id
// and its shard the first time, for good, also if it is withdrawn in between. Nothing is
// proposed if nothing has changed. To see that of a password in clear costs as much as a
// log-in: callers should remember what they brought last.
//
// Exists: `covey` has made what is under the address, which stays as it is; or x is an alias
// and there is an account with its mail. Invalid with an account: the secret is none that
// passwords can be verified against; the account is as x says all the same, and nobody can log
// in to it. Unavailable also while nodes have an older program. Limit as with AddAlias.
func (s *Service) Sync(ctx context.Context, x External) (Account, error) {
	x.Address = s.state.spelled(x.Address)
	if err := checkAddress(x.Address, len(x.Targets) > 0); err != nil {
		return Account{}, err
	}
	if x.Quota < DefaultQuota {
		return Account{}, covey.Errorf(covey.Invalid, "quota %d of %s is negative", x.Quota, x.Address)
	}
	if len(x.Targets) > 0 {
		return Account{}, s.syncAlias(ctx, x)
	}
	return s.syncAccount(ctx, x)
}

// checkAddress refuses what cannot be an account, or an alias.
func checkAddress(a covey.Address, alias bool) error {
	if a.Local == "" && alias {
		_, err := covey.ParseDomain(a.Domain)
		return err
	}
	_, err := covey.ParseAddress(a.String())
	return err
}

func (s *Service) syncAccount(ctx context.Context, x External) (Account, error) {
	unreadable := readable(x.Secret)
	if unreadable != nil {
		unreadable, x.Secret = fmt.Errorf("account %s: %w", x.Address, unreadable), ""
	}
	const maxAttempts = 8 // a new account with a policy takes three without any conflict
	for attempt := 1; ; attempt++ {
		is, err := s.state.credentials(x.Address)
		if err != nil {
			return Account{}, fmt.Errorf("look up %s: %w", x.Address, err)
		}
		if s.policyDiffers(is, x.Policy) {
			if attempt >= maxAttempts {
				return Account{}, covey.Errorf(covey.Conflict, "the login policy of %s keeps changing", x.Address)
			}
			if err := s.storePolicy(ctx, is, x); err != nil && !errors.Is(err, covey.Conflict) {
				return Account{}, err
			}
			continue
		}
		c, err := s.compare(ctx, is, x)
		if err == nil && c == nil {
			return is.Account, unreadable
		}
		if err == nil {
			err = s.proposeOutside(ctx, *c)
		}
		if errors.Is(err, covey.Conflict) && attempt < maxAttempts {
			continue // another node has just brought it too, with another salt perhaps
		}
		if err != nil {
			return Account{}, err
		}
		a, err := s.Lookup(ctx, x.Address)
		if err == nil {
			err = unreadable
		}
		return a, err
	}
}

// readable returns why passwords cannot be verified against a secret.
func readable(secret string) error {
	_, value, clear := password.Split(secret)
	switch {
	case secret == "":
		return nil
	case clear:
		return password.Acceptable(value)
	}
	return password.Check(secret)
}

// compare returns the command that makes an account what it is outside, nil if it is that. is
// may be nil.
func (s *Service) compare(ctx context.Context, is *Credentials, x External) (*SyncAccount, error) {
	if is == nil {
		is = &Credentials{}
	} else if is.Origin == FromCovey {
		return nil, madeHere(x.Address)
	}
	hash, verifier, err := s.sealAgain(ctx, is, x.Secret)
	if err != nil {
		return nil, err
	}
	if is.Origin == FromOutside && hash == is.Hash && x.Disabled == is.Disabled && (x.Quota == is.Quota || x.Quota == DefaultQuota) {
		return nil, nil
	}
	return &SyncAccount{
		NewAccount: NewAccount{Address: x.Address, Hash: hash, Verifier: verifier, Quota: x.Quota},
		Disabled:   x.Disabled, Was: is.Hash, Time: s.now(),
	}, nil
}

func (s *Service) syncAlias(ctx context.Context, x External) error {
	if len(x.Targets) > MaxTargets {
		return covey.Errorf(covey.Limit, "alias %s has %d targets, and may have %d", aliasName(x.Address), len(x.Targets), MaxTargets)
	}
	c := SyncAlias{Address: x.Address}
	for _, t := range x.Targets {
		t = s.state.spelled(t)
		if err := checkAddress(t, false); err != nil {
			return fmt.Errorf("alias %s: %w", aliasName(x.Address), err)
		}
		if _, ok := s.state.domain(t.Domain); !ok {
			return leadsAway(t)
		}
		c.Targets = append(c.Targets, t)
	}
	e, targets, err := s.state.lookup(c.Address)
	switch {
	case err != nil:
		return fmt.Errorf("look up %s: %w", aliasName(c.Address), err)
	case e.kind == anAlias && e.account.Origin == FromOutside && slices.Equal(targets, c.Targets):
		return nil
	case e.kind != nothing && e.account.Origin == FromCovey:
		return madeHere(c.Address)
	case e.kind == anAccount:
		return hasMail(c.Address)
	case s.Level() < LevelOutside:
		return olderPrograms()
	}
	_, err = s.changeAlias(ctx, Alias{Address: c.Address, Targets: c.Targets}, c)
	return err
}

// Withdraw has the directory know that there is nothing under an address outside any more. An
// account gets no mail and has no log-ins from then on, nor does its address lead to anybody
// else; its mail stays until RemoveAccount. An alias is removed. Nothing happens to what `covey`
// has made, and nothing is proposed for what is gone already.
func (s *Service) Withdraw(ctx context.Context, addr covey.Address) error {
	addr = s.state.spelled(addr)
	e, _, err := s.state.lookup(addr)
	if err != nil {
		return fmt.Errorf("look up %s: %w", aliasName(addr), err)
	}
	if e.account.Origin != FromOutside {
		return nil
	}
	return s.proposeOutside(ctx, Withdraw{Address: addr})
}

// proposeOutside proposes a command of LevelOutside.
func (s *Service) proposeOutside(ctx context.Context, c Command) error {
	if s.Level() < LevelOutside {
		return olderPrograms()
	}
	_, err := s.propose(ctx, c)
	return err
}

// ask has Outside bring what it knows of an address, unless `covey` has made that.
func (s *Service) ask(ctx context.Context, addr covey.Address) error {
	if s.outside == nil {
		return nil
	}
	if _, ok := s.state.domain(addr.Domain); !ok {
		return nil
	}
	e, _, err := s.state.lookup(addr)
	if err != nil || e.kind != nothing && e.account.Origin == FromCovey {
		return nil // who asks will meet the error, too
	}
	return s.outside.Ask(ctx, addr)
}

// mayCome has Outside bring who is behind an address, before a command needs them to be
// there. If it cannot, the command tells that they are not.
func (s *Service) mayCome(ctx context.Context, addr covey.Address) {
	base, _ := addr.Base()
	_ = s.ask(ctx, base)
}

func madeHere(addr covey.Address) error {
	return covey.Errorf(covey.Exists, "%s was made by `covey`, and stays as it is", aliasName(addr))
}

func hasMail(addr covey.Address) error {
	return covey.Errorf(covey.Exists, "%s is an account with its mail: it can be an alias after `covey user remove %s`", addr, addr)
}

func notOurs(addr covey.Address) error {
	return covey.Errorf(covey.Denied, "account %s comes from outside: change it there, or take it over with `covey user add %s`", addr, addr)
}

func (s *State) syncAccount(c SyncAccount) (any, error) {
	d, ok := s.domains[c.Address.Domain]
	switch {
	case s.meta.shards == 0:
		return covey.Errorf(covey.Unavailable, "the cluster is not founded yet"), nil
	case !ok:
		return noDomain(c.Address.Domain), nil
	}
	is, err := s.read(c.Address)
	switch {
	case err != nil:
		return nil, err
	case !is.empty() && is.origin() == FromCovey:
		return madeHere(c.Address), nil
	case is.account != nil && is.account.Hash != c.Was:
		return covey.Errorf(covey.Conflict, "the password of %s was changed meanwhile", c.Address), nil
	}
	_, err = s.putAccount(is, c.NewAccount, d, Account{Disabled: c.Disabled, Origin: FromOutside, Created: c.Time})
	return nil, err
}

// takeOver makes an account of what there is of outside under its address.
func (s *State) takeOver(is row, a NewAccount, created int64) (AddResult, error) {
	if a.Quota == DefaultQuota {
		a.Quota = s.meta.quota
	}
	return s.putAccount(is, a, s.domains[a.Address.Domain], Account{Created: unixTime(created)})
}

// putAccount makes an account of what there is of outside under its address, or of nothing.
// Disabled and Origin are as in like; so is Created if it is new.
func (s *State) putAccount(is row, a NewAccount, d domain, like Account) (AddResult, error) {
	if is.targets != nil {
		if err := s.dropAlias(a.Address); err != nil {
			return AddResult{}, err
		}
	}
	result := AddResult{Outcome: Updated}
	if is.account == nil {
		var err error
		if result, err = s.insertAccount(a, d, like.Created.Unix()); err != nil {
			return result, err
		}
		if is, err = s.read(a.Address); err != nil {
			return result, err
		}
	}
	was := *is.account
	now := was
	now.Hash, now.Verifier, now.Disabled, now.Origin = a.Hash, a.Verifier, like.Disabled, like.Origin
	if a.Quota != DefaultQuota {
		now.Quota = a.Quota
	}
	result.Account = was.ID
	return result, s.replaceAccount(was, now)
}

// replaceAccount changes everything of an account that can change.
func (s *State) replaceAccount(was, now Credentials) error {
	if err := s.revoke(was, now); err != nil {
		return err
	}
	if err := s.replacePassword(was, now.Hash, now.Verifier); err != nil {
		return err
	}
	if now.Disabled && !was.Disabled {
		s.end(was.ID)
	}
	if now.Quota != was.Quota {
		s.requoted = append(s.requoted, now.Account)
	}
	s.show(now.Address, row{account: &now}.entry())
	return s.db.exec("UPDATE account SET quota = ?, disabled = ?, origin = ? WHERE id = ?+0", now.Quota, now.Disabled, int64(now.Origin), int64(now.ID))
}

func (s *State) syncAlias(c SyncAlias) (any, error) {
	d, ok := s.domains[c.Address.Domain]
	if !ok {
		return noDomain(c.Address.Domain), nil
	}
	is, err := s.read(c.Address)
	switch {
	case err != nil:
		return nil, err
	case !is.empty() && is.origin() == FromCovey:
		return madeHere(c.Address), nil
	case is.account != nil:
		return hasMail(c.Address), nil
	case len(c.Targets) == 0:
		return covey.Errorf(covey.Invalid, "alias %s leads nowhere", aliasName(c.Address)), nil
	}
	return nil, s.putAlias(Alias{Address: c.Address, Targets: c.Targets, Origin: FromOutside}, d.id, is.targets == nil)
}

func (s *State) withdraw(c Withdraw) (any, error) {
	is, err := s.read(c.Address)
	switch {
	case err != nil || is.origin() != FromOutside:
		return nil, err
	case is.targets != nil:
		return nil, s.dropAlias(c.Address)
	}
	gone := *is.account
	gone.Hash, gone.Verifier, gone.Disabled, gone.Origin = "", "", true, Withdrawn
	return nil, s.replaceAccount(*is.account, gone)
}

func (s *State) endLogons(c EndLogons) (any, error) {
	is, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	if is.account == nil {
		return noAccount(c.Address), nil
	}
	s.end(is.account.ID)
	return nil, nil
}
