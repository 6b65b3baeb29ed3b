package storage

import "github.com/covey-mail/covey"

// maxChanged limits the number of modified messages that are looked up individually. If there are
// more, the whole mailbox is read in batches.
const maxChanged = 10_000

// changed implements tables. New messages get UIDs and MODSEQs in the same order, so those that
// arrived after since are at the end of the mailbox. Only messages whose flags changed after
// arrival need an index by MODSEQ, which keeps the index off the delivery path.
func (d *database) changed(mb *mailbox, since covey.ModSeq) []UIDRange {
	all := []UIDRange{{1, 1<<32 - 1}}
	if since < mb.indexedSince {
		return all
	}
	firstNew := d.firstAfter(mb, since)
	uids := []UIDRange{{firstNew, 1<<32 - 1}}
	q := d.query("SELECT uid FROM message INDEXED BY message_changed WHERE mailbox = ?+0 AND arrived IS NOT NULL AND mod_seq > ?+0").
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

// firstAfter returns the lowest UID such that it and all later messages arrived with a ModSeq above
// since.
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
