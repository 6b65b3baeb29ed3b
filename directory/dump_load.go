package directory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// LoadPage adds part of a dump to a new cluster. Entries that are already there are skipped, so the
// command can be repeated. It stops at the first entry that conflicts with the directory.
type LoadPage struct{ Dump }

func (LoadPage) format() commandFormat { return commandFormat{version9, typeLoadPage} }

func (c LoadPage) changes() dumpChange {
	var d dumpChange
	for _, v := range c.Accounts {
		d.accounts = append(d.accounts, v.ID)
	}
	return d
}

func (c LoadPage) encode(b []byte) []byte {
	b = wire.AppendList(appendOptional(b, c.Head, appendDumpHead), c.Domains, appendDumpedDomain)
	return wire.AppendList(wire.AppendList(b, c.Accounts, appendDumpedAccount), c.Aliases, appendDumpedAlias)
}

func readLoadPage(r *wire.Reader) LoadPage {
	return LoadPage{Dump{
		Head: readOptional(r, readDumpHead), Domains: readList(r, 3, maxLoadEntries, readDumpedDomain),
		Accounts: readList(r, 10, maxLoadEntries, readDumpedAccount), Aliases: readList(r, 4, maxLoadEntries, readDumpedAlias),
	}}
}

func (c LoadPage) apply(s *State) (any, error) {
	if s.meta.shards == 0 {
		return covey.Errorf(covey.Unavailable, "the cluster has not been initialized yet"), nil
	}
	if h := c.Head; h != nil {
		if s.meta.accounts > 0 && s.meta.nextAccount != h.NextAccount {
			return covey.Errorf(covey.Exists, "the cluster already has accounts; a dump can only be loaded into a new cluster"), nil
		}
		s.updateMeta(func(m *meta) {
			m.nextAccount = max(m.nextAccount, h.NextAccount)
			m.quota, m.postmaster, m.replicas = h.Quota, h.Postmaster.Address(), h.Replicas
			m.rebuild, m.keepDeleted = time.Duration(h.RebuildAfter)*time.Second, time.Duration(h.KeepDeleted)*time.Second
		})
		s.changed |= SettingsChanged
	}
	if rejection, err := (domainStore{s}).loadDomains(c.Domains); rejection != nil || err != nil {
		return rejection, err
	}
	if rejection, err := loadEach(c.Accounts, s.loadAccount); rejection != nil || err != nil {
		return rejection, err
	}
	return loadEach(c.Aliases, s.loadAlias)
}

// RestoreAccount creates an account from a dump, without its app passwords and sessions. The account
// keeps its ID if KeepID is set and the ID is not in use. The result is the Account.
type RestoreAccount struct {
	Account DumpedAccount
	Address covey.Address
	KeepID  bool
	Time    time.Time // the new SessionEpoch is at least this Unix time, so that it differs from all earlier ones
}

func (RestoreAccount) format() commandFormat { return commandFormat{version9, typeRestoreAccount} }

func (c RestoreAccount) changes() dumpChange {
	return dumpChange{accounts: []covey.AccountID{c.Account.ID}}
}

func (c RestoreAccount) encode(b []byte) []byte {
	return appendTime(wire.AppendBool(appendAddress(appendDumpedAccount(b, c.Account), c.Address), c.KeepID), c.Time)
}

func readRestoreAccount(r *wire.Reader) RestoreAccount {
	return RestoreAccount{Account: readDumpedAccount(r), Address: readAddress(r), KeepID: r.Bool(), Time: readTime(r)}
}

