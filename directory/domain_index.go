package directory

import (
	"slices"
	"strings"
)

// A DomainIndex reads the local domains at a cost that does not depend on their number. Its methods
// do not block.
type DomainIndex struct{ Directory *Service }

// Lookup returns a local domain, given in any case and in either IDN form.
func (x DomainIndex) Lookup(name string) (Domain, bool) {
	s := x.Directory.state
	name = s.canonicalDomain(strings.ToLower(name))
	d, ok := s.domain(name)
	if !ok {
		return Domain{}, false
	}
	return d.describe(name), true
}

// Names returns the sorted names of all local domains. The slice is shared and must not be modified.
func (x DomainIndex) Names() []string { return x.Directory.state.domainNames() }

// Version returns a number that increases whenever Service.Accounts, Service.Info or Rooms changes for a
// domain, and sometimes without a change. It is 0 for an unknown domain, and has no meaning in another
// process. A cache must read it before the data.
func (x DomainIndex) Version(name string) uint64 {
	s := x.Directory.state
	d, _ := s.domain(s.canonicalDomain(strings.ToLower(name)))
	return d.version
}

// Totals returns the number of local domains, and of the accounts and aliases in them.
func (x DomainIndex) Totals() (domains, accounts, aliases int) {
	s := x.Directory.state
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return len(s.domains), int(s.summary.accounts), int(s.summary.aliases)
}

// RequiringTwoFactor returns the sorted names of the domains that require two-factor authentication.
// Below LevelDomainSettings it reads all domains.
func (x DomainIndex) RequiringTwoFactor() (names []string) {
	s := x.Directory.state
	s.viewMu.Lock()
	indexed := slices.Clone(s.summary.twoFactor)
	active := domainStore{s}.active()
	s.viewMu.Unlock()
	if active {
		return indexed
	}
	for _, name := range x.Names() {
		if x.Directory.DomainRequiresTwoFactor(name) {
			names = append(names, name)
		}
	}
	return names
}

func (d domain) describe(name string) Domain {
	return Domain{Name: name, Created: d.created, Accounts: d.accounts, Aliases: d.aliases}
}

// A domainTable holds the local domains. It is guarded by State.viewMu.
type domainTable struct {
	domains     map[string]domain
	names       []string // the keys of domains, sorted
	namesShared bool     // a reader may hold names, so a change must copy it
	lastVersion uint64
	summary     domainSummary
}

// A domainSummary is updated with each change, so that readers need not scan all domains.
type domainSummary struct {
	accounts, aliases int64
	twoFactor         []string // the domains with that setting, sorted
	trashExpiries     int      // the number of domains with that option
	restricted        int      // the number of domains for which isRestricted is true
}

// update records a change of one domain. The zero domain stands for one that does not exist.
func (g *domainSummary) update(name string, before, after domain) {
	g.accounts += after.accounts - before.accounts
	g.aliases += after.aliases - before.aliases
	g.trashExpiries += after.trashExpiries() - before.trashExpiries()
	if before.isRestricted() {
		g.restricted--
	}
	if after.isRestricted() {
		g.restricted++
	}
	switch i, listed := slices.BinarySearch(g.twoFactor, name); {
	case after.settings.TwoFactor && !listed:
		g.twoFactor = slices.Insert(g.twoFactor, i, name)
	case !after.settings.TwoFactor && listed:
		g.twoFactor = slices.Delete(g.twoFactor, i, i+1)
	}
}

func (t *domainTable) replaceDomains(domains map[string]domain) {
	t.domains = domains
	t.names, t.namesShared = make([]string, 0, len(domains)), false
	for name := range domains {
		t.names = append(t.names, name)
		t.touchDomain(name)
	}
	slices.Sort(t.names)
	t.summary = domainSummary{}
	for _, name := range t.names {
		t.summary.update(name, domain{}, domains[name])
	}
}

func (t *domainTable) setDomain(name string, d domain) {
	t.summary.update(name, t.domains[name], d)
	t.domains[name] = d
}

func (t *domainTable) insertDomain(name string, d domain) {
	t.setDomain(name, d)
	t.touchDomain(name)
	t.unshareNames()
	i, _ := slices.BinarySearch(t.names, name)
	t.names = slices.Insert(t.names, i, name)
}

func (t *domainTable) deleteDomain(name string) {
	t.summary.update(name, t.domains[name], domain{})
	delete(t.domains, name)
	t.unshareNames()
	i, _ := slices.BinarySearch(t.names, name)
	t.names = slices.Delete(t.names, i, i+1)
}

func (t *domainTable) unshareNames() {
	if t.namesShared {
		t.names, t.namesShared = slices.Clone(t.names), false
	}
}

// touchDomain gives a domain a new version.
func (t *domainTable) touchDomain(name string) {
	if d, ok := t.domains[name]; ok {
		t.lastVersion++
		d.version = t.lastVersion
		t.domains[name] = d
	}
}
