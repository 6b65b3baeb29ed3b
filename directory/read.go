package directory

import (
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
)

// accountColumns lists the columns that scanAccount reads.
const accountColumns = "account.id, account.local, account.shard, account.hash, account.verifier, account.quota, account.disabled, account.created, account.origin, account.migrating"

const numAccountColumns = 10

func scanAccount(q *sqlite.Stmt, domain string) *Credentials {
	return &Credentials{
		Account: Account{
			ID:          covey.AccountID(q.ColumnInt64(0)),
			Address:     covey.Address{Local: q.ColumnText(1), Domain: domain},
			Shard:       covey.ShardID(q.ColumnInt64(2)),
			Quota:       q.ColumnInt64(5),
			Disabled:    q.ColumnBool(6),
			Created:     unixTime(q.ColumnInt64(7)),
			Origin:      Origin(q.ColumnInt64(8)),
			Migrating:   q.ColumnBool(9),
			OnOldServer: q.ColumnInt64(9) == stageOnOldServer,
		},
		Hash:     q.ColumnText(3),
		Verifier: q.ColumnText(4),
	}
}

// bindingColumns lists the columns of the alias table that scanBinding reads.
const bindingColumns = "binding, account, account_created"

func scanBinding(q *sqlite.Stmt, first int) Binding {
	return Binding{bindingKind(q.ColumnInt64(first)), covey.AccountID(q.ColumnInt64(first + 1)), q.ColumnInt64(first + 2)}
}

// read reads the account or alias with the given address from the database. The caller must hold
// mu.
func (s *State) read(addr covey.Address) (row, error) {
	d, ok := s.domains[addr.Domain]
	if !ok {
		return row{}, nil
	}
	var r row
	err := s.db.query("SELECT "+accountColumns+" FROM account WHERE domain = ?+0 AND local = ?||''", []any{d.id, addr.Local},
		func(q *sqlite.Stmt) error {
			r.account = scanAccount(q, addr.Domain)
			return nil
		})
	if err != nil || r.account != nil {
		return r, err
	}
	err = s.db.query("SELECT target_local, target_domain, origin, options, "+bindingColumns+", position FROM alias WHERE domain = ?+0 AND local = ?||'' ORDER BY position",
		[]any{d.id, addr.Local}, func(q *sqlite.Stmt) error {
			to := covey.Address{Local: q.ColumnText(0), Domain: q.ColumnText(1)}
			if q.ColumnInt64(7) <= lastException {
				r.except = append(r.except, reference{to, scanBinding(q, 4)})
				return nil
			}
			if q.ColumnInt64(7) < 0 {
				r.senders = append(r.senders, reference{to, scanBinding(q, 4)})
				return nil
			}
			r.targets, r.bindings = append(r.targets, to), append(r.bindings, scanBinding(q, 4))
			r.aliasOrigin, r.aliasOptions = Origin(q.ColumnInt64(2)), AliasOptions(q.ColumnInt64(3))
			return nil
		})
	return r, err
}

// readID returns the account with the given ID, or nil. The caller must hold mu.
func (s *State) readID(id covey.AccountID) (*Credentials, error) {
	var a *Credentials
	err := s.db.query("SELECT "+accountColumns+", domain.name FROM account JOIN domain ON domain.id = account.domain WHERE account.id = ?+0",
		[]any{int64(id)}, func(q *sqlite.Stmt) error {
			a = scanAccount(q, q.ColumnText(numAccountColumns))
			return nil
		})
	return a, err
}

// lookup returns the entry for a case-folded address and, for an alias, its targets. Both reflect
// the same state, and come from the cache if possible. The slice is shared and must not be
// modified.
func (s *State) lookup(addr covey.Address) (entry, []covey.Address, error) {
	e, a, err := s.lookupAlias(addr)
	return e, a.targets, err
}

// lookupAlias is like lookup, but also returns the options of an alias.
func (s *State) lookupAlias(addr covey.Address) (entry, aliasData, error) {
	s.viewMu.Lock()
	e, ok := s.find(addr)
	var a aliasData
	if e.kind == kindAlias {
		if a, ok = s.targets.Load(addr); !ok {
			a, ok = s.lists.Load(addr)
		}
	}
	s.viewMu.Unlock()
	if ok {
		return e, a, nil
	}
	r, err := s.readAndCache(addr)
	return r.entry(), r.alias(), err
}

