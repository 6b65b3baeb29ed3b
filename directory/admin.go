package directory

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/notice"
)

// Found creates a new cluster ("found" as in "founder"); see the Found command. It fills in the
// time of f.First, and returns Exists if this directory already belongs to a cluster.
func (s *Service) Found(ctx context.Context, f Found) error {
	if f.Shards == 0 || f.Shards > MaxShards {
		return covey.Errorf(covey.Invalid, "a cluster must have 1 to %d mailbox shards, not %d", MaxShards, f.Shards)
	}
	if f.First != nil {
		first := *f.First
		first.Time = s.now()
		if err := first.check(); err != nil {
			return err
		}
		f.First = &first
	}
	return s.submit(ctx, f)
}

// Cluster returns the cluster's ID and its number of mailbox shards. Both are zero until the
// cluster has been created.
func (s *Service) Cluster() (covey.ClusterID, uint32) {
	m, _ := s.state.view()
	return m.cluster, m.shards
}

// AddDomain adds a local domain. It returns Exists if the domain is already local.
func (s *Service) AddDomain(ctx context.Context, name string) error {
	return Options{s}.AddDomain(ctx, name, nil)
}

// RemoveDomain removes a local domain. It returns Denied if the domain has accounts or aliases.
func (s *Service) RemoveDomain(ctx context.Context, name string) error {
	name, err := covey.ParseDomain(name)
	if err != nil {
		return err
	}
	if aliases := s.DomainAliases(name); len(aliases) > 0 {
		return covey.Errorf(covey.Denied, "domain %s is an alias for %s; remove it first with `covey domain remove %s`", aliases[0], name, aliases[0])
	}
	if d, _ := s.state.domain(s.state.canonicalDomain(name)); d.accounts == 0 && d.aliases == 1 && s.AliasOf(name) != "" {
		if err := s.RemoveAlias(ctx, covey.Address{Domain: name}); err != nil {
			return err
		}
	}
	return s.submit(ctx, RemoveDomain{Name: s.state.canonicalDomain(name)})
}

// Domains returns all local domains, sorted by name. It copies them; see DomainIndex.
func (s *Service) Domains() []Domain {
	names := s.state.domainNames()
	if len(names) == 0 {
		return nil
	}
	list := make([]Domain, 0, len(names))
	for _, name := range names {
		if d, ok := s.state.domain(name); ok {
			list = append(list, d.describe(name))
		}
	}
	return list
}

// AddAccount creates an account. The secret is either a plaintext password, which AddAccount
// hashes, or a hash with a {SCHEME} prefix that package password accepts. With an empty secret, no
// one can log in. The quota is in bytes, or DefaultQuota for the cluster default. AddAccount
// returns Exists if the address is in use.
func (s *Service) AddAccount(ctx context.Context, addr covey.Address, secret string, quota int64) (Account, error) {
	if quota < DefaultQuota {
		return Account{}, covey.Errorf(covey.Invalid, "quota %d is negative", quota)
	}
	hash, verifier, err := s.hashSecret(ctx, secret, "")
	if err != nil {
		return Account{}, fmt.Errorf("add account %s: %w", addr, err)
	}
	a := NewAccount{Address: speller{s.state}.storedOrNew(addr), Hash: hash, Verifier: verifier, Quota: quota}
	result, err := s.propose(ctx, AddAccounts{Accounts: []NewAccount{a}, Time: s.now(), OnOldServer: createsOnOldServer(ctx)})
	if err != nil {
		return Account{}, err
	}
	if r := result.([]AddResult)[0]; r.Err != nil {
		return Account{}, r.Err
	}
	return s.Lookup(ctx, addr)
}

// hashSecret derives a hash and a SCRAM verifier from a plaintext password, or validates a secret
// that is already a hash. oldVerifier is the account's current verifier, whose salt is reused.
func (s *Service) hashSecret(ctx context.Context, secret, oldVerifier string) (hash, verifier string, err error) {
	_, clear, isClear := password.Split(secret)
	switch {
	case secret == "":
		return "", "", nil
	case !feature.Yescrypt.On(s.Level()) && password.IsYescrypt(secret):
		return "", "", feature.Yescrypt.Denied() // Unavailable would end a whole import
	case !isClear:
		if err := s.hasher.CheckMemory(secret); err != nil { // not an error, because other nodes may have more memory
			notice.Add(ctx, "logins will fail, because "+err.Error())
		}
		return secret, "", password.Check(secret)
	}
	if hash, err = s.hasher.Hash(ctx, clear); err != nil {
		return "", "", err
	}
	verifier, err = s.hasher.ScramLike(ctx, clear, oldVerifier)
	return hash, verifier, err
}

// RemoveAccount removes an account. Its mail is deleted from the shard later; see Drops.
func (s *Service) RemoveAccount(ctx context.Context, addr covey.Address) (Drop, error) {
	result, err := s.propose(ctx, RemoveAccount{Address: speller{s.state}.accountToChange(addr), Time: s.now()})
	if err != nil {
		return Drop{}, err
	}
	return result.(Drop), nil
}

// Drops returns up to limit removed accounts whose mail has not been deleted yet, ordered by ID.
func (s *Service) Drops(limit int) ([]Drop, error) { return s.state.drops(limit) }

// Dropped records that the mail of a removed account has been deleted from its shard.
func (s *Service) Dropped(ctx context.Context, id covey.AccountID) error {
	return s.submit(ctx, Dropped{Account: id})
}