func (c RestoreAccount) apply(s *State) (any, error) {
	a := c.Account
	existing, _, err := s.identify(a.ID)
	if err != nil {
		return nil, err
	}
	switch purging, err := s.db.purging(a.ID); {
	case err != nil:
		return nil, err
	case purging:
		return covey.Errorf(covey.Unavailable, "the mail of account id:%d is still being purged; try again when that has finished", a.ID), nil
	case existing != nil && existing.Created.Equal(a.Created) && existing.Address == a.Address.Address():
		return covey.Errorf(covey.Exists, "the cluster still has account %s (id:%d); if it was removed, recover it with `covey undelete id:%d`", existing.Address, a.ID, a.ID), nil
	}
	if rejection, err := s.checkFree(c.Address); rejection != nil || err != nil {
		return rejection, err
	}
	if rejection, err := (planChecker{s: s}).check(accountChange(c.Address.Domain, a.Quota, 1)); rejection != nil || err != nil {
		return rejection, err
	}
	if existing != nil || !c.KeepID {
		a.ID = s.meta.nextAccount
	}
	s.updateMeta(func(m *meta) { m.nextAccount = max(m.nextAccount, a.ID+1) })
	a.Shard, a.Migrating = ShardFor(a.ID, s.meta.shards), false
	a.OnOldServer = false
	a.recover(c.Address, uint64(max(c.Time.Unix(), 0)))
	return a.Account(), s.bringBack(a)
}

// bringBack stores an account that was removed, and makes the references to and from it work again.
func (s *State) bringBack(a DumpedAccount) error {
	if err := (routeStore{s}).follow(a.Account()); err != nil {
		return err
	}
	if err := s.insertDumped(a); err != nil || !s.bindsReferences() {
		return err
	}
	// A backup by an earlier version has no bindings.
	if err := s.rewriteForwarding(a.ID, func(r reference) (reference, error) { return s.bindOld(r, inForwarding) }, ""); err != nil {
		return err
	}
	return s.followAccount(a.Account())
}

// maxLoadBytes is the size at which Load starts another command.
const maxLoadBytes = 1 << 20

// Load adds a page of a dump to a new cluster, which may have any number of shards. Pages must be
// loaded in the order in which they were dumped, and loading one again changes nothing. Accounts
// keep their IDs, and ShardFor gives their new shards. Texts that the dump lacks are kept,
// except for the JunkSettings and the TimeZone. Call BindReferences after the last page.
//
// Load returns Corrupt for a page that Dump cannot have produced, and Exists if the cluster already
// has other accounts.
func (s *Service) Load(ctx context.Context, d *Dump) error {
	if err := feature.Backups.Require(s.Level()); err != nil {
		return err
	}
	if len(d.CalendarShares) > 0 && !feature.Collections.On(s.Level()) {
		return feature.Collections.Err()
	}
	if slices.ContainsFunc(d.CalendarShares, CalendarShare.withAll) && !feature.OfficeCalendars.On(s.Level()) {
		return feature.OfficeCalendars.Err()
	}
	if !feature.Options.On(s.Level()) && d.NeedsLevelOptions() {
		return feature.Options.Err()
	}
	for _, domain := range d.Domains {
		if err := checkHostingOptions(domain.Options, s.Level()); err != nil {
			return err
		}
	}
	for _, r := range d.Rules {
		if err := r.Validate(); err != nil {
			return covey.Errorf(covey.Corrupt, "load directory: rule %.80q: %v", r.Name, err)
		}
	}
	for _, c := range splitPage(d) {
		if err := s.proposeDumped(ctx, c); err != nil {
			return fmt.Errorf("load directory: %w", err)
		}
	}
	return nil
}

// splitPage converts a page to commands of limited size.
func splitPage(d *Dump) (list []Command) {
	if d.Head != nil {
		head := *d.Head
		head.Texts = nil
		list = append(list, LoadPage{Dump{Head: &head}})
		list = append(list, resetTexts(d)...)
		for _, name := range slices.Sorted(maps.Keys(d.Head.Texts)) {
			list = append(list, SetText{Name: name, Value: string(d.Head.Texts[name])})
		}
	}
	for _, part := range splitList(d.Domains, appendDumpedDomain) {
		list = append(list, LoadPage{Dump{Domains: part}})
	}
	list = append(list, settingsPages(d.Domains)...)
	list = append(list, optionsPages(d.Domains)...)
	for _, part := range splitList(d.Accounts, appendDumpedAccount) {
		list = append(list, LoadPage{Dump{Accounts: part}})
	}
	list = append(list, aliasPages(d.Aliases)...)
	for _, part := range splitList(d.Shares, appendShare) {
		list = append(list, LoadShares{part})
	}
	for _, part := range splitList(d.CalendarShares, appendCalendarShare) {
		list = append(list, loadCalendarShares{part})
	}
	list = append(list, routePages(d.Routes)...)
	for _, r := range d.Rules {
		list = append(list, SetMailRule{Rule: r, Replace: true})
	}
	return append(list, adminPages(d)...)
}

