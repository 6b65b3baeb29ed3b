package directory

import (
	"context"
	"slices"

	"golang.org/x/text/unicode/norm"
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// RenameAccount changes an account's address and ends its sessions. The old address becomes an alias
// for the new one. References to the account follow it, so they keep working if that alias is
// removed. The new address must be free, or an alias for this account only.
// The result is the Account.
type RenameAccount struct{ From, To covey.Address }

func (RenameAccount) format() commandFormat { return commandFormat{version9, typeRenameAccount} }

func (c RenameAccount) changes() dumpChange { return dumpChange{addresses: []covey.Address{c.From}} }

func (c RenameAccount) encode(b []byte) []byte { return appendAddress(appendAddress(b, c.From), c.To) }

func readRenameAccount(r *wire.Reader) RenameAccount {
	return RenameAccount{From: readAddress(r), To: readAddress(r)}
}

func (c RenameAccount) apply(s *State) (any, error) {
	current, err := s.read(c.From)
	a := current.account
	switch {
	case err != nil:
		return nil, err
	case a == nil:
		return errNoSuchAccount(c.From), nil
	case a.Origin != FromCovey:
		return covey.Errorf(covey.Denied, "account %s comes from the SQL database, which determines its address; to rename it in Covey, first take it over with `covey user add %s`", c.From, c.From), nil
	case c.From == c.To:
		return covey.Errorf(covey.Invalid, "the account already has the address %s", c.To), nil
	}
	replacesAlias, err := s.isOwnAlias(c.To, a.Account)
	if err != nil {
		return nil, err
	}
	if !replacesAlias {
		if rejection, err := s.checkFree(c.To); rejection != nil || err != nil {
			return rejection, err
		}
	}
	if rejection, err := (planChecker{s: s}).checkRename(c, a.Quota, replacesAlias); rejection != nil || err != nil {
		return rejection, err
	}
	// The alias must still exist, or references to it could be mistaken for references to the old address.
	if err = s.releaseAddress(a.Account); err == nil && replacesAlias {
		// Readers keep seeing the alias until the account replaces it, so no mail is rejected meanwhile.
		err = s.deleteAlias(c.To)
	}
	if err != nil {
		return nil, err
	}
	s.endSessions(a.ID)
	if err := s.db.deleteInvitation(a.ID); err != nil {
		return nil, err
	}
	a.Address = c.To
	if err := (calendarStore{s}).follow(a.Account); err != nil {
		return nil, err
	}
	s.publishEntry(c.To, current.entry())
	if err := s.db.exec("UPDATE account SET domain = ?, local = ? WHERE id = ?+0", s.domains[c.To.Domain].id, c.To.Local, int64(a.ID)); err != nil {
		return nil, err
	}
	if err := (routeStore{s}).follow(a.Account); err != nil {
		return nil, err
	}
	if err := (ruleStore{s}).follow(c); err != nil {
		return nil, err
	}
	if err := s.touchAdmin(a.ID); err != nil {
		return nil, err
	}
	if err := (domainStore{s}).countAccount(c.From.Domain, a.Quota, -1); err != nil {
		return nil, err
	}
	if err := (domainStore{s}).countAccount(c.To.Domain, a.Quota, 1); err != nil {
		return nil, err
	}
	var bindings []Binding
	if s.bindsReferences() {
		bindings = []Binding{bindingOf(a.Account)}
	}
	if err := s.putAlias(Alias{Address: c.From, Targets: []covey.Address{c.To}}, bindings, true); err != nil {
		return nil, err
	}
	if !s.bindsReferences() {
		return a.Account, s.retarget(c)
	}
	if replacesAlias {
		if err := s.inheritAlias(a.Account); err != nil {
			return nil, err
		}
	}
	return a.Account, s.followAccount(a.Account)
}

// RenameAccount changes an account's address; see the RenameAccount command. It returns Denied for
// an account from an external source, and Exists if the new address is in use.
func (s *Service) RenameAccount(ctx context.Context, from, to covey.Address) (Account, error) {
	c := RenameAccount{From: speller{s.state}.accountToChange(from), To: speller{s.state}.storedOrNew(to)}
	if to = s.state.canonical(to); c.To == c.From && norm.NFC.IsNormalString(to.Local) { // may change the spelling to NFC
		c.To = to
	}
	for _, addr := range []covey.Address{c.From, c.To} {
		if err := checkAddress(addr, false); err != nil {
			return Account{}, err
		}
		if err := s.refresh(ctx, addr); err != nil { // the account must not take an address that the source uses
			return Account{}, err
		}
	}
	return resultOf[Account](ctx, s, c)
}

// isOwnAlias reports whether an address is an alias managed by Covey whose only target is the account.
func (s *State) isOwnAlias(addr covey.Address, a Account) (bool, error) {
	current, err := s.read(addr)
	if err != nil || current.aliasOrigin != FromCovey || !slices.Equal(current.targets, []covey.Address{a.Address}) {
		return false, err
	}
	return current.bindings[0].anyOwner() || current.bindings[0] == bindingOf(a), nil
}

// retarget points aliases and the postmaster setting to an account's new address, below LevelOwners.
// Aliases from an external source are left as that source has them.
func (s *State) retarget(c RenameAccount) error {
	var aliases []covey.Address
	err := s.db.query(`SELECT DISTINCT local, domain.name FROM alias CROSS JOIN domain ON domain.id = alias.domain
		WHERE origin = 0 AND target_domain = ?1||'' AND (target_local = ?2||'' OR instr(target_local, ?2||'+') = 1) ORDER BY domain.id, local`,
		[]any{c.From.Domain, c.From.Local}, func(q *sqlite.Stmt) error {
			aliases = append(aliases, covey.Address{Local: q.ColumnText(0), Domain: q.ColumnText(1)})
			return nil
		})
	if err != nil {
		return err
	}
	for _, addr := range aliases {
		current, err := s.read(addr)
		if err != nil {
			return err
		}
		for i, t := range current.targets {
			if current.targets[i], err = s.renamed(c, t); err != nil {
				return err
			}
		}
		if err := s.putAlias(Alias{Address: addr, Targets: current.targets, Options: current.aliasOptions}, nil, false); err != nil {
			return err
		}
	}
	postmaster, err := s.renamed(c, s.meta.postmaster)
	if postmaster != s.meta.postmaster {
		s.updateMeta(func(m *meta) { m.postmaster = postmaster })
		s.changed |= SettingsChanged
	}
	return err
}

// renamed returns the target that replaces t. A +detail part is dropped, because it has no effect
// on an alias target and could select a different entry at the new address.
func (s *State) renamed(c RenameAccount, t covey.Address) (covey.Address, error) {
	if t == c.From {
		return c.To, nil
	}
	if base, _ := t.Base(); base != c.From {
		return t, nil
	}
	if own, err := s.read(t); err != nil || !own.empty() {
		return t, err
	}
	return c.To, nil
}
