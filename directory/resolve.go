package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/memory"
)

// Limits on the expansion of one address.
const (
	maxDepth  = 10  // levels of nested aliases
	maxOwners = 100 // accounts that may send as one address; below LevelInbound, also accounts that receive its mail

	stepsPerAccount = 10 // limits the lookups, relative to the limit on accounts

	maxUnreserved = 128 // destinations and aliases above which an expansion reserves memory
)

// postmaster is the local part for which every domain must accept mail (RFC 5321 section 4.5.1).
const postmaster = "postmaster"

// Resolve returns the accounts that receive mail for an address, without duplicates. It tries, in
// order:
//
//   - the address itself, as an account or alias;
//   - the address without its +detail part;
//   - in a domain alias, the same local part in the domain that it stands for;
//   - for postmaster, Settings.Postmaster, or else the domain's oldest account;
//   - the domain's application route, which has no accounts, or else its catch-all.
//
// "postmaster" without a domain resolves to the NodePostmaster, to Settings.Postmaster, or else to the
// postmaster of NodePostmaster.FallbackDomain. Aliases may be nested. Targets that form a loop,
// are nested more than 10 levels deep, or no longer exist are skipped. A withdrawn account is
// skipped too, and its mail is not redirected.
//
// Resolve returns NotFound for an unknown address in a local domain, and Denied if the domain is
// not local. To keep a lagging node from rejecting mail, it first confirms that the local replica
// is up to date (see Confirm). If that fails, or if there are no domains at all, it returns
// Unavailable. It returns Limit if the address expands to more than MaxMembers accounts.
//
// Resolve ignores external targets and forwarding; see Expand.
func (s *Service) Resolve(ctx context.Context, to covey.Address) ([]Account, error) {
	x, err := s.Members(ctx, to)
	return x.accounts(to, err)
}

// accounts returns the accounts of an expansion, given its address and its error.
func (x Expansion) accounts(to covey.Address, err error) ([]Account, error) {
	if err == nil && len(x.Accounts) == 0 {
		err = covey.Errorf(covey.NotFound, "address %s has no mailbox", to)
	}
	return x.Accounts, err
}

// Known is like Resolve but uses only the local replica. It does not query the external source or
// call Confirm, so a NotFound or Denied result may be out of date.
func (s *Service) Known(to covey.Address) ([]Account, error) {
	x, err := s.expand(resolver{}, to)
	return x.accounts(to, err)
}

