package storage

import (
	"math"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// retainedSchema returns the tables of deleted messages and mailboxes. The body column is NULL for
// a mailbox, and the detail column holds the output of appendRetainedDetail. Account 0 in
// retained_total is the whole shard. In both tables, the account of a removed message is its removedKey.
func retainedSchema() []string {
	return []string{
		`CREATE TABLE retained (id INTEGER PRIMARY KEY, account INTEGER, time INTEGER, mailbox INTEGER, body INTEGER,` +
			` size INTEGER, successor INTEGER, detail BLOB) STRICT`,
		`CREATE INDEX retained_account ON retained (account)`,
		`CREATE INDEX retained_time ON retained (time)`,
		`CREATE INDEX retained_mailbox ON retained (mailbox) WHERE body IS NULL`,
		`CREATE TABLE retained_total (account INTEGER PRIMARY KEY, messages INTEGER, folders INTEGER, bytes INTEGER,` +
			` last_id INTEGER) STRICT`,
	}
}

func retainedInvariants() []invariant {
	const sums = `count(body) AS n, sum(body IS NULL AND successor = 0) AS f, sum(size) AS b FROM retained`
	return []invariant{
		{"retained entry whose body is missing or too large",
			`SELECT retained.id FROM retained LEFT JOIN body ON body.id = retained.body
			WHERE retained.body IS NOT NULL AND (body.id IS NULL OR retained.size < body.size)`},
		{"retained entry without an account, or with an unassigned ID",
			`SELECT id FROM retained WHERE account NOT IN (SELECT id FROM account) AND -account NOT IN (SELECT id FROM account)
			OR id > coalesce((SELECT last_id FROM retained_total WHERE account = 0), 0)`},
		{"account whose retained totals do not match its entries",
			`SELECT coalesce(account, owner) FROM retained_total FULL JOIN (
				SELECT account AS owner, ` + sums + ` GROUP BY account UNION ALL SELECT 0, ` + sums + `) AS g ON owner = account
			WHERE coalesce(messages, 0) != coalesce(n, 0) OR coalesce(folders, 0) != coalesce(f, 0) OR coalesce(bytes, 0) != coalesce(b, 0)`},
	}
}

// appendRetainedDetail encodes the fields of an entry that no query depends on.
func appendRetainedDetail(b []byte, e *Retained) []byte {
	if e.IsFolder() {
		return append(wire.AppendBytes(b, e.Folder), byte(e.Use))
	}
	m := &e.Message
	b = wire.AppendBytes(appendTime(appendFlags(b, m.Flags), m.Date), m.Prefix)
	b = wire.AppendBytes(wire.AppendBytes(wire.AppendUint(wire.AppendUint(b, e.Index), m.Conversation), m.UIDL), m.Origin)
	if e.IsRemoved() {
		b = wire.AppendBool(appendRemoval(b, e.Removal), e.UserDeleted)
	}
	return b
}

func decodeRetainedDetail(b []byte, e *Retained) error {
	r := decoder{wire.NewReader(b)}
	if e.IsFolder() {
		e.Folder, e.Use = r.String(), SpecialUse(r.Byte())
		return r.End()
	}
	m := &e.Message
	m.Flags, m.Date = r.flags(), r.time()
	if prefix := r.Bytes(); len(prefix) > 0 {
		m.Prefix = prefix
	}
	e.Index, m.Conversation, m.UIDL, m.Origin = r.Uint(), r.Uint(), r.String(), r.String()
	if r.Len() > 0 {
		e.Removal = r.removal()
		e.UserDeleted = r.Bool()
		if !e.IsRemoved() {
			r.Fail("removal without an ID")
		}
	}
	return r.End()
}

const retainedColumns = "SELECT id, account, time, mailbox, body, size, successor, detail FROM retained "

// retainedRows reads all rows of a query for retainedColumns.
func (q statement) retainedRows() []Retained {
	var list []Retained
	for q.next() {
		e := Retained{
			ID: uint64(q.intAt(0)), Account: covey.AccountID(q.intAt(1)), Deleted: time.Unix(q.intAt(2), 0).UTC(),
			Mailbox: covey.MailboxID(q.intAt(3)), Message: Message{Body: covey.BodyID(q.intAt(4)), Size: q.intAt(5)},
			Successor: covey.MailboxID(q.intAt(6)),
		}
		if err := decodeRetainedDetail(q.blobAt(7), &e); err != nil {
			q.end()
			q.d.fail(err)
			return nil
		}
		e.Account = e.key() // removedKey is its own inverse
		list = append(list, e)
	}
	return list
}

func firstRetained(list []Retained) *Retained {
	if len(list) == 0 {
		return nil
	}
	return &list[0]
}

func (d *database) putRetained(e *Retained) {
	d.scratch = appendRetainedDetail(d.scratch[:0], e)
	d.change("REPLACE INTO retained VALUES (?, ?, ?, ?, ?, ?, ?, ?)").int(int64(e.ID)).int(int64(e.key())).int(e.Deleted.Unix()).
		int(int64(e.Mailbox)).intOrNull(uint64(e.Message.Body)).int(e.Message.Size).int(int64(e.Successor)).blob(d.scratch).run()
}

func (d *database) dropRetained(id uint64) {
	d.change("DELETE FROM retained WHERE id = ?+0").int(int64(id)).run()
}

func (d *database) retained(id uint64) *Retained {
	return firstRetained(d.query(retainedColumns + "WHERE id = ?+0").int(int64(id)).retainedRows())
}

func (d *database) retainedMailbox(id covey.MailboxID) *Retained {
	return firstRetained(d.query(retainedColumns + "INDEXED BY retained_mailbox WHERE mailbox = ?+0 AND body IS NULL").int(int64(id)).retainedRows())
}

func (d *database) retainedOf(q RetainedQuery) []Retained {
	const from = retainedColumns + "INDEXED BY retained_account WHERE account = ?+0 AND "
	sql, after := from+"id > ?+0 ORDER BY id LIMIT ?+0", int64(min(q.After, math.MaxInt64))
	if q.Newest {
		if sql = from + "id < ?+0 ORDER BY id DESC LIMIT ?+0"; after == 0 {
			after = math.MaxInt64
		}
	}
	return d.query(sql).int(int64(q.key())).int(after).int(int64(q.Limit)).retainedRows()
}

func (d *database) oldestRetained(limit int) []Retained {
	return d.query(retainedColumns + "INDEXED BY retained_time ORDER BY time, id LIMIT ?+0").int(int64(limit)).retainedRows()
}

func (d *database) retainedTotal(a covey.AccountID) retainedCounts {
	q := d.query("SELECT messages, folders, bytes, last_id FROM retained_total WHERE account = ?+0").int(int64(a))
	defer q.end()
	if !q.next() {
		return retainedCounts{}
	}
	return retainedCounts{RetainedTotal{q.intAt(0), q.intAt(1), q.intAt(2)}, uint64(q.intAt(3))}
}

func (d *database) putRetainedTotal(a covey.AccountID, c retainedCounts) {
	if c == (retainedCounts{}) {
		d.change("DELETE FROM retained_total WHERE account = ?+0").int(int64(a)).run()
		return
	}
	d.change("REPLACE INTO retained_total VALUES (?, ?, ?, ?, ?)").int(int64(a)).int(c.Messages).int(c.Folders).int(c.Bytes).int(int64(c.lastID)).run()
}

func (d *database) retainingAccounts(after covey.AccountID, limit int) []covey.AccountID {
	var list []covey.AccountID
	for q := d.query("SELECT account FROM retained_total WHERE account > ?+0 ORDER BY account LIMIT ?+0").int(int64(after)).int(int64(limit)); q.next(); {
		list = append(list, covey.AccountID(q.intAt(0)))
	}
	return list
}

func (d *database) hasCopy(a covey.AccountID, in covey.MailboxID, m *Message) bool {
	copies := "SELECT 1 FROM " + d.layout.byConversation() + " WHERE conversation IS ?+0 AND body = ?+0"
	var q statement
	switch {
	case in != 0:
		q = d.query(copies + " AND mailbox = ?+0 LIMIT 1").intOrNull(m.Conversation).int(int64(m.Body)).int(int64(in))
	case m.Conversation != 0: // a conversation belongs to one account
		q = d.query(copies + " LIMIT 1").intOrNull(m.Conversation).int(int64(m.Body))
	default:
		d.flushPending()
		q = d.query(copies + " AND (SELECT account FROM mailbox WHERE id = message.mailbox) = ?+0 LIMIT 1").intOrNull(0).int(int64(m.Body)).int(int64(a))
	}
	return q.scalar() > 0
}

func (d *database) lookalike(in covey.MailboxID, m *Message, after covey.BodyID) covey.BodyID {
	return covey.BodyID(d.query(`SELECT body FROM ` + d.layout.byConversation() + `
		WHERE conversation = ?+0 AND body > ?+0 AND mailbox = ?+0 AND size = ?+0 AND date = ?+0 ORDER BY body LIMIT 1`).
		int(int64(m.Conversation)).int(int64(after)).int(int64(in)).int(m.Size).int(m.Date.Unix()).scalar())
}
