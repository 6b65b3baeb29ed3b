package textindex

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/maphash"
	"slices"

	"github.com/covey-mail/covey/internal/message"
)

// Limits on the data that is collected in memory before it is written.
const (
	maxOccurrences = 1 << 20 // 8 bytes each, plus up to 8 more while sorting
	maxRows        = 1 << 12
	maxDistinct    = 1 << 16 // terms per message; a message with more is not indexed and is always scanned
)

// An entry is a term in a builder's hash table.
type entry struct {
	hash, at uint32 // "at" is the term's offset in the arena
	last     uint32 // index of the term's last occurrence, plus one
	rows     uint32 // number of rows with this term
	size     uint8
}

// An occurrence says that a message has a term.
type occurrence struct {
	entry   uint32
	row     uint16 // less than maxRows
	regions regionSet
}

// A builder collects the terms of messages until there are enough for a segment. Each message is a
// row, numbered from 0.
type builder struct {
	seed         maphash.Seed // random, to resist hash flooding
	table        []uint32     // open addressing; holds indexes into entries, plus one
	entries      []entry
	arena        []byte // the bytes of all terms
	occurrences  []occurrence
	rows         uint32 // number of finished messages
	messageStart int    // len(occurrences) at the start of the current message
	bare         bareSplitter
}

func newBuilder() *builder { return &builder{seed: maphash.MakeSeed()} }

// full reports whether a segment should be written.
func (b *builder) full() bool { return len(b.occurrences) >= maxOccurrences || b.rows >= maxRows }

// add adds the terms of one piece of the current message's text. It returns false if the message
// cannot be indexed, usually because it has too many terms, and must be rolled back.
func (b *builder) add(text []byte, at message.Region) bool {
	region := regionSet(1) << at
	add := func(term []byte) { b.term(term, region) }
	var complete bool
	if region&visibleRegions != 0 {
		b.bare.splitVisible(text, add)
		complete = endsAtWord(text)
	} else {
		split(text, add)
		b.bare.split(text, add)
		complete = overlapsWhenBare(text)
	}
	return complete && len(b.occurrences)-b.messageStart <= maxDistinct
}

// finish ends a message and returns its row.
func (b *builder) finish() uint32 {
	b.messageStart = len(b.occurrences)
	b.rows++
	return b.rows - 1
}

// rollBack discards the terms of the current, unfinished message.
func (b *builder) rollBack() {
	for _, o := range b.occurrences[b.messageStart:] {
		e := &b.entries[o.entry]
		e.rows--
		e.last = 0
	}
	b.occurrences = b.occurrences[:b.messageStart]
}

// reset empties the builder but keeps its memory.
func (b *builder) reset() {
	clear(b.table)
	b.entries, b.arena, b.occurrences, b.rows, b.messageStart = b.entries[:0], b.arena[:0], b.occurrences[:0], 0, 0
}

// term records that the current message has a term in a region.
func (b *builder) term(t []byte, region regionSet) {
	if 2*len(b.entries) >= len(b.table) {
		b.grow()
	}
	h := uint32(maphash.Bytes(b.seed, t))
	mask := len(b.table) - 1
	for i := int(h) & mask; ; i = (i + 1) & mask {
		if b.table[i] == 0 {
			b.table[i] = uint32(len(b.entries) + 1)
			b.entries = append(b.entries, entry{hash: h, at: uint32(len(b.arena)), size: uint8(len(t))})
			b.arena = append(b.arena, t...)
		}
		n := b.table[i] - 1
		e := &b.entries[n]
		if e.hash != h || string(b.bytes(e)) != string(t) {
			continue
		}
		if int(e.last) <= b.messageStart {
			e.rows++
			b.occurrences = append(b.occurrences, occurrence{entry: n, row: uint16(b.rows)})
			e.last = uint32(len(b.occurrences))
		}
		b.occurrences[e.last-1].regions |= region
		return
	}
}

func (b *builder) bytes(e *entry) []byte { return b.arena[e.at : e.at+uint32(e.size)] }

func (b *builder) grow() {
	b.table = make([]uint32, max(1<<12, 2*len(b.table)))
	mask := len(b.table) - 1
	for n := range b.entries {
		i := int(b.entries[n].hash) & mask
		for b.table[i] != 0 {
			i = (i + 1) & mask
		}
		b.table[i] = uint32(n + 1)
	}
}

// each calls fn for each set of regions and each term, in sorted order, with the rows that have the term in
// exactly those regions.
func (b *builder) each(fn func(regions regionSet, term []byte, rows []uint32) error) error {
	order := b.sortedEntries()
	next := make([]uint32, len(b.entries)) // where the entry's next occurrence goes
	total := uint32(0)
	for _, n := range order {
		next[n] = total
		total += b.entries[n].rows
	}
	sorted := make([]occurrence, total) // by term, and then by row
	for _, o := range b.occurrences {
		sorted[next[o.entry]] = o
		next[o.entry]++
	}
	var rows []uint32
	for regions := regionSet(1); regions <= allRegions; regions++ {
		for i, o := range sorted {
			if o.regions == regions {
				rows = append(rows, uint32(o.row))
			}
			termContinues := i+1 < len(sorted) && sorted[i+1].entry == o.entry
			if termContinues || len(rows) == 0 {
				continue
			}
			if err := fn(regions, b.bytes(&b.entries[o.entry]), rows); err != nil {
				return err
			}
			rows = rows[:0]
		}
	}
	return nil
}

// sortedEntries returns the indexes of the entries in the order of their terms.
func (b *builder) sortedEntries() []uint32 {
	type key struct {
		start uint64 // the first 8 bytes of the term, which usually decide the order
		n     uint32
	}
	keys := make([]key, len(b.entries))
	for n := range b.entries {
		var start [8]byte
		copy(start[:], b.bytes(&b.entries[n]))
		keys[n] = key{binary.BigEndian.Uint64(start[:]), uint32(n)}
	}
	slices.SortFunc(keys, func(x, y key) int {
		if x.start != y.start {
			return cmp.Compare(x.start, y.start)
		}
		return bytes.Compare(b.bytes(&b.entries[x.n]), b.bytes(&b.entries[y.n]))
	})
	order := make([]uint32, len(keys))
	for i, k := range keys {
		order[i] = k.n
	}
	return order
}
