package directory

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// SetAlias creates or replaces an alias, depending on Mode.
type SetAlias struct {
	Address covey.Address // an empty local part denotes the domain's catch-all
	Targets []covey.Address
	Mode    AliasMode
}

func (SetAlias) format() commandFormat { return commandFormat{version1, typeSetAlias} }

func (SetAlias) changes() dumpChange { return dumpChange{} }

func (c SetAlias) encode(b []byte) []byte {
	return append(appendTargets(appendAddress(b, c.Address), c.Targets), byte(c.Mode))
}

func readSetAlias(r *wire.Reader) SetAlias {
	c := SetAlias{Address: readAddress(r), Targets: readTargets(r)}
	if c.Mode = AliasMode(r.Byte()); c.Mode > ReplaceAlias {
		r.Fail("invalid alias mode")
	}
	return c
}

func (c SetAlias) apply(s *State) (any, error) {
	if _, ok := s.domains[c.Address.Domain]; !ok {
		return errNoSuchDomain(c.Address.Domain), nil
	}
	if rejection := checkNoApplication(s.routes.Load(), c.Address); rejection != nil {
		return rejection, nil
	}
	current, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	switch exists := current.targets != nil; {
	case current.account != nil:
		return covey.Errorf(covey.Exists, "%s is an account and cannot also be an alias", c.Address), nil
	case exists && c.Mode == NewAlias && current.aliasOrigin == FromCovey:
		return covey.Errorf(covey.Exists, "alias %s already exists; change it with `covey alias set`", aliasName(c.Address)), nil
	case !exists && c.Mode == ReplaceAlias:
		return errNoSuchAlias(c.Address), nil
	case len(c.Targets) == 0:
		return covey.Errorf(covey.Invalid, "alias %s has no targets; specify an address, or remove the alias with `covey alias remove`", aliasName(c.Address)), nil
	}
	edit, err := s.editTargets(current)
	if err != nil {
		return nil, err
	}
	for _, t := range c.Targets {
		if rejection, err := s.checkTarget(t); rejection != nil && !edit.has(t) || err != nil {
			return rejection, err
		}
	}
	a := Alias{Address: c.Address, Targets: c.Targets, Options: current.aliasOptions &^ hasExternal}
	if !s.bindsReferences() {
		return nil, s.putAlias(a, nil, current.targets == nil)
	}
	list, err := edit.bind(c.Targets)
	if err != nil {
		return nil, err
	}
	return s.putEdited(a, list, current)
}

// editTargets starts a change to the targets of an alias, which need not exist.
func (s *State) editTargets(current row) (listEdit, error) {
	if !s.bindsReferences() || current.aliasOrigin != FromCovey {
		return listEdit{state: s, old: current.references()}, nil
	}
	return s.editList(current.references(), inAlias)
}

// putEdited is like putReferences, but checks the domain's plan, and the number of targets, since one
// address can stand for several removed accounts. Its return values have the same meaning as in Command.apply.
func (s *State) putEdited(a Alias, list []reference, current row) (any, error) {
	if len(list) > maxListTargets {
		return errTooManyTargets(a.Address), nil
	}
	a.Targets, _ = split(list)
	if rejection, err := (planChecker{s: s}).checkAlias(a, current); rejection != nil || err != nil {
		return rejection, err
	}
	return nil, s.putReferences(a, list, current)
}

// An AliasMode specifies whether SetAlias creates or replaces an alias. The values are persisted.
type AliasMode uint8

const (
	NewAlias     AliasMode = iota // fails with Exists if the alias exists
	ReplaceAlias                  // fails with NotFound if the alias does not exist
)

// checkTarget validates an alias target. Its return values have the same meaning as in Command.apply.
func (s *State) checkTarget(t covey.Address) (any, error) {
	if _, ok := s.domains[t.Domain]; !ok {
		return errNonlocalTarget(t), nil
	}
	if goesToApplication(s.routes.Load(), t) {
		return nil, nil
	}
	base, _ := t.Base()
	for _, a := range []covey.Address{t, base} {
		current, err := s.read(a)
		if err != nil {
			return nil, err
		}
		if !current.empty() {
			return nil, nil
		}
	}
	return covey.Errorf(covey.NotFound, "alias target %s does not exist; add it first with `covey user add %s`", t, t), nil
}

