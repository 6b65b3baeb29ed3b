package directory

import (
	"cmp"

	"zombiezen.com/go/sqlite"
)

// An addressCheck compares the address cache of a State with its database, or with a copy of it.
type addressCheck struct {
	s        *State
	complete bool // the cache held all addresses when the check began
	cached   int  // and this many
	changing bool // the caller does not hold mu, so the cache may be newer than the copy
}

// newAddressCheck begins a check. The caller must hold mu.
func (s *State) newAddressCheck() addressCheck {
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	return addressCheck{s: s, complete: s.addresses.complete, cached: s.addresses.young.n}
}

func (c addressCheck) run(db *database, report func(format string, args ...any)) error {
	onDisk := 0
	var failed error
	err := db.eachAddress(func(domain int64, local string, e entry) {
		onDisk++
		differs := failed == nil && c.differs(domain, local, e)
		if differs && c.changing {
			differs, failed = c.differsNow(domain, local)
		}
		if differs {
			report("address %.64q of domain %d differs between memory and disk", local, domain)
		}
	})
	if c.complete && onDisk != c.cached {
		report("%d addresses on disk, but %d in memory", onDisk, c.cached)
	}
	return cmp.Or(err, failed)
}

// differs reports whether the cache has something other than e for an address.
func (c addressCheck) differs(domain int64, local string, e entry) bool {
	c.s.viewMu.Lock()
	defer c.s.viewMu.Unlock()
	cached, known := c.s.addresses.get(domain, local)
	return known && cached != e
}

// differsNow compares one cached address with the current database.
func (c addressCheck) differsNow(domain int64, local string) (bool, error) {
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	if err := c.s.checkOpen(); err != nil {
		return false, err
	}
	var e entry
	for _, query := range []string{selectAccountEntries, selectAliasEntries} {
		err := c.s.db.query(query+" WHERE domain = ?+0 AND local = ?||''", []any{domain, local}, func(q *sqlite.Stmt) error {
			e = scanEntry(q)
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	return c.differs(domain, local, e), nil
}
