package directory

import (
	"cmp"
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// The targets of aliases, forwarding addresses and Settings.Postmaster are references. An address is
// not a person: it can be given to someone else. From LevelOwners on, each reference is therefore
// stored with a Binding, which records what the address stood for when it was written. A reference to
// an account follows a rename, is skipped while the account is removed, and works again if the
// account is revived or restored. References from an external source have no binding.

// A Binding says what a reference stands for. Backups store the JSON encoding.
type Binding struct {
	Kind    bindingKind     `json:"kind"`
	Account covey.AccountID `json:"account,omitempty"`
	Created int64           `json:"created,omitempty"` // Unix time; an ID alone may repeat after a restore
}

// A bindingKind is the kind of a Binding. The values are persisted.
type bindingKind uint8

const (
	unbound    bindingKind = iota // like toAddress, until BindReferences
	toAccount                     // one account, whatever its address
	toAlias                       // an alias with this address, but never an account
	toCatchAll                    // the domain's catch-all or application, as long as the address does not exist
	toAddress                     // the current owner: for external addresses, postmaster, and aliases of an external source
	toNothing                     // what the address stood for is gone
)

func bindingOf(a Account) Binding { return Binding{toAccount, a.ID, a.Created.Unix()} }

// anyOwner reports whether the reference stands for whatever has its address.
func (b Binding) anyOwner() bool { return b.Kind == unbound || b.Kind == toAddress }

func appendBinding(b []byte, v Binding) []byte {
	return wire.AppendInt(wire.AppendUint(append(b, byte(v.Kind)), uint64(v.Account)), v.Created)
}

func readBinding(r *wire.Reader) Binding {
	b := Binding{bindingKind(r.Byte()), covey.AccountID(r.Uint()), r.Int()}
	if b.Kind > toNothing {
		r.Fail("invalid binding")
	}
	return b
}

// A reference is an address and its binding.
type reference struct {
	to covey.Address
	Binding
}

// references pairs addresses with their bindings. Addresses without one are unbound.
func references(to []covey.Address, bindings []Binding) []reference {
	list := make([]reference, len(to))
	for i := range to {
		list[i] = referenceAt(to, bindings, i)
	}
	return list
}

func referenceAt(to []covey.Address, bindings []Binding, i int) reference {
	if len(bindings) != len(to) {
		return reference{to: to[i]}
	}
	return reference{to[i], bindings[i]}
}

// split is the inverse of references.
func split(list []reference) (to []covey.Address, bindings []Binding) {
	for _, r := range list {
		to, bindings = append(to, r.to), append(bindings, r.Binding)
	}
	return to, bindings
}

// A Target is the current state of an alias target or a forwarding address.
type Target struct {
	Address covey.Address
	Account covey.AccountID // the account that it stands for, or 0

	Missing bool // it receives no mail, because what it stands for is gone
	Removed bool // it is Missing, but stands for an account that can be revived

	// Reassigned is set for a Missing target whose address now stands for something else. It must not
	// be offered for editing, because saving the address would add its new owner.
	Reassigned bool
}

// A view looks up what references stand for. Readers use the caches and accept any spelling; commands,
// which hold mu, use the database.
type view struct {
	state    *State
	entry    func(covey.Address) (entry, []covey.Address, error)
	identify func(covey.AccountID) (a *Account, retained bool, err error)
}

func (s *State) readerView() view {
	return view{s, speller{s}.lookupAnySpelling, func(id covey.AccountID) (*Account, bool, error) {
		if a := s.findID(id); a != nil {
			return a, false, nil
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if err := s.checkOpen(); err != nil {
			return nil, false, err
		}
		return s.identify(id)
	}}
}

func (s *State) commandView() view {
	return view{s, func(addr covey.Address) (entry, []covey.Address, error) {
		r, err := s.read(addr)
		return r.entry(), r.targets, err
	}, s.identify}
}

// designate returns the account or alias that an address names, also with a +detail or in a domain
// alias. It does not fall back to the postmaster or the catch-all.
func (v view) designate(addr covey.Address) (found entry, err error) {
	err = v.eachForm(addr, func(form covey.Address) (bool, error) {
		var err error
		found, _, err = v.entry(form)
		return found.kind != kindNone, err
	})
	return found, err
}

// eachForm calls f with the addresses that addr may stand for, in the order in which a resolver
// tries them, until f returns true or an error.
func (v view) eachForm(addr covey.Address, f func(covey.Address) (bool, error)) error {
	addr = v.state.canonical(addr)
	for depth := 0; addr.Local != "" && addr.Domain != "" && depth < maxDepth; depth++ {
		if done, err := f(addr); done || err != nil {
			return err
		}
		if base, _ := addr.Base(); base != addr {
			if done, err := f(base); done || err != nil {
				return err
			}
		}
		_, catchAll, err := v.entry(covey.Address{Domain: addr.Domain})
		if err != nil {
			return err
		}
		addr.Domain = aliasedDomain(catchAll)
	}
	return nil
}

func (s *State) isLocal(addr covey.Address) bool {
	_, ok := s.domain(s.canonicalDomain(addr.Domain))
	return ok
}

// inspect returns the current state of a reference.
func (v view) inspect(r reference) (Target, error) {
	t, local := Target{Address: r.to}, v.state.isLocal(r.to)
	if r.anyOwner() && (!local || r.to.Local == "") || (pendingRule{v.state}).isExternal(r) {
		return t, nil
	}
	e, err := v.designate(r.to)
	switch {
	case err != nil:
		return t, err
	case r.anyOwner():
		t.Account, t.Missing = e.account.ID, e.kind == kindNone
		return t, nil
	case r.Kind == toAccount && r.Binding == bindingOf(e.account):
		t.Account = r.Account
		return t, nil
	case r.Kind == toAccount:
		return v.inspectAccount(r)
	case r.Kind == toAlias && e.kind == kindAlias, r.Kind == toCatchAll && e.kind == kindNone && local:
		return t, nil
	}
	t.Missing, t.Reassigned = true, e.kind != kindNone || !local
	return t, nil
}

// inspectAccount is inspect for a reference to an account that does not have the reference's address.
func (v view) inspectAccount(r reference) (Target, error) {
	t := Target{Address: r.to, Account: r.Account, Missing: true}
	a, retained, err := v.identify(r.Account)
	if err != nil {
		return t, err
	}
	if a != nil && r.Binding == bindingOf(*a) {
		if !retained {
			return Target{Address: a.Address, Account: a.ID}, nil
		}
		t.Address, t.Removed = a.Address, true
		err := v.eachForm(r.to, func(form covey.Address) (bool, error) {
			if form == a.Address { // it was not renamed
				t.Address = r.to
			}
			return form == a.Address, nil
		})
		if err != nil {
			return t, err
		}
	}
	e, err := v.designate(t.Address)
	t.Reassigned = e.kind != kindNone || !v.state.isLocal(t.Address)
	return t, err
}

func (v view) inspectAll(list []reference) ([]Target, error) {
	targets := make([]Target, len(list))
	for i, r := range list {
		var err error
		if targets[i], err = v.inspect(r); err != nil {
			return nil, err
		}
	}
	return targets, nil
}

// destination returns the address to which a reference leads now. It returns false if what the
// reference stands for is gone.
func (s *State) destination(r reference) (covey.Address, bool, error) {
	if r.anyOwner() {
		return r.to, true, nil
	}
	t, err := s.readerView().inspect(r)
	return t.Address, err == nil && !t.Missing, err
}

// AliasTargets returns the current state of an alias's targets, or NotFound if there is no such alias.
// Two targets have the same address only if one is Missing, or if they stand for the same account.
func (s *Service) AliasTargets(addr covey.Address) ([]Target, error) {
	_, a, err := s.state.lookupAlias(speller{s.state}.stored(addr))
	if err != nil {
		return nil, err
	}
	if a.targets == nil {
		return nil, errNoSuchAlias(addr)
	}
	targets, err := s.state.readerView().inspectAll(references(a.targets, a.bindings))
	for i, t := range targets {
		if !s.state.isLocal(t.Address) && !(Alias{Options: a.options, Origin: a.origin}).Forwards() {
			targets[i].Missing = true
		}
		if referenceAt(a.targets, a.bindings, i).Kind == toCatchAll && !hasApplication(s.state.routes.Load(), cmp.Or(s.AliasOf(t.Address.Domain), t.Address.Domain)) {
			targets[i].Missing = true
		}
	}
	return targets, err
}

// ForwardTargets returns the current state of the addresses in c.Forwarding.
func (s *Service) ForwardTargets(c *Credentials) ([]Target, error) {
	return s.inspectForwarding(c.forwardReferences())
}

// inspectForwarding is like inspectAll, for references that may fall back to the postmaster or the
// catch-all, as mail from a sender does.
func (s *Service) inspectForwarding(list []reference) ([]Target, error) {
	targets, err := s.state.readerView().inspectAll(list)
	for i, t := range targets {
		if list[i].anyOwner() && t.Missing || list[i].Kind == toCatchAll && !t.Missing {
			_, err := s.expand(resolver{}, t.Address)
			targets[i].Missing = covey.KindOf(err) == covey.NotFound
		}
	}
	return targets, err
}

// Editable returns the addresses with which a list of targets can be saved again, without changing
// who receives its mail.
func Editable(targets []Target) []covey.Address {
	var list []covey.Address
	for _, t := range targets {
		if !t.Reassigned {
			list = append(list, t.Address)
		}
	}
	return uniqueTargets(list)
}

// BindReferences binds the references that were loaded from a dump of an earlier version. It must
// follow the last call to Load. Below LevelOwners it does nothing, because reaching that level binds
// all references.
func (s *Service) BindReferences(ctx context.Context) error {
	if !feature.AccountReferences.On(s.Level()) {
		return nil
	}
	return s.submit(ctx, bindReferences{})
}
