package seglog

import (
	"slices"
	"sort"
	"time"
)

// A SegmentInfo describes a segment.
type SegmentInfo struct {
	Number uint64
	Size   int64 // bytes up to the end of the records; if sealed, the file size before any compression
	Sealed bool  // accepts no more records
	Needed bool  // holds an entry that a group needs for recovery or keeps for followers
	Held   bool  // protected by a Hold

	Lacked bool  // kept because a follower may lack its entries, so a checkpoint will not free it
	Header int64 // size of the segment header, which is included in Size
	Spare  int64 // bytes allocated beyond Size, if it is not sealed

	Disk       int64     // size of the file, compressed or not, including Spare
	Compressed bool      // see Compress
	Modified   time.Time // when it was sealed, or after Open the file's modification time; zero if not sealed
}

// Totals are sums over all segments.
type Totals struct {
	Segments   int
	Compressed int   // how many of the segments are compressed
	Size       int64 // sum of SegmentInfo.Size
	Disk       int64 // sum of SegmentInfo.Disk, without Spare

	CompressedSize int64 // the part of Size that is in compressed segments
	CompressedDisk int64 // the part of Disk that is in compressed segments
}

// add adds a segment to the totals n times; n is 1 or -1. The caller holds Log.mu.
func (t *Totals) add(s *segment, n int) {
	size := int64(n) * s.length()
	t.Segments += n
	t.Size += size
	if s.disk == 0 {
		t.Disk += size
		return
	}
	t.Compressed += n
	t.Disk += int64(n) * s.disk
	t.CompressedSize += size
	t.CompressedDisk += int64(n) * s.disk
}

// Totals returns the sums over all segments, in constant time.
func (l *Log) Totals() Totals {
	l.mu.RLock()
	defer l.mu.RUnlock()
	t := l.sealed
	if n := len(l.segments); n > 0 && !l.segments[n-1].sealed {
		t.add(l.segments[n-1], 1)
	}
	return t
}

// Segments describes all segments, oldest first. Walk does the same without allocating a list.
func (l *Log) Segments() []SegmentInfo {
	return slices.AppendSeq(make([]SegmentInfo, 0, l.Totals().Segments), l.Walk)
}

// Segment describes one segment, and reports whether it exists.
func (l *Log) Segment(number uint64) (SegmentInfo, bool) {
	l.mu.RLock()
	s := l.find(number)
	if s == nil {
		l.mu.RUnlock()
		return SegmentInfo{}, false
	}
	info := l.infoLocked(s)
	l.mu.RUnlock()
	return l.needs(number, number).fill(info), true
}

// Walk calls yield for each segment, oldest first, until it returns false. It holds no lock during
// the calls, so yield may use the log. Segments that are created during the walk are left out, and
// one that is removed or compressed during the walk may be described as it was before.
func (l *Log) Walk(yield func(SegmentInfo) bool) {
	// The newest segment is described before the groups are examined. Otherwise it could receive
	// entries and be sealed in between, and would appear to be sealed and not needed.
	l.mu.RLock()
	if len(l.segments) == 0 {
		l.mu.RUnlock()
		return
	}
	newest := l.infoLocked(l.segments[len(l.segments)-1])
	l.mu.RUnlock()
	needs := l.needs(0, newest.Number)
	var buf [128]SegmentInfo
	for from := uint64(0); ; {
		infos := l.describe(buf[:0], from, newest.Number)
		if len(infos) == 0 {
			break
		}
		for i := range infos {
			if !yield(needs.fill(infos[i])) {
				return
			}
		}
		from = infos[len(infos)-1].Number + 1
	}
	yield(needs.fill(newest))
}

// describe fills infos, up to its capacity, with the segments whose numbers are in [from, to).
func (l *Log) describe(infos []SegmentInfo, from, to uint64) []SegmentInfo {
	l.mu.RLock()
	defer l.mu.RUnlock()
	i, _ := l.search(from)
	for ; i < len(l.segments) && l.segments[i].number < to && len(infos) < cap(infos); i++ {
		infos = append(infos, l.infoLocked(l.segments[i]))
	}
	return infos
}

// infoLocked describes a segment, except for Needed and Lacked.
func (l *Log) infoLocked(s *segment) SegmentInfo {
	info := SegmentInfo{
		Number: s.number, Size: s.length(), Sealed: s.sealed, Held: l.held[s.number] > 0, Header: s.start,
		Disk: s.disk, Compressed: s.disk > 0,
	}
	if !s.sealed {
		info.Spare = max(s.size-s.end, 0)
	}
	if !info.Compressed {
		info.Disk = info.Size + info.Spare
	}
	if s.sealed && s.modified != 0 {
		info.Modified = time.Unix(0, s.modified)
	}
	return info
}

// needs has a key for each segment that is Needed. The value is whether it is Lacked.
type needs map[uint64]bool

func (n needs) fill(info SegmentInfo) SegmentInfo {
	info.Lacked, info.Needed = n[info.Number]
	return info
}

// needs finds the Needed segments with numbers in [from, to]. It starts from the groups' entries,
// so the segments that are not needed cost nothing.
func (l *Log) needs(from, to uint64) needs {
	n := needs{}
	horizon := l.horizon()
	for _, id := range l.Groups() {
		g := l.Group(id)
		g.mu.RLock()
		g.segmentsLocked(g.applied, from, to, func(number uint64) {
			if _, ok := n[number]; !ok {
				n[number] = false
			}
		})
		if !g.aloneLocked() {
			g.segmentsLocked(g.replicated.Load(), max(from, horizon), to, func(number uint64) { n[number] = true })
		}
		g.mu.RUnlock()
	}
	return n
}

// segmentsLocked calls visit for each segment in [from, to] that holds an entry after the index.
func (g *Group) segmentsLocked(index, from, to uint64, visit func(number uint64)) {
	slots := g.slots[min(max(index, g.prev.index), g.last())-g.prev.index:]
	for {
		slots = slots[sort.Search(len(slots), func(i int) bool { return slots[i].segment >= from }):]
		if len(slots) == 0 || slots[0].segment > to {
			return
		}
		visit(slots[0].segment)
		from = slots[0].segment + 1
	}
}
