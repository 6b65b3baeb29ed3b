package directory

import (
	"cmp"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/wire"
)

// bindsReferences reports whether commands maintain bindings. Every replica reaches LevelOwners at the
// same log index, and only once all of them run a version that does this.
func (s *State) bindsReferences() bool { return feature.AccountReferences.On(s.meta.level) }

// A holderKind says where a reference is stored.
type holderKind uint8

const (
	inAlias      holderKind = iota // a local target must exist
	inForwarding                   // a local target may also be the postmaster or the catch-all
)

// bind returns the binding for an address as it is now.
func (s *State) bind(to covey.Address, holder holderKind) (Binding, error) {
	if to.Local == "" || !s.isLocal(to) {
		return Binding{Kind: toAddress}, nil
	}
	e, err := s.commandView().designate(to)
	switch base, _ := to.Base(); {
	case err != nil:
		return Binding{}, err
	case e.kind == kindAccount:
		return bindingOf(e.account), nil
	case e.kind == kindAlias && e.account.Origin == FromCovey:
		return Binding{Kind: toAlias}, nil
	case e.kind == kindAlias, holder == inForwarding && base.Key().Local == postmaster:
		return Binding{Kind: toAddress}, nil
	}
	catchAll, err := s.read(covey.Address{Domain: s.canonicalDomain(to.Domain)})
	switch {
	case hasApplication(s.routes.Load(), cmp.Or(aliasedDomain(catchAll.targets), to.Domain)):
	case holder == inAlias, catchAll.empty():
		return Binding{Kind: toNothing}, err
	}
	return Binding{Kind: toCatchAll}, err
}

// A listEdit binds the addresses that are written to an existing list of references.
type listEdit struct {
	state   *State
	holder  holderKind
	old     []reference                   // with their current addresses
	targets []Target                      // the states of the old references
	kept    map[covey.Address][]reference // those that keep their binding: Missing with a free address, or in a domain that has joined
	domain  string                        // of the alias or account that has the list; empty without heldIn
}

func (s *State) editList(old []reference, holder holderKind) (listEdit, error) {
	e := listEdit{state: s, holder: holder, kept: make(map[covey.Address][]reference)}
	for _, r := range old {
		t, err := s.commandView().inspect(r)
		if err != nil {
			return e, err
		}
		r.to, e.targets = t.Address, append(e.targets, t)
		if e.old = append(e.old, r); t.Missing && !t.Reassigned {
			e.kept[r.to.Key()] = append(e.kept[r.to.Key()], r)
		}
	}
	return e, nil
}

// has reports whether the list has a kept target with this address. Such a target can be saved
// again, so that a list stays editable after one of its members has been removed.
func (e listEdit) has(to covey.Address) bool { return e.kept[to.Key()] != nil }

// bind returns the references for a list of addresses. A missing target keeps its binding.
func (e listEdit) bind(addresses []covey.Address) (list []reference, err error) {
	for _, to := range addresses {
		if e.has(to) {
			list = append(list, e.kept[to.Key()]...)
			continue
		}
		if e.isPending(to) {
			list = append(list, reference{to, Binding{Kind: toAddress}})
			continue
		}
		b, err := e.state.bind(to, e.holder)
		if err != nil {
			return nil, err
		}
		list = append(list, reference{to, b})
	}
	return list, nil
}

// add returns the old references followed by the new ones. A removed account stays in the list even
// if the new owner of its address is added, because it may be revived at another address.
func (e listEdit) add(addresses []covey.Address) ([]reference, error) {
	added, err := e.bind(addresses)
	bindings := make(map[covey.Address]Binding, len(added))
	for _, r := range added {
		bindings[r.to.Key()] = r.Binding
	}
	list := slices.Concat(e.old, added)
	for i, r := range e.old {
		if b, ok := bindings[r.to.Key()]; ok && r.Kind != toAccount {
			list[i].Binding = b
		}
	}
	return uniqueReferences(list), err
}