// aliasPages returns the commands that load aliases.
func aliasPages(aliases []DumpedAlias) (list []Command) {
	var plain, bound []DumpedAlias
	for _, a := range aliases {
		switch small := len(a.Targets) <= MaxTargets; {
		case a.needsLevelPeople():
			list = append(list, loadList{a})
		case a.Bindings != nil && small:
			bound = append(bound, a)
		case a.Bindings != nil: // may need most of the size limit of a command
			list = append(list, loadAliases{[]DumpedAlias{a}})
		case a.Options == 0 && small:
			plain = append(plain, a)
		default:
			list = append(list, a.loadCommands()...)
		}
	}
	for _, part := range splitList(plain, appendDumpedAlias) {
		list = append(list, LoadPage{Dump{Aliases: part}})
	}
	for _, part := range splitList(bound, appendBoundAlias) {
		list = append(list, loadAliases{part})
	}
	return list
}

func splitList[T any](list []T, encode func([]byte, T) []byte) (parts [][]T) {
	var b []byte
	start := 0
	for i, v := range list {
		if b = encode(b, v); len(b) >= maxLoadBytes || i+1-start == maxLoadEntries || i+1 == len(list) {
			parts, start, b = append(parts, list[start:i+1]), i+1, b[:0]
		}
	}
	return parts
}

// proposeDumped proposes a command built from a dump, and discards its result.
func (s *Service) proposeDumped(ctx context.Context, c Command) error {
	if err := checkDumped(c); err != nil {
		return err
	}
	if err := s.checkDumpLevel(c); err != nil {
		return err
	}
	return s.submit(ctx, c)
}

// checkDumpLevel returns an error if some nodes could not use an account from a dump.
func (s *Service) checkDumpLevel(c Command) error {
	forwards := func(a DumpedAccount) bool {
		return slices.ContainsFunc(a.Authenticators, func(o DumpedAuthenticator) bool { return o.Kind == ForwardSetting })
	}
	if !feature.Forwarding.On(s.Level()) && slices.ContainsFunc(dumpedAccounts(c), forwards) {
		return feature.Forwarding.Err()
	}
	controlled := func(a DumpedAccount) bool {
		return slices.ContainsFunc(a.Authenticators, func(o DumpedAuthenticator) bool { return o.Kind == accountControl })
	}
	if !feature.SendLimits.On(s.Level()) && slices.ContainsFunc(dumpedAccounts(c), controlled) {
		return feature.SendLimits.Err()
	}
	if err := checkOptions(dumpedAccounts(c), s.Level()); err != nil {
		return err
	}
	room := func(a DumpedAccount) bool { return a.isRoom() }
	if !feature.Rooms.On(s.Level()) && slices.ContainsFunc(dumpedAccounts(c), room) {
		return feature.Rooms.Err()
	}
	yescrypt := func(a DumpedAccount) bool { return password.IsYescrypt(a.Hash) }
	if !feature.Yescrypt.On(s.Level()) && slices.ContainsFunc(dumpedAccounts(c), yescrypt) {
		return feature.Yescrypt.Err()
	}
	companyLogin := func(a DumpedAccount) bool {
		return password.IsRemote(a.Hash) || slices.ContainsFunc(a.Authenticators, func(o DumpedAuthenticator) bool { return o.Kind == IdentityLink })
	}
	if !feature.CompanyLogins.On(s.Level()) && slices.ContainsFunc(dumpedAccounts(c), companyLogin) {
		return feature.CompanyLogins.Err()
	}
	if slices.ContainsFunc(dumpedAccounts(c), func(a DumpedAccount) bool { return a.OnOldServer }) {
		return feature.Routes.Require(s.Level())
	}
	return nil
}

