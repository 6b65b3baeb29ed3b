package textindex

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"os"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/wire"
)

// syncInterval is the number of bytes written between calls to Sync, so that an fsync of the Raft
// log never waits behind a large fsync of an index.
const syncInterval = 1 << 20

// A writer writes a segment file. Terms must be added in ascending order of their regions, and then of
// their bytes. Errors are sticky and are returned by finish.
type writer struct {
	file   durable.File
	rows   uint32
	at     int64
	synced int64
	err    error
	blocks []block

	// The current block.
	regions              regionSet
	terms, groups, lists []byte
	count, group         int    // number of terms; offset of the last group's lists
	scratch              []byte // for merge
}

func newWriter(fs durable.FS, name string, rows uint32) (*writer, error) {
	f, err := fs.Open(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return &writer{file: f, rows: rows}, nil
}

// add writes a term and its rows.
func (w *writer) add(regions regionSet, term []byte, rows []uint32) error {
	if len(w.terms) >= blockTerms || len(w.lists) >= blockLists || regions != w.regions {
		w.flush()
	}
	w.regions = regions
	if w.count%groupTerms == 0 {
		w.endGroup()
		w.group = len(w.lists)
		w.groups = binary.LittleEndian.AppendUint32(w.groups, uint32(len(w.terms)))
		w.groups = binary.LittleEndian.AppendUint32(w.groups, uint32(len(w.lists)))
	}
	w.count++
	w.terms = append(append(w.terms, 0), term...)
	w.lists = appendList(w.lists, rows, w.rows)
	return w.err
}

// endGroup appends the checksum of the current group's lists to its entry.
func (w *writer) endGroup() {
	if w.count > 0 {
		w.groups = binary.LittleEndian.AppendUint32(w.groups, checksum(w.lists[w.group:]))
	}
}

// flush writes the current block.
func (w *writer) flush() {
	if w.count == 0 {
		return
	}
	w.endGroup()
	k := block{
		regions: w.regions,
		terms:   uint32(len(w.terms) + 1), groups: uint32(len(w.groups)), lists: uint32(len(w.lists)),
	}
	w.terms = append(append(w.terms, 0), w.groups...)
	k.sum = checksum(w.terms)
	w.write(w.terms)
	w.write(w.lists)
	w.blocks = append(w.blocks, k)
	w.terms, w.groups, w.lists, w.count, w.group = w.terms[:0], w.groups[:0], w.lists[:0], 0, 0
}

func (w *writer) write(b []byte) {
	if w.err != nil {
		return
	}
	if _, w.err = w.file.WriteAt(b, w.at); w.err != nil {
		return
	}
	if w.at += int64(len(b)); w.at-w.synced >= syncInterval {
		w.synced = w.at
		w.err = w.file.Sync()
	}
}

// finish writes the rest of the file, given the message key of each row, then syncs and closes it.
func (w *writer) finish(keys []messageKey) (size int64, err error) {
	w.flush()
	b := make([]byte, 0, len(keys)*messageSize)
	for _, k := range keys {
		b = binary.LittleEndian.AppendUint64(b, uint64(k.body))
		b = binary.LittleEndian.AppendUint64(b, uint64(k.prefix))
	}
	w.write(b)
	dir := binary.LittleEndian.AppendUint32(wire.AppendUint(nil, uint64(w.rows)), checksum(b))
	dir = wire.AppendUint(dir, uint64(len(w.blocks)))
	for _, k := range w.blocks {
		dir = append(dir, byte(k.regions))
		for _, n := range [...]uint32{k.terms, k.groups, k.lists} {
			dir = wire.AppendUint(dir, uint64(n))
		}
		dir = binary.LittleEndian.AppendUint32(dir, k.sum)
	}
	trailer := binary.LittleEndian.AppendUint32([]byte(segmentMagic), segmentVersion)
	trailer = binary.LittleEndian.AppendUint32(trailer, uint32(len(dir)))
	trailer = binary.LittleEndian.AppendUint32(trailer, checksum(dir))
	trailer = binary.LittleEndian.AppendUint32(trailer, checksum(trailer))
	w.write(append(dir, trailer...))
	if w.err == nil {
		w.err = w.file.Sync()
	}
	return w.at, errors.Join(w.err, w.file.Close())
}

// A cursor iterates over the terms of a segment in order.
type cursor struct {
	s     *segment
	moved []uint32 // new number of each row, plus one; 0 if it is dropped
	page  page
	lists []byte // the block's remaining posting lists
	buf   []byte // backing store for lists
	next  int    // index of the next block
	at    int    // offset in page.terms of the zero byte before the next term
	term  []byte // nil at the end
	rows  []uint32
}

// step advances to the next term that has live rows.
func (c *cursor) step() error {
	for {
		if c.page.block == nil || c.at+1 >= len(c.page.terms) {
			if c.next == len(c.s.blocks) {
				c.term = nil
				return nil
			}
			if err := c.load(); err != nil {
				return err
			}
		}
		rest := c.page.terms[c.at+1:]
		end := bytes.IndexByte(rest, 0)
		if end <= 0 {
			return errMalformedList
		}
		c.term, c.at = rest[:end], c.at+1+end
		if err := c.readRows(); err != nil || len(c.rows) > 0 {
			return err
		}
	}
}

// compare orders the cursor's term and another one as a segment does.
func (c *cursor) compare(regions regionSet, term []byte) int {
	if c.page.block.regions != regions {
		return cmp.Compare(c.page.block.regions, regions)
	}
	return bytes.Compare(c.term, term)
}

func (c *cursor) load() error {
	k := &c.s.blocks[c.next]
	c.next++
	c.at = 0
	if err := c.s.load(&c.page, k); err != nil {
		return err
	}
	c.buf = c.buf[:0]
	for g := range len(c.page.groups) / groupSize {
		if err := c.s.readLists(&c.page, g); err != nil {
			return err
		}
		c.buf = append(c.buf, c.page.lists...)
	}
	c.lists = c.buf
	return nil
}

// readRows decodes the next posting list and renumbers its rows.
func (c *cursor) readRows() (err error) {
	c.rows = c.rows[:0]
	c.lists, err = eachRow(c.lists, c.s.rows, func(r uint32) {
		if to := c.moved[r]; to != 0 {
			c.rows = append(c.rows, to-1)
		}
	})
	return err
}

// merge writes the terms of several segments to w. moved[i] maps each row of segment i to its row
// in w plus one, or to 0 for a deleted message. New rows must ascend within and across segments.
// The callback is called periodically, and an error from it aborts the merge.
func merge(w *writer, segments []*segment, moved [][]uint32, pause func() error) error {
	var active []*cursor
	for i, s := range segments {
		c := &cursor{s: s, moved: moved[i]}
		if err := c.step(); err != nil {
			return err
		}
		if c.term != nil {
			active = append(active, c)
		}
	}
	var rows []uint32
	for n := 1; len(active) > 0; n++ {
		first := active[0]
		for _, c := range active[1:] {
			if c.compare(first.page.block.regions, first.term) < 0 {
				first = c
			}
		}
		regions := first.page.block.regions
		w.scratch = append(w.scratch[:0], first.term...) // advancing a cursor invalidates its term
		rows = rows[:0]
		next := active[:0]
		for _, c := range active {
			if c.compare(regions, w.scratch) == 0 {
				rows = append(rows, c.rows...)
				if err := c.step(); err != nil {
					return err
				}
			}
			if c.term != nil {
				next = append(next, c)
			}
		}
		active = next
		if err := w.add(regions, w.scratch, rows); err != nil {
			return err
		}
		if n%1024 == 0 {
			if err := pause(); err != nil {
				return err
			}
		}
	}
	return nil
}
