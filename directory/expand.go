package directory

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
)

// An Expansion lists the destinations of the mail for an address.
type Expansion struct {
	// Accounts has no duplicates. It includes accounts that forward to an external address without
	// keeping a copy, because they still get the mail that is not forwarded.
	Accounts []Account

	External []Forward // no address appears twice for the same account or for aliases

	// Restricted lists the aliases to which the sender must be allowed to post; see CheckAuthor. An
	// alias with MembersOnly that is reached through another restricted alias is in Waived instead.
	// Named senders are never waived, because the members of an alias are members of the outer one too.
	Restricted []covey.Address
	Waived     []covey.Address

	LocalForward bool // one of the accounts on the way forwards to a local address

	// SendOnly is true if the address has only send-only accounts, so that it accepts only bounces.
	// Otherwise such accounts are left out, unless they are reached through a postmaster's address.
	SendOnly bool
}

// A Forward is an external destination, or an address of an application.
type Forward struct {
	To      covey.Address
	Via     covey.Address   // the account or alias that forwards; for a catch-all, the original recipient
	Account covey.AccountID // 0 for an alias
	NoCopy  bool            // the account keeps only the mail that is not forwarded

	// ChosenBy is the account whose user set up the forwarding, or 0 if an administrator did.
	ChosenBy covey.AccountID

	// Application means that To is in a local domain, and follows its application route. Account is then 0,
	// and Via is the same as To if the sender addressed it.
	Application bool
}

// A resolveMode says which destinations a resolver looks for.
type resolveMode uint8

const (
	findMembers      resolveMode = iota // the targets of aliases
	findDestinations                    // also the addresses that accounts forward to
	findOwners                          // the accounts that may send as the address
	findAuthors                         // like findMembers, but with the send-only accounts
)

// Expand is like Resolve, but also returns external targets and follows the accounts' forwarding.
// On success there is at least one account or external address.
func (s *Service) Expand(ctx context.Context, to covey.Address) (Expansion, error) {
	return s.expandConfirmed(ctx, to, findDestinations)
}

func (s *Service) expandConfirmed(ctx context.Context, to covey.Address, mode resolveMode) (Expansion, error) {
	r := resolver{refresh: s.refresher(ctx), mode: mode, caller: ctx, skipSendOnly: mode != findAuthors}
	x, err := s.expand(r, to)
	_, unverified := x.Unverified() // it may be an account that this node does not know yet
	unknown := unverified || errors.Is(err, covey.NotFound) || errors.Is(err, covey.Denied)
	if !unknown || s.isFresh() {
		return x, err
	}
	if err := s.Confirm(ctx); err != nil {
		return Expansion{}, err
	}
	return s.expand(r, to)
}

// Members is like Expand, but does not follow the accounts' forwarding.
func (s *Service) Members(ctx context.Context, alias covey.Address) (Expansion, error) {
	return s.expandConfirmed(ctx, alias, findMembers)
}

// refresher returns the function that queries the external source, or nil if there is none.
func (s *Service) refresher(ctx context.Context) func(covey.Address) error {
	if s.external == nil {
		return nil
	}
	return func(addr covey.Address) error { return s.refresh(ctx, addr) }
}

// ExternalForwards returns the external addresses that an account forwards to.
func (s *Service) ExternalForwards(id covey.AccountID) (list []Forward, err error) {
	a, err := s.state.byID(id)
	if err != nil || a == nil {
		return nil, err
	}
	f, err := s.state.forwarding(*a)
	for _, to := range f.To {
		if !(Hosting{s}).Delivers(to.Domain) {
			list = append(list, Forward{To: to, Via: a.Address, Account: id, NoCopy: !f.KeepCopy, ChosenBy: f.chosenBy(id)})
		}
	}
	return list, err
}

