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
	// The range covers the local part with every +detail, since "," follows "+".
	err := s.rewriteAliases(inAnyAlias(f), "binding <> 1 AND target_local COLLATE NOCASE >= ?1||'' AND target_local COLLATE NOCASE < ?1||','", addr.Local)
	if err == nil {
		err = s.rewriteForwarders(f, addr.Local)
	}
	if err == nil {
		err = s.rewriteRetained(f, addr.Local)
	}
	if err == nil {
		err = s.rewritePostmaster(f)
	}
	return err
}

// rewriteAliases rewrites the aliases managed by Covey that have a row that meets an SQL condition.
func (s *State) rewriteAliases(f func(Alias, reference) (reference, error), condition string, args ...any) error {
	var aliases []covey.Address
	err := s.db.query("SELECT local, (SELECT name FROM domain WHERE id = alias.domain) FROM alias WHERE origin = 0 AND "+condition, args, func(q *sqlite.Stmt) error {
		aliases = append(aliases, covey.Address{Local: q.ColumnText(0), Domain: q.ColumnText(1)})
		return nil
	})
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

// forwardersNaming returns the accounts whose own forwarding contains a lower-case text, in ID order.
// The kind is spelled out so that SQLite can use the partial index.
func (db *database) forwardersNaming(text string) (ids []covey.AccountID, err error) {
	err = db.query("SELECT account, value FROM authenticator INDEXED BY authenticator_forward WHERE kind = 4 AND name = ?||'' ORDER BY account", []any{forwardName}, func(q *sqlite.Stmt) error {
		if mentions(columnBytes(q, 1), text) {
			ids = append(ids, covey.AccountID(q.ColumnInt64(0)))
		}
		return nil
	})
	return ids, err
}

// rewriteForwarders rewrites the bindings of the accounts whose forwarding contains a text.
func (s *State) rewriteForwarders(f rewrite, text string) error {
	ids, err := s.db.forwardersNaming(text)
	for i := 0; i < len(ids) && err == nil; i++ {
		err = s.rewriteForwarding(ids[i], f)
	}
	return err
}

// rewriteForwarding rewrites the bindings of an account's forwarding.
func (s *State) rewriteForwarding(id covey.AccountID, f rewrite) (err error) {
	var c Credentials
	if c.Authenticators, err = s.db.authenticators(id); err != nil {
		return err
	}
	list, err := f.applyTo(c.ownForwardReferences())
	if list == nil {
		return err
	}
	return s.putForwardBindings(id, list)
}

// rewriteRetained is like rewriteForwarders for retained accounts. The partial index has those whose
// data contains forwardName, so that removing many accounts does not read each of them many times.
func (s *State) rewriteRetained(f rewrite, text string) error {
	const clauses = "INDEXED BY retained_forward WHERE instr(data, CAST('forward' AS BLOB)) AND account > ?+0 ORDER BY account LIMIT ?+0"
	for after := covey.AccountID(0); ; {
		page, err := s.db.retained(clauses, int64(after), int64(MaxBatch))
		if len(page) == 0 || err != nil {
			return err
		}
		for _, a := range page {
			if err := s.rewriteRetainedAccount(a, f, text); err != nil {
				return err
			}
			after = a.ID
		}
	}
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

func (s *State) rewritePostmaster(f rewrite) error {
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
