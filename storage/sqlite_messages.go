package storage

import (
	"fmt"
	"math/bits"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/wire"
)

// A batch of messages ends once scanFactor times its maximum size has been scanned, even if it is
// not full. This bounds the work of a query that skips most rows.
const scanFactor = 16

// Limits of the message cache. The cache exists because every session reads a folder's newest
// messages and their body locations, which costs at least 5 µs per row in SQLite.
const (
	maxCachedRows      = 3072
	maxCachedRowBytes  = 2 << 10 // maximum bytes of a cached summary, prefix or keyword list
	maxCachedQueryRows = 32      // the results of larger queries are cached only if they include summaries
)

// A cachedRow is a cached message. Its extents are cached separately, by body, because compaction
// changes them for all messages that share the body.
type cachedRow struct {
	Message
	hasSummary bool
	hasPrefix  bool
	packed     bool
}

// satisfies reports whether the row has all that a span requests, apart from the extents.
func (row *cachedRow) satisfies(in *span) bool {
	lacksFields := in.fields && row.packed
	return (row.hasSummary || !in.summary) && (row.hasPrefix || in.omitPrefix) && !lacksFields
}

// A spanShape is what the statement for a span depends on.
type spanShape struct {
	layout    layout
	prefix    bool
	summary   bool
	body      bool // read the body rows of unpacked messages
	allBodies bool // and of packed ones
}

func (in *span) shape(l layout) spanShape {
	return spanShape{layout: l, prefix: !in.omitPrefix, summary: in.summary, body: in.extents || in.heading, allBodies: in.extents && !in.fields}
}

// query returns the SQL statement that selects a span's messages, for scanMessage.
func (s spanShape) query() string {
	c := s.layout.columns()
	prefix, summary, body := "NULL", "NULL", "NULL, NULL"
	from := "message"
	if s.prefix {
		prefix = c.prefix
	}
	if s.summary {
		summary = "summary"
		from += " LEFT JOIN summary ON summary.body = " + c.unpackedBody
	}
	if s.body {
		key := c.unpackedBody
		if s.allBodies {
			key = "message.body"
		}
		body = "extents, heading"
		from += " LEFT JOIN body ON body.id = " + key
	}
	return fmt.Sprintf("SELECT uid, mod_seq, system, keywords, date, message.size, %s, message.body, conversation, %s, %s, %s, %s"+
		" FROM %s WHERE mailbox = ?+0 AND uid BETWEEN ?+0 AND ?+0 ORDER BY uid", prefix, summary, body, c.prefixSize, c.pack, from)
}

// maxBatchPacks limits the packs that are decoded for a batch of messages. Scattered UIDs, such as
// the results of a search, need one each.
const maxBatchPacks = 16

// maxBatchSummaryBytes limits the total size of the summaries in a batch of messages. A summary can
// be 256 KiB, so a full batch could otherwise take 64 MiB.
const maxBatchSummaryBytes = 1 << 20

func (d *database) messages(in *span, limit int) []Message {
	if in.flags != 0 {
		return d.messagesByFlags(in, limit)
	}
	shape := in.shape(d.layout)
	sql, ok := d.spanSQL[shape]
	if !ok {
		sql = shape.query()
		d.spanSQL[shape] = sql
	}
	maxLoads := d.packs.loads + pagesize.Of(maxBatchPacks)
	list := make([]Message, 0, min(limit, countUIDs(in.uids)))
	summaries := 0 // bytes
	for scanned := 0; len(in.uids) > 0 && d.err == nil; scanned++ {
		if list = d.takeCached(in, list, limit); len(in.uids) == 0 || len(list) == limit {
			break
		}
		r := in.uids[0]
		q := d.query(sql).int(int64(in.mailbox)).int(int64(r.First)).int(int64(r.Last))
		for q.next() {
			uid := covey.UID(q.intAt(0))
			if len(list) == limit || scanned >= limit*scanFactor || summaries >= maxBatchSummaryBytes || d.packs.loads >= maxLoads {
				q.end()
				in.uids[0].First = uid
				return list
			}
			scanned++
			undeleted := in.onlyDeleted && covey.SystemFlags(q.intAt(2))&covey.Deleted == 0
			if undeleted || covey.ModSeq(q.intAt(1)) <= in.since {
				continue
			}
			row := d.scanMessage(q, in)
			if in.cache && in.since == 0 && uid >= in.cacheFrom && d.packs.err == nil && d.err == nil {
				d.cacheMessage(in, row)
			}
			list = append(list, in.requested(row.Message))
			summaries += len(row.Summary) + len(row.Fields)
		}
		in.uids = in.uids[1:]
	}
	if d.err != nil {
		in.uids = nil
		return nil
	}
	return list
}

