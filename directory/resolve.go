package directory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// Limits on what one address may lead to.
const (
	maxDepth    = 10  // aliases behind aliases
	maxAccounts = 100 // behind one address
	maxSteps    = 1000
)

// postmaster is the local part that every domain must take mail for (RFC 5321
// section 4.5.1).
const postmaster = "postmaster"

// Resolve returns the accounts that mail for an address goes to, each once.
//
// The address itself comes first, as an account or an alias; then the part before
// a plus sign; then postmaster, if it is that: the one of the settings, or else
// the domain's oldest account; then the domain's catch-all. "postmaster" without a
// domain is that of the settings, or of the first domain in order that has accounts.
// An alias may lead to aliases; what leads in a circle, is deeper than 10 levels,
// or does not exist any more is passed over. So is an account that was withdrawn, and
// nobody gets mail in its place.
//
// NotFound: the domain is local and nobody is there. Denied: the domain is not
// local. Both are said only after Confirm, so that a node that is behind refuses
// nobody for good; until then, and while there is no domain at all, it is
// Unavailable. Limit: the address leads to more than 100 accounts.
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

// Known is Resolve on this copy as it is: it asks nobody, not Outside either, and waits for
// nothing. That nobody is there, or that a domain is not local, may be wrong then.
func (s *Service) Known(to covey.Address) ([]Account, error) { return s.resolveWith(nil, to) }

