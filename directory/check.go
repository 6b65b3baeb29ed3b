package directory

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"zombiezen.com/go/sqlite"
)

// Check verifies the database and the directory's invariants, and returns an error for each
// violation. While it runs, it blocks changes and any lookups that miss the cache; see Inspector.
func (s *State) Check(ctx context.Context) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkOpen(); err != nil {
		return []error{err}
	}
	s.db.conn.SetInterrupt(ctx.Done())
	defer s.db.conn.SetInterrupt(nil)
	var found []error
	report := func(format string, args ...any) { found = append(found, fmt.Errorf(format, args...)) }
	if err := s.checkTables(s.newAddressCheck(), report); err != nil {
		report("check directory: %w", err)
	}
	return found
}

// checkTables calls report for each violation. The caller must hold mu.
func (s *State) checkTables(addresses addressCheck, report func(format string, args ...any)) error {
	err := s.db.query("PRAGMA integrity_check(20)", nil, func(q *sqlite.Stmt) error {
		if line := q.ColumnText(0); line != "ok" {
			report("database: %s", line)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, query := range []string{
		"SELECT 'account', id FROM account WHERE domain NOT IN (SELECT id FROM domain)",
		"SELECT 'alias', local FROM alias WHERE domain NOT IN (SELECT id FROM domain)",
		"SELECT 'alias and account', alias.local FROM alias JOIN account USING (domain, local)",
		"SELECT 'key', selector FROM dkim WHERE domain NOT IN (SELECT id FROM domain)",
		"SELECT 'profile', account FROM info WHERE account NOT IN (SELECT id FROM account)",
		"SELECT 'authenticator', account FROM authenticator WHERE account NOT IN (SELECT id FROM account)",
		"SELECT 'share', owner FROM share WHERE owner NOT IN (SELECT id FROM account) OR delegate NOT IN (SELECT id FROM account)",
		"SELECT 'retained account', account FROM retained WHERE account IN (SELECT id FROM account) OR account IN (SELECT account FROM removed)",
		"SELECT 'removed account', account FROM removed WHERE account IN (SELECT id FROM account)",
	} {
		err := s.db.query(query, nil, func(q *sqlite.Stmt) error {
			report("orphaned or conflicting row: %s %s", q.ColumnText(0), q.ColumnText(1))
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := s.checkAccounts(report); err != nil {
		return err
	}
	if err := s.checkCounts(report); err != nil {
		return err
	}
	if err := (domainStore{s}).checkAssigned(report); err != nil {
		return err
	}
	if err := addresses.run(s.db, report); err != nil {
		return err
	}
	if err := s.checkKeys(report); err != nil {
		return err
	}
	if err := s.checkTexts(report); err != nil {
		return err
	}
	if err := s.checkAdmins(report); err != nil {
		return err
	}
	if err := s.checkShares(report); err != nil {
		return err
	}
	if err := (routeStore{s}).check(report); err != nil {
		return err
	}
	if err := (ruleStore{s}).check(report); err != nil {
		return err
	}
	if err := (calendarStore{s}).check(report); err != nil {
		return err
	}
	if err := (domainStore{s}).check(report); err != nil {
		return err
	}
	return s.checkCluster(report)
}

func (s *State) checkAccounts(report func(format string, args ...any)) error {
	var accounts, withoutVerifier int64
	err := s.db.query("SELECT "+accountColumns+" FROM account", nil, func(q *sqlite.Stmt) error {
		a := scanAccount(q, "")
		accounts++
		withoutVerifier += lacksVerifier(a.Hash, a.Verifier)
		if a.ID >= s.meta.nextAccount {
			report("account %d: ID is not below the next ID, %d", a.ID, s.meta.nextAccount)
		}
		if a.Shard == 0 || uint32(a.Shard) > s.meta.shards {
			report("account %d: shard %d does not exist", a.ID, a.Shard)
		}
		if a.Origin > Withdrawn {
			report("account %d: %s is unknown", a.ID, a.Origin)
		}
		if a.Origin == Withdrawn && (a.Hash != "" || !a.Disabled) {
			report("account %d: withdrawn but can still log in", a.ID)
		}
		if !isStorableHash(a.Hash) {
			report("account %d: invalid password hash", a.ID)
		}
		return nil
	})
	if accounts != s.meta.accounts || withoutVerifier != s.meta.unverified {
		report("found %d accounts, %d without a SCRAM verifier, but the counters are %d and %d",
			accounts, withoutVerifier, s.meta.accounts, s.meta.unverified)
	}
	return err
}

func (s *State) checkCounts(report func(format string, args ...any)) error {
	return s.db.query(`SELECT name, accounts, aliases,
		(SELECT count(*) FROM account WHERE domain = domain.id),
		(SELECT count(DISTINCT local) FROM alias WHERE domain = domain.id) FROM domain`, nil,
		func(q *sqlite.Stmt) error {
			if q.ColumnInt64(1) != q.ColumnInt64(3) || q.ColumnInt64(2) != q.ColumnInt64(4) {
				report("domain %s has %d accounts and %d aliases, but the counters are %d and %d",
					q.ColumnText(0), q.ColumnInt64(3), q.ColumnInt64(4), q.ColumnInt64(1), q.ColumnInt64(2))
			}
			if d := s.domains[q.ColumnText(0)]; d.accounts != q.ColumnInt64(1) || d.aliases != q.ColumnInt64(2) {
				report("domain %s differs between memory and disk", q.ColumnText(0))
			}
			return nil
		})
}

func (s *State) checkKeys(report func(format string, args ...any)) error {
	disk, err := s.db.loadDomains()
	for name, d := range disk {
		if !slices.Equal(d.keys, s.domains[name].keys) {
			report("keys of domain %s differ between memory and disk", name)
		}
	}
	return err
}

func (s *State) checkCluster(report func(format string, args ...any)) error {
	disk, err := s.db.loadCluster()
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(disk.shards)) {
		if err := disk.checkVoters(id, disk.shards[id], s.meta.shards); err != nil {
			report("shard map: %w", err)
		}
	}
	if n := len(disk.shards); n > 0 && n != int(s.meta.shards)+1 {
		report("shard map has %d entries, want %d shards plus the directory", n, s.meta.shards)
	}
	if !reflect.DeepEqual(disk, s.cluster) {
		report("node list or shard map differs between memory and disk")
	}
	return nil
}
