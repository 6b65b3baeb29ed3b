package directory

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/routing"
)

// Sizes of dump pages.
const (
	domainsPerPage  = 128  // a range of IDs
	accountsPerPage = 1024 // a range of IDs
	ownersPerPage   = 128  // a range of IDs, for shares
	aliasesPerPage  = 512  // on average; the address decides where a page ends
	maxAliasPage    = 8 * aliasesPerPage
	maxTargetPage   = 100_000 // a page ends with the alias that reaches this number of targets
)

// maxPreserved limits the memory, in bytes, that one dump uses for entries changed since it began.
const maxPreserved = 32 << 20

// A dumper reads the directory page by page, as it was when the dump began. The database has a
// single connection, which a long read transaction would block. Instead, each command first hands
// the dumper the entries that it is about to change (copy-on-write).
//
// Its fields are guarded by State.mu.
type dumper struct {
	state *State
	db    *database // the dump fails if the State switches to another database
	err   error

	// The part that has not been read yet.
	domains     []namedDomain // sorted by ID
	nextAccount covey.AccountID
	endAccount  covey.AccountID
	lastAlias   aliasKey
	shares      []Share
	calendars   []CalendarShare
	routes      []routing.Route
	rules       []mailrule.Rule
	lastAudit   uint64
	endAudit    uint64 // inclusive

	domainNames map[int64]string

	// Entries as they were before their first change. A nil account or alias did not exist.
	oldKeys     map[int64][]DumpedKey
	oldAccounts map[covey.AccountID]*DumpedAccount
	oldAliases  map[aliasKey]*DumpedAlias
	oldBytes    int
}

type namedDomain struct {
	name string
	domain
}

// An aliasKey is the primary key of an alias.
type aliasKey struct {
	domain int64
	local  string
}

func (k aliasKey) compare(other aliasKey) int {
	return cmp.Or(cmp.Compare(k.domain, other.domain), cmp.Compare(k.local, other.local))
}

func (s *State) beginDump() (*dumper, *DumpHead, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return nil, nil, err
	}
	m := s.meta
	// The suffix keeps a backup from reusing the pages of a version that did not redact the audit log.
	version := fmt.Sprintf("%s-%016x-redacted", m.cluster, s.dumpVersion)
	head := &DumpHead{
		Cluster: m.cluster.String(), Shards: m.shards, Version: version,
		NextAccount: m.nextAccount, Quota: m.quota, Postmaster: DumpedAddress(m.postmaster), Replicas: m.replicas,
		RebuildAfter: int64(m.rebuild / time.Second), KeepDeleted: int64(m.keepDeleted / time.Second),
		Texts: make(map[string][]byte), Ancestors: ancestors(func(name string) string { return s.texts[name] }),
		Admins: s.admins.list(), Tokens: s.admins.tokenList(),
	}
	for name, value := range s.texts {
		if !clusterLocalText(name) {
			head.Texts[name] = []byte(value)
		}
	}
	domainStore{s}.omitConverted(head)
	d := &dumper{
		state: s, db: s.db, endAccount: m.nextAccount, shares: s.shares.all(), domainNames: make(map[int64]string, len(s.domains)),
		oldKeys: make(map[int64][]DumpedKey), oldAccounts: make(map[covey.AccountID]*DumpedAccount), oldAliases: make(map[aliasKey]*DumpedAlias),
		routes: s.routes.Load().All(), rules: s.rules.Load().Rules(), calendars: s.calendars.all(),
	}
	for name, domain := range s.domains {
		d.domains = append(d.domains, namedDomain{name, domain})
		d.domainNames[domain.id] = name
	}
	slices.SortFunc(d.domains, func(a, b namedDomain) int { return cmp.Compare(a.id, b.id) })
	if err := d.beginAudit(); err != nil {
		return nil, nil, err
	}
	s.dumpers = append(s.dumpers, d)
	return d, head, nil
}

// clusterLocalText reports whether a text describes a passing state of this cluster, which a
// restored cluster must not inherit.
func clusterLocalText(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return name == holdText || name == growthText || slices.ContainsFunc([]string{"standby.", "rebalance.", "recovery", "setup."}, hasPrefix)
}