// messagesByFlags is like messages, but reads only UIDs and system flags. One statement covers many
// ranges, because expunges leave a mailbox with many short ones.
func (d *database) messagesByFlags(in *span, limit int) (list []Message) {
	if len(in.uids) == 0 {
		return nil
	}
	first := int64(in.uids[0].First)
	last := min(first+int64(limit)*scanFactor-1, int64(in.uids[len(in.uids)-1].Last))
	wanted := int64(bits.Reverse64(uint64(in.flags))) // the shift moves a row's bit into the sign
	q := d.query("SELECT uid, system FROM message WHERE mailbox = ?+0 AND uid BETWEEN ?+0 AND ?+0 AND (? << system) < 0 ORDER BY uid").
		int(int64(in.mailbox)).int(first).int(last).int(wanted)
	defer q.end()
	for q.next() {
		uid := covey.UID(q.intAt(0))
		in.skipThrough(uid - 1)
		if len(list) == limit {
			return list
		}
		if in.uids[0].First == uid {
			list = append(list, Message{UID: uid, Flags: covey.Flags{System: covey.SystemFlags(q.intAt(1))}})
		}
	}
	in.skipThrough(covey.UID(last))
	return list
}

// skipThrough removes uid and all lower UIDs from the span.
func (in *span) skipThrough(uid covey.UID) {
	for len(in.uids) > 0 && in.uids[0].Last <= uid {
		in.uids = in.uids[1:]
	}
	if len(in.uids) > 0 {
		in.uids[0].First = max(in.uids[0].First, uid+1)
	}
}

// firstCachedUID limits the cache to the newest messages of a mailbox that does not fit into it.
// Otherwise a client that reads the whole mailbox would evict every row before it is used again.
func firstCachedUID(mb *mailbox) covey.UID {
	if mb.Messages <= maxCachedRows {
		return 0
	}
	return mb.UIDNext - maxCachedRows/2
}

// cacheMessage adds m to the cache unless it is too large, or could not answer the same query again.
func (d *database) cacheMessage(in *span, m cachedRow) {
	if !m.satisfies(in) {
		return
	}
	if len(m.Summary) > maxCachedRowBytes || len(m.Prefix) > maxCachedRowBytes || len(m.Flags.Keywords) > 0 && len(d.keywords(m.Flags)) > maxCachedRowBytes {
		return
	}
	if in.extents && len(m.Extents) == 1 {
		d.extentCache.Store(m.Body, m.Extents)
	}
	m.Extents, m.Heading = nil, nil
	key := rowKey{in.mailbox, m.UID}
	old, _ := d.rowCache.Load(key) // it is current, and may be more complete
	if old.hasSummary {
		m.Summary, m.hasSummary = old.Summary, true
	}
	if old.hasPrefix {
		m.Prefix, m.hasPrefix = old.Prefix, true
	}
	d.rowCache.Store(key, m)
}

// takeCached appends cached messages from the front of the span to list and removes them from the
// span. It stops at the first cache miss.
func (d *database) takeCached(in *span, list []Message, limit int) []Message {
	for in.since == 0 && !in.heading && len(in.uids) > 0 && len(list) < limit {
		r := &in.uids[0]
		row, ok := d.rowCache.Load(rowKey{in.mailbox, r.First})
		if !ok || !row.satisfies(in) {
			break
		}
		m := in.requested(row.Message)
		if in.extents {
			if m.Extents, ok = d.extentCache.Load(m.Body); !ok {
				break
			}
		}
		list = append(list, m)
		if r.First == r.Last {
			in.uids = in.uids[1:]
		} else {
			r.First++
		}
	}
	return list
}

