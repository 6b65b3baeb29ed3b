package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// Limits on the expansion of one address.
const (
	maxDepth    = 10  // levels of nested aliases
	maxAccounts = 100 // accounts per address
	maxSteps    = 1000
)

// postmaster is the local part for which every domain must accept mail (RFC 5321 section 4.5.1).
const postmaster = "postmaster"

// Resolve returns the accounts that receive mail for an address, without duplicates. It tries, in
// order:
//
//   - the address itself, as an account or alias;
//   - the address without its +detail part;
//   - for postmaster, Settings.Postmaster, or else the domain's oldest account;
//   - the domain's catch-all.
//
// "postmaster" without a domain resolves to Settings.Postmaster, or else to the postmaster of the
// alphabetically first domain that has accounts. Aliases may be nested. Targets that form a loop,
// are nested more than 10 levels deep, or no longer exist are skipped. A withdrawn account is
// skipped too, and its mail is not redirected.
//
// Resolve returns NotFound for an unknown address in a local domain, and Denied if the domain is
// not local. To keep a lagging node from rejecting mail, it first confirms that the local replica
// is up to date (see Confirm). If that fails, or if there are no domains at all, it returns
// Unavailable. It returns Limit if the address expands to more than 100 accounts.
func (s *Service) Resolve(ctx context.Context, to covey.Address) ([]Account, error) {
	list, err := s.resolve(ctx, to)
	if !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) || s.isFresh() {
		return list, err
	}
	if err := s.Confirm(ctx); err != nil {
		return nil, err
	}
	return s.resolve(ctx, to)
}

// Known is like Resolve but uses only the local replica. It does not query the external source or
// call Confirm, so a NotFound or Denied result may be out of date.
func (s *Service) Known(to covey.Address) ([]Account, error) { return s.resolveWith(nil, to) }

// Owners returns the accounts that may send from an address. These are the accounts that would
// receive its mail, minus those whose Policy forbids sending. Unlike Resolve, Owners does not call
// Confirm, and does not fail if the external source returns ErrReplaced for an alias target.
func (s *Service) Owners(ctx context.Context, from covey.Address) ([]Account, error) {
	list, err := s.resolveWith(func(addr covey.Address) error {
		err := s.refresh(ctx, addr)
		if errors.Is(err, ErrReplaced) { // treat it like any other source error
			return covey.Errorf(covey.Unavailable, "%v", err)
		}
		return err
	}, from)
	if err != nil {
		return nil, err
	}
	return s.withoutBlockedSenders(list)
}

// Owns reports whether an account is one of the Owners of an address.
func (s *Service) Owns(ctx context.Context, id covey.AccountID, from covey.Address) (bool, error) {
	list, err := s.Owners(ctx, from)
	switch {
	case errors.Is(err, covey.NotFound), errors.Is(err, covey.Denied):
		return false, nil
	case err != nil:
		return false, err
	}
	return slices.ContainsFunc(list, func(a Account) bool { return a.ID == id }), nil
}

// ErrNoDomain is returned by Resolve while the directory has no domains, as on a new node or one
// that lost its disk. Such a node must defer mail instead of rejecting the recipient as unknown.
var ErrNoDomain = covey.Errorf(covey.Unavailable, "no domains are configured yet; add one with `covey domain add`")

// resolve is like Resolve but does not call Confirm.
func (s *Service) resolve(ctx context.Context, to covey.Address) ([]Account, error) {
	if s.external == nil {
		return s.resolveWith(nil, to)
	}
	return s.resolveWith(func(addr covey.Address) error { return s.refresh(ctx, addr) }, to)
}

// resolveWith resolves an address. If refresh is not nil, it is called before each lookup to query
// the external source.
func (s *Service) resolveWith(refresh func(covey.Address) error, to covey.Address) ([]Account, error) {
	m, domains := s.state.view()
	if domains == 0 {
		return nil, ErrNoDomain
	}
	to = s.state.canonical(to)
	r := resolver{state: s.state, defaultPostmaster: m.postmaster, refresh: refresh}
	if err := r.start(to); err != nil {
		return nil, fmt.Errorf("resolve %s: %w", to, err)
	}
	switch {
	case len(r.found) > 0:
		return r.found, nil
	case r.sourceErr != nil:
		return nil, fmt.Errorf("resolve %s: %w", to, r.sourceErr)
	}
	return nil, covey.Errorf(covey.NotFound, "unknown address %s", to)
}

// A resolver expands one address to accounts.
type resolver struct {
	state             *State
	defaultPostmaster covey.Address // the postmaster address from the settings
	found             []Account
	seen              map[covey.Address]bool // aliases already expanded; allocated lazily
	steps             int
	proposed          Alias                     // if it has targets, overrides the stored entry for its address
	refresh           func(covey.Address) error // queries the external source; may be nil
	sourceErr         error                     // first error from refresh; if set, the address must not be reported as unknown
	strict            bool                      // fail on an alias that is nested too deeply instead of skipping it
}