// account expands an account. The account gets the message itself if it keeps a copy, if its
// forwarding leads back to it, or if none of its targets exists any longer.
func (r *resolver) account(a Account, depth int) error {
	if skip, err := r.skips(a); skip || err != nil {
		return err
	}
	if r.mode != findDestinations || a.Origin == Withdrawn {
		return r.add(a)
	}
	f, err := r.state.forwarding(a)
	if err != nil {
		return err
	}
	if len(f.To) == 0 || depth >= maxDepth || slices.Contains(r.forwarders, a.ID) {
		return r.addCopy(a)
	}
	if !r.visit(a.Address) {
		r.reached++
		return nil
	}
	r.forwarders = append(r.forwarders, a.ID)
	defer func() { r.forwarders = r.forwarders[:len(r.forwarders)-1] }()
	onlyPath := !r.branched
	r.branched = r.branched || len(f.To) > 1
	before, external := r.reached, false
	for _, to := range f.To {
		_, local := r.state.domain(r.state.canonicalDomain(to.Domain))
		if local && !(pendingRule{r.state}).followsMX(a.Address.Domain, to) {
			r.localForward = true
			r.via = a.Address
			if err := r.route(r.state.canonical(to), depth+1); err != nil {
				return err
			}
			continue
		}
		external = true
		r.reached++
		r.external = append(r.external, Forward{To: to, Via: a.Address, Account: a.ID, NoCopy: !f.KeepCopy && !r.has(a.ID), ChosenBy: f.chosenBy(a.ID)})
	}
	if onlyPath && f.SetBy == SetByUser { // otherwise the sender may have addressed the same aliases through a list
		r.attributeAliases(a.ID)
	}
	if f.KeepCopy || external || r.reached == before {
		return r.add(a)
	}
	return nil
}

// attributeAliases records that a user's forwarding has led to the external targets of aliases.
func (r *resolver) attributeAliases(id covey.AccountID) {
	for i := range r.external {
		if r.external[i].Account == 0 {
			r.external[i].ChosenBy = id
		}
	}
}

// addCopy adds an account that gets the message even if it forwards without keeping a copy.
func (r *resolver) addCopy(a Account) error {
	if r.seen[a.Address] {
		for i := range r.external {
			if r.external[i].Account == a.ID {
				r.external[i].NoCopy = false
			}
		}
	}
	return r.add(a)
}

// alias expands the targets of an alias that has not been visited yet.
func (r *resolver) alias(addr covey.Address, a aliasData, depth int) error {
	switch {
	case a.options&restricted == 0:
	case !r.inRestricted:
		r.restricted, r.inRestricted = append(r.restricted, addr), true
		defer func() { r.inRestricted = false }()
	case a.options&NamedSenders != 0:
		r.restricted = append(r.restricted, addr)
	default:
		r.waived = append(r.waived, addr)
	}
	via := addr
	if via.Local == "" {
		via.Local = r.asked.Local
	}
	r.branched = r.branched || len(a.targets) > 1
	for i := range a.targets {
		t, ok, err := r.state.destination(referenceAt(a.targets, a.bindings, i))
		if err != nil {
			return err
		} else if !ok {
			continue
		}
		key := r.state.canonical(t)
		switch _, local := r.state.domain(key.Domain); {
		case isEveryone(addr, key) && a.origin == FromCovey:
			r.branched = true
			err = r.everyone(addr.Domain, a.except, depth+1)
		case pendingRule{r.state}.followsMX(addr.Domain, key): // even if it was stored as a local target
			err = r.addExternal(Forward{To: t, Via: via})
		case local:
			r.via = via
			err = r.aliasTarget(key, depth+1)
		case a.options&hasExternal != 0 || a.origin == FromOutside && r.forwardSynced || addr == r.proposed.Address:
			err = r.addExternal(Forward{To: t, Via: via})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addExternal adds an external target of an alias.
func (r *resolver) addExternal(f Forward) error {
	if err := r.reserveIfLarge(); err != nil {
		return err
	}
	if r.reached++; !r.visit(f.To.Key()) {
		return nil
	}
	if r.aliasExternal++; r.aliasExternal > MaxExternal {
		return covey.Errorf(covey.Limit, "%w", covey.Boundf("the address expands to more than %d external addresses", MaxExternal))
	}
	r.external = append(r.external, f)
	return nil
}

// visit marks an address as expanded, and reports whether this is the first time.
func (r *resolver) visit(addr covey.Address) bool {
	if r.seen[addr] {
		return false
	}
	if r.seen == nil {
		r.seen = make(map[covey.Address]bool)
	}
	r.seen[addr] = true
	return true
}

// has reports whether an account has been found.
func (r *resolver) has(id covey.AccountID) bool {
	if len(r.found) <= maxOwners {
		return slices.ContainsFunc(r.found, func(a Account) bool { return a.ID == id })
	}
	if r.foundIDs == nil {
		r.foundIDs = make(map[covey.AccountID]bool)
	}
	for _, a := range r.found[len(r.foundIDs):] {
		r.foundIDs[a.ID] = true
	}
	return r.foundIDs[id]
}

// primary returns the address that an address in a domain alias stands for.
func (r *resolver) primary(to covey.Address) (addr covey.Address, ok bool, err error) {
	_, catchAll, err := r.state.lookupAlias(covey.Address{Domain: to.Domain})
	domain := aliasedDomain(catchAll.targets)
	return covey.Address{Local: to.Local, Domain: domain}, domain != "", err
}