func (d *database) scanMessage(q statement, in *span) cachedRow {
	m := Message{
		UID: covey.UID(q.intAt(0)), ModSeq: covey.ModSeq(q.intAt(1)),
		Flags: covey.Flags{System: covey.SystemFlags(q.intAt(2)), Keywords: d.decodeStrings(q.blobAt(3))},
		Date:  time.Unix(q.intAt(4), 0).UTC(), Size: q.intAt(5), Prefix: q.blobAt(6), Body: covey.BodyID(q.intAt(7)),
		Conversation: uint64(q.intAt(8)), PrefixSize: int(q.intAt(12)),
	}
	if in.summary {
		m.Summary = q.blobAt(9)
	}
	if in.extents {
		m.Extents = d.decodeExtents(q.blobAt(10))
	}
	if in.heading {
		m.Heading = q.blobAt(11)
	}
	pack := packID(q.intAt(13))
	if pack != 0 {
		packReader{d}.fill(pack, in, &m)
	} else if !in.omitPrefix && len(m.Prefix) != m.PrefixSize {
		d.fail(covey.Errorf(covey.Corrupt, "the prefix of UID %d in mailbox %d is missing", m.UID, in.mailbox))
	}
	if in.summary && m.Summary == nil && !in.isAnsweredByFields(&m) { // too large for its slot, or in the pack that the message was moved from
		m.Summary, _ = d.summary(m.Body)
	}
	return cachedRow{Message: m, hasSummary: in.summary, hasPrefix: !in.omitPrefix, packed: pack != 0}
}

func (d *database) addMessage(id covey.MailboxID, m *Message) {
	messageRows{d}.add(id, m)
}

// keywords returns the stored form of a message's keywords, or nil if it has none. The result is
// valid until the next call.
func (d *database) keywords(f covey.Flags) []byte {
	if len(f.Keywords) == 0 {
		return nil
	}
	d.scratch = wire.AppendStrings(d.scratch[:0], f.Keywords)
	return d.scratch
}

func (d *database) setFlags(id covey.MailboxID, m *Message, last covey.UID) {
	for n := range last - m.UID + 1 {
		d.rowCache.Delete(rowKey{id, m.UID + n})
	}
	d.change("UPDATE message SET mod_seq = ?, system = ?, keywords = ?, arrived = coalesce(arrived, mod_seq) WHERE mailbox = ?+0 AND uid BETWEEN ?+0 AND ?+0").
		int(int64(m.ModSeq)).int(int64(m.Flags.System)).blob(d.keywords(m.Flags)).
		int(int64(id)).int(int64(m.UID)).int(int64(last)).run()
	conversion{d}.mirror(id, UIDRange{m.UID, last})
}

func (d *database) dropMessage(id covey.MailboxID, m *Message) {
	d.rowCache.Delete(rowKey{id, m.UID})
	d.change("DELETE FROM identity WHERE mailbox = ?+0 AND uid = ?+0").int(int64(id)).int(int64(m.UID)).run()
	messageRows{d}.drop(rowKey{id, m.UID})
}

func (d *database) uids(id covey.MailboxID) []UIDRange {
	var list []UIDRange
	for q := d.query("SELECT uid FROM message WHERE mailbox = ?+0 ORDER BY uid").int(int64(id)); q.next(); {
		list = appendUID(list, covey.UID(q.intAt(0)))
	}
	return list
}