func (r *resolver) start(to covey.Address) error {
	if to.Domain == "" && to.Local == postmaster {
		return r.barePostmaster()
	}
	if _, ok := r.state.domain(to.Domain); !ok {
		return covey.Errorf(covey.Denied, "domain %.64q is not local", to.Domain)
	}
	if hit, err := r.address(to, 0); hit || err != nil {
		return err
	}
	if base, _ := to.Base(); base.Local == postmaster {
		if err := r.postmaster(to.Domain); err != nil || len(r.found) > 0 {
			return err
		}
	}
	catchAll := covey.Address{Domain: to.Domain}
	sourceErr := r.querySource(catchAll)
	if hit, err := r.exact(catchAll, 0); hit || err != nil {
		return err
	}
	return sourceErr
}

// address looks up an address, first as given and then without its +detail part. The hit result
// reports whether either form exists, even if it expands to no accounts.
func (r *resolver) address(to covey.Address, depth int) (hit bool, err error) {
	if to.Local == "" {
		return false, nil
	}
	sourceErr := r.querySource(to)
	if hit, err = r.exact(to, depth); hit || err != nil {
		return hit, cmp.Or(err, onlyReplaced(sourceErr))
	}
	if base, _ := to.Base(); base != to {
		if err := r.querySource(base); sourceErr == nil {
			sourceErr = err
		}
		if hit, err = r.exact(base, depth); hit || err != nil {
			return hit, cmp.Or(err, onlyReplaced(sourceErr))
		}
	}
	return false, sourceErr
}

// onlyReplaced returns err if it is ErrReplaced, and otherwise nil. Unlike other source errors,
// ErrReplaced defers mail even if the directory has the account. If it did not, a message for an
// alias would be delivered to the other targets and never reach the replaced address.
func onlyReplaced(err error) error {
	if errors.Is(err, ErrReplaced) {
		return err
	}
	return nil
}

// querySource refreshes an address from the external source. If that fails, an existing directory
// entry is still used. Without an entry, the caller must return the error instead of NotFound.
func (r *resolver) querySource(addr covey.Address) error {
	if r.refresh == nil {
		return nil
	}
	err := r.refresh(addr)
	if r.sourceErr == nil {
		r.sourceErr = err
	}
	return err
}

// exact expands an address as given, without stripping +detail or trying the catch-all.
func (r *resolver) exact(to covey.Address, depth int) (hit bool, err error) {
	if r.steps++; r.steps > maxSteps {
		return false, covey.Errorf(covey.Limit, "%w", covey.Boundf("the alias expands to more than %d addresses", maxSteps))
	}
	e, targets, err := r.lookup(to)
	switch {
	case err != nil || e.kind == kindNone:
		return false, err
	case e.kind == kindAccount:
		return true, r.add(e.account)
	case r.seen[to]:
		return true, nil
	case depth >= maxDepth && r.strict:
		return true, covey.Errorf(covey.Limit, "%w", covey.Boundf("aliases are nested more than %d levels deep", maxDepth))
	case depth >= maxDepth:
		return true, nil
	}
	if r.seen == nil {
		r.seen = make(map[covey.Address]bool)
	}
	r.seen[to] = true
	for _, t := range targets {
		if _, err := r.address(r.state.canonical(t), depth+1); err != nil {
			return true, err
		}
	}
	return true, nil
}

func (r *resolver) lookup(to covey.Address) (entry, []covey.Address, error) {
	if len(r.proposed.Targets) > 0 && to == r.proposed.Address {
		return entry{kind: kindAlias}, r.proposed.Targets, nil
	}
	return r.state.lookup(to)
}

func (r *resolver) add(a Account) error {
	if a.Origin == Withdrawn || slices.ContainsFunc(r.found, func(b Account) bool { return b.ID == a.ID }) {
		return nil
	}
	if len(r.found) >= maxAccounts {
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("the address expands to more than %d accounts", maxAccounts))
	}
	r.found = append(r.found, a)
	return nil
}

// postmaster finds the fallback account for a domain that has no postmaster address.
func (r *resolver) postmaster(domain string) error {
	if !r.defaultPostmaster.IsZero() {
		if hit, err := r.address(r.defaultPostmaster, 0); err != nil || hit && len(r.found) > 0 {
			return err
		}
	}
	a, err := r.state.oldestAccount(domain)
	if err != nil || a == nil {
		return err
	}
	return r.add(a.Account)
}

// barePostmaster resolves "postmaster" without a domain.
func (r *resolver) barePostmaster() error {
	if !r.defaultPostmaster.IsZero() {
		if _, err := r.address(r.defaultPostmaster, 0); err != nil || len(r.found) > 0 {
			return err
		}
	}
	for _, name := range r.state.domainNames() {
		if d, ok := r.state.domain(name); ok && d.accounts > 0 {
			return r.start(covey.Address{Local: postmaster, Domain: name})
		}
	}
	return nil
}