func (d *dumper) end() {
	d.state.mu.Lock()
	defer d.state.mu.Unlock()
	d.state.dumpers = slices.DeleteFunc(d.state.dumpers, func(other *dumper) bool { return other == d })
}

// readPage calls read, which fills in the page and reports whether its section has more pages.
func (d *dumper) readPage(read func(*Dump) (bool, error), page *Dump) (more bool, err error) {
	d.state.mu.Lock()
	defer d.state.mu.Unlock()
	if err := cmp.Or(d.state.checkOpen(), d.err); err != nil {
		return false, err
	}
	if d.db != d.state.db {
		return false, covey.Errorf(covey.Unavailable, "this node's copy of the directory was replaced during the dump; try again")
	}
	return read(page)
}

func (d *dumper) readDomains(page *Dump) (more bool, err error) {
	for first := d.domains; len(d.domains) > 0 && d.domains[0].id/domainsPerPage == first[0].id/domainsPerPage; d.domains = d.domains[1:] {
		next := d.domains[0]
		keys, changed := d.oldKeys[next.id]
		if !changed {
			if keys, err = d.db.dumpKeys(next.id); err != nil {
				return false, err
			}
		}
		page.Domains = append(page.Domains, DumpedDomain{Name: next.name, Created: next.created, Keys: keys, Settings: next.settings, Options: next.options})
	}
	return len(d.domains) > 0, nil
}

func (db *database) dumpKeys(domain int64) (keys []DumpedKey, err error) {
	err = db.query("SELECT selector, made, signs, secret, sealed FROM dkim WHERE domain = ?+0 ORDER BY selector", []any{domain}, func(q *sqlite.Stmt) error {
		keys = append(keys, DumpedKey{
			Selector: q.ColumnText(0), Made: unixTime(q.ColumnInt64(1)), Signs: unixTime(q.ColumnInt64(2)), Secret: q.ColumnText(3), Sealed: columnBytes(q, 4),
		})
		return nil
	})
	return keys, err
}

func columnBytes(q *sqlite.Stmt, column int) []byte {
	b := make([]byte, q.ColumnLen(column))
	q.ColumnBytes(column, b)
	return b
}

func (d *dumper) readAccounts(page *Dump) (more bool, err error) {
	first, err := d.firstAccount()
	if err != nil || first >= d.endAccount {
		return false, err
	}
	d.nextAccount = min(first-first%accountsPerPage+accountsPerPage, d.endAccount)
	list, err := d.db.dumpAccounts(first, d.nextAccount)
	if err != nil {
		return false, err
	}
	list = slices.DeleteFunc(list, func(a DumpedAccount) bool {
		_, changed := d.oldAccounts[a.ID]
		return changed
	})
	for id, old := range d.oldAccounts {
		if id < d.nextAccount {
			if old != nil {
				list = append(list, *old)
			}
			delete(d.oldAccounts, id)
		}
	}
	slices.SortFunc(list, func(a, b DumpedAccount) int { return cmp.Compare(a.ID, b.ID) })
	page.Accounts = list
	return true, nil
}

