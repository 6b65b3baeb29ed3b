package directory

import (
	"crypto/ed25519"
	"strings"
	"time"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/runhash"
)

// reload atomically replaces the in-memory state with the contents of the database. It must be
// called whenever the database has been replaced. The caller must hold mu, and call notify after
// releasing it.
func (s *State) reload() error {
	m, err := s.db.loadMeta()
	if err != nil {
		return err
	}
	domains, err := s.db.loadDomains()
	if err != nil {
		return err
	}
	c, err := s.db.loadCluster()
	if err != nil {
		return err
	}
	texts, err := s.db.loadTexts()
	if err != nil {
		return err
	}
	admins, err := s.db.loadAdmins()
	if err != nil {
		return err
	}
	shares, err := s.db.loadShares()
	if err != nil {
		return err
	}
	calendars, err := s.db.loadCalendars()
	if err != nil {
		return err
	}
	routes, err := s.db.loadRoutes()
	if err != nil {
		return err
	}
	rules, err := s.db.loadRules()
	if err != nil {
		return err
	}
	h := newCaches(s.cfg)
	sums := make(quotaSums)
	if err := s.db.loadAddresses(h.addresses, h.spellings, sums, m.accounts); err != nil {
		return err
	}
	for name, d := range domains {
		d.assigned = sums[d.id]
		domains[name] = d
	}
	if err := s.db.loadForwarders(h.forwarders); err != nil {
		return err
	}
	if err := s.db.loadControls(h.controls); err != nil {
		return err
	}
	if err := h.rooms.load(s.db); err != nil {
		return err
	}
	installed, err := s.db.loadInstalled()
	if err != nil {
		return err
	}
	s.installed = installed
	s.dumpVersion, s.lastRemoval = m.hash, m.applied
	s.viewMu.Lock()
	defer s.viewMu.Unlock()
	s.replaceDomains(domains)
	s.meta, s.cluster, s.texts, s.caches = m, c, texts, h
	s.admins, s.shares = admins, shares
	s.calendars = calendars
	s.routes.Store(routes)
	s.rules.Store(rules)
	s.hashes = runhash.History{}
	s.hashes.Add(m.applied, m.hash)
	s.changed = allEvents
	return nil
}

// minEntryBytes is the minimum size of an account in an addressTable.
const minEntryBytes = 24

// loadAddresses loads all addresses into the cache, unless they do not fit, and fills the index of
// spellings and the sums of quotas.
func (db *database) loadAddresses(a *addressCache, spellings spellingIndex, sums quotaSums, accounts int64) error {
	if accounts > int64(a.limit/minEntryBytes) {
		a.discardAll()
		if err := sums.load(db); err != nil {
			return err
		}
		return db.eachAddressWhere(" WHERE "+localIsNotASCII, spellings.put)
	}
	return db.eachAddress(func(domain int64, local string, e entry) {
		spellings.put(domain, local, e)
		if e.kind == kindAccount {
			sums.put(domain, e.account.Quota)
		}
		if a.complete {
			a.put(domain, local, e)
		}
	})
}

// The queries whose rows scanEntry decodes.
const (
	selectAccountEntries = "SELECT domain, local, origin, id, shard, quota, created, disabled, migrating FROM account"
	selectAliasEntries   = "SELECT DISTINCT domain, local, origin, 0 FROM alias"
)

func (db *database) eachAddress(f func(domain int64, local string, e entry)) error {
	return db.eachAddressWhere("", f)
}

