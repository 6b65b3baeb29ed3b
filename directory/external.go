package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/feature"
)

// An Origin identifies the source of an account or alias. The values are persisted.
type Origin uint8

const (
	FromCovey   Origin = iota // managed by Covey: created with the covey command, or taken over from an external source
	FromOutside               // created by Service.Sync from an external source
	Withdrawn                 // deleted from the external source; the account keeps its mail but receives no more
)

// String returns the origin as a lower-case word.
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

// Outside is an external source of accounts and aliases, such as an SQL database.
type Outside interface {
	// Ask looks up an address in the source and updates the directory by calling Service.Sync or
	// Service.Withdraw. Resolve, Owns and Credentials call it, possibly concurrently, before they
	// read the directory. The address is case-folded and in a local domain, and an empty local part
	// denotes the catch-all. Ask is never called for addresses managed by Covey.
	//
	// If Ask fails and the directory has an entry for the address, the lookup uses that entry.
	// Otherwise the lookup returns the error unchanged.
	Ask(ctx context.Context, addr covey.Address) error
}

// ErrReplaced is wrapped in the error from Outside.Ask if the source has turned an existing account
// into an alias. New mail for the address, including mail that reaches it through other aliases, is
// deferred until RemoveAccount frees the address.
var ErrReplaced = covey.Errorf(covey.Unavailable, "the address is now an alias in the external source, but Covey still has an account with mail for it; see `covey user remove`")

// External is an external source's entry for an address. It describes an alias if Targets is not
// empty, and otherwise an account.
type External struct {
	Address  covey.Address   // for an alias, an empty local part denotes the catch-all
	Secret   string          // a plaintext password or a hash (see AddAccount), or a result of password.Remote
	Quota    int64           // in bytes; DefaultQuota means the default for a new account and no change for an existing one
	Disabled bool            // cannot log in
	Policy   Policy          // for an account; ignored while the cluster level is below LevelPolicies
	Targets  []covey.Address // nonexistent targets are skipped; external ones require LevelInbound
	Forward  Forwarding      // for an account; ignored below LevelInbound
}

// Sync updates the directory with an entry from the external source. An account gets its ID and
// shard on the first Sync and keeps them permanently, even if it is withdrawn and later re-added.
// No command is proposed if nothing has changed. Checking whether a plaintext password has changed
// costs as much as a login, so callers should cache what they last synced.
//
// Sync returns these errors:
//
//   - Exists if the address is managed by Covey, or if x is an alias and the address belongs to an
//     account. Nothing is changed.
//   - Invalid, together with the account, if the secret is unusable. The account is still updated,
//     but no one can log in to it.
//   - Unavailable if the cluster level is too low.
//   - Limit in the same cases as AddAlias.
func (s *Service) Sync(ctx context.Context, x External) (Account, error) {
	x.Address = s.state.canonical(x.Address)
	if err := checkAddress(x.Address, len(x.Targets) > 0); err != nil {
		return Account{}, err
	}
	if x.Quota < DefaultQuota {
		return Account{}, covey.Errorf(covey.Invalid, "quota %d of %s is negative", x.Quota, x.Address)
	}
	if len(x.Targets) > 0 {
		return Account{}, s.syncAlias(ctx, x)
	}
	a, err := s.syncAccount(ctx, x)
	if a.ID != 0 {
		err = cmp.Or(s.syncForwarding(ctx, x.Address, x.Forward), err)
	}
	return a, err
}

// checkAddress validates an address. If the alias argument is true, a catch-all is valid too.
func checkAddress(a covey.Address, alias bool) error {
	if a.Local == "" && alias {
		_, err := covey.ParseDomain(a.Domain)
		return err
	}
	_, err := covey.ParseAddress(a.String())
	return err
}

func (s *Service) syncAccount(ctx context.Context, x External) (Account, error) {
	secretErr := checkSecret(x.Secret)
	if secretErr != nil {
		secretErr, x.Secret = fmt.Errorf("account %s: %w", x.Address, secretErr), ""
	}
	const maxAttempts = 8 // a new account with a policy needs three iterations even without conflicts
	for attempt := 1; ; attempt++ {
		current, err := s.state.credentials(x.Address)
		if err != nil {
			return Account{}, fmt.Errorf("look up %s: %w", x.Address, err)
		}
		if s.policyDiffers(current, x.Policy) {
			if attempt >= maxAttempts {
				return Account{}, covey.Errorf(covey.Conflict, "the login policy of %s keeps changing", x.Address)
			}
			if err := s.storePolicy(ctx, current, x); err != nil && !errors.Is(err, covey.Conflict) {
				return Account{}, err
			}
			continue
		}
		c, err := s.syncCommand(ctx, current, x)
		if err == nil && c == nil {
			return current.Account, secretErr
		}
		if err == nil {
			err = s.submit(ctx, *c)
		}
		if errors.Is(err, covey.Conflict) && attempt < maxAttempts {
			continue // another node just synced the account too, perhaps with a different salt
		}
		if err != nil {
			return Account{}, err
		}
		a, err := s.Lookup(ctx, x.Address)
		if err == nil {
			err = secretErr
		}
		return a, err
	}
}

