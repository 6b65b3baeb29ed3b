package directory

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

// A reference that was written as an external address keeps standing for that address when its domain
// joins the cluster, and one to a pending domain is written as an external address.

// PendingFor reports whether an address is in a pending domain, and an account must therefore treat it
// as external. That excludes the account's own domain and its own addresses.
func (h Hosting) PendingFor(a Account, to covey.Address) bool {
	return pendingRule{h.Directory.state}.isPendingElsewhere(a.Address.Domain, to) && !h.Directory.KnownOwner(a.ID, to)
}

// isPendingElsewhere reports whether an address is in a pending domain other than own.
func (p pendingRule) isPendingElsewhere(own string, to covey.Address) bool {
	return p.isPending(to.Domain) && p.state.canonicalDomain(to.Domain) != own && to.Local != ""
}

// isExternal reports whether a reference stands for an address whose mail leaves the cluster, even though
// its domain is hosted here. The accounts of that domain must not affect it.
func (p pendingRule) isExternal(r reference) bool {
	return r.Kind == toAddress && p.isPendingElsewhere("", r.to)
}

// heldIn returns the edit for a list that belongs to an address in the given domain.
func (e listEdit) heldIn(domain string) listEdit {
	if e.state == nil || !feature.PendingDomains.On(e.state.meta.level) {
		return e
	}
	e.domain = domain
	for _, r := range e.old {
		if e.hasJoined(r) && !e.has(r.to) {
			e.kept[r.to.Key()] = []reference{r}
		}
	}
	return e
}

// hasJoined reports whether a reference stands for an address in another domain that is now local.
func (e listEdit) hasJoined(r reference) bool {
	return e.domain != "" && r.isPlainAddress() && r.to.Domain != e.domain && e.state.isLocal(r.to)
}

// keepsJoined reports whether the list has a reference with this address that hasJoined.
func (e listEdit) keepsJoined(to covey.Address) bool {
	return slices.ContainsFunc(e.kept[to.Key()], e.hasJoined)
}

// isPending reports whether an address is in a pending domain other than that of the list.
func (e listEdit) isPending(to covey.Address) bool {
	return e.domain != "" && pendingRule{e.state}.isPendingElsewhere(e.domain, to)
}

func (r reference) isPlainAddress() bool { return r.Kind == toAddress && r.to.Local != "" }

// PlainTargets returns the targets of an alias, or the forwarding addresses of an account, that stand
// for an address and not for an account or alias. Adding them required no access to their domain.
func (h Hosting) PlainTargets(holder covey.Address) (map[covey.Address]bool, error) {
	s := h.Directory.state
	holder = speller{s}.stored(holder)
	e, a, err := s.lookupAlias(holder)
	if err != nil {
		return nil, err
	}
	list := references(a.targets, a.bindings)
	if e.kind == kindAccount {
		c, err := s.credentials(holder)
		if c == nil || err != nil {
			return nil, err
		}
		list = c.forwardReferences()
	}
	plain := make(map[covey.Address]bool)
	for _, r := range list {
		if r.isPlainAddress() {
			plain[s.canonical(r.to)] = true
		}
	}
	return plain, nil
}

// BrokenTargets returns the alias targets and forwarding addresses in a removed domain that receive no
// mail, because they stood for its accounts or aliases. The name must be in the form that the domain had.
func (h Hosting) BrokenTargets(domain string) (broken []Dangling, _ error) {
	dir := h.Directory
	aliases, forwarders, err := h.referringTo(domain)
	if err != nil {
		return nil, err
	}
	add := func(d Dangling, targets []Target) {
		for _, d.Target = range targets {
			if d.Target.Missing && d.Target.Address.Domain == domain {
				broken = append(broken, d)
			}
		}
	}
	for _, id := range forwarders {
		c, err := dir.state.credentialsByID(id)
		if err != nil {
			return nil, err
		}
		if c == nil { // it has been removed
			continue
		}
		targets, err := dir.ForwardTargets(c)
		if err != nil {
			return nil, err
		}
		add(Dangling{Forwarder: c.Address}, targets)
	}
	for _, alias := range aliases {
		targets, err := dir.AliasTargets(alias)
		if err != nil && covey.KindOf(err) != covey.NotFound {
			return nil, err
		}
		add(Dangling{Alias: alias}, targets)
	}
	return broken, nil
}

// referringTo returns at least the aliases and accounts of other domains that have a target in a domain.
func (h Hosting) referringTo(domain string) (aliases []covey.Address, forwarders []covey.AccountID, _ error) {
	s := h.Directory.state
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, nil, err
	}
	rows, err := s.db.aliasRows(keyOfDomain(domain))
	if err != nil {
		return nil, nil, err
	}
	for _, r := range rows {
		aliases = append(aliases, r.alias)
	}
	forwarders, err = s.db.forwardersTo([]targetKey{keyOfDomain(domain)})
	return sortedAddresses(aliases), forwarders, err
}