func (db *database) eachAddressWhere(clause string, f func(domain int64, local string, e entry)) error {
	for _, q := range []string{selectAccountEntries, selectAliasEntries} {
		err := db.query(q+clause, nil, func(q *sqlite.Stmt) error {
			f(q.ColumnInt64(0), q.ColumnText(1), scanEntry(q))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// scanEntry decodes a row selected by eachAddress.
func scanEntry(q *sqlite.Stmt) entry {
	origin, id := Origin(q.ColumnInt64(2)), covey.AccountID(q.ColumnInt64(3))
	if id == 0 {
		return entry{kindAlias, Account{Origin: origin}}
	}
	return entry{kindAccount, Account{
		ID: id, Shard: covey.ShardID(q.ColumnInt64(4)), Quota: q.ColumnInt64(5),
		Created: unixTime(q.ColumnInt64(6)), Disabled: q.ColumnBool(7), Migrating: q.ColumnBool(8), Origin: origin,
		OnOldServer: q.ColumnInt64(8) == stageOnOldServer,
	}}
}

func unixTime(sec int64) time.Time { return time.Unix(sec, 0).UTC() }

func (db *database) loadMeta() (m meta, err error) {
	found := false
	err = db.query(`SELECT applied, cluster, shards, next_account, next_domain, accounts, unverified, quota,
		postmaster_local, postmaster_domain, level, replicas, rebuild_after, hash, keep_deleted FROM meta`, nil, func(q *sqlite.Stmt) error {
		found = true
		m = meta{
			applied:     uint64(q.ColumnInt64(0)),
			shards:      uint32(q.ColumnInt64(2)),
			nextAccount: covey.AccountID(q.ColumnInt64(3)),
			nextDomain:  q.ColumnInt64(4),
			accounts:    q.ColumnInt64(5),
			unverified:  q.ColumnInt64(6),
			quota:       q.ColumnInt64(7),
			postmaster:  covey.Address{Local: q.ColumnText(8), Domain: q.ColumnText(9)},
			level:       uint32(q.ColumnInt64(10)),
			replicas:    int(q.ColumnInt64(11)),
			rebuild:     time.Duration(q.ColumnInt64(12)) * time.Second,
			hash:        uint64(q.ColumnInt64(13)),
			keepDeleted: time.Duration(q.ColumnInt64(14)) * time.Second,
		}
		q.ColumnBytes(1, m.cluster[:])
		return nil
	})
	if err == nil && !found {
		err = covey.Errorf(covey.Corrupt, "the meta row is missing")
	}
	return m, err
}

func (db *database) loadDomains() (map[string]domain, error) {
	domains := make(map[string]domain)
	err := db.query("SELECT name, id, created, accounts, aliases FROM domain", nil, func(q *sqlite.Stmt) error {
		domains[q.ColumnText(0)] = domain{
			id: q.ColumnInt64(1), created: unixTime(q.ColumnInt64(2)), accounts: q.ColumnInt64(3), aliases: q.ColumnInt64(4),
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := db.loadSettings(domains); err != nil {
		return nil, err
	}
	if err := db.loadOptions(domains); err != nil {
		return nil, err
	}
	return domains, db.loadKeys(domains)
}

func (db *database) loadCluster() (*cluster, error) {
	c := &cluster{known: make(map[covey.NodeID]Node), shards: make(map[covey.ShardID][]covey.NodeID)}
	err := db.query(`SELECT id, key, peer, gossip, zone, version, level, state, replaced_by, joined, changed, stamp_count, stamp_mark FROM node`, nil,
		func(q *sqlite.Stmt) error {
			n := Node{
				ID:  covey.NodeID(q.ColumnInt64(0)),
				Key: make(ed25519.PublicKey, q.ColumnLen(1)),
				NodeInfo: NodeInfo{
					Peer: q.ColumnText(2), Gossip: q.ColumnText(3), Zone: q.ColumnText(4), Version: q.ColumnText(5),
					Level: uint32(q.ColumnInt64(6)),
				},
				State:      NodeState(q.ColumnInt64(7)),
				ReplacedBy: covey.NodeID(q.ColumnInt64(8)),
				Joined:     unixTime(q.ColumnInt64(9)),
				Changed:    unixTime(q.ColumnInt64(10)),
				Stamp:      covey.DiskStamp{Count: uint64(q.ColumnInt64(11)), Mark: uint64(q.ColumnInt64(12))},
			}
			if q.ColumnBytes(1, n.Key); len(n.Key) != ed25519.PublicKeySize {
				return covey.Errorf(covey.Corrupt, "node %s: invalid key of %d bytes", n.ID, len(n.Key))
			}
			c.known[n.ID] = n
			return nil
		})
	if err != nil {
		return nil, err
	}
	c.listMembers()
	err = db.query("SELECT id, epoch, voters FROM shard", nil, func(q *sqlite.Stmt) error {
		id := covey.ShardID(q.ColumnInt64(0))
		voters, err := parseVoters(q.ColumnText(2))
		if err != nil {
			return covey.Errorf(covey.Corrupt, "voters of shard %d: %w", id, err)
		}
		c.shards[id] = voters
		c.epoch = max(c.epoch, uint64(q.ColumnInt64(1)))
		return nil
	})
	return c, err
}

// formatVoters returns voters in the format of the shard table.
func formatVoters(voters []covey.NodeID) string {
	text := make([]string, len(voters))
	for i, id := range voters {
		text[i] = id.String()
	}
	return strings.Join(text, " ")
}

func parseVoters(text string) ([]covey.NodeID, error) {
	var voters []covey.NodeID
	for word := range strings.FieldsSeq(text) {
		id, err := covey.ParseNodeID(word)
		if err != nil {
			return nil, err
		}
		voters = append(voters, id)
	}
	return voters, nil
}
