package storage

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
)

// A Fingerprint summarizes an account's data, so that a backup can skip unchanged accounts.
type Fingerprint struct {
	Account covey.AccountID

	// Sum is equal on all replicas at the same log index. It changes when the account's mailboxes,
	// messages, flags, subscriptions or records change.
	Sum uint64

	// Records is the number of the account's records, including expired ones not yet deleted.
	Records int
}

// RecordKinds returns every kind of record that ChangeRecords accepts.
func RecordKinds() []RecordKind {
	var kinds []RecordKind
	for kind := SessionRecord; kind < lastRecordKind; kind++ {
		kinds = append(kinds, kind)
	}
	return kinds
}

// fingerprintBatch is the number of accounts that are read while the shard is locked.
const fingerprintBatch = 512

func (s *shard) Fingerprints(after covey.AccountID, limit int) ([]Fingerprint, error) {
	var list []Fingerprint
	for len(list) < limit && after < math.MaxInt64 {
		page := newFingerprintPage(after, min(limit-len(list), pagesize.Of(fingerprintBatch)))
		err := s.read(func() error {
			s.m.t.fingerprints(page)
			page.trim()
			maps.DeleteFunc(page.accounts, func(id covey.AccountID, _ *Fingerprint) bool { return s.m.checkServed(id) != nil })
			return nil
		})
		if err != nil {
			return nil, err
		}
		for _, id := range slices.Sorted(maps.Keys(page.accounts)) {
			list = append(list, *page.accounts[id])
		}
		after = page.upto
	}
	return list, nil
}

// A fingerprintPage collects the fingerprints of the first accounts after a given ID. A sum is the
// total of the hashes of the account's rows, so rows can be added in any order.
type fingerprintPage struct {
	after, upto covey.AccountID // the page covers the IDs in (after, upto]
	limit       int
	accounts    map[covey.AccountID]*Fingerprint
	scratch     []byte
}

func newFingerprintPage(after covey.AccountID, limit int) *fingerprintPage {
	return &fingerprintPage{after: after, upto: math.MaxInt64, limit: limit, accounts: make(map[covey.AccountID]*Fingerprint, limit)}
}

// trim lowers p.upto so that the page has at most p.limit accounts.
func (p *fingerprintPage) trim() {
	if len(p.accounts) < p.limit {
		return
	}
	ids := slices.Sorted(maps.Keys(p.accounts))
	p.upto = ids[p.limit-1]
	for _, id := range ids[p.limit:] {
		delete(p.accounts, id)
	}
}

// add adds a row to an account's sum. The tag distinguishes the tables.
func (p *fingerprintPage) add(id covey.AccountID, tag byte, name string, numbers ...uint64) *Fingerprint {
	f := p.accounts[id]
	if f == nil {
		f = &Fingerprint{Account: id}
		p.accounts[id] = f
	}
	b := append(p.scratch[:0], tag)
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	p.scratch = append(b, name...)
	f.Sum += xxhash.Sum64(p.scratch)
	return f
}

func (p *fingerprintPage) addAccount(id covey.AccountID, hidden []string) {
	p.add(id, 'a', "")
	for _, name := range hidden {
		p.add(id, 'h', name)
	}
}

// addMailbox needs no message rows, because every change to them raises HighestModSeq. The other
// fields distinguish two histories of a shard that has gone back in time.
func (p *fingerprintPage) addMailbox(mb *Mailbox) {
	p.add(mb.Account, 'm', mb.Name, uint64(mb.ID), uint64(mb.HighestModSeq), uint64(mb.UIDValidity), uint64(mb.Bytes))
}

func (p *fingerprintPage) addSubscription(id covey.AccountID, name string) { p.add(id, 's', name) }

// addRecords adds all records of an account. A write raises the highest version, and a deletion
// lowers the count.
func (p *fingerprintPage) addRecords(id covey.AccountID, count int, highestVersion uint64) {
	p.add(id, 'r', "", uint64(count), highestVersion).Records = count
}

func (d *database) fingerprints(p *fingerprintPage) {
	d.flushPending()
	// scan reads rows that start with an account ID and are sorted by it.
	scan := func(sql string, add func(covey.AccountID, statement)) {
		q := d.query(sql).int(int64(p.after)).int(int64(p.upto))
		for n, last := 0, p.after; q.next(); {
			if id := covey.AccountID(q.intAt(0)); id != last {
				if n, last = n+1, id; n > p.limit {
					break
				}
			}
			add(last, q)
		}
		q.end()
		p.trim()
	}
	scan("SELECT id, hidden FROM account WHERE id > ?+0 AND id <= ?+0 ORDER BY id", func(a covey.AccountID, q statement) {
		p.addAccount(a, d.decodeStrings(q.blobAt(1)))
	})
	scan(`SELECT account, id, name, mod_seq, validity, bytes FROM mailbox INDEXED BY mailbox_name CROSS JOIN count ON count.mailbox = mailbox.id
		WHERE account > ?+0 AND account <= ?+0 ORDER BY account`, func(a covey.AccountID, q statement) {
		id := covey.MailboxID(q.intAt(1))
		if mb := d.boxes[id]; mb != nil { // its counters may be unwritten
			p.addMailbox(&mb.Mailbox)
			return
		}
		p.addMailbox(&Mailbox{
			ID: id, Account: a, Name: q.textAt(2), HighestModSeq: covey.ModSeq(q.intAt(3)), UIDValidity: uint32(q.intAt(4)), Bytes: q.intAt(5),
		})
	})
	scan("SELECT account, name FROM subscription WHERE account > ?+0 AND account <= ?+0 ORDER BY account", func(a covey.AccountID, q statement) {
		p.addSubscription(a, q.textAt(1))
	})
	scan("SELECT account, count(*), max(version) FROM record WHERE account > ?+0 AND account <= ?+0 GROUP BY account ORDER BY account",
		func(a covey.AccountID, q statement) { p.addRecords(a, int(q.intAt(1)), uint64(q.intAt(2))) })
}

func (t *memory) fingerprints(p *fingerprintPage) {
	counts, versions := map[covey.AccountID]int{}, map[covey.AccountID]uint64{}
	for id, r := range t.recordsByID {
		counts[id.account]++
		versions[id.account] = max(versions[id.account], r.Version)
	}
	for id, n := range counts {
		p.addRecords(id, n, versions[id])
	}
	for id, a := range t.accounts {
		p.addAccount(id, a.hidden)
	}
	for id, a := range t.byAccount {
		for _, mb := range a.boxes {
			p.addMailbox(&mb.Mailbox)
		}
		for name := range a.subscriptions {
			p.addSubscription(id, name)
		}
	}
	maps.DeleteFunc(p.accounts, func(id covey.AccountID, _ *Fingerprint) bool { return id <= p.after })
}