// find returns the cached entry for a case-folded address, or false on a cache miss. The caller
// must hold viewMu.
func (s *State) find(addr covey.Address) (entry, bool) {
	d, ok := s.domains[addr.Domain]
	if !ok {
		return entry{}, true
	}
	e, ok := s.addresses.get(d.id, addr.Local)
	if e.kind == kindAccount {
		e.account.Address = addr
		s.addressByID.Store(e.account.ID, addr)
	}
	return e, ok
}

// readAndCache reads the row for a case-folded address from the database and caches it.
func (s *State) readAndCache(addr covey.Address) (row, error) {
	s.mu.Lock() // held until the row is cached, so that no command can intervene
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return row{}, err
	}
	r, err := s.read(addr)
	if err == nil && r.account != nil {
		r.account.Authenticators, err = s.db.authenticators(r.account.ID)
	}
	if err != nil {
		return row{}, err
	}
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	if d, ok := s.domains[addr.Domain]; ok {
		s.addresses.put(d.id, addr.Local, r.entry())
	}
	if r.account != nil {
		s.addressByID.Store(r.account.ID, addr)
		s.secrets.Store(r.account.ID, secret{r.account.Hash, r.account.Verifier, r.account.Authenticators})
	}
	if len(r.targets) > MaxTargets {
		if a, ok := s.lists.Load(addr); ok { // lookups that missed the cache together share one copy
			r.targets, r.bindings = a.targets, a.bindings
		}
		s.lists.Store(addr, r.alias())
	} else if r.targets != nil {
		s.targets.Store(addr, r.alias())
	}
	return r, nil
}

// credentials returns the account with a case-folded address, or nil if there is none.
func (s *State) credentials(addr covey.Address) (*Credentials, error) {
	s.viewMu.Lock()
	e, known := s.find(addr)
	c := &Credentials{Account: e.account}
	secret, ok := s.secrets.Load(e.account.ID)
	c.Hash, c.Verifier, c.Authenticators = secret.hash, secret.verifier, secret.authenticators
	s.viewMu.Unlock()
	switch {
	case known && e.kind != kindAccount:
		return nil, nil
	case known && ok:
		return c, nil
	}
	r, err := s.readAndCache(addr)
	return r.account, err
}

// checkOpen returns an error if the database is closed or has failed. The caller must hold mu.
func (s *State) checkOpen() error {
	if s.closed {
		return covey.Errorf(covey.Unavailable, "directory is closed")
	}
	if s.failed != nil {
		return covey.Errorf(covey.Unavailable, "directory has failed: %w", s.failed)
	}
	if s.pending > 0 && s.db.conn.AutocommitEnabled() { // the tables lack the latest commands until Recover
		return covey.Errorf(covey.Unavailable, "directory has failed: SQLite rolled back %d commands", s.pending)
	}
	return nil
}

// view returns the directory's metadata and its number of domains.
func (s *State) view() (m meta, domains int) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return s.meta, len(s.domains)
}

// domain looks up a domain by its case-folded name.
func (s *State) domain(name string) (domain, bool) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	d, ok := s.domains[name]
	return d, ok
}

// domainNames returns the sorted names. The slice is shared and must not be modified.
func (s *State) domainNames() []string {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	s.namesShared = true
	return slices.Clip(s.names)
}

// loginDomains returns up to two domains that have accounts or cannot be domain aliases. If there are
// fewer, it also returns all other domains.
func (s *State) loginDomains() (names, undecided []string) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	for name, d := range s.domains {
		if d.accounts == 0 && d.aliases > 0 {
			undecided = append(undecided, name)
		} else if names = append(names, name); len(names) == 2 {
			return names, nil
		}
	}
	return names, undecided
}