// without returns the old references that remain when the given addresses are removed.
func (e listEdit) without(addresses []covey.Address) (list []reference) {
	remove := make(map[covey.Address]bool, len(addresses))
	for _, to := range addresses {
		remove[to.Key()] = true
	}
	previous := previousOwners(e.targets)
	for i, r := range e.old {
		if !remove[r.to.Key()] || slices.Contains(previous, e.targets[i]) {
			list = append(list, r)
		}
	}
	return list
}

// previousOwners returns the removed accounts that share their address with a target that exists or
// was added later. Removing the address removes only that other target.
func previousOwners(targets []Target) []Target {
	owners := make(map[covey.Address]Target, len(targets))
	for _, t := range targets {
		if old, ok := owners[t.Address.Key()]; !ok || old.Missing {
			owners[t.Address.Key()] = t
		}
	}
	return slices.DeleteFunc(slices.Clone(targets), func(t Target) bool { return !t.Removed || t.Account == owners[t.Address.Key()].Account })
}

func uniqueReferences(list []reference) []reference {
	seen := make(map[reference]bool, len(list))
	return slices.DeleteFunc(list, func(r reference) bool {
		r.to = r.to.Key()
		repeated := seen[r]
		seen[r] = true
		return repeated
	})
}

// bindReferences binds every reference that is unbound. SetLevel does the same on reaching LevelOwners.
type bindReferences struct{}

func (bindReferences) format() commandFormat { return commandFormat{version14, typeBindReferences} }

// changes lists no accounts, because rewriteForwarding saves those that it changes.
func (bindReferences) changes() dumpChange { return dumpChange{} }

func (bindReferences) encode(b []byte) []byte { return b }

func readBindReferences(*wire.Reader) bindReferences { return bindReferences{} }

func (bindReferences) apply(s *State) (any, error) {
	inAliases := func(a Alias, r reference) (reference, error) {
		if r.Kind == unbound && r.to.Local != "" && !s.isLocal(r.to) && !a.Forwards() { // its domain was removed
			return reference{r.to, Binding{Kind: toNothing}}, nil
		}
		return s.bindOld(r, inAlias)
	}
	elsewhere := func(r reference) (reference, error) { return s.bindOld(r, inForwarding) }
	if err := s.rewriteAliases(inAliases, "binding = 0"); err != nil {
		return nil, err
	}
	for _, rows := range []string{ownForwardingRows, retainedForwarderRows} {
		ids, err := s.db.forwarders(rows)
		if err != nil {
			return nil, err
		}
		if err := s.rewriteForwarders(elsewhere, ids, ""); err != nil {
			return nil, err
		}
	}
	return nil, s.rewritePostmaster(elsewhere)
}

// bindOld binds a reference that an earlier version wrote. If its address does not exist, it stands
// for the removed account that last had the address, if that can still be revived.
func (s *State) bindOld(r reference, holder holderKind) (_ reference, err error) {
	if r.Kind != unbound {
		return r, nil
	}
	if r.Binding, err = s.bind(r.to, holder); err != nil || r.Kind != toNothing && r.Kind != toCatchAll {
		return r, err
	}
	err = s.commandView().eachForm(r.to, func(form covey.Address) (bool, error) {
		list, err := s.db.retained("WHERE domain = ?||'' AND local = ?||'' ORDER BY time DESC, account DESC LIMIT 1", form.Domain, form.Local)
		if len(list) > 0 {
			r.Binding = bindingOf(list[0].Account())
		}
		return len(list) > 0, err
	})
	return r, err
}

