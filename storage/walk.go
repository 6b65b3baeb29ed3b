package storage

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// readAheadExtents limits how many extents a walk reads ahead. Each body counts as one additional
// extent.
const readAheadExtents = 4096

// A walk iterates over all log extents ("pieces") that a shard's database refers to, in snapshot
// order: first the parts of bodies by body ID, then pending chunks by key. The sender and the
// receiver of a snapshot get the same sequence, since their databases differ only in the locations.
//
// The receiver modifies only rows that the walk has already passed.
type walk struct {
	d      *database
	rows   []bodyRow // the bodies read ahead
	chunks []chunkRow
	body   int // index into rows
	part   int // index into the body's extents or, after the last body, into chunks
}

type bodyRow struct {
	id      covey.BodyID
	extents []seglog.Extent
}

type chunkRow struct {
	id covey.DeliveryID
	n  uint32
	at seglog.Extent
}

// newWalk returns a walk positioned at the first piece.
func newWalk(d *database) *walk {
	w := &walk{d: d}
	q := d.query("SELECT node, boot, seq, n, extent FROM chunk ORDER BY node, boot, seq, n")
	for q.next() {
		id := covey.DeliveryID{Node: covey.NodeID(q.intAt(0)), Boot: uint64(q.intAt(1)), Seq: uint64(q.intAt(2))}
		if list := d.decodeExtents(q.blobAt(4)); len(list) == 1 {
			w.chunks = append(w.chunks, chunkRow{id, uint32(q.intAt(3)), list[0]})
		}
		if len(w.chunks) > maxPendingChunks {
			d.fail(covey.Errorf(covey.Corrupt, "more than %d chunks are pending", maxPendingChunks))
		}
	}
	w.seek(position{body: 1})
	return w
}

// A position identifies a walk's current piece, which is a part of a body or a chunk.
type position struct {
	body covey.BodyID // 0 for a chunk
	part int
}

// seek moves to a previously visited position, or to the first body.
func (w *walk) seek(p position) {
	w.rows, w.body, w.part = nil, 0, p.part
	if p.body > 0 {
		w.load(p.body)
	}
	w.skip()
}

// load reads ahead, starting at the given body ID.
func (w *walk) load(from covey.BodyID) {
	w.rows, w.body = w.rows[:0], 0
	q := w.d.query("SELECT id, extents FROM body WHERE id >= ?+0 ORDER BY id").int(int64(from))
	for n := 0; n < readAheadExtents && q.next(); n++ {
		r := bodyRow{covey.BodyID(q.intAt(0)), w.d.decodeExtents(q.blobAt(1))}
		w.rows = append(w.rows, r)
		n += len(r.extents)
	}
	q.end()
}

func (w *walk) next() {
	w.part++
	w.skip()
}

// skip advances past bodies that have no extents left.
func (w *walk) skip() {
	for len(w.rows) > 0 && w.part >= len(w.rows[w.body].extents) {
		last := w.rows[w.body].id
		w.part = 0
		if w.body++; w.body == len(w.rows) {
			w.load(last + 1)
		}
	}
}

// done reports whether the walk has reached the end or the database has failed.
func (w *walk) done() bool { return w.d.err != nil || len(w.rows) == 0 && w.part >= len(w.chunks) }

// extent returns the extent of the current piece.
func (w *walk) extent() seglog.Extent {
	if len(w.rows) > 0 {
		return w.rows[w.body].extents[w.part]
	}
	return w.chunks[w.part].at
}

func (w *walk) position() position {
	if len(w.rows) > 0 {
		return position{w.rows[w.body].id, w.part}
	}
	return position{part: w.part}
}

// last reports whether the current piece is the last part of a body.
func (w *walk) last() bool {
	return len(w.rows) > 0 && w.part == len(w.rows[w.body].extents)-1
}

// String describes the current piece.
func (w *walk) String() string {
	p := w.position()
	if p.body > 0 {
		return Resident{Body: p.body}.String()
	}
	return Resident{Upload: w.chunks[p.part].id, N: w.chunks[p.part].n}.String()
}
