package seglog

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/wire"
)

// A recovery is the state of Open while it reads the segments.
type recovery struct {
	log    *Log
	first  map[covey.ShardID]uint64 // per group: index of the last discarded entry, once all records are applied
	events []event                  // from the newest segment
	batch  struct{ from, to int64 } // range of the batch being scanned
	h      *header                  // of the newest segment
}

// An event is a record in the newest segment that affects a group.
type event struct {
	change
	offset int64
}

// recover rebuilds the in-memory index from disk. It reads the newest segment in full, because that
// segment may end in a partly written batch. For older segments it verifies the header and, if they
// may hold entries that are still kept, reads the footer.
func (l *Log) recover() error {
	if err := l.cfg.FS.MkdirAll(l.cfg.Dir, 0o700); err != nil {
		return err
	}
	numbers, err := listSegments(l.cfg.FS, l.cfg.Dir, l.discard)
	if err != nil {
		return err
	}
	// If only the process was killed, the directory entries may not be durable yet.
	if err := l.cfg.FS.SyncDir(l.cfg.Dir); err != nil {
		return err
	}
	if len(numbers) == 0 {
		return nil
	}
	l.segments = make([]*segment, len(numbers))
	for i, n := range numbers {
		l.segments[i] = &segment{number: n}
	}
	l.newest = l.segments[len(l.segments)-1]
	if err := l.survey(); err != nil {
		return err
	}
	r := &recovery{log: l, first: make(map[covey.ShardID]uint64)}
	if err := r.readNewest(); err != nil {
		return fmt.Errorf("segment %d: %w", l.newest.number, err)
	}
	if err := r.readOlder(); err != nil {
		return err
	}
	if err := r.replay(); err != nil {
		return err
	}
	var base int64
	for _, s := range l.segments {
		s.base = base
		base += s.length()
		if s.sealed {
			l.sealed.add(s, 1)
		}
	}
	l.cfg.Logger.Info("log opened", "segments", len(l.segments), "groups", len(l.groups), "newest", l.newest.number, "end", l.newest.end)
	return nil
}