// checkSecret returns an error if a secret is neither a usable password nor a valid hash.
func checkSecret(secret string) error {
	_, value, clear := password.Split(secret)
	switch {
	case secret == "" || password.IsRemote(secret):
		return nil
	case clear:
		return password.Acceptable(value)
	}
	return password.Check(secret)
}

// syncCommand returns the command that makes an account match x, or nil if it already does. The
// current argument is nil if the account does not exist.
func (s *Service) syncCommand(ctx context.Context, current *Credentials, x External) (*SyncAccount, error) {
	if current == nil {
		current = &Credentials{}
	} else if current.Origin == FromCovey {
		return nil, errManagedByCovey(x.Address)
	}
	hash, verifier := x.Secret, ""
	if !password.IsRemote(x.Secret) {
		var err error
		if hash, verifier, err = s.hashIfChanged(ctx, current, x.Secret); err != nil {
			return nil, err
		}
	}
	if current.Origin == FromOutside && hash == current.Hash && x.Disabled == current.Disabled && (x.Quota == current.Quota || x.Quota == DefaultQuota) {
		return nil, nil
	}
	return &SyncAccount{
		NewAccount: NewAccount{Address: x.Address, Hash: hash, Verifier: verifier, Quota: x.Quota},
		Disabled:   x.Disabled, Was: current.Hash, Time: s.now(),
	}, nil
}

func (s *Service) syncAlias(ctx context.Context, x External) error {
	limit := MaxTargets
	forwards := feature.ExtendedAliases.On(s.Level())
	if forwards {
		limit = maxListTargets
	}
	if len(x.Targets) > limit {
		return covey.Errorf(covey.Limit, "alias %s has %d targets, but the limit is %d", aliasName(x.Address), len(x.Targets), limit)
	}
	c := SyncAlias{Address: x.Address}
	for _, t := range x.Targets {
		t = s.state.canonical(t)
		if err := checkAddress(t, false); err != nil {
			return fmt.Errorf("alias %s: %w", aliasName(x.Address), err)
		}
		if _, ok := s.state.domain(t.Domain); !ok && !forwards {
			return errNonlocalTarget(t)
		}
		c.Targets = append(c.Targets, t)
	}
	e, targets, err := s.state.lookup(c.Address)
	switch {
	case err != nil:
		return fmt.Errorf("look up %s: %w", aliasName(c.Address), err)
	case e.kind == kindAlias && e.account.Origin == FromOutside && slices.Equal(targets, c.Targets):
		return nil
	case e.kind != kindNone && e.account.Origin == FromCovey:
		return errManagedByCovey(c.Address)
	case e.kind == kindAccount:
		return errAddressIsAccount(c.Address)
	case !feature.ExternalAccounts.On(s.Level()):
		return feature.ExternalAccounts.Err()
	}
	var cmd Command = c
	if len(c.Targets) > MaxTargets {
		cmd = EditAlias{Address: c.Address, Edit: syncTargets, Targets: c.Targets}
	}
	_, err = s.changeAlias(ctx, Alias{Address: c.Address, Targets: c.Targets}, cmd)
	return err
}

// Withdraw records that an address no longer exists in the external source. An alias is removed. An
// account can no longer log in or receive mail, and mail for its address is not redirected to
// anyone else. Its stored mail is kept until RemoveAccount. Withdraw does nothing if the address is
// managed by Covey or is already withdrawn.
func (s *Service) Withdraw(ctx context.Context, addr covey.Address) error {
	addr = s.state.canonical(addr)
	e, _, err := s.state.lookup(addr)
	if err != nil {
		return fmt.Errorf("look up %s: %w", aliasName(addr), err)
	}
	if e.account.Origin != FromOutside {
		return nil
	}
	return s.submit(ctx, Withdraw{Address: addr})
}

// refresh updates the directory's entry for addr from the external source, unless the address is
// managed by Covey.
func (s *Service) refresh(ctx context.Context, addr covey.Address) error {
	if s.external == nil {
		return nil
	}
	if _, ok := s.state.domain(addr.Domain); !ok {
		return nil
	}
	e, _, err := s.state.lookup(addr)
	if err != nil || e.kind != kindNone && e.account.Origin == FromCovey {
		return nil // the caller's own lookup will report any error
	}
	return s.external.Ask(ctx, addr)
}

// prefetch refreshes an address from the external source before a command that needs the address to
// exist. Errors are ignored, because the command then reports the address as missing.
func (s *Service) prefetch(ctx context.Context, addr covey.Address) {
	base, _ := addr.Base()
	_ = s.refresh(ctx, base)
}

func errManagedByCovey(addr covey.Address) error {
	return covey.Errorf(covey.Exists, "%s is managed by Covey and cannot be changed by an external source", aliasName(addr))
}

func errAddressIsAccount(addr covey.Address) error {
	return covey.Errorf(covey.Exists, "%s is an account with stored mail; to make it an alias, first run `covey user remove %s`", addr, addr)
}

func errExternalAccount(addr covey.Address) error {
	return covey.Errorf(covey.Denied, "account %s is managed by an external source; change it there, or take it over with `covey user add %s`", addr, addr)
}