func dumpedAccounts(c Command) []DumpedAccount {
	switch c := c.(type) {
	case LoadPage:
		return c.Accounts
	case RestoreAccount:
		return []DumpedAccount{c.Account}
	}
	return nil
}

// checkDumped validates a command built from a dump, which comes from outside the cluster. A command
// that cannot be decoded would stop every replica.
func checkDumped(c Command) error {
	if _, err := Decode(Encode(c)); err != nil {
		return err
	}
	for _, a := range dumpedAccounts(c) {
		if !isStorableHash(a.Hash) {
			return covey.Errorf(covey.Corrupt, "account %d has an invalid password hash", a.ID)
		}
	}
	return nil
}

// RestoreAccount creates an account from a dump in a running cluster that no longer has it, at the
// given address or, if that is zero, at its own. The account has no app passwords, sessions or mail.
// It keeps its creation time, and also its ID unless that belongs to another account.
//
// RestoreAccount returns Exists if the address is in use or the cluster still has the account,
// NotFound if the domain is not local, and Unavailable while the account's mail is being purged.
func (s *Service) RestoreAccount(ctx context.Context, a DumpedAccount, addr covey.Address) (Account, error) {
	lastSeen := a.Removed
	if lastSeen.IsZero() {
		lastSeen = a.Created
	}
	addr, err := speller{s.state}.returning(a.Address.Address(), addr, lastSeen)
	if err != nil {
		return Account{}, err
	}
	if err := checkAddress(addr, false); err != nil {
		return Account{}, err
	}
	// A shard may hold someone else's mail under a reserved ID, so the check comes first.
	if err := s.checkNewAccounts(ctx, AddAccounts{}); err != nil {
		return Account{}, err
	}
	c := RestoreAccount{Account: a, Address: addr, KeepID: !s.reserved(a.ID), Time: s.now()}
	if err := cmp.Or(checkDumped(c), s.checkDumpLevel(c)); err != nil {
		return Account{}, err
	}
	return resultOf[Account](ctx, s, c)
}

func loadEach[T any](list []T, load func(T) (any, error)) (any, error) {
	for _, v := range list {
		if rejection, err := load(v); rejection != nil || err != nil {
			return rejection, err
		}
	}
	return nil, nil
}

func (s *State) loadDomain(d DumpedDomain) (any, error) {
	add := AddDomain{Name: d.Name, Time: d.Created}
	if rejection := (domainStore{s}).checkAdd(add); rejection != nil {
		return rejection, nil
	}
	if err := (domainStore{s}).insert(add, nil); err != nil { // unlike apply, it leaves the login domain as the dump has it
		return nil, err
	}
	return loadEach(d.Keys, func(k DumpedKey) (any, error) {
		return AddKey{Key: Key{Domain: d.Name, Selector: k.Selector, Made: k.Made, Signs: k.Signs, Secret: k.Secret}, Sealed: k.Sealed}.apply(s)
	})
}

func (s *State) loadAccount(a DumpedAccount) (any, error) {
	switch existing, _, err := s.identify(a.ID); {
	case err != nil:
		return nil, err
	case a.ID >= s.meta.nextAccount:
		return covey.Errorf(covey.Corrupt, "account ID %d is too high; the head of the dump must be loaded first", a.ID), nil
	case existing != nil && existing.Created.Equal(a.Created) && existing.Address == a.Address.Address():
		return nil, nil
	case existing != nil:
		return covey.Errorf(covey.Exists, "account ID %d already belongs to %s", a.ID, existing.Address), nil
	}
	a.Shard = ShardFor(a.ID, s.meta.shards)
	if !a.Removed.IsZero() {
		s.lastRemoval = s.Applied() + 1
		return nil, s.db.putRetained(a)
	}
	if rejection, err := s.checkFree(a.Address.Address()); rejection != nil || err != nil {
		return rejection, err
	}
	if err := s.insertDumped(a); err != nil {
		return nil, err
	}
	return nil, s.touchAdmin(a.ID)
}