// releaseAddress must be called before an account gives up its address. References that reach the
// account only through that address are bound to it. Those that stood for an earlier alias there end,
// or they would pass to the next alias with the address. Plain addresses in a customer's domain stay as
// they are: its admin must not be able to redirect or lock the aliases and forwards of other customers.
func (s *State) releaseAddress(a Account) error {
	d, _ := s.domain(a.Address.Domain)
	customer := d.isCustomer() || d.options[option.Activated].Text != ""
	return s.rewriteNaming(a.Address, func(r reference) (reference, error) {
		if r.Kind == toAccount || r.Kind == toNothing || customer && r.Kind == toAddress || (pendingRule{s}).isExternal(r) {
			return r, nil
		}
		switch e, err := s.commandView().designate(r.to); {
		case err != nil || e.account.ID != a.ID:
			return r, err
		case r.anyOwner():
			return reference{r.to, bindingOf(a)}, nil
		}
		return reference{r.to, Binding{Kind: toNothing}}, nil
	})
}

// releasePersonalAlias must be called before an alias for a single account is removed. Such an alias,
// like the one that a rename leaves, is an address of that person. References to it end, or they would
// pass to the next alias with the address.
func (s *State) releasePersonalAlias(addr covey.Address) error {
	v := s.commandView()
	return s.rewriteNaming(addr, func(r reference) (reference, error) {
		if r.Kind != toAlias {
			return r, nil
		}
		err := v.eachForm(r.to, func(form covey.Address) (bool, error) {
			if form == addr {
				r.Binding = Binding{Kind: toNothing}
			}
			e, _, err := v.entry(form)
			return e.kind != kindNone, err
		})
		return r, err
	})
}

// releaseDomain ends the references to the aliases and the catch-all of a domain that is being removed,
// because its next owner may be another customer.
func (s *State) releaseDomain(name string) error {
	if !s.bindsReferences() {
		return nil
	}
	if err := (postmasterStore{s}).release(name); err != nil {
		return err
	}
	end := func(r reference) (reference, error) {
		if r.to.Domain == name && (r.Kind == toAlias || r.Kind == toCatchAll) {
			r.Binding = Binding{Kind: toNothing}
		}
		return r, nil
	}
	return s.rewriteIndexed(end, []targetKey{keyOfDomain(name)}, "target_domain = ?1||''", name)
}

// SavedAt returns an account from a backup that was made at the given time, prepared for RestoreAccount.
// If the backup has no bindings, the account's forwarding then skips accounts that were created later.
func (s *Service) SavedAt(a DumpedAccount, saved time.Time) (DumpedAccount, error) {
	list, err := rewrite(func(r reference) (reference, error) {
		e, err := s.state.readerView().designate(r.to)
		if r.Kind == unbound && e.kind == kindAccount && e.account.Origin == FromCovey && e.account.Created.After(saved) {
			r.Binding = Binding{Kind: toNothing}
		}
		return r, err
	}).applyTo(a.credentials().ownForwardReferences())
	if list != nil && feature.AccountReferences.On(s.Level()) {
		a.setForwardBindings(list)
	}
	return a, err
}

// inheritAlias must be called after an account has replaced an alias of its own. References to that
// alias are bound to the account.
func (s *State) inheritAlias(a Account) error {
	return s.rewriteNaming(a.Address, func(r reference) (reference, error) {
		e, err := s.commandView().designate(r.to)
		if r.Kind == toAlias && e.account.ID == a.ID {
			r.Binding = bindingOf(a)
		}
		return r, err
	})
}

// followAccount gives an account's address to the alias targets and the postmaster setting that are
// bound to it and no longer name it. Forwarding is left as it is, because a longer address might not
// fit; its binding is enough to find the account.
func (s *State) followAccount(a Account) error {
	if !s.bindsReferences() {
		return nil
	}
	follow := func(r reference) (reference, error) {
		if r.Binding != bindingOf(a) {
			return r, nil
		}
		e, err := s.commandView().designate(r.to)
		if e.account.ID != a.ID {
			r.to = a.Address
		}
		return r, err
	}
	if err := s.rewriteAliases(inAnyAlias(follow), "binding = 1 AND account = ?+0", int64(a.ID)); err != nil {
		return err
	}
	return s.rewritePostmaster(follow)
}