func errNonlocalTarget(t covey.Address) error {
	return covey.Errorf(covey.Invalid, "invalid alias target %s: %s is not a local domain, and aliases can only point to local addresses", t, t.Domain)
}

// putAlias stores an alias whose domain exists. Without bindings, its targets are unbound. The alias
// keeps its senders if it has the option NamedSenders, and its exceptions if it includes everyone.
func (s *State) putAlias(c Alias, bindings []Binding, isNew bool) error {
	domain := s.domains[c.Address.Domain].id
	s.preserveAlias(c.Address)
	s.publishEntry(c.Address, row{targets: c.Targets, aliasOrigin: c.Origin}.entry())
	if isNew {
		if err := s.count(c.Address.Domain, 0, 1); err != nil {
			return err
		}
	} else if err := s.db.clearAlias(domain, c); err != nil {
		return err
	}
	from := &referrer{domain, c.Address.Local}
	for i, t := range c.Targets {
		b := referenceAt(c.Targets, bindings, i).Binding
		err := s.db.exec("INSERT INTO alias VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", domain, c.Address.Local, int64(i), t.Local, t.Domain,
			int64(c.Origin), int64(c.Options), int64(b.Kind), int64(b.Account), b.Created)
		if err != nil {
			return err
		}
		s.db.byTarget.addTarget(from, c.Address.Domain, i, reference{t, b})
	}
	return nil
}

// clearAlias deletes an alias's targets, and the senders and exceptions that its new form cannot have.
func (db *database) clearAlias(domain int64, a Alias) error {
	return db.exec("DELETE FROM alias WHERE domain = ?+0 AND local = ?||'' AND CASE WHEN position >= 0 THEN 1 WHEN position > ?+0 THEN ? ELSE ? END",
		domain, a.Address.Local, lastException, a.Options&NamedSenders == 0, !a.Everyone())
}

// RemoveAlias removes an alias.
type RemoveAlias struct {
	Address covey.Address
}

func (RemoveAlias) format() commandFormat { return commandFormat{version1, typeRemoveAlias} }

func (RemoveAlias) changes() dumpChange { return dumpChange{} }

func (c RemoveAlias) encode(b []byte) []byte { return appendAddress(b, c.Address) }

func readRemoveAlias(r *wire.Reader) RemoveAlias { return RemoveAlias{Address: readAddress(r)} }

func (c RemoveAlias) apply(s *State) (any, error) {
	current, err := s.read(c.Address)
	if err != nil {
		return nil, err
	}
	if current.targets == nil {
		return errNoSuchAlias(c.Address), nil
	}
	if len(current.targets) == 1 && current.bindings[0].Kind == toAccount {
		if err := s.releasePersonalAlias(c.Address); err != nil {
			return nil, err
		}
	}
	return nil, s.dropAlias(c.Address)
}

func (s *State) dropAlias(addr covey.Address) error {
	s.publishEntry(addr, entry{})
	return s.deleteAlias(addr)
}

// deleteAlias deletes an alias from the database but not from the caches.
func (s *State) deleteAlias(addr covey.Address) error {
	s.preserveAlias(addr)
	if err := s.count(addr.Domain, 0, -1); err != nil {
		return err
	}
	return s.db.exec("DELETE FROM alias WHERE domain = ?+0 AND local = ?||''", s.domains[addr.Domain].id, addr.Local)
}

func errNoSuchAlias(addr covey.Address) error {
	return covey.Errorf(covey.NotFound, "unknown alias %s; see `covey alias list`", aliasName(addr))
}

// aliasName formats an alias's address, using @domain for a catch-all.
func aliasName(addr covey.Address) string {
	if addr.Local == "" {
		return "@" + addr.Domain
	}
	return addr.String()
}
