package storage

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// walLimit is the size of SQLite's write-ahead log (WAL), in bytes, above which a commit triggers a
// checkpoint. A checkpoint blocks the shard, and takes 0.4 s for a 64 MiB WAL on a busy disk.
const walLimit = 16 << 20

// walLimitCopying replaces walLimit while a snapshot is copying the database file. It is higher
// because a checkpoint modifies the file, and so forces the copy to be aborted.
const walLimitCopying = 256 << 20

// walRetainBytes is the size to which the WAL file is truncated by the first commit after a
// checkpoint. See also truncateWAL.
const walRetainBytes = 4 << 20

// commit implements tables. It does not sync.
func (d *database) commit(m *machine) int {
	if !d.writing && m.meta == d.saved {
		return 0
	}
	d.flush(m)
	d.commitTransaction()
	if d.noSpill && d.err == nil {
		d.noSpill = false
		d.query("PRAGMA cache_spill = ON").run()
	}
	before := d.frames
	d.frames = d.countFrames()
	pages := d.frames - before
	d.limitWAL()
	return pages
}

func (d *database) changedMailboxes() int { return len(d.dirty) }

// countFrames returns the number of pages in the WAL.
func (d *database) countFrames() int {
	q := d.query("PRAGMA wal_checkpoint(NOOP)")
	defer q.end()
	if !q.next() {
		return 0
	}
	return int(q.intAt(1))
}

// limitWAL runs a checkpoint if the WAL is large. A snapshot copy in progress postpones the
// checkpoint, and is aborted if the WAL exceeds walLimitCopying.
func (d *database) limitWAL() {
	size := d.source.LogSize()
	if size <= walLimit {
		return
	}
	if d.source.Copying() {
		if size <= walLimitCopying {
			return
		}
		d.log.Warn("aborted a database snapshot that took too long")
		d.source.Stop()
	}
	d.checkpoint()
}

// flush writes all buffered state to the open transaction. Rows are written in key order, so that
// adjacent rows share a page.
func (d *database) flush(m *machine) {
	d.flushPending()
	slices.SortFunc(d.dirty, func(a, b *mailbox) int { return cmp.Compare(a.ID, b.ID) })
	d.flushCounts()
	d.flushUsage()
	d.flushUnconfirmed(&m.unconfirmed)
	d.flushConfirmed(&m.confirmed)
	d.flushTotal(m.outgoing)
	d.change("UPDATE meta SET applied = ?, hash = ?, clock = ?, last_mailbox = ?, last_conversation = ?, described_upto = ?, last_bare = ?").
		int(int64(m.meta.applied)).int(int64(m.meta.hash)).int(m.meta.clock).int(int64(m.meta.lastMailbox)).
		int(int64(m.meta.lastConversation)).int(int64(m.meta.describedUpto)).int(int64(m.meta.lastWithoutHeading)).run()
	d.saved = m.meta
}

func (d *database) flushUnconfirmed(u *unconfirmed) {
	for _, index := range u.forgotten {
		d.change("DELETE FROM delivered WHERE entry = ?+0").int(int64(index)).run()
	}
	u.forgotten = u.forgotten[:0]
	for entry := u.oldest; entry != nil; entry = entry.next {
		if entry.stored && !entry.dirty {
			continue
		}
		d.scratch = appendDelivered(d.scratch[:0], entry)
		d.change("REPLACE INTO delivered VALUES (?, ?)").int(int64(entry.index)).blob(d.scratch).run()
		entry.stored, entry.dirty = true, false
	}
}

// appendDelivered encodes a delivery, except for its index. It writes the ID, time and hash, then
// each placement with its claimed flag. For the placement that represents remote recipients, it
// also writes the outbound message's number and d.remoteHash. The sender comes last, if there is one.
func appendDelivered(b []byte, d *delivery) []byte {
	b = wire.AppendInt(appendDelivery(b, d.id), d.time)
	b = wire.AppendUint(append(b, d.hash[:]...), uint64(len(d.placed)))
	for i, p := range d.placed {
		b = wire.AppendUint(wire.AppendUint(b, uint64(p.Mailbox)), uint64(p.UIDValidity))
		b = wire.AppendBool(wire.AppendUint(b, uint64(p.UID)), p.Repeat)
		b = wire.AppendBool(b, d.claimed != nil && d.claimed[i])
		if p.Mailbox == 0 {
			b = append(wire.AppendUint(b, p.Outgoing), d.remoteHash[:]...)
		}
	}
	if d.sender != 0 {
		b = wire.AppendUint(b, uint64(d.sender))
	}
	return b
}

func decodeDelivery(b []byte) (*delivery, error) {
	r := decoder{wire.NewReader(b)}
	d := &delivery{id: r.delivery(), time: r.Int()}
	copy(d.hash[:], r.Raw(len(d.hash)))
	n := r.Count(5)
	d.placed, d.claimed = make([]Placed, n), make([]bool, n)
	for i := range d.placed {
		d.placed[i] = Placed{
			Mailbox: r.mailbox(), UIDValidity: r.uint32(), UID: covey.UID(r.uint32()), Repeat: r.Bool(),
		}
		if d.claimed[i] = r.Bool(); d.placed[i].Mailbox == 0 {
			d.placed[i].Outgoing = r.Uint()
			copy(d.remoteHash[:], r.Raw(len(d.remoteHash)))
		}
	}
	if r.Len() > 0 {
		d.sender = r.account()
	}
	return d, r.End()
}

func (d *database) keepInMemory() {
	d.noSpill = true
	d.query("PRAGMA cache_spill = OFF").run()
}

func (d *database) commitTransaction() {
	if d.writing {
		d.query("COMMIT").run()
		d.writing = d.err != nil
	}
}

// checkpoint implements tables. It copies committed pages from the WAL to the database file and
// syncs both; with synchronous = NORMAL, this is the only time SQLite syncs. While a snapshot is
// copying the database file, checkpoint only syncs the WAL.
func (d *database) checkpoint() {
	d.wrote = true
	if d.source.Copying() {
		err := d.source.SyncLog()
		d.ioFailed = d.ioFailed || err != nil
		d.fail(err)
		return
	}
	q := d.query("PRAGMA wal_checkpoint(PASSIVE)")
	if !q.next() {
		q.end()
		return
	}
	busy, frames, done := q.intAt(0), q.intAt(1), q.intAt(2)
	q.end()
	if busy != 0 || frames != done {
		d.fail(fmt.Errorf("checkpoint of %s is incomplete: busy %d, %d of %d frames", d.path, busy, done, frames))
	}
	d.frames = 0 // the next write restarts the WAL
}

// truncateWAL frees the space of a WAL that has just been checkpointed. SQLite shrinks the file only
// at the next commit, so an idle shard would keep up to walLimit. The checkpoints that a busy shard
// runs by itself leave the file to be reused.
func (d *database) truncateWAL() {
	if d.frames == 0 && !d.source.Copying() {
		d.query("PRAGMA wal_checkpoint(TRUNCATE)").run()
	}
}
