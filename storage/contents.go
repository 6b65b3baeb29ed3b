package storage

import (
	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/wire"
)

// contentsDefinition defines a shard's replicated state. When the layout of the database changes,
// change the queries so that they return the same rows, and keep the version. TestDigestCoversSchema
// lists the columns that are left out, and why.
func contentsDefinition() inspect.Definition {
	return inspect.Definition{Version: 1, Parts: []inspect.Part{
		inspect.Select("counters", `SELECT shard, clock, last_mailbox, last_conversation FROM meta`),
		inspect.Select("accounts", `SELECT id, validity, hidden FROM account`),
		inspect.Select("mailboxes", `SELECT id, account, name, use, no_select, validity FROM mailbox`),
		// In an empty mailbox, recent is 1 after a migration and otherwise 0.
		inspect.Select("mailbox counters", `SELECT mailbox, uid_next, mod_seq, messages, unseen, deleted, bytes,
			keywords, runs, horizon, max(coalesce(recent, 0), 1) FROM count`),
		inspect.Select("subscriptions", `SELECT account, name FROM subscription`),
		inspect.Select("messages", `SELECT mailbox, uid, mod_seq, system, keywords, date, size, prefix, body, conversation FROM message`),
		inspect.Select("expunged UIDs", `SELECT mailbox, mod_seq, first, last FROM expunged`),
		// The local last_bare caps described_upto, so only its effect on each body is replicated.
		inspect.Decoded("bodies", `SELECT id, refs, size, heading,
			heading IS NULL AND id <= (SELECT described_upto FROM meta), extents FROM body`, withoutLocations),
		inspect.Select("summaries", `SELECT body, summary FROM summary`),
		inspect.Decoded("uploads", `SELECT node, boot, seq, n, time, extent FROM chunk`, withoutLocations),
		inspect.Select("message IDs", `SELECT account, id, conversation, several FROM known
			UNION ALL SELECT account, id, conversation, several FROM known_new`),
		inspect.Decoded("unconfirmed deliveries", `SELECT entry, delivery FROM delivered`, withoutSender),
		{Name: "confirmed deliveries", Read: readConfirmed},
		inspect.Select("queued deliveries", `SELECT entry, body, delivery FROM queue`),
		inspect.Select("outbound messages", `SELECT entry, unfinished, message FROM outgoing`),
		inspect.Select("outbound recipients", `SELECT key, domain, state, held, tried, due, node, recipient FROM recipient`),
		// The row is missing if the queue was empty at each of this replica's commits.
		inspect.Select("outbound totals", `SELECT sum(messages), sum(recipients), sum(waiting) FROM outgoing_total`),
		inspect.Select("records", `SELECT account, kind, key, expires, version, time, value FROM record`),
		inspect.Select("deleted mail", `SELECT id, account, time, mailbox, body, size, successor, detail FROM retained`),
		inspect.Select("deleted mail totals", `SELECT account, messages, folders, bytes, last_id FROM retained_total`),
		inspect.Select("imported identities", `SELECT mailbox, uid, uidl, origin FROM identity`),
		inspect.Select("UIDVALIDITY renewals", `SELECT mailbox, below, validity FROM renewal`),
		inspect.Select("UIDVALIDITY history", `SELECT account, name, validity, mailbox, entry FROM former`),
		inspect.Select("UIDVALIDITY tracking", `SELECT one FROM tracking`),
		inspect.Select("moved accounts", `SELECT kind, account, key, value, detail FROM moved`),
	}}
}

// withoutLocations reduces encoded extents to their lengths and checksums, which stand for the bytes
// in the log.
func withoutLocations(encoded []byte) ([]byte, error) {
	list, err := decodeExtents(encoded)
	var b []byte
	for _, e := range list {
		b = wire.AppendUint(b, uint64(e.Length))
		b = wire.AppendUint(b, uint64(e.Sum))
	}
	return b, err
}

// withoutSender removes the sender from an encoded delivery. A replica lacks it if an early release
// applied the command there.
func withoutSender(encoded []byte) ([]byte, error) {
	d, err := decodeDelivery(encoded)
	if err != nil {
		return nil, err
	}
	d.sender = 0
	return appendDelivered(nil, d), nil
}

// readConfirmed reads the confirmed placements one by one. Table "heard" has one row per commit, and
// each replica commits at different times.
func readConfirmed(conn *sqlite.Conn, rows *inspect.Rows) error {
	d := &database{conn: conn}
	var confirmed confirmedPlacements
	d.loadConfirmed(&confirmed)
	for n := confirmed.first(); n < confirmed.total; n++ {
		p := confirmed.at(n)
		rows.Int(int64(n))
		rows.Int(int64(p.key))
		rows.Int(p.time)
		rows.End()
	}
	return d.err
}