// Owners returns the accounts that may send from an address. These are the accounts that would
// receive its mail, minus those whose Policy forbids sending. Forwarding does not count, nor do
// lists and restricted aliases. An address that reaches more than 100 accounts has no owners, and
// neither has one in a pending domain.
//
// Unlike Resolve, Owners does not call Confirm, and
// does not fail if the external source returns ErrReplaced for an alias target.
func (s *Service) Owners(ctx context.Context, from covey.Address) ([]Account, error) {
	if (Hosting{s}).Pending(from.Domain) { // its aliases can lead to accounts that may send
		return nil, covey.Errorf(covey.NotFound, "%s has no owners: its domain has not been activated", from)
	}
	x, err := s.expand(resolver{mode: findOwners, refresh: func(addr covey.Address) error {
		err := s.refresh(ctx, addr)
		if errors.Is(err, ErrReplaced) { // treat it like any other source error
			return covey.Errorf(covey.Unavailable, "%v", err)
		}
		return err
	}}, from)
	if errors.Is(err, covey.Limit) {
		err = covey.Errorf(covey.NotFound, "%s has no owners: %v", from, err)
	}
	list, err := x.accounts(from, err)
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

// KnownOwner is like Owns, but uses only the local replica and ignores the account's Policy.
func (s *Service) KnownOwner(id covey.AccountID, from covey.Address) bool {
	x, _ := s.expand(resolver{mode: findOwners}, from) // an address that fails to expand has no owners
	return slices.ContainsFunc(x.Accounts, func(a Account) bool { return a.ID == id })
}

// ErrNoDomain is returned by Resolve while the directory has no domains, as on a new node or one
// that lost its disk. Such a node must defer mail instead of rejecting the recipient as unknown.
var ErrNoDomain = covey.Errorf(covey.Unavailable, "no domains are configured yet; add one with `covey domain add`")

// expand resolves an address with r, of which only refresh, mode, skipSendOnly and caller are set. It
// does not call Confirm.
func (s *Service) expand(r resolver, to covey.Address) (Expansion, error) {
	m, domains := s.state.view()
	if domains == 0 {
		return Expansion{}, ErrNoDomain
	}
	r.typedLocal = to.Local
	to = s.state.canonical(to)
	r.state, r.asked = s.state, to
	r.setLevel(m.level)
	if err := r.route(to, 0); err != nil {
		return Expansion{}, fmt.Errorf("resolve %s: %w", to, err)
	}
	switch {
	case len(r.found)+len(r.external) > 0:
		return Expansion{Accounts: r.found, External: r.external, Restricted: r.restricted, Waived: r.waived, LocalForward: r.localForward}, nil
	case r.skipped && (r.sourceErr == nil || !r.branched): // a source that is down can hide other targets
		// The send-only accounts still get bounces, and the mail that has already been accepted.
		x, err := s.expand(resolver{refresh: r.refresh, mode: r.mode, caller: r.caller}, to)
		x.SendOnly = true
		return x, err
	case r.sourceErr != nil:
		return Expansion{}, fmt.Errorf("resolve %s: %w", to, r.sourceErr)
	}
	return Expansion{}, covey.Errorf(covey.NotFound, "unknown address %s", to)
}

// A resolver expands one address to its destinations.
type resolver struct {
	state         *State
	mode          resolveMode
	asked         covey.Address
	typedLocal    string // the local part of asked, as the sender wrote it
	maxAccounts   int
	forwardSynced bool                      // aliases from the external source forward to their external targets
	proposed      Alias                     // if it has targets, overrides the stored entry for its address
	refresh       func(covey.Address) error // queries the external source; may be nil
	strict        bool                      // fail on an alias that is nested too deeply instead of skipping it
	skipSendOnly  bool                      // see skips
	caller        context.Context           // for memory.Demand; nil if nothing is left to reserve

	found      []Account
	external   []Forward
	restricted []covey.Address
	waived     []covey.Address
	sourceErr  error // first error from refresh; if set, the address must not be reported as unknown

	foundIDs      map[covey.AccountID]bool // index of found; allocated lazily
	seen          map[covey.Address]bool   // addresses already expanded; allocated lazily
	steps         int
	reached       int               // destinations, including repeated ones
	aliasExternal int               // external targets of aliases
	forwarders    []covey.AccountID // the accounts whose forwarding is being expanded
	localForward  bool              // an account forwards to a local address
	inRestricted  bool              // a restricted alias is being expanded
	branched      bool              // an alias or forwarding with several targets has been reached
	skipped       bool              // a send-only account has been left out
	via           covey.Address     // the alias or forwarding account that is being expanded, if any
	detail        string            // the +detail that was removed from typedLocal to find an account or alias
}

// setLevel selects the limits that all nodes of a cluster at the given level apply.
func (r *resolver) setLevel(level uint32) {
	r.maxAccounts = maxOwners
	r.forwardSynced = feature.Forwarding.On(level)
	if feature.ExtendedAliases.On(level) && r.mode != findOwners {
		r.maxAccounts = MaxMembers
	}
}

// route expands a recipient, falling back to the postmaster and the catch-all.
func (r *resolver) route(to covey.Address, depth int) error {
	defer r.setSkipping(r.exemptPostmaster(to))
	if to.Domain == "" && to.Local == postmaster {
		return r.barePostmaster()
	}
	if _, ok := r.state.domain(to.Domain); !ok {
		return covey.Errorf(covey.Denied, "domain %.64q is not local", to.Domain)
	}
	if hit, err := r.ownAddress(to, depth); hit || err != nil {
		return err
	}
	if primary, ok, err := r.primary(to); err != nil {
		return err
	} else if _, local := r.state.domain(primary.Domain); ok && local && depth < maxDepth {
		return r.route(primary, depth+1)
	}
	if base, _ := to.Base(); base.Local == postmaster {
		before := r.reached
		if err := r.postmaster(to.Domain, depth); err != nil || r.reached > before {
			return err
		}
	}
	if goesToApplication(r.state.routes.Load(), to) {
		return r.addApplication(to)
	}
	catchAll := covey.Address{Domain: to.Domain}
	sourceErr := r.querySource(catchAll)
	if hit, err := r.exact(catchAll, depth); hit || err != nil {
		return err
	}
	return sourceErr
}

// address is like ownAddress, but also follows a domain alias.
func (r *resolver) address(to covey.Address, depth int) (hit bool, err error) {
	if hit, err = r.ownAddress(to, depth); hit || err != nil || to.Local == "" || depth >= maxDepth {
		return hit, err
	}
	primary, ok, err := r.primary(to)
	if !ok || err != nil {
		return false, err
	}
	return r.address(primary, depth+1)
}

// ownAddress looks up an address, first as given and then without its +detail part. The hit result
// reports whether either form exists, even if it expands to no accounts.
func (r *resolver) ownAddress(to covey.Address, depth int) (hit bool, err error) {
	if to.Local == "" {
		return false, nil
	}
	to, sourceErr := speller{r.state}.refreshSpelling(to, r.querySource)
	if hit, err = r.exact(to, depth); hit || err != nil {
		return hit, cmp.Or(err, onlyReplaced(sourceErr))
	}
	if base, _ := to.Base(); base != to {
		base, err = speller{r.state}.refreshSpelling(base, r.querySource)
		sourceErr = cmp.Or(sourceErr, err)
		r.noteDetail()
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
	maxSteps := stepsPerAccount * r.maxAccounts
	if r.steps++; r.steps > maxSteps {
		return false, covey.Errorf(covey.Limit, "%w", covey.Boundf("the alias expands to more than %d addresses", maxSteps))
	}
	if err := r.reserveIfLarge(); err != nil {
		return false, err
	}
	e, a, err := r.lookup(to)
	switch {
	case err != nil || e.kind == kindNone:
		return false, err
	case e.kind == kindAccount:
		return true, r.account(e.account, depth)
	case r.mode == findOwners && a.options&(List|restricted) != 0:
		r.reached++ // so that a list of postmasters does not leave the right to the oldest account
		return true, nil
	case len(r.forwarders) > 0 && a.options&restricted != 0: // forwarding must not bypass the restriction
		return true, nil
	case r.seen[to]:
		return true, nil
	case depth >= maxDepth && r.strict:
		return true, covey.Errorf(covey.Limit, "%w", covey.Boundf("aliases are nested more than %d levels deep", maxDepth))
	case depth >= maxDepth:
		return true, nil
	}
	r.visit(to)
	return true, r.alias(to, a, depth)
}

func (r *resolver) lookup(to covey.Address) (entry, aliasData, error) {
	if len(r.proposed.Targets) > 0 && to == r.proposed.Address {
		return entry{kind: kindAlias}, aliasData{targets: r.proposed.Targets}, nil
	}
	return r.state.lookupAlias(to)
}

func (r *resolver) add(a Account) error {
	if a.Origin == Withdrawn {
		return nil
	}
	if r.reached++; r.has(a.ID) {
		return nil
	}
	if len(r.found) >= r.maxAccounts {
		return errTooManyAccounts(r.maxAccounts)
	}
	r.found = append(r.found, a)
	return r.reserveIfLarge()
}

// reserveIfLarge waits for the caller's memory reservation when the expansion becomes large.
func (r *resolver) reserveIfLarge() error {
	if r.caller == nil || len(r.found)+len(r.external)+len(r.seen) <= maxUnreserved {
		return nil
	}
	err := memory.Demand(r.caller)
	r.caller = nil
	return err
}

func errTooManyAccounts(limit int) error {
	return covey.Errorf(covey.Limit, "%w", covey.Boundf("the address expands to more than %d accounts", limit))
}

// namedPostmaster expands Settings.Postmaster, and reports whether that reaches anyone.
func (r *resolver) namedPostmaster(depth int) (found bool, err error) {
	to, ok, err := r.state.destination(r.state.postmasterReference())
	if !ok || to.IsZero() || (pendingRule{r.state}).followsMX(r.asked.Domain, to) {
		return false, err
	}
	before := r.reached
	_, err = r.address(to, depth)
	return r.reached > before, err
}

// postmaster finds the fallback account for a domain that has no postmaster address.
func (r *resolver) postmaster(domain string, depth int) error {
	if found, err := r.namedPostmaster(depth); found || err != nil {
		return err
	}
	a, err := r.state.oldestAccount(domain)
	if err != nil || a == nil {
		return err
	}
	return r.account(a.Account, depth)
}

// barePostmaster resolves "postmaster" without a domain.
func (r *resolver) barePostmaster() error {
	if found, err := r.nodePostmaster(); found || err != nil {
		return err
	}
	if found, err := r.namedPostmaster(0); found || err != nil {
		return err
	}
	name := postmasterStore{r.state}.postmasterDomain()
	if d, _ := r.state.domain(name); d.accounts > 0 {
		return r.route(covey.Address{Local: postmaster, Domain: name}, 0)
	}
	return nil
}
