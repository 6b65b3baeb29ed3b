package directory

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// The bindings of an alias are columns of its rows. Those of an account's forwarding are a second
// authenticator, and that of Settings.Postmaster is a text, so that older versions can still read
// the settings themselves.
const (
	forwardBindingsName   = "forward-bindings"
	postmasterBindingText = "postmaster-binding"
)

// A rewrite returns the reference that replaces r, which may be r itself.
type rewrite func(r reference) (reference, error)

// applyTo returns the rewritten list, or nil if nothing changed.
func (f rewrite) applyTo(old []reference) (list []reference, err error) {
	list = make([]reference, len(old))
	for i, r := range old {
		if list[i], err = f(r); err != nil {
			return nil, err
		}
	}
	if slices.Equal(list, old) {
		return nil, nil
	}
	return list, nil
}

func inAnyAlias(f rewrite) func(Alias, reference) (reference, error) {
	return func(_ Alias, r reference) (reference, error) { return f(r) }
}

// rewriteNaming rewrites at least the references that may name an address without being bound to an
// account.
func (s *State) rewriteNaming(addr covey.Address, f rewrite) error {
	if !s.bindsReferences() {
		return nil
	}
	keys, err := s.db.keysNaming(addr)
	if err != nil {
		return err
	}
	// The range covers the local part with every +detail, since "," follows "+".
	return s.rewriteIndexed(f, keys, "target_local COLLATE NOCASE >= ?1||'' AND target_local COLLATE NOCASE < ?1||','", addr.Local)
}

// rewriteIndexed rewrites the postmaster setting, the forwarding that contains a text, and the aliases
// with a row that is not bound to an account and meets an SQL condition, in which ?1 is the text.
//
// The keys only save work. They must cover every reference that f changes, and f must not change one
// that is bound to an account, or replicas would diverge.
func (s *State) rewriteIndexed(f rewrite, keys []targetKey, condition, text string) error {
	rows, err := s.db.aliasRows(keys...)
	if err != nil {
		return err
	}
	var aliases []covey.Address
	for _, r := range rows {
		if r.Kind != toAccount {
			aliases = append(aliases, r.alias)
		}
	}
	condition += " AND +binding <> 1 AND domain = ?2+0 AND local = ?3||''" // with the +, SQLite uses the primary key
	for _, a := range sortedAddresses(aliases) {
		if err := s.rewriteAliases(inAnyAlias(f), condition, text, s.domains[a.Domain].id, a.Local); err != nil {
			return err
		}
	}
	ids, err := s.db.forwardersTo(keys)
	if err != nil {
		return err
	}
	if err := s.rewriteForwarders(f, ids, text); err != nil {
		return err
	}
	return s.rewritePostmaster(f)
}

// ownAliases returns the aliases managed by Covey, once for each row that meets an SQL condition.
func (db *database) ownAliases(condition string, args ...any) (aliases []covey.Address, err error) {
	err = db.query("SELECT local, (SELECT name FROM domain WHERE id = alias.domain) FROM alias WHERE origin = 0 AND "+condition, args, func(q *sqlite.Stmt) error {
		aliases = append(aliases, covey.Address{Local: q.ColumnText(0), Domain: q.ColumnText(1)})
		return nil
	})
	return aliases, err
}

