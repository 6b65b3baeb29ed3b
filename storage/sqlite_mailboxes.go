package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

func (d *database) account(id covey.AccountID) *account {
	if a := d.accounts[id]; a != nil {
		return a
	}
	if !d.accountIDs.has(id) {
		return nil
	}
	q := d.query("SELECT validity, hidden FROM account WHERE id = ?+0").int(int64(id))
	if !q.next() {
		q.end()
		return nil
	}
	a := &account{id: id, lastValidity: uint32(q.intAt(0)), hidden: d.decodeStrings(q.blobAt(1))}
	q.end()
	for _, mb := range d.storedMailboxes(id, "") { // no mailbox is unwritten, or the account would be cached
		a.mailboxes++
		a.bytes += mb.Bytes
		if mb.Use != Collection {
			a.messages += int64(mb.Messages)
		}
	}
	if d.err != nil {
		return nil
	}
	d.accounts[id] = a
	return a
}

func (d *database) putAccount(a *account) {
	d.accounts[a.id] = a
	d.accountIDs.add(a.id)
	if !a.pending {
		a.pending = true
		d.pending.accounts = append(d.pending.accounts, a)
	}
}

func (d *database) dropAccount(id covey.AccountID) {
	d.flushPending()
	delete(d.accounts, id)
	d.accountIDs.drop(id)
	traceAccounts{d}.drop(id)
	d.change("DELETE FROM account WHERE id = ?+0").int(int64(id)).run()
}

// mailboxColumns selects the columns that scanMailbox reads.
const mailboxColumns = `SELECT id, account, name, use, no_select, validity,
	uid_next, mod_seq, messages, unseen, deleted, bytes, keywords, runs, horizon, recent, listed
	FROM mailbox JOIN count ON count.mailbox = mailbox.id `

func (d *database) mailbox(id covey.MailboxID) *mailbox {
	if mb := d.boxes[id]; mb != nil {
		return mb
	}
	return d.oneMailbox(d.query(mailboxColumns + "WHERE id = ?+0").int(int64(id)))
}

func (d *database) mailboxNamed(id covey.AccountID, name string) *mailbox {
	key := nameKey{id, name}
	if mb := d.byName[key]; mb != nil {
		return mb
	}
	if key == d.lastMiss || !d.accountIDs.has(id) {
		return nil // an account's first delivery looks up its mailbox repeatedly
	}
	mb := d.oneMailbox(d.query(mailboxColumns + "WHERE account = ?+0 AND name = ?||''").int(int64(id)).text(name))
	if mb == nil && d.err == nil {
		d.lastMiss = key
	}
	return mb
}

func (d *database) oneMailbox(q statement) *mailbox {
	defer q.end()
	if !q.next() {
		return nil
	}
	return d.scanMailbox(q)
}

// scanMailbox returns the mailbox in the current row, preferring the cached copy.
func (d *database) scanMailbox(q statement) *mailbox {
	id := covey.MailboxID(q.intAt(0))
	if mb := d.boxes[id]; mb != nil {
		return mb
	}
	mb := &mailbox{Mailbox: Mailbox{
		ID: id, Account: covey.AccountID(q.intAt(1)), Name: q.textAt(2),
		Use: SpecialUse(q.intAt(3)), NoSelect: q.intAt(4) != 0, UIDValidity: uint32(q.intAt(5)),
		UIDNext: covey.UID(q.intAt(6)), HighestModSeq: covey.ModSeq(q.intAt(7)),
		Messages: uint32(q.intAt(8)), Unseen: uint32(q.intAt(9)), Deleted: uint32(q.intAt(10)),
		Bytes: q.intAt(11), Keywords: d.decodeStrings(q.blobAt(12)),
		Recent: covey.UID(q.intAt(15)),
	}, runs: uint32(q.intAt(13)), horizon: covey.ModSeq(q.intAt(14)), indexedSince: covey.ModSeq(q.intAt(16))}
	mb.changeLog.from = mb.HighestModSeq
	if d.err == nil {
		d.cacheMailbox(mb)
	}
	return mb
}

func (d *database) cacheMailbox(mb *mailbox) {
	d.boxes[mb.ID] = mb
	mb.key = nameKey{mb.Account, mb.Name}
	d.byName[mb.key] = mb
}

func (d *database) putMailbox(mb *mailbox) {
	if d.boxes[mb.ID] == nil {
		mb.pending = true
		d.pending.mailboxes = append(d.pending.mailboxes, mb)
		d.countsChanged(mb)
	}
	delete(d.byName, mb.key)
	d.lastMiss = nameKey{}
	d.cacheMailbox(mb)
	if mb.pending {
		return
	}
	d.change("REPLACE INTO mailbox VALUES (?, ?, ?, ?, ?, ?)").
		int(int64(mb.ID)).int(int64(mb.Account)).text(mb.Name).
		int(int64(mb.Use)).int(boolInt(mb.NoSelect)).int(int64(mb.UIDValidity)).run()
}

func boolInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func (d *database) countsChanged(mb *mailbox) {
	if !mb.dirty {
		mb.dirty = true
		d.dirty = append(d.dirty, mb)
	}
}

// flushCounts writes the counters of changed mailboxes. For a mailbox that has since been deleted,
// the update matches no row.
func (d *database) flushCounts() {
	for _, mb := range d.dirty {
		if !mb.dirty {
			continue // already written by flushPending
		}
		mb.dirty = false
		d.writeCounts(d.change(`UPDATE count SET uid_next = ?, mod_seq = ?, messages = ?, unseen = ?, deleted = ?, bytes = ?,
			keywords = ?, runs = ?, horizon = ?, recent = ? WHERE mailbox = ?+0`), mb)
	}
	clear(d.dirty)
	d.dirty = d.dirty[:0]
}

// writeCounts runs q with mb's counters, followed by its ID, as parameters.
func (d *database) writeCounts(q statement, mb *mailbox) {
	var keywords []byte
	if len(mb.Keywords) > 0 {
		d.scratch = wire.AppendStrings(d.scratch[:0], mb.Keywords)
		keywords = d.scratch
	}
	q.int(int64(mb.UIDNext)).int(int64(mb.HighestModSeq)).int(int64(mb.Messages)).
		int(int64(mb.Unseen)).int(int64(mb.Deleted)).int(mb.Bytes).
		blob(keywords).int(int64(mb.runs)).int(int64(mb.horizon)).int(int64(mb.Recent)).int(int64(mb.ID)).run()
}

func (d *database) dropMailbox(mb *mailbox) {
	d.flushPending()
	delete(d.boxes, mb.ID)
	delete(d.byName, mb.key)
	for _, sql := range []string{
		"DELETE FROM mailbox WHERE id = ?+0", "DELETE FROM count WHERE mailbox = ?+0", "DELETE FROM expunged WHERE mailbox = ?+0",
		"DELETE FROM renewal WHERE mailbox = ?+0",
	} {
		d.change(sql).int(int64(mb.ID)).run()
	}
}

func (d *database) mailboxes(id covey.AccountID, under string) []*mailbox {
	d.flushPending()
	return d.storedMailboxes(id, under)
}

// storedMailboxes is like mailboxes but omits pending rows.
func (d *database) storedMailboxes(id covey.AccountID, under string) []*mailbox {
	first, last := "", "\xff"
	if under != "" {
		first, last = under+"/", under+"0" // '0' follows '/'
	}
	var list []*mailbox
	q := d.query(mailboxColumns + "WHERE account = ?+0 AND name >= ?||'' AND name < ?||'' ORDER BY name").int(int64(id)).text(first).text(last)
	for q.next() {
		list = append(list, d.scanMailbox(q))
	}
	return list
}

func (d *database) subscriptions(id covey.AccountID) []string {
	d.flushPending()
	var list []string
	for q := d.query("SELECT name FROM subscription WHERE account = ?+0 ORDER BY name").int(int64(id)); q.next(); {
		list = append(list, q.textAt(0))
	}
	return list
}

func (d *database) subscribe(id covey.AccountID, name string) {
	d.pending.subscriptions = append(d.pending.subscriptions, nameKey{id, name})
}

func (d *database) unsubscribe(id covey.AccountID, name string) {
	d.flushPending()
	d.change("DELETE FROM subscription WHERE account = ?+0 AND name = ?||''").int(int64(id)).text(name).run()
}

// trim evicts arbitrary unmodified rows when a cache is over its limit. Modified (dirty) mailboxes
// stay cached until the next commit.
func (d *database) trim() {
	if d.err != nil {
		return // pending rows cannot be written, so their accounts must stay cached
	}
	if len(d.boxes) > d.maxMailboxes+len(d.dirty) {
		for id, mb := range d.boxes {
			if !mb.dirty {
				delete(d.boxes, id)
				delete(d.byName, mb.key)
			}
			if len(d.boxes) <= d.maxMailboxes/4*3+len(d.dirty) {
				break
			}
		}
	}
	if f := &d.pending; max(len(f.mailboxes), len(f.accounts), len(f.subscriptions)) >= maxPendingRows {
		d.flushPending()
	}
	if len(d.accounts) > d.maxMailboxes {
		d.flushPending()
		clear(d.accounts) // cheap to reload, since most of the accounts' mailboxes are cached
	}
}

func (d *database) decodeStrings(b []byte) []string {
	if len(b) == 0 {
		return nil
	}
	r := decoder{wire.NewReader(b)}
	list := r.Strings()
	d.fail(r.End())
	return list
}