// Owners returns the accounts that may send as an address: those that mail for it would reach. Unlike Resolve it
// does not wait for a member of a list of whom Outside says ErrReplaced, and it asks for no confirmation.
// Accounts whose Policy forbids sending are left out.
func (s *Service) Owners(ctx context.Context, from covey.Address) ([]Account, error) {
	list, err := s.resolveWith(func(addr covey.Address) error {
		err := s.ask(ctx, addr)
		if errors.Is(err, ErrReplaced) { // a doubt like any other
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

// ErrNoDomain is Resolve's error while there is no domain at all, as on a node that
// is new or lost its disk: it may not tell anyone that a user does not exist.
var ErrNoDomain = covey.Errorf(covey.Unavailable, "the directory has no domain yet: covey domain add")

// resolve is Resolve on this copy as it is, once Outside was asked.
func (s *Service) resolve(ctx context.Context, to covey.Address) ([]Account, error) {
	if s.outside == nil {
		return s.resolveWith(nil, to)
	}
	return s.resolveWith(func(addr covey.Address) error { return s.ask(ctx, addr) }, to)
}

// resolveWith is resolve with what asks Outside; nil: nobody is asked.
func (s *Service) resolveWith(ask func(covey.Address) error, to covey.Address) ([]Account, error) {
	m, domains := s.state.view()
	if domains == 0 {
		return nil, ErrNoDomain
	}
	to = s.state.spelled(to)
	w := walk{state: s.state, settings: m.postmaster, ask: ask}
	if err := w.start(to); err != nil {
		return nil, fmt.Errorf("resolve %s: %w", to, err)
	}
	switch {
	case len(w.found) > 0:
		return w.found, nil
	case w.doubt != nil:
		return nil, fmt.Errorf("resolve %s: %w", to, w.doubt)
	}
	return nil, covey.Errorf(covey.NotFound, "there is no %s", to)
}

// A walk follows one address to accounts.
type walk struct {
	state    *State
	settings covey.Address // postmaster of the settings
	found    []Account
	seen     map[covey.Address]bool // aliases expanded; nil until there is one
	steps    int
	as       Alias                     // taken to be there, whatever is; zero: none
	ask      func(covey.Address) error // Service.ask; nil: there is no Outside
	doubt    error                     // the first of ask: nobody may be told then that there is no such user
	strict   bool                      // an alias that is too deep is an error, and not passed over
}

func (w *walk) start(to covey.Address) error {
	if to.Domain == "" && to.Local == postmaster {
		return w.barePostmaster()
	}
	if _, ok := w.state.domain(to.Domain); !ok {
		return covey.Errorf(covey.Denied, "domain %.64q is not local", to.Domain)
	}
	if hit, err := w.address(to, 0); hit || err != nil {
		return err
	}
	if base, _ := to.Base(); base.Local == postmaster {
		if err := w.postmaster(to.Domain); err != nil || len(w.found) > 0 {
			return err
		}
	}
	catchAll := covey.Address{Domain: to.Domain}
	doubt := w.bring(catchAll)
	if hit, err := w.exact(catchAll, 0); hit || err != nil {
		return err
	}
	return doubt
}

// address tries an address and then the part before a plus sign. hit says that
// one of them is there, even if it leads nowhere.
func (w *walk) address(to covey.Address, depth int) (hit bool, err error) {
	if to.Local == "" {
		return false, nil
	}
	doubt := w.bring(to)
	if hit, err = w.exact(to, depth); hit || err != nil {
		return hit, cmp.Or(err, replaced(doubt))
	}
	if base, _ := to.Base(); base != to {
		if err := w.bring(base); doubt == nil {
			doubt = err
		}
		if hit, err = w.exact(base, depth); hit || err != nil {
			return hit, cmp.Or(err, replaced(doubt))
		}
	}
	return false, doubt
}

// replaced returns an error of Outside that counts for an account that is here: others of a list must not
// get mail that this one would miss.
func replaced(err error) error {
	if errors.Is(err, ErrReplaced) {
		return err
	}
	return nil
}

// bring has Outside bring what it knows of an address. If it cannot, what is known here
// holds; of an address that is not, nothing can be told but the error.
func (w *walk) bring(addr covey.Address) error {
	if w.ask == nil {
		return nil
	}
	err := w.ask(addr)
	if w.doubt == nil {
		w.doubt = err
	}
	return err
}

// exact tries one address as it is.
func (w *walk) exact(to covey.Address, depth int) (hit bool, err error) {
	if w.steps++; w.steps > maxSteps {
		return false, covey.Errorf(covey.Limit, "%w", covey.Boundf("aliases lead to more than %d addresses", maxSteps))
	}
	e, targets, err := w.lookup(to)
	switch {
	case err != nil || e.kind == nothing:
		return false, err
	case e.kind == anAccount:
		return true, w.add(e.account)
	case w.seen[to]:
		return true, nil
	case depth >= maxDepth && w.strict:
		return true, covey.Errorf(covey.Limit, "%w", covey.Boundf("more than %d aliases, one leading to the next", maxDepth))
	case depth >= maxDepth:
		return true, nil
	}
	if w.seen == nil {
		w.seen = make(map[covey.Address]bool)
	}
	w.seen[to] = true
	for _, t := range targets {
		if _, err := w.address(w.state.spelled(t), depth+1); err != nil {
			return true, err
		}
	}
	return true, nil
}

func (w *walk) lookup(to covey.Address) (entry, []covey.Address, error) {
	if len(w.as.Targets) > 0 && to == w.as.Address {
		return entry{kind: anAlias}, w.as.Targets, nil
	}
	return w.state.lookup(to)
}

func (w *walk) add(a Account) error {
	if a.Origin == Withdrawn || slices.ContainsFunc(w.found, func(b Account) bool { return b.ID == a.ID }) {
		return nil
	}
	if len(w.found) >= maxAccounts {
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("the address leads to more than %d accounts", maxAccounts))
	}
	w.found = append(w.found, a)
	return nil
}

// postmaster finds the account that gets mail for the postmaster of a domain that has none.
func (w *walk) postmaster(domain string) error {
	if !w.settings.IsZero() {
		if hit, err := w.address(w.settings, 0); err != nil || hit && len(w.found) > 0 {
			return err
		}
	}
	a, err := w.state.first(domain)
	if err != nil || a == nil {
		return err
	}
	return w.add(a.Account)
}

// barePostmaster finds the postmaster of the host.
func (w *walk) barePostmaster() error {
	if !w.settings.IsZero() {
		if _, err := w.address(w.settings, 0); err != nil || len(w.found) > 0 {
			return err
		}
	}
	for _, name := range w.state.domainNames() {
		if d, ok := w.state.domain(name); ok && d.accounts > 0 {
			return w.start(covey.Address{Local: postmaster, Domain: name})
		}
	}
	return nil
}