// rewriteAliases rewrites the aliases managed by Covey that have a row that meets an SQL condition.
func (s *State) rewriteAliases(f func(Alias, reference) (reference, error), condition string, args ...any) error {
	aliases, err := s.db.ownAliases(condition, args...)
	if err != nil {
		return err
	}
	slices.SortFunc(aliases, func(a, b covey.Address) int { return strings.Compare(a.Local+"@"+a.Domain, b.Local+"@"+b.Domain) })
	for _, addr := range slices.Compact(aliases) {
		current, err := s.read(addr)
		if err != nil {
			return err
		}
		a := Alias{Address: addr, Options: current.aliasOptions}
		list, err := rewrite(func(r reference) (reference, error) { return f(a, r) }).applyTo(current.references())
		if err == nil && list != nil {
			err = s.putReferences(a, uniqueReferences(list), current)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putReferences stores an alias with the given targets, in place of the current row.
func (s *State) putReferences(a Alias, list []reference, current row) error {
	var bindings []Binding
	a.Targets, bindings = split(list)
	return s.putAlias(a, bindings, current.targets == nil)
}

// ownForwardReferences returns the references of the forwarding that was set in Covey.
func (c *Credentials) ownForwardReferences() []reference {
	r := wire.NewReader(c.forwardValue(forwardBindingsName))
	bindings := readList(r, 3, MaxTargets, readBinding)
	return references(decodeForwarding(c.forwardValue(forwardName)).To, bindings)
}

// forwardReferences returns the references of c.Forwarding.
func (c *Credentials) forwardReferences() []reference {
	if c.SourceState(forwardName) != nil {
		return references(c.Forwarding().To, nil)
	}
	return c.ownForwardReferences()
}

func encodeForwardBindings(list []reference) []byte {
	_, bindings := split(list)
	return wire.AppendList(nil, bindings, appendBinding)
}

// bindForwarding binds the addresses of a forwarding setting that is about to replace that of c.
func (s *State) bindForwarding(c *Credentials, value []byte) error {
	edit, err := s.editList(c.ownForwardReferences(), inForwarding)
	if err != nil {
		return err
	}
	edit = edit.heldIn(c.Address.Domain)
	var list []reference
	for _, to := range decodeForwarding(value).To {
		bound, err := edit.bind([]covey.Address{to})
		if err != nil {
			return err
		}
		list = append(list, bound[0])
	}
	return s.putForwardBindings(c.ID, list)
}

func (s *State) putForwardBindings(id covey.AccountID, list []reference) error {
	s.preserve(dumpChange{accounts: []covey.AccountID{id}})
	s.viewMu.Lock()
	s.secrets.Delete(id)
	s.viewMu.Unlock()
	if len(list) == 0 {
		return s.db.exec("DELETE FROM authenticator WHERE account = ?+0 AND kind = ?+0 AND name = ?||''", int64(id), int64(ForwardSetting), forwardBindingsName)
	}
	return s.db.exec("REPLACE INTO authenticator VALUES (?, ?, ?, ?)", int64(id), int64(ForwardSetting), forwardBindingsName, encodeForwardBindings(list))
}

// mentions reports whether an encoded Forwarding contains a lower-case text.
func mentions(forwarding []byte, text string) bool {
	return bytes.Contains(bytes.ToLower(forwarding), []byte(text))
}

// The rows that may hold an account's own forwarding. The conditions are spelled as in the partial
// indexes, so that SQLite can use those.
const (
	ownForwardingRows     = "authenticator INDEXED BY authenticator_forward WHERE kind = 4 AND name = '" + forwardName + "'"
	retainedForwarderRows = "retained INDEXED BY retained_forward WHERE instr(data, CAST('forward' AS BLOB))"
)

// forwarders returns the accounts of ownForwardingRows or retainedForwarderRows, in ID order.
func (db *database) forwarders(rows string) (ids []covey.AccountID, err error) {
	err = db.query("SELECT account FROM "+rows+" ORDER BY account", nil, func(q *sqlite.Stmt) error {
		ids = append(ids, covey.AccountID(q.ColumnInt64(0)))
		return nil
	})
	return ids, err
}

// rewriteForwarders rewrites the bindings of the given accounts, existing or retained, if their
// forwarding contains a lower-case text.
func (s *State) rewriteForwarders(f rewrite, ids []covey.AccountID, text string) error {
	for _, id := range ids {
		retained, err := s.db.retainedByID(id)
		if err != nil {
			return err
		}
		if retained != nil {
			err = s.rewriteRetainedAccount(*retained, f, text)
		} else {
			err = s.rewriteForwarding(id, f, text)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// rewriteForwarding rewrites the bindings of an account's forwarding, if it contains a text.
func (s *State) rewriteForwarding(id covey.AccountID, f rewrite, text string) (err error) {
	var c Credentials
	if c.Authenticators, err = s.db.authenticators(id); err != nil {
		return err
	}
	if !mentions(c.forwardValue(forwardName), text) {
		return nil
	}
	list, err := f.applyTo(c.ownForwardReferences())
	if list == nil {
		return err
	}
	return s.putForwardBindings(id, list)
}

func (s *State) rewriteRetainedAccount(a DumpedAccount, f rewrite, text string) error {
	c := a.credentials()
	if !mentions(c.forwardValue(forwardName), text) {
		return nil
	}
	list, err := f.applyTo(c.ownForwardReferences())
	if list == nil {
		return err
	}
	s.preserve(dumpChange{accounts: []covey.AccountID{a.ID}})
	a.setForwardBindings(list)
	if err := s.db.exec("DELETE FROM retained WHERE account = ?+0", int64(a.ID)); err != nil {
		return err
	}
	return s.db.putRetained(a)
}

// credentials returns Credentials with only the account's authenticators.
func (a *DumpedAccount) credentials() *Credentials {
	var c Credentials
	for _, o := range a.Authenticators {
		c.Authenticators = append(c.Authenticators, Authenticator(o))
	}
	return &c
}

func (a *DumpedAccount) setForwardBindings(list []reference) {
	others := slices.DeleteFunc(slices.Clone(a.Authenticators), func(o DumpedAuthenticator) bool { return o.Kind == ForwardSetting && o.Name == forwardBindingsName })
	a.Authenticators = append(others, DumpedAuthenticator{ForwardSetting, forwardBindingsName, encodeForwardBindings(list)})
}

// postmasterReference returns Settings.Postmaster with its binding.
func (s *State) postmasterReference() reference {
	s.viewMu.Lock()
	r, text := reference{to: s.meta.postmaster}, s.texts[postmasterBindingText]
	s.viewMu.Unlock()
	if _, err := fmt.Sscan(text, &r.Kind, (*uint64)(&r.Account), &r.Created); err != nil {
		r.Binding = Binding{}
	}
	return r
}

func (s *State) putPostmaster(r reference) error {
	s.updateMeta(func(m *meta) { m.postmaster = r.to })
	text := ""
	if !r.to.IsZero() {
		text = fmt.Sprint(uint8(r.Kind), uint64(r.Account), r.Created)
	}
	_, err := SetText{Name: postmasterBindingText, Value: text}.apply(s)
	return err
}

// rewritePostmaster rewrites Settings.Postmaster and the NodePostmaster.
func (s *State) rewritePostmaster(f rewrite) error {
	if err := (postmasterStore{s}).rewrite(f); err != nil {
		return err
	}
	old := s.postmasterReference()
	if old.to.IsZero() {
		return nil
	}
	r, err := f(old)
	if err != nil || r == old {
		return err
	}
	return s.putPostmaster(r)
}

// loadAliases adds aliases from a dump, with their bindings. Those that exist are skipped.
type loadAliases struct{ Aliases []DumpedAlias }

func (loadAliases) format() commandFormat { return commandFormat{version14, typeLoadAliases} }

func (loadAliases) changes() dumpChange { return dumpChange{} }

func (c loadAliases) encode(b []byte) []byte { return wire.AppendList(b, c.Aliases, appendBoundAlias) }

func appendBoundAlias(b []byte, a DumpedAlias) []byte {
	b = wire.AppendList(appendDumpedAddress(b, a.Address), a.Targets, appendDumpedAddress)
	return append(wire.AppendList(b, a.Bindings, appendBinding), byte(a.Options))
}

func readLoadAliases(r *wire.Reader) loadAliases {
	return loadAliases{readList(r, 5, maxLoadEntries, func(r *wire.Reader) DumpedAlias { return readBoundAlias(r, allAliasOptions) })}
}

func readBoundAlias(r *wire.Reader, known AliasOptions) DumpedAlias {
	a := DumpedAlias{
		Address: readDumpedAddress(r), Targets: readList(r, 2, maxListTargets, readDumpedAddress),
		Bindings: readList(r, 3, maxListTargets, readBinding), Options: AliasOptions(r.Byte()),
	}
	if len(a.Targets) == 0 || len(a.Bindings) != len(a.Targets) || a.Options&^known != 0 {
		r.Fail("invalid alias")
	}
	return a
}

func (c loadAliases) apply(s *State) (any, error) { return loadEach(c.Aliases, s.loadAlias) }