// firstAccount returns the lowest ID that is left to read. There can be huge gaps between IDs.
func (d *dumper) firstAccount() (covey.AccountID, error) {
	first := d.endAccount
	for id := range d.oldAccounts {
		first = min(first, id)
	}
	for _, query := range []string{
		"SELECT id FROM account WHERE id >= ?+0 ORDER BY id LIMIT 1",
		"SELECT account FROM retained WHERE account >= ?+0 ORDER BY account LIMIT 1",
	} {
		err := d.db.query(query, []any{int64(d.nextAccount)}, func(q *sqlite.Stmt) error {
			first = min(first, covey.AccountID(q.ColumnInt64(0)))
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	return first, nil
}

// dumpAccounts returns the current and retained accounts with IDs from first up to but not
// including end, in unspecified order.
func (db *database) dumpAccounts(first, end covey.AccountID) (list []DumpedAccount, err error) {
	bounds := []any{int64(first), int64(end)}
	index := make(map[int64]int)
	err = db.query("SELECT "+accountColumns+", domain.name FROM account CROSS JOIN domain ON domain.id = account.domain WHERE account.id >= ?+0 AND account.id < ?+0",
		bounds, func(q *sqlite.Stmt) error {
			c := scanAccount(q, q.ColumnText(numAccountColumns))
			index[int64(c.ID)] = len(list)
			list = append(list, DumpedAccount{
				ID: c.ID, Shard: c.Shard, Address: DumpedAddress(c.Address), Created: c.Created, Hash: c.Hash, Verifier: c.Verifier,
				Quota: c.Quota, Disabled: c.Disabled, Migrating: c.Migrating, OnOldServer: c.OnOldServer, Origin: c.Origin,
			})
			return nil
		})
	if err != nil {
		return nil, err
	}
	err = db.query("SELECT account, key, value FROM info WHERE account >= ?+0 AND account < ?+0", bounds, func(q *sqlite.Stmt) error {
		if i, ok := index[q.ColumnInt64(0)]; ok {
			if list[i].Info == nil {
				list[i].Info = make(map[string]string)
			}
			list[i].Info[q.ColumnText(1)] = q.ColumnText(2)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	err = db.query("SELECT account, kind, name, value FROM authenticator WHERE account >= ?+0 AND account < ?+0 ORDER BY account, kind, name", bounds, func(q *sqlite.Stmt) error {
		if i, ok := index[q.ColumnInt64(0)]; ok && q.ColumnInt64(1) != invitationKind {
			list[i].Authenticators = append(list[i].Authenticators, DumpedAuthenticator{AuthenticatorKind(q.ColumnInt64(1)), q.ColumnText(2), columnBytes(q, 3)})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	retained, err := db.retained("WHERE account >= ?+0 AND account < ?+0", bounds...)
	return append(list, retained...), err
}

// dumpAccount returns a current or retained account, or nil.
func (db *database) dumpAccount(id covey.AccountID) (*DumpedAccount, error) {
	list, err := db.dumpAccounts(id, id+1)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return &list[0], nil
}

func (d *dumper) readAliases(page *Dump) (more bool, err error) {
	aliases := make(map[aliasKey]*DumpedAlias)
	last, targets := d.lastAlias, 0
	// The position skips the rows of the last alias read.
	err = d.db.query(`SELECT domain, local, target_local, target_domain, origin, options, `+bindingColumns+`, position FROM alias
		WHERE (domain, local, position) > (?+0, ?||'', ?+0) ORDER BY domain, local, position`,
		[]any{last.domain, last.local, int64(maxListTargets)}, func(q *sqlite.Stmt) error {
			if key := (aliasKey{q.ColumnInt64(0), q.ColumnText(1)}); key != last {
				if n := len(aliases); n >= maxAliasPage || targets >= maxTargetPage || n > 0 && xxhash.Sum64String(aliases[last].Address.String())%aliasesPerPage == 0 {
					return errPageFull
				}
				last = key
				aliases[key] = &DumpedAlias{Address: DumpedAddress{key.local, d.domainNames[key.domain]}}
			}
			targets++
			a, r := aliases[last], reference{covey.Address{Local: q.ColumnText(2), Domain: q.ColumnText(3)}, scanBinding(q, 6)}
			if q.ColumnInt64(9) <= lastException {
				a.addException(r)
				return nil
			}
			if q.ColumnInt64(9) < 0 {
				a.addSender(r)
				return nil
			}
			a.Origin, a.Options = Origin(q.ColumnInt64(4)), AliasOptions(q.ColumnInt64(5))
			a.addTarget(r)
			return nil
		})
	if more = errors.Is(err, errPageFull); err != nil && !more {
		return false, err
	}
	for key, old := range d.oldAliases {
		if !more || key.compare(last) <= 0 {
			aliases[key] = old
			delete(d.oldAliases, key)
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(aliases), aliasKey.compare) {
		if a := aliases[key]; a != nil {
			page.Aliases = append(page.Aliases, *a)
		}
	}
	d.lastAlias = last
	return more, nil
}

// errPageFull ends a query early.
var errPageFull = errors.New("page is full")
