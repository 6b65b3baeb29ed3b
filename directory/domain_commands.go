package directory

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/wire"
)

// AddDomain adds a local domain. It fails with Denied if the domain has a recipient route.
type AddDomain struct {
	Name string
	Time time.Time
}

func (AddDomain) format() commandFormat { return commandFormat{version1, typeAddDomain} }

func (AddDomain) changes() dumpChange { return dumpChange{} }

func (c AddDomain) encode(b []byte) []byte { return appendTime(wire.AppendBytes(b, c.Name), c.Time) }

func readAddDomain(r *wire.Reader) AddDomain {
	return AddDomain{Name: readText(r, covey.MaxDomain), Time: readTime(r)}
}

func (c AddDomain) apply(s *State) (any, error) { return domainStore{s}.add(c, nil) }

// add applies a command that adds a domain. Its return values have the same meaning as in Command.apply.
func (st domainStore) add(c AddDomain, options option.Set) (any, error) {
	if rejection := st.checkAdd(c); rejection != nil {
		return rejection, nil
	}
	if err := loginDomainStore(st).beforeAdd(); err != nil {
		return nil, err
	}
	return nil, st.insert(c, options)
}

// checkAdd returns the reason why the domain cannot be added, if any.
func (st domainStore) checkAdd(c AddDomain) error {
	s := st.s
	if _, ok := s.domains[c.Name]; ok {
		return covey.Errorf(covey.Exists, "domain %s already exists", c.Name)
	}
	if len(s.domains) >= MaxDomains {
		return covey.Errorf(covey.Limit, "the limit of %d domains has been reached", MaxDomains)
	}
	if r, ok := s.routes.Load().ForDomain(routing.Recipient, c.Name); ok {
		return covey.Errorf(covey.Denied, "mail for %s is routed to another server; first run `covey route remove %s`", c.Name, r.Name())
	}
	return nil
}

// insert publishes a domain and its options in one step, because readers do not wait for the end of a command.
func (st domainStore) insert(c AddDomain, options option.Set) error {
	s := st.s
	d := domain{id: s.meta.nextDomain, created: c.Time, options: options}
	s.updateMeta(func(m *meta) { m.nextDomain++ })
	s.viewMu.Lock()
	s.insertDomain(c.Name, d)
	s.viewMu.Unlock()
	if len(options) > 0 {
		s.changed |= SettingsChanged
		if err := s.db.exec("REPLACE INTO text VALUES (?, ?)", optionsPrefix+c.Name, options.Encode()); err != nil {
			return err
		}
	}
	return s.db.exec("INSERT INTO domain VALUES (?, ?, ?, 0, 0)", d.id, c.Name, c.Time.Unix())
}

// RemoveDomain removes a local domain. It fails with Denied if the domain has accounts or aliases.
type RemoveDomain struct {
	Name string
}

func (RemoveDomain) format() commandFormat { return commandFormat{version1, typeRemoveDomain} }

func (c RemoveDomain) changes() dumpChange { return dumpChange{keys: []string{c.Name}} }

func (c RemoveDomain) encode(b []byte) []byte { return wire.AppendBytes(b, c.Name) }

func readRemoveDomain(r *wire.Reader) RemoveDomain {
	return RemoveDomain{Name: readText(r, covey.MaxDomain)}
}

func (c RemoveDomain) apply(s *State) (any, error) {
	d, ok := s.domains[c.Name]
	switch {
	case !ok:
		return errNoSuchDomain(c.Name), nil
	case d.accounts > 0:
		return covey.Errorf(covey.Denied, "domain %s still has accounts (%d); list them with `covey user list` and remove them with `covey user remove`", c.Name, d.accounts), nil
	case d.aliases > 0:
		return covey.Errorf(covey.Denied, "domain %s still has aliases (%d); list them with `covey alias list` and remove them with `covey alias remove`", c.Name, d.aliases), nil
	}
	if err := s.releaseDomain(c.Name); err != nil {
		return nil, err
	}
	if err := (routeStore{s}).removeDomain(c.Name); err != nil {
		return nil, err
	}
	if err := s.dropFromGrants(c.Name); err != nil {
		return nil, err
	}
	if err := (domainStore{s}).removeDomain(c.Name); err != nil {
		return nil, err
	}
	if err := (loginDomainStore{s}).removeDomain(c.Name); err != nil {
		return nil, err
	}
	s.viewMu.Lock()
	s.deleteDomain(c.Name)
	s.viewMu.Unlock()
	if err := s.db.exec("DELETE FROM dkim WHERE domain = ?+0", d.id); err != nil {
		return nil, err
	}
	return nil, s.db.exec("DELETE FROM domain WHERE id = ?+0", d.id)
}

func (s *State) publishDomain(name string, d domain) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	s.setDomain(name, d)
}

// count adjusts a domain's account and alias counts.
func (s *State) count(name string, accounts, aliases int64) error {
	d := s.domains[name]
	d.accounts += accounts
	d.aliases += aliases
	s.publishDomain(name, d)
	return s.db.exec("UPDATE domain SET accounts = ?, aliases = ? WHERE id = ?+0", d.accounts, d.aliases, d.id)
}

func errNoSuchDomain(name string) error {
	return covey.Errorf(covey.NotFound, "unknown domain %s; add it with `covey domain add %s`", name, name)
}
