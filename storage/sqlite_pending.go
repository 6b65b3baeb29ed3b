package storage

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// maxPendingRows is the number of new mailboxes that are written in one batch. The shard is blocked
// while a batch is written.
const maxPendingRows = 256

// pendingRows holds rows not yet written to the open transaction. An account's first message
// inserts three rows at random positions. Writing them for many accounts together, table by table
// and in key order, halves the cost.
type pendingRows struct {
	accounts      []*account // new or changed
	mailboxes     []*mailbox // sorted by ID; the accounts that own them stay cached
	subscriptions []nameKey
}

// flushPending writes the pending rows. It must be called before any statement that does more than
// access a single row by key.
func (d *database) flushPending() {
	if d.err != nil {
		return // the rows stay pending, in case only a read has failed
	}
	wrote := d.wrote
	f := &d.pending
	slices.SortFunc(f.accounts, func(a, b *account) int { return cmp.Compare(a.id, b.id) })
	for _, a := range f.accounts {
		a.pending = false
		d.scratch = wire.AppendStrings(d.scratch[:0], a.hidden)
		d.change("REPLACE INTO account VALUES (?, ?, ?)").int(int64(a.id)).int(int64(a.lastValidity)).blob(d.scratch).run()
	}
	for _, mb := range f.mailboxes {
		mb.pending = false
		d.change("INSERT INTO mailbox VALUES (?, ?, ?, ?, ?, ?)").
			int(int64(mb.ID)).int(int64(mb.Account)).text(mb.Name).
			int(int64(mb.Use)).int(boolInt(mb.NoSelect)).int(int64(mb.UIDValidity)).run()
	}
	for _, mb := range f.mailboxes {
		mb.dirty = false
		d.writeCounts(d.change(`INSERT INTO count (uid_next, mod_seq, messages, unseen, deleted, bytes, keywords, runs, horizon, recent, mailbox)
			VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`), mb)
	}
	slices.SortFunc(f.subscriptions, func(a, b nameKey) int {
		return cmp.Or(cmp.Compare(a.account, b.account), cmp.Compare(a.name, b.name))
	})
	for _, s := range f.subscriptions {
		d.change("INSERT OR IGNORE INTO subscription VALUES (?, ?)").int(int64(s.account)).text(s.name).run()
	}
	clear(f.accounts)
	clear(f.mailboxes)
	clear(f.subscriptions)
	f.accounts, f.mailboxes, f.subscriptions = f.accounts[:0], f.mailboxes[:0], f.subscriptions[:0]
	d.wrote = wrote || d.err != nil // readers flush too, and a complete flush leaves nothing half done
}

// idsPerPage is the number of IDs in one page of an accountSet.
const idsPerPage = 4096

// An accountSet is a bitmap of the accounts that have a row, which saves a database lookup for new
// accounts. IDs are sequential and assigned to shards round-robin, so the set takes one bit per
// account in the cluster. With 16 shards, that is two bytes per account in the shard.
type accountSet map[covey.AccountID]*[idsPerPage / 64]uint64

func (s accountSet) has(id covey.AccountID) bool {
	p := s[id/idsPerPage]
	return p != nil && p[id%idsPerPage/64]>>(id%64)&1 != 0
}

func (s accountSet) len() int {
	n := 0
	for _, p := range s {
		for _, word := range p {
			n += bits.OnesCount64(word)
		}
	}
	return n
}

func (s accountSet) add(id covey.AccountID) {
	p := s[id/idsPerPage]
	if p == nil {
		p = new([idsPerPage / 64]uint64)
		s[id/idsPerPage] = p
	}
	p[id%idsPerPage/64] |= 1 << (id % 64)
}

func (s accountSet) drop(id covey.AccountID) {
	p := s[id/idsPerPage]
	if p == nil {
		return
	}
	if p[id%idsPerPage/64] &^= 1 << (id % 64); *p == [idsPerPage / 64]uint64{} {
		delete(s, id/idsPerPage)
	}
}
