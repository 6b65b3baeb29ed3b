package directory

import (
	"context"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits of an alias that needs LevelInbound.
const (
	MaxMembers  = 10_000 // accounts that one address reaches
	MaxExternal = 500    // external addresses that one alias reaches

	maxListTargets = MaxMembers + MaxExternal
	maxEditBytes   = 2 << 20 // an encoded EditAlias
)

// AliasOptions is a bit set of the properties of an alias. The values are persisted.
type AliasOptions uint8

const (
	// List means that the members may not send as the alias. It is set automatically when an alias
	// has more than MaxTargets targets, and stays set if the alias shrinks.
	List AliasOptions = 1 << iota

	// MembersOnly means that only members may send to the alias, and that they may not send as it.
	MembersOnly

	// hasExternal is set when an external target is added. Without it, a target whose domain was
	// removed from the cluster is skipped, so that removing a domain never starts forwarding.
	hasExternal

	// NamedSenders means that only the alias's senders may send to it, whether or not MembersOnly is
	// set, and that the members may not send as it. It needs LevelPeople.
	NamedSenders

	allAliasOptions = List | MembersOnly | hasExternal // those of LevelInbound
	restricted      = MembersOnly | NamedSenders
)

// An AliasEdit specifies what EditAlias does with its targets. The values are persisted.
type AliasEdit uint8

const (
	CreateAlias    AliasEdit = iota // fails with Exists if the alias exists
	ReplaceTargets                  // with no targets, only the options change
	AddTargets                      // targets that the alias already has are skipped
	RemoveTargets                   // fails with NotFound if the alias lacks one of the targets
	syncTargets                     // like SyncAlias
	loadTargets                     // creates or extends an alias from a dump
)

// EditAlias creates or changes an alias. Unlike SetAlias, it accepts external targets, options and
// up to MaxMembers accounts. A catch-all whose only target has an empty local part makes its domain
// an alias for the target's domain. For other aliases, such a target is everyone in their own domain;
// adding it sets List and, unless the command clears that option, MembersOnly.
type EditAlias struct {
	Address    covey.Address
	Edit       AliasEdit
	Targets    []covey.Address
	Set, Clear AliasOptions
	origin     Origin // for loadTargets

	// Senders, if not empty, are added to the named senders, removed from them, or else replace them,
	// as SenderEdit says. Only removing them does not set NamedSenders. Clearing that option deletes them.
	Senders    []covey.Address
	SenderEdit AliasEdit

	// Except and ExceptEdit do the same for the accounts that a list of everyone leaves out, but
	// ReplaceTargets also applies an empty list. They need LevelOffice.
	Except     []covey.Address
	ExceptEdit AliasEdit
}

func (c EditAlias) format() commandFormat {
	if c.changesExceptions() {
		return commandFormat{version18, typeEditList}
	}
	if len(c.Senders) > 0 || (c.Set|c.Clear)&NamedSenders != 0 {
		return commandFormat{version17, typeEditList}
	}
	return commandFormat{version11, typeEditAlias}
}

func (EditAlias) changes() dumpChange { return dumpChange{} }

func (c EditAlias) encode(b []byte) []byte {
	b = appendTargets(append(appendAddress(b, c.Address), byte(c.Edit)), c.Targets)
	b = append(b, byte(c.Set), byte(c.Clear), byte(c.origin))
	if c.format().version >= version17 {
		b = append(appendTargets(b, c.Senders), byte(c.SenderEdit))
	}
	if c.changesExceptions() {
		b = append(appendTargets(b, c.Except), byte(c.ExceptEdit))
	}
	return b
}

func readEditAlias(r *wire.Reader) EditAlias { return readAliasChange(r, allAliasOptions) }

func readEditList(r *wire.Reader) EditAlias {
	c := readListChange(r)
	if c.format().version != version17 {
		r.Fail("no change of senders")
	}
	return c
}

func readListChange(r *wire.Reader) EditAlias {
	c := readAliasChange(r, allAliasOptions|NamedSenders)
	c.Senders, c.SenderEdit = readList(r, 2, MaxSenders, readAddress), AliasEdit(r.Byte())
	if max(c.Edit, c.SenderEdit) > RemoveTargets || c.origin != FromCovey {
		r.Fail("invalid change of senders")
	}
	return c
}

func readAliasChange(r *wire.Reader, known AliasOptions) EditAlias {
	c := EditAlias{
		Address: readAddress(r), Edit: AliasEdit(r.Byte()), Targets: readList(r, 2, maxListTargets, readAddress),
		Set: AliasOptions(r.Byte()), Clear: AliasOptions(r.Byte()), origin: Origin(r.Byte()),
	}
	if c.Edit > loadTargets || (c.Set|c.Clear)&^known != 0 || c.origin > FromOutside {
		r.Fail("invalid alias change")
	}
	return c
}

func (c EditAlias) apply(s *State) (any, error) {
	if _, ok := s.domains[c.Address.Domain]; !ok {
		return errNoSuchDomain(c.Address.Domain), nil
	}
	if rejection := checkNoApplication(s.routes.Load(), c.Address); rejection != nil && c.Edit < RemoveTargets {
		return rejection, nil
	}
	current, err := s.read(c.Address)
	switch {
	case err != nil:
		return nil, err
	case c.Edit == syncTargets && !current.empty() && current.origin() == FromCovey:
		return errManagedByCovey(c.Address), nil
	case current.account != nil:
		return covey.Errorf(covey.Exists, "%s is an account and cannot also be an alias; to forward its mail, use `covey user set %s --forward`", c.Address, c.Address), nil
	}
	edit, err := s.editTargets(current)
	if err != nil {
		return nil, err
	}
	edit = edit.heldIn(c.Address.Domain)
	targets, _ := split(edit.old)
	a, rejection := c.applyTo(Alias{Address: c.Address, Targets: targets, Origin: current.aliasOrigin, Options: current.aliasOptions}, edit.targets)
	if rejection != nil {
		return rejection, nil
	}
	if c.Edit < RemoveTargets {
		for _, t := range c.Targets {
			if edit.isPending(t) || edit.keepsJoined(t) && current.aliasOptions&hasExternal != 0 {
				a.Options |= hasExternal
				continue
			}
			if _, local := s.domains[t.Domain]; !local {
				a.Options |= hasExternal
			}
			if rejection, err := s.checkAnyTarget(c.Address, t); rejection != nil && !edit.has(t) || err != nil {
				return rejection, err
			}
		}
	}
	var list []reference
	switch {
	case !s.bindsReferences() || c.Edit > RemoveTargets:
		return nil, s.putAlias(a, nil, current.targets == nil)
	case c.Edit == RemoveTargets || len(c.Targets) == 0:
		list = edit.without(c.Targets)
	case c.Edit == AddTargets:
		list, err = edit.add(c.Targets)
	default:
		list, err = edit.bind(a.Targets)
	}
	if err != nil {
		return nil, err
	}
	return c.store(s, a, list, current)
}

// store writes an alias with its targets, senders and exceptions, unless one of them is rejected.
func (c EditAlias) store(s *State, a Alias, targets []reference, current row) (_ any, err error) {
	var senders, except []reference
	var rejection error
	if len(c.Senders) > 0 {
		senders, rejection, err = c.editSenders(s, current.senders)
		if rejection != nil || err != nil {
			return rejection, err
		}
	}
	if c.changesExceptions() {
		except, rejection, err = c.editExceptions(s, current.except)
		if rejection != nil || err != nil {
			return rejection, err
		}
	}
	if rejection, err := s.putEdited(a, targets, current); rejection != nil || err != nil {
		return rejection, err
	}
	if len(c.Senders) > 0 && a.Options&NamedSenders != 0 {
		if err := s.putSenders(a.Address, senders); err != nil {
			return nil, err
		}
	}
	if c.changesExceptions() && a.Everyone() {
		return nil, putExceptions(s, a.Address, except)
	}
	return nil, nil
}

// EditAlias creates or changes an alias; see the EditAlias command. It returns Limit in the same
// cases as AddAlias. In a list of everyone, removing an account of the domain makes it an exception,
// and adding it again ends that exception.
func (s *Service) EditAlias(ctx context.Context, c EditAlias) error {
	if len(c.Targets) > maxListTargets {
		return errTooManyTargets(c.Address)
	}
	if len(c.Senders) > MaxSenders {
		return errTooManySenders(c.Address)
	}
	if max(c.Edit, c.SenderEdit, c.ExceptEdit) > RemoveTargets || (c.Set|c.Clear)&^(List|restricted) != 0 {
		return covey.Errorf(covey.Invalid, "invalid change to alias %s", aliasName(c.Address))
	}
	typed := c
	c.Address, c.Targets = speller{s.state}.storedOrNew(c.Address), slices.Clone(c.Targets)
	for i, t := range c.Targets {
		if c.Targets[i] = s.state.canonicalTarget(t); t.Local != "" && c.Edit != RemoveTargets {
			s.prefetch(ctx, c.Targets[i])
		}
	}
	c.Senders = slices.Clone(c.Senders)
	for i, addr := range c.Senders {
		if c.Senders[i] = (speller{s.state}).storedTarget(addr); c.SenderEdit != RemoveTargets {
			s.prefetch(ctx, c.Senders[i])
		}
	}
	if c.changesExceptions() && !feature.ListExceptions.On(s.Level()) {
		return feature.ListExceptions.Err()
	}
	if len(c.Except) > maxExceptions {
		return errTooManyExceptions(c.Address)
	}
	c.Except = slices.Clone(c.Except)
	for i, addr := range c.Except {
		c.Except[i] = speller{s.state}.storedTarget(addr)
		s.prefetch(ctx, c.Except[i])
	}
	if err := (speller{s.state}).spellRemovals(&c, typed); err != nil {
		return err
	}
	if !feature.Lists.On(s.Level()) {
		if len(c.Senders) > 0 || c.Set&NamedSenders != 0 || (Alias{Address: c.Address, Targets: c.Targets}).Everyone() {
			return feature.Lists.Err()
		}
		c.Clear &^= NamedSenders // no alias has it yet
	}
	if !feature.ExtendedAliases.On(s.Level()) {
		return s.editPlainAlias(ctx, c)
	}
	if len(Encode(c)) > maxEditBytes {
		return covey.Errorf(covey.Limit, "too many targets for one change; add them with `covey alias members add`")
	}
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	all, old, err := s.aliasBeforeEdit(c.Address)
	if err != nil {
		return err
	}
	states, _ := s.AliasTargets(c.Address) // none if the alias does not exist
	if all.Everyone() {
		var err error
		c, err = c.withImpliedExceptions(ctx, s, states)
		if err != nil {
			return err
		}
	}
	proposed, err := c.applyTo(all, states)
	if err != nil {
		return err
	}
	return s.changeAliasOrUndo(ctx, old, proposed, c)
}

// keepsTargets reports whether the command leaves an alias's existing targets in place.
func (c EditAlias) keepsTargets() bool {
	return c.Edit == AddTargets || len(c.Targets) == 0
}

// inverse returns the command that undoes one that keepsTargets. It removes only the targets that c
// added, because restoring the old list would also undo concurrent changes.
func (c EditAlias) inverse(before, after Alias) EditAlias {
	existing := uniqueTargets(before.Targets)
	return EditAlias{
		Address: c.Address,
		Edit:    RemoveTargets,
		Targets: uniqueTargets(existing, c.Targets)[len(existing):],
		Set:     before.Options &^ after.Options,
		Clear:   after.Options &^ before.Options & allAliasOptions,
	}
}

// aliasBeforeEdit returns an alias twice: with the current addresses of all its targets, and with
// those that are Editable. Both have no targets if the alias does not exist.
func (s *Service) aliasBeforeEdit(addr covey.Address) (all, editable Alias, err error) {
	all, _ = s.Alias(addr)
	targets, err := s.AliasTargets(addr)
	if damage.Is(err) {
		return Alias{}, Alias{}, err
	}
	editable, all.Targets = all, nil
	for _, t := range targets {
		all.Targets = append(all.Targets, t.Address)
	}
	editable.Targets = Editable(targets)
	return all, editable, nil
}

// Forwards reports whether the alias's targets in other domains receive its mail.
func (a Alias) Forwards() bool { return a.Options&hasExternal != 0 || a.Origin == FromOutside }

// canonicalTarget is like speller.storedTarget, but keeps the case of an external address's local part, which
// only the remote server can interpret.
func (s *State) canonicalTarget(t covey.Address) covey.Address {
	c := speller{s}.storedTarget(t)
	if _, local := s.domain(c.Domain); !local {
		c.Local = t.Local
	}
	return c
}

func errTooManyTargets(addr covey.Address) error {
	return covey.Errorf(covey.Limit, "alias %s would be too large: the limit is %d accounts and %d external addresses", aliasName(addr), MaxMembers, MaxExternal)
}

// applyTo returns the alias that results from the command. The old alias has no targets if it does
// not exist. The states of its targets are needed only from LevelOwners on.
func (c EditAlias) applyTo(old Alias, states []Target) (Alias, error) {
	name, exists := aliasName(c.Address), len(old.Targets) > 0
	a := Alias{Address: c.Address, Options: old.Options&^c.Clear | c.Set, Origin: c.origin}
	switch {
	case c.Edit == syncTargets:
		a.Targets, a.Origin = c.Targets, FromOutside
	case c.Edit == loadTargets:
		a.Targets = uniqueTargets(old.Targets, c.Targets)
	case c.Edit == CreateAlias && exists && old.Origin == FromCovey:
		return a, covey.Errorf(covey.Exists, "alias %s already exists; change it with `covey alias set`", name)
	case c.Edit != CreateAlias && !exists:
		return a, errNoSuchAlias(c.Address)
	case c.Edit == CreateAlias, c.Edit == ReplaceTargets && len(c.Targets) > 0:
		a.Targets, a.Options = uniqueTargets(c.Targets), a.Options&^hasExternal
	case old.Origin != FromCovey:
		return a, covey.Errorf(covey.Denied, "alias %s comes from the SQL database; change it there, or replace it with `covey alias add`", name)
	case c.Edit == RemoveTargets:
		var err error
		if a.Targets, err = withoutTargets(old, c.Targets); err != nil {
			return a, err
		}
		for _, t := range previousOwners(states) {
			if !slices.Contains(a.Targets, t.Address) {
				a.Targets = append(a.Targets, t.Address)
			}
		}
	default:
		a.Targets = uniqueTargets(old.Targets, c.Targets)
	}
	switch {
	case len(a.Targets) == 0:
		return a, covey.Errorf(covey.Invalid, "alias %s has no targets; specify an address, or remove the alias with `covey alias remove`", name)
	case len(a.Targets) > maxListTargets:
		return a, errTooManyTargets(c.Address)
	case len(a.Targets) > MaxTargets:
		a.Options |= List
	}
	if len(c.Senders) > 0 && c.SenderEdit != RemoveTargets {
		a.Options |= NamedSenders
	}
	everyone := c.Edit <= RemoveTargets && a.Everyone()
	if everyone {
		if a.Options |= List; !old.Everyone() {
			a.Options |= MembersOnly &^ c.Clear
		}
	}
	if len(c.Except) > 0 && !everyone {
		return a, covey.Errorf(covey.Invalid, "alias %s is not a list of everyone, so it cannot have exceptions", name)
	}
	wholeDomain := func(t covey.Address) bool { return t.Local == "" && !(everyone && isEveryone(a.Address, t)) }
	switch {
	case !slices.ContainsFunc(a.Targets, wholeDomain):
	case a.Address.Local != "":
		return a, covey.Errorf(covey.Invalid, "alias %s can include everyone in its own domain only; for another domain, create a list there and add that list", name)
	case len(a.Targets) > 1 || a.Options != 0:
		return a, covey.Errorf(covey.Invalid, "alias %s: @DOMAIN must be the only target of a catch-all that has no options", name)
	}
	return a, nil
}

// uniqueTargets concatenates lists, keeping the first of the addresses that differ only in case.
func uniqueTargets(lists ...[]covey.Address) (all []covey.Address) {
	seen := make(map[covey.Address]bool)
	for _, t := range slices.Concat(lists...) {
		if !seen[t.Key()] {
			seen[t.Key()], all = true, append(all, t)
		}
	}
	return all
}

func withoutTargets(a Alias, remove []covey.Address) ([]covey.Address, error) {
	keep := make(map[covey.Address]bool, len(a.Targets))
	for _, t := range a.Targets {
		keep[t.Key()] = true
	}
	for _, t := range remove {
		if _, ok := keep[t.Key()]; !ok {
			return nil, covey.Errorf(covey.NotFound, "%s is not a target of alias %s; see `covey alias members list %s`", t, a, a)
		}
		keep[t.Key()] = false
	}
	return slices.DeleteFunc(slices.Clone(a.Targets), func(t covey.Address) bool { return !keep[t.Key()] }), nil
}

// checkAnyTarget is like checkTarget, but also accepts external addresses, addresses in domain
// aliases, and whole domains.
func (s *State) checkAnyTarget(from, t covey.Address) (any, error) {
	if _, local := s.domains[t.Domain]; !local {
		if t.Local == "" {
			return errNoSuchDomain(t.Domain), nil
		}
		if err := checkExternal(t); err != nil {
			return err, nil
		}
		return nil, nil
	}
	catchAll, err := s.read(covey.Address{Domain: t.Domain})
	if err != nil {
		return nil, err
	}
	primary := aliasedDomain(catchAll.targets)
	switch {
	case isEveryone(from, t) && primary != "":
		return covey.Errorf(covey.Invalid, "%s is an alias for %s; create the list there, and it works in both domains", t.Domain, primary), nil
	case isEveryone(from, t):
		return nil, nil
	case t.Local == "" && t.Domain == from.Domain:
		return covey.Errorf(covey.Invalid, "domain %s cannot be an alias for itself", t.Domain), nil
	case t.Local == "" && primary != "":
		return covey.Errorf(covey.Invalid, "%s is itself an alias for %s; use that domain instead", t.Domain, primary), nil
	case t.Local == "":
		return nil, nil
	}
	rejection, err := s.checkTarget(t)
	if _, ok := s.domains[primary]; ok && rejection != nil {
		return s.checkTarget(covey.Address{Local: t.Local, Domain: primary})
	}
	return rejection, err
}

// checkExternal rejects an external target that cannot be a mail domain on the Internet.
func checkExternal(t covey.Address) error {
	if !strings.Contains(t.Domain, ".") || strings.HasPrefix(t.Domain, "[") {
		return covey.Errorf(covey.Invalid, "cannot forward to %s: %s is not a fully qualified domain name", t, t.Domain)
	}
	return nil
}

// aliasedDomain returns the domain that a catch-all with these targets stands for, or "".
func aliasedDomain(targets []covey.Address) string {
	if len(targets) == 1 && targets[0].Local == "" {
		return targets[0].Domain
	}
	return ""
}

// AliasOf returns the domain for which the given domain is an alias, or "". It also returns "" if the
// directory cannot be read, so decisions about mail and permissions use AliasIndex.AliasOf.
func (s *Service) AliasOf(domain string) string {
	target, _ := AliasIndex{s}.AliasOf(domain)
	return target
}

// AliasOf is like Service.AliasOf, but returns an error if the directory cannot be read.
func (x AliasIndex) AliasOf(domain string) (string, error) {
	state := x.Directory.state
	_, targets, err := state.lookup(speller{state}.stored(covey.Address{Domain: domain}))
	return aliasedDomain(targets), err
}

// DomainAliases returns the domains that are aliases for the given domain, sorted by name.
func (s *Service) DomainAliases(domain string) (names []string) {
	domain = s.state.canonicalDomain(strings.ToLower(domain))
	candidates, _ := AliasIndex{s}.catchAllsTo(domain) // as in AliasOf, a failed directory has none
	for _, name := range candidates {
		if s.AliasOf(name) == domain {
			names = append(names, name)
		}
	}
	return names
}

// editPlainAlias makes a change with the commands that predate LevelInbound, if they can express it.
func (s *Service) editPlainAlias(ctx context.Context, c EditAlias) error {
	foreign := func(t covey.Address) bool { return t.Local == "" || !s.Local(t.Domain) }
	switch {
	case c.Set|c.Clear != 0 || c.Edit > ReplaceTargets || len(c.Targets) > MaxTargets || slices.ContainsFunc(c.Targets, foreign):
		return feature.ExtendedAliases.Err()
	case c.Edit == CreateAlias:
		return s.AddAlias(ctx, c.Address, c.Targets...)
	}
	return s.SetAlias(ctx, c.Address, c.Targets...)
}

// loadCommands returns the commands that load an alias that does not fit in a LoadPage.
func (a DumpedAlias) loadCommands() (list []Command) {
	for part := range slices.Chunk(a.Targets, MaxBatch) {
		c := EditAlias{Address: a.Address.Address(), Edit: loadTargets, Set: a.Options, origin: a.Origin}
		for _, t := range part {
			c.Targets = append(c.Targets, t.Address())
		}
		list = append(list, c)
	}
	return list
}
