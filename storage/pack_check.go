package storage

import (
	"context"

	"github.com/covey-mail/covey"
)

// invariants returns the invariants that depend on the layout.
func (l layout) invariants() []invariant {
	summaries := "SELECT body FROM summary"
	if l == byMailbox {
		summaries += " UNION ALL SELECT body FROM packed_body"
	}
	list := []invariant{
		{"body that is missing or does not match its message's size",
			`SELECT message.body FROM message LEFT JOIN body ON body.id = message.body
			WHERE body.id IS NULL OR message.size != body.size + ` + l.columns().prefixSize},
		{"body without a summary, or summary without a body",
			`SELECT id FROM body WHERE id NOT IN (` + summaries + `)
			UNION SELECT body FROM (` + summaries + `) WHERE body NOT IN (SELECT id FROM body)`},
	}
	switch l {
	case converting:
		const copied = convertedRows + "WHERE arrival <= (SELECT arrival FROM conversion)"
		return append(list,
			invariant{"mailbox with a message that the conversion has missed", copied + " EXCEPT SELECT * FROM message_new"},
			invariant{"mailbox with an outdated row in the conversion", "SELECT * FROM message_new EXCEPT " + copied})
	case byMailbox:
		return append(list, packInvariants()...)
	}
	return list
}

func packInvariants() []invariant {
	return []invariant{
		{"mailbox with a message whose prefix is missing or has the wrong size",
			`SELECT DISTINCT mailbox FROM message WHERE pack IS NULL AND prefix_size != coalesce(length(` + byMailbox.columns().prefix + `), 0)`},
		{"prefix row that does not belong to exactly one message",
			`SELECT id FROM (SELECT id, 1 AS n FROM prefix UNION ALL SELECT -arrival, 1 FROM message_old
				UNION ALL SELECT prefix_row, -1 FROM message WHERE prefix_row IS NOT NULL) GROUP BY id HAVING sum(n) != 0`},
		{"pack whose counters do not match its messages",
			`SELECT id FROM pack WHERE slots - dead != (SELECT count(*) FROM message WHERE mailbox = pack.mailbox AND uid BETWEEN first AND last)`},
		{"mailbox with a message that is not in the pack for its UID",
			`SELECT DISTINCT mailbox FROM message
			WHERE pack IS NOT (SELECT id FROM pack WHERE mailbox = message.mailbox AND last >= uid ORDER BY last LIMIT 1)`},
		{"pack data without a pack", `SELECT id FROM pack_data WHERE id NOT IN (SELECT id FROM pack)`},
		{"body with two summaries", `SELECT body FROM summary JOIN packed_body USING (body)`},
	}
}

// check decodes every pack, and compares it with the rows that refer to it.
func (r packReader) check(ctx context.Context, v *violations) {
	d := r.d
	if d.layout != byMailbox {
		return
	}
	before := len(*v)
	var found int64
	q := d.query("SELECT id, mailbox, first, last, slots FROM pack")
	defer q.end()
	for ctx.Err() == nil && q.next() {
		id := packID(q.intAt(0))
		r.checkSlots(id, covey.MailboxID(q.intAt(1)), UIDRange{covey.UID(q.intAt(2)), covey.UID(q.intAt(3))})
		r.eachDependent(id, func(covey.BodyID, []byte) { found++ })
		if p := r.load(id); p != nil && len(p.Slots) != int(q.intAt(4)) {
			v.add("pack %d: %d slots, counted %d", id, len(p.Slots), q.intAt(4))
		}
		if err := d.packs.takeError(); err != nil {
			v.add("%w", err)
		}
	}
	want := d.query("SELECT count(*) FROM packed_body").scalar()
	if ctx.Err() == nil && len(*v) == before && found != want {
		v.add("%d summaries are missing from their packs", want-found)
	}
}

func (r packReader) checkSlots(id packID, box covey.MailboxID, uids UIDRange) {
	q := r.d.query("SELECT uid, body, prefix_size FROM message WHERE mailbox = ?+0 AND uid BETWEEN ?+0 AND ?+0").uidRange(box, uids)
	for q.next() {
		r.slot(id, box, &Message{UID: covey.UID(q.intAt(0)), Body: covey.BodyID(q.intAt(1)), PrefixSize: int(q.intAt(2))})
	}
}

// eachDependent calls fn for each body whose only summary is in a pack.
func (r packReader) eachDependent(id packID, fn func(body covey.BodyID, summary []byte)) {
	p := r.load(id)
	if p == nil {
		return
	}
	seen := map[covey.BodyID]bool{} // a message can be copied within its mailbox
	for _, s := range p.Slots {
		if s.Summary != nil && !seen[s.Body] && r.packOf(s.Body) == id {
			seen[s.Body] = true
			fn(s.Body, s.Summary)
		}
	}
}