// identify returns the current or retained account with the given ID, or nil.
func (s *State) identify(id covey.AccountID) (a *Account, retained bool, err error) {
	if c, err := s.readID(id); err != nil {
		return nil, false, err
	} else if c != nil {
		return &c.Account, false, nil
	}
	removed, err := s.db.retainedByID(id)
	if removed == nil {
		return nil, false, err
	}
	return new(removed.Account()), true, nil
}

// checkFree checks that an account can be given an address. Its return values have the same meaning
// as in Command.apply.
func (s *State) checkFree(addr covey.Address) (any, error) {
	if _, ok := s.domains[addr.Domain]; !ok {
		return errNoSuchDomain(addr.Domain), nil
	}
	switch current, err := s.read(addr); {
	case err != nil:
		return nil, err
	case current.account != nil:
		return covey.Errorf(covey.Exists, "%s belongs to another account", addr), nil
	case current.targets != nil:
		return covey.Errorf(covey.Exists, "%s is an alias; remove it first with `covey alias remove %s`", addr, addr), nil
	}
	return nil, nil
}

// insertDumped stores an account whose ID and address are free.
func (s *State) insertDumped(a DumpedAccount) error {
	id, addr := int64(a.ID), a.Address.Address()
	s.viewMu.Lock()
	s.secrets.Delete(a.ID) // left over if the account has existed before
	s.rooms.set(a.Account(), a.isRoom())
	s.meta.accounts++
	s.meta.unverified += lacksVerifier(a.Hash, a.Verifier)
	s.viewMu.Unlock()
	s.publishEntry(addr, entry{kindAccount, a.Account()})
	if err := (domainStore{s}).countAccount(addr.Domain, a.Quota, 1); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(a.Info)) {
		if err := s.db.exec("INSERT INTO info VALUES (?, ?, ?)", id, key, a.Info[key]); err != nil {
			return err
		}
	}
	s.db.byTarget.addAccount(a)
	for _, other := range a.Authenticators {
		s.noteForwarder(a.ID, other.Kind, other.Name)
		s.noteControl(a.ID, other.Kind, other.Name)
		if err := s.db.exec("REPLACE INTO authenticator VALUES (?, ?, ?, ?)", id, int64(other.Kind), other.Name, other.Value); err != nil {
			return err
		}
	}
	return s.db.exec("INSERT INTO account VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", id, s.domains[addr.Domain].id, addr.Local,
		int64(a.Shard), a.Hash, a.Verifier, a.Quota, a.Disabled, a.Created.Unix(), int64(a.Origin), a.Account().migrationStage())
}

func (s *State) loadAlias(a DumpedAlias) (any, error) {
	alias := Alias{Address: a.Address.Address(), Origin: a.Origin, Options: a.Options}
	for _, t := range a.Targets {
		alias.Targets = append(alias.Targets, t.Address())
	}
	if _, ok := s.domains[alias.Address.Domain]; !ok {
		return errNoSuchDomain(alias.Address.Domain), nil
	}
	switch current, err := s.read(alias.Address); {
	case err != nil || current.targets != nil:
		return nil, err
	case current.account != nil:
		return covey.Errorf(covey.Exists, "%s is an account and cannot also be an alias", alias.Address), nil
	}
	if err := s.putAlias(alias, a.Bindings, true); err != nil || len(a.Senders)+len(a.Except) == 0 {
		return nil, err
	}
	if err := s.putSenders(alias.Address, dumpedReferences(a.Senders)); err != nil {
		return nil, err
	}
	return nil, putExceptions(s, alias.Address, dumpedReferences(a.Except))
}

// adminPages returns the commands that load the roles, tokens and audit entries of a dump page.
func adminPages(d *Dump) (list []Command) {
	if d.Head != nil {
		for _, part := range splitList(d.Head.Admins, appendAdmin) {
			list = append(list, LoadAdmins{Admins: part})
		}
		for _, part := range splitList(d.Head.Tokens, appendTokenBy) {
			list = append(list, LoadAdmins{Tokens: part})
		}
	}
	for part := range slices.Chunk(d.Audit, auditPerPage) {
		list = append(list, RecordAudit{redactEntries(part)})
	}
	return list
}