// byID returns the account with the given ID, or nil.
func (s *State) byID(id covey.AccountID) (*Account, error) {
	if a := s.findID(id); a != nil {
		return a, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	c, err := s.readID(id)
	if err != nil || c == nil {
		return nil, err
	}
	return &c.Account, nil
}

// findID returns a cached account, or nil if it has not been looked up by address recently.
func (s *State) findID(id covey.AccountID) *Account {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	addr, ok := s.addressByID.Load(id)
	if !ok {
		return nil
	}
	if e, _ := s.find(addr); e.kind == kindAccount && e.account.ID == id {
		return &e.account
	}
	return nil
}

// oldestAccount returns the domain's oldest account that can receive mail, or nil.
func (s *State) oldestAccount(domain string) (*Credentials, error) {
	d, ok := s.domain(domain)
	if !ok || d.accounts == 0 {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	var a *Credentials
	err := s.db.query("SELECT "+accountColumns+" FROM account INDEXED BY account_domain WHERE domain = ?+0 AND origin <> ? ORDER BY id LIMIT 1", []any{d.id, int64(Withdrawn)},
		func(q *sqlite.Stmt) error {
			a = scanAccount(q, domain)
			return nil
		})
	return a, err
}

// accounts returns a page of a domain's accounts, sorted by local part. It includes only local
// parts that have the given prefix and are greater than the after argument.
func (s *State) accounts(domain, prefix, after string, limit int) ([]Account, error) {
	d, ok := s.domain(domain)
	if !ok {
		return nil, errNoSuchDomain(domain)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	var list []Account
	first, end := localRange(prefix, after)
	err := s.db.query("SELECT "+accountColumns+" FROM account WHERE domain = ?+0 AND local >= ?||'' AND local < ?||'' ORDER BY local LIMIT ?+0",
		[]any{d.id, first, end, int64(limit)}, func(q *sqlite.Stmt) error {
			list = append(list, scanAccount(q, domain).Account)
			return nil
		})
	return list, err
}

// localRange returns the half-open range of the local parts that have a prefix and sort after a
// given one. SQLite seeks to only one lower bound, and would scan up to a second. Local parts are
// UTF-8 without control characters, so they contain neither of the bytes that are appended.
func localRange(prefix, after string) (first, end string) {
	return max(prefix, after+"\x01"), prefix + "\xff"
}

// aliases is like accounts, but for aliases. It does not include the catch-all.
func (s *State) aliases(domain, prefix, after string, limit int) ([]Alias, error) {
	d, ok := s.domain(domain)
	switch {
	case !ok:
		return nil, errNoSuchDomain(domain)
	case d.aliases == 0:
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	var list []Alias
	first, end := localRange(prefix, after)
	// CROSS JOIN makes SQLite select the page first instead of scanning all aliases.
	err := s.db.query(`SELECT alias.local, target_local, target_domain, origin, options FROM
		(SELECT DISTINCT local FROM alias WHERE domain = ?1+0 AND local >= ?2||'' AND local < ?3||'' ORDER BY local LIMIT ?4+0) AS page
		CROSS JOIN alias ON alias.domain = ?1+0 AND alias.local = page.local AND position >= 0 ORDER BY alias.local, position`,
		[]any{d.id, first, end, int64(limit)}, func(q *sqlite.Stmt) error {
			addr := covey.Address{Local: q.ColumnText(0), Domain: domain}
			if n := len(list); n == 0 || list[n-1].Address != addr {
				list = append(list, Alias{Address: addr, Origin: Origin(q.ColumnInt64(3)), Options: AliasOptions(q.ColumnInt64(4))})
			}
			last := &list[len(list)-1]
			last.Targets = append(last.Targets, covey.Address{Local: q.ColumnText(1), Domain: q.ColumnText(2)})
			return nil
		})
	return list, err
}

// verifiers returns the SCRAM verifiers of the accounts with IDs step, 2*step, 3*step and so on,
// stopping before the ID given as end.
func (s *State) verifiers(step, end covey.AccountID) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	var list []string
	for id := step; id < end; id += step {
		err := s.db.query("SELECT verifier FROM account WHERE id = ?+0 AND verifier <> ''", []any{int64(id)}, func(q *sqlite.Stmt) error {
			list = append(list, q.ColumnText(0))
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return list, nil
}

// drops returns a limited number of removed accounts whose shards may still hold mail.
func (s *State) drops(limit int) ([]Drop, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, err
	}
	var list []Drop
	err := s.db.query("SELECT account, shard, local, domain, time FROM removed ORDER BY account LIMIT ?+0", []any{int64(limit)},
		func(q *sqlite.Stmt) error {
			list = append(list, Drop{
				Account: covey.AccountID(q.ColumnInt64(0)),
				Shard:   covey.ShardID(q.ColumnInt64(1)),
				Address: covey.Address{Local: q.ColumnText(2), Domain: q.ColumnText(3)},
				Time:    unixTime(q.ColumnInt64(4)),
			})
			return nil
		})
	return list, err
}

// publishEntry makes e the entry that readers see for addr. The domain must exist.
func (s *State) publishEntry(addr covey.Address, e entry) {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	s.addresses.put(s.domains[addr.Domain].id, addr.Local, e)
	s.spellings.put(s.domains[addr.Domain].id, addr.Local, e)
	s.targets.Delete(addr)
	s.lists.Delete(addr)
	s.everyone.Delete(addr.Domain)
	s.touchDomain(addr.Domain)
	if e.kind == kindAccount {
		s.byShard.put(e.account)
		s.rooms.follow(addr, e.account)
	}
}