// firstUnseen scans the mailbox from both ends. Unseen messages are usually new, and the backward
// scan finds them all quickly. If some are old there are usually many, and the forward scan wins.
func (d *database) firstUnseen(id covey.MailboxID, from covey.UID, unseen uint32) covey.UID {
	const sql = "SELECT uid, system FROM message WHERE mailbox = ?+0 AND uid >= ?+0 ORDER BY uid"
	up := d.query(sql).int(int64(id)).int(int64(from))
	defer up.end()
	down := d.query(sql + " DESC").int(int64(id)).int(int64(from))
	defer down.end()
	for up.next() && down.next() {
		if covey.SystemFlags(up.intAt(1))&covey.Seen == 0 {
			return covey.UID(up.intAt(0))
		}
		if covey.SystemFlags(down.intAt(1))&covey.Seen == 0 {
			if unseen--; unseen == 0 {
				return covey.UID(down.intAt(0))
			}
		}
	}
	return 0
}

func (d *database) addExpunged(id covey.MailboxID, s covey.ModSeq, uids []UIDRange) {
	for _, r := range uids {
		d.change("INSERT INTO expunged VALUES (?, ?, ?, ?)").
			int(int64(id)).int(int64(s)).int(int64(r.First)).int(int64(r.Last)).run()
	}
}

func (d *database) trimExpunged(id covey.MailboxID, keep int) (int, covey.ModSeq) {
	last := d.query("SELECT mod_seq FROM expunged WHERE mailbox = ?+0 ORDER BY mod_seq DESC, first DESC LIMIT 1 OFFSET ?").
		int(int64(id)).int(int64(keep)).scalar()
	d.change("DELETE FROM expunged WHERE mailbox = ?+0 AND mod_seq <= ?+0").int(int64(id)).int(last).run()
	left := d.query("SELECT count(*) FROM expunged WHERE mailbox = ?+0").int(int64(id)).scalar()
	return int(left), covey.ModSeq(last)
}

func (d *database) expunged(id covey.MailboxID, since covey.ModSeq) []UIDRange {
	var list []UIDRange
	q := d.query("SELECT first, last FROM expunged WHERE mailbox = ?+0 AND mod_seq > ?+0").int(int64(id)).int(int64(since))
	for q.next() {
		list = append(list, UIDRange{covey.UID(q.intAt(0)), covey.UID(q.intAt(1))})
	}
	return list
}

// maxChanged limits the number of modified messages that are looked up individually. If there are
// more, the whole mailbox is read in batches.
const maxChanged = 10_000

// changed implements tables. New messages get UIDs and MODSEQs in the same order, so all that
// arrived after the given ModSeq are at the end of the mailbox. Only messages whose flags changed
// after arrival need an index by MODSEQ, so a delivery does not have to update that index.
func (d *database) changed(mb *mailbox, since covey.ModSeq) []UIDRange {
	all := []UIDRange{{1, 1<<32 - 1}}
	if since < mb.indexedSince {
		return all
	}
	firstNew := d.firstAfter(mb, since)
	uids := []UIDRange{{firstNew, 1<<32 - 1}}
	q := d.query("SELECT uid FROM " + d.layout.byChange() + " WHERE mailbox = ?+0 AND arrived IS NOT NULL AND mod_seq > ?+0").
		int(int64(mb.ID)).int(int64(since))
	for q.next() {
		if uid := covey.UID(q.intAt(0)); uid < firstNew {
			uids = append(uids, UIDRange{uid, uid})
		}
		if len(uids) > maxChanged {
			q.end()
			return all
		}
	}
	return normalize(uids, 1<<32-1)
}

// firstAfter returns the UID at which the messages that arrived after the given ModSeq begin.
func (d *database) firstAfter(mb *mailbox, since covey.ModSeq) covey.UID {
	first, end := covey.UID(1), mb.UIDNext
	for first < end {
		middle := first + (end-first)/2
		q := d.query("SELECT uid, coalesce(arrived, mod_seq) FROM message WHERE mailbox = ?+0 AND uid >= ?+0 ORDER BY uid LIMIT 1").
			int(int64(mb.ID)).int(int64(middle))
		if q.next() && covey.ModSeq(q.intAt(1)) <= since {
			first = covey.UID(q.intAt(0)) + 1
		} else {
			end = middle
		}
		q.end()
	}
	return first
}