// listSegments returns the numbers of the segments in dir in ascending order. It passes unfinished
// segment files to discard, unless that is nil.
func listSegments(fsys durable.FS, dir string, discard func(name string) error) ([]uint64, error) {
	list, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	for _, e := range list {
		if n, ok := parseSegmentName(e.Name()); ok {
			numbers = append(numbers, n)
			continue
		}
		old, ok := strings.CutSuffix(e.Name(), newSuffix)
		if _, isSegment := parseSegmentName(old); ok && isSegment && discard != nil {
			if err := discard(filepath.Join(dir, e.Name())); err != nil {
				return nil, err
			}
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// header returns a segment's header.
func (r *recovery) header(s *segment) (*header, error) {
	f, err := r.log.open(s)
	if err != nil {
		return nil, err
	}
	return readHeader(f, s)
}

func parseVote(p []byte) (uint64, error) {
	r := wire.NewReader(p)
	vote := r.Uint64()
	return vote, r.End()
}

// readNewest scans the newest segment, truncates a torn tail, and determines each group's first
// index.
func (r *recovery) readNewest() error {
	s := r.log.newest
	f, err := r.log.open(s)
	if err != nil {
		return err
	}
	h, err := readHeader(f, s)
	if err != nil {
		return err
	}
	r.h = h
	for i := range h.groups {
		r.first[h.groups[i].group] = h.groups[i].prev.index
	}
	sc, err := newScanner(f, s.salt, s.start)
	if err != nil {
		return err
	}
	var cause error
	for cause == nil {
		off := sc.off
		rec, payload, err := sc.next()
		switch {
		case isDiskError(err):
			return err
		case err != nil:
			cause = err
		case rec.kind == kindFooter && sealedAt(sc, off):
			r.moveFirst()
			return r.acceptSealed(sc, off)
		case rec.kind == kindFooter || rec.kind == kindTrailer:
			sc.off, cause = off, errNoRecord("footer is not complete")
		default:
			if err := r.collect(&rec, payload, off); err != nil {
				return err
			}
		}
	}
	if err := r.truncateTail(sc, cause); err != nil {
		return err
	}
	r.moveFirst()
	return nil
}

// moveFirst updates the groups' first indexes from the records of the newest segment.
func (r *recovery) moveFirst() {
	for i := range r.events {
		switch e := &r.events[i]; e.kind {
		case kindSnapshot:
			r.first[e.group] = e.index
		case kindFirst:
			r.first[e.group] = max(r.first[e.group], e.index)
		}
	}
}

// sealedAt reports whether the file ends with a trailer for the footer at off.
func sealedAt(sc *scanner, off int64) bool {
	r, err := sc.head()
	return err == nil && r.kind == kindTrailer && r.index == uint64(off) && sc.off+r.size() == sc.size
}

// acceptSealed handles a newest segment that was sealed but has no successor yet.
func (r *recovery) acceptSealed(sc *scanner, end int64) error {
	s := r.log.newest
	s.sealed, s.end = true, end
	r.log.items = nil
	return sc.file.Sync() // the footer may not have reached the disk yet
}

// collect saves a record of the newest segment for replay.
func (r *recovery) collect(rec *record, payload []byte, off int64) error {
	e := event{change: change{record: *rec}, offset: off}
	var err error
	switch rec.kind {
	case kindEntry:
		r.log.items = append(r.log.items, itemOf(rec, off))
	case kindHardState:
		e.vote, err = parseVote(payload)
	case kindConfState:
		e.conf, err = parseConf(payload)
	case kindSnapshot:
		e.conf, err = parseConf(payload)
	case kindFirst:
	case kindBatch:
		r.batch.from, r.batch.to = off, off+recordHeader+int64(rec.term)
		if rec.term == 0 {
			r.log.newest.marked = off + recordHeader
		}
		return nil
	default:
		return nil
	}
	if err != nil {
		// The checksum matches, so this is not a torn write: the record was invalid when written.
		return covey.Errorf(covey.Corrupt, "record at %d: %w", off, err)
	}
	r.events = append(r.events, e)
	return nil
}

// truncateTail truncates the newest segment where the scan stopped or, if that is within a batch,
// at the start of the batch. It returns Corrupt instead if those bytes were once known to be
// durable.
func (r *recovery) truncateTail(sc *scanner, cause error) error {
	l, s, off := r.log, r.log.newest, sc.off
	synced, zeros, err := sc.syncedBeyond(off)
	if err != nil {
		return err
	}
	if synced > off {
		return covey.Errorf(covey.Corrupt, "corruption at offset %d: %w, though the segment was on stable storage up to %d. "+
			"Entries are lost: do not delete the file; replace this node, or restore from a backup if it has the only replica", off, cause, synced)
	}
	if off < r.batch.to {
		// Drop the whole batch. Its hard states come last, and an entry whose term is missing from
		// the hard state would look as if a vote had been lost.
		off, zeros = r.batch.from, false
		r.events = slices.DeleteFunc(r.events, func(e event) bool { return e.offset >= off })
		l.items = slices.DeleteFunc(l.items, func(it item) bool { return int64(it.offset) >= off })
	}
	if !zeros {
		l.cfg.Logger.Warn("truncating a torn write at the end of the log", "segment", s.number, "offset", off, "reason", cause)
		if err := sc.file.Truncate(off); err != nil {
			return err
		}
		s.size = off
	}
	if s.size < l.cfg.SegmentSize {
		// On a full disk the log must still open, so that mail can be read and deleted.
		switch err := sc.file.Allocate(l.cfg.SegmentSize); {
		case err == nil:
			s.size = l.cfg.SegmentSize
		case !durable.IsFull(err):
			return err
		}
	}
	// The data just read may be in the page cache only, and the truncated tail must not reappear
	// after new records.
	if err := sc.file.Sync(); err != nil {
		return err
	}
	s.end = off
	l.active, l.synced = s, off
	l.files.pin(s)
	return nil
}

// readOlder loads the entries that are still kept from all segments except the newest.
func (r *recovery) readOlder() error {
	l := r.log
	for id, index := range r.first {
		l.groups[id] = &Group{id: id, log: l, prev: position{index: index}}
	}
	// Go back to the newest header in which no group has an entry that is still kept. That header
	// truncates whatever earlier segments hold, so they need not be read.
	i, h := len(l.segments)-1, r.h
	for i > 0 && r.needed(h) {
		i--
		var err error
		if h, err = r.header(l.segments[i]); err != nil {
			return fmt.Errorf("segment %d: %w", l.segments[i].number, err)
		}
	}
	for ; i < len(l.segments)-1; i++ {
		next, err := r.header(l.segments[i+1])
		if err != nil {
			return fmt.Errorf("segment %d: %w", l.segments[i+1].number, err)
		}
		if err := r.load(l.segments[i], h, next); err != nil {
			return fmt.Errorf("segment %d: %w", l.segments[i].number, err)
		}
		h = next
	}
	return nil
}

// load loads the entries of a sealed segment, given its header and that of the following segment.
func (r *recovery) load(s *segment, h, next *header) error {
	r.truncateToHeader(h)
	items, err := r.log.readItems(s, next)
	if err != nil {
		return err
	}
	for i := range items {
		it := &items[i]
		g := r.log.groups[it.group]
		if g == nil {
			return covey.Errorf(covey.Corrupt, "entry for group %d, which is missing from later segments", it.group)
		}
		g.restore(s.number, it)
	}
	return nil
}

// needed reports whether a segment may hold an entry that is still kept, given the header of the
// following segment. Entries above a group's last index in that header were already truncated.
func (r *recovery) needed(next *header) bool {
	for i := range next.groups {
		if g := &next.groups[i]; g.last > r.first[g.group] {
			return true
		}
	}
	return false
}

// truncateToHeader truncates each group's log to its last index in h. Otherwise entries would
// reappear if the segment that truncated them has been removed.
func (r *recovery) truncateToHeader(h *header) {
	for i := range h.groups {
		if g := r.log.groups[h.groups[i].group]; g != nil {
			g.truncateLocked(h.groups[i].last + 1)
		}
	}
}

// restore adds an entry found in a segment. It skips an entry that would leave a gap in the
// indexes. Normally such an entry was later truncated along with the entries before it, whose
// segment has since been removed. If instead entries were really lost, recovery.replay reports
// them.
func (g *Group) restore(segment uint64, it *item) {
	g.truncateLocked(it.index)
	if it.index > g.prev.index && it.index == g.last()+1 {
		g.slots = append(g.slots, slot{term: it.term, segment: segment, offset: it.offset, length: it.length, entry: it.entry})
	}
}

// replay applies the newest segment: its header, then its records.
func (r *recovery) replay() error {
	l := r.log
	r.truncateToHeader(r.h)
	last := make(map[covey.ShardID]uint64) // each group's last index according to the records
	for i := range r.h.groups {
		hg := &r.h.groups[i]
		g := l.groups[hg.group]
		g.hard, g.conf, g.confIndex = hg.hard, hg.conf, hg.confIndex
		if g.prev.index == hg.prev.index {
			g.prev.term = hg.prev.term
		}
		last[hg.group] = hg.last
	}
	for i := range r.events {
		e := &r.events[i]
		r.apply(e)
		if e.kind == kindEntry || e.kind == kindSnapshot {
			last[e.group] = e.index
		}
	}
	for id, g := range l.groups {
		if last[id] > g.last() {
			return covey.Errorf(covey.Corrupt, "entries %d to %d of group %d are missing: a segment is gone. Replace this node", g.last()+1, last[id], id)
		}
		g.applied, g.persistedPrev = g.prev.index, g.prev
	}
	return nil
}

func (r *recovery) apply(e *event) {
	l := r.log
	g := l.groups[e.group]
	if g == nil {
		g = &Group{id: e.group, log: l, prev: position{index: r.first[e.group]}}
		l.groups[e.group] = g
	}
	switch e.kind {
	case kindEntry:
		it := itemOf(&e.record, e.offset)
		g.restore(l.newest.number, &it)
	case kindFirst:
		if e.index == g.prev.index {
			g.prev.term = e.term
		}
	case kindSnapshot:
		// An older snapshot record must not move the first index backwards.
		g.slots = nil
		g.restartLocked(&e.change)
		if e.index == g.prev.index {
			g.prev.term = e.term
		}
	default:
		g.applyLocked(&e.change, l.newest.number, uint32(e.offset))
	}
}