// SetAccount changes an account's quota and its disabled flag. A nil argument leaves that value
// unchanged. DefaultQuota selects the default for its domain.
func (s *Service) SetAccount(ctx context.Context, addr covey.Address, quota *int64, disabled *bool) error {
	if quota != nil && *quota < DefaultQuota {
		return covey.Errorf(covey.Invalid, "quota %d is negative", *quota)
	}
	c := SetAccount{Address: speller{s.state}.accountToChange(addr), Quota: quota, Disabled: disabled}
	if quota != nil && feature.Plans.On(s.Level()) {
		return s.submit(ctx, SetAccountAt{c, s.now()})
	}
	return s.submit(ctx, c)
}

// SetPassword changes an account's password. secret is interpreted as in AddAccount.
func (s *Service) SetPassword(ctx context.Context, addr covey.Address, secret string) error {
	a, err := s.state.credentials(speller{s.state}.accountToChange(addr))
	if err != nil {
		return fmt.Errorf("look up %s: %w", addr, err)
	}
	if a == nil {
		return errNoSuchAccount(s.state.canonical(addr))
	}
	hash, verifier, err := s.hashSecret(ctx, secret, a.Verifier)
	if err != nil {
		return fmt.Errorf("set password of %s: %w", addr, err)
	}
	return s.submit(ctx, SetPassword{Account: a.ID, Hash: hash, Verifier: verifier})
}

// SetVerifier stores the SCRAM verifier of a password that was just verified against c.Hash. It
// returns Conflict if the password has changed since.
func (s *Service) SetVerifier(ctx context.Context, c Credentials, verifier string) error {
	if _, err := password.ParseScram(verifier); err != nil {
		return err
	}
	return s.submit(ctx, SetPassword{Account: c.ID, Hash: c.Hash, Verifier: verifier, Was: c.Hash})
}

// EndLogons ends all sessions of an account on all nodes, as a password change does, but keeps the
// password.
func (s *Service) EndLogons(ctx context.Context, addr covey.Address) error {
	return s.submit(ctx, EndLogons{Address: speller{s.state}.storedAccount(addr)})
}

// AddAlias creates an alias with local targets. It returns Exists if the address is in use.
// It returns Limit if this alias, or another alias that points to it, would be nested too deeply or
// expand to too many addresses (see Resolve).
func (s *Service) AddAlias(ctx context.Context, addr covey.Address, targets ...covey.Address) error {
	return s.setAlias(ctx, addr, targets, NewAlias)
}

// SetAlias replaces the targets of an existing alias. It returns Limit in the same cases as
// AddAlias.
func (s *Service) SetAlias(ctx context.Context, addr covey.Address, targets ...covey.Address) error {
	return s.setAlias(ctx, addr, targets, ReplaceAlias)
}

func (s *Service) setAlias(ctx context.Context, addr covey.Address, targets []covey.Address, mode AliasMode) error {
	if len(targets) > MaxTargets {
		return covey.Errorf(covey.Limit, "an alias can have at most %d targets; use EditAlias for more", MaxTargets)
	}
	c := SetAlias{Address: speller{s.state}.storedOrNew(addr), Mode: mode}
	for _, t := range targets {
		t = speller{s.state}.storedTarget(t)
		s.prefetch(ctx, t)
		c.Targets = append(c.Targets, t)
	}
	_, old, err := s.aliasBeforeEdit(c.Address)
	if err != nil {
		return err
	}
	return s.changeAliasOrUndo(ctx, old, Alias{Address: c.Address, Targets: c.Targets}, c)
}

// changeAliasOrUndo is like changeAlias, but restores the old alias if the change exceeds a limit
// together with a simultaneous change on another node.
func (s *Service) changeAliasOrUndo(ctx context.Context, old, a Alias, c Command) error {
	withinLimits, err := s.changeAlias(ctx, a, c)
	if err != nil {
		return err
	}
	edit, isEdit := c.(EditAlias)
	if isEdit && edit.Edit == RemoveTargets { // cannot be what exceeds a limit
		return nil
	}
	limitErr := s.recheckAliasLimits(a.Address, withinLimits)
	if limitErr == nil {
		return nil
	}
	var undo Command = RemoveAlias{Address: a.Address}
	if len(old.Targets) > 0 && old.Origin == FromCovey {
		undo = SetAlias{Address: a.Address, Targets: old.Targets, Mode: ReplaceAlias}
		if feature.ExtendedAliases.On(s.Level()) {
			undo = EditAlias{Address: a.Address, Edit: ReplaceTargets, Targets: old.Targets, Set: old.Options, Clear: allAliasOptions}
		}
	}
	if isEdit && edit.keepsTargets() {
		undo = edit.inverse(old, a)
	}
	if _, err := s.propose(ctx, undo); err != nil {
		return fmt.Errorf("alias %s was changed and the change could not be undone: %w", aliasName(a.Address), err)
	}
	return limitErr
}

// changeAlias proposes c, a command that creates or changes alias a, if checkAliasLimits permits
// it. It returns the aliases that checkAliasLimits found to be within the limits.
func (s *Service) changeAlias(ctx context.Context, a Alias, c Command) (withinLimits []covey.Address, err error) {
	select { // serialize changes, so that each check sees the previous change
	case s.aliasLock <- struct{}{}:
		defer func() { <-s.aliasLock }()
	case <-ctx.Done():
		return nil, covey.Errorf(covey.Unavailable, "update directory: %w", ctx.Err())
	}
	if withinLimits, err = s.checkAliasLimits(ctx, a); err == nil {
		_, err = s.propose(ctx, c)
	}
	return withinLimits, err
}

// RemoveAlias removes an alias.
func (s *Service) RemoveAlias(ctx context.Context, addr covey.Address) error {
	return s.submit(ctx, RemoveAlias{Address: speller{s.state}.stored(addr)})
}
