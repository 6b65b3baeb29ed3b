package storage

import (
	"cmp"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Placer reads and updates the locations of a shard's bodies in the node's log. Locations are not
// replicated and are not part of the running hash. The methods are safe for concurrent use.
type Placer interface {
	// Live returns the space that the shard's bodies and pending chunks use in each segment. Unused
	// segments are omitted. The caller owns the map. The cost grows with the number of segments.
	Live() (map[uint64]Usage, error)

	// LiveTotal returns the sum of Live over all segments, in constant time.
	LiveTotal() (Usage, error)

	// LiveSince returns the changes to Live since the call that returned mark, and the mark for the
	// next call. For the zero mark it returns all of Live. It returns covey.Conflict if the mark is
	// not the latest, or if the state has been replaced since.
	LiveSince(mark LiveMark) (changes map[uint64]Usage, next LiveMark, err error)

	// Residents returns a page of the bodies and pending chunks that have data in a segment, in a
	// stable order. Pass the zero Resident for the first page, and then the last result so far.
	Residents(segment uint64, after Resident, limit int) ([]Resident, error)

	// Move updates the locations of bodies and chunks. It skips any that have been deleted or moved
	// since Resident.Extents was read. The change is durable once a later Checkpoint has returned.
	// Until then, either location may be in effect after a crash.
	Move([]Move) error
}

// Usage is the amount of live data in a segment.
type Usage struct {
	Bytes   int64
	Extents int64 // number of extents that hold these bytes
}

func (u Usage) plus(v Usage) Usage { return Usage{u.Bytes + v.Bytes, u.Extents + v.Extents} }

// usage maps segment numbers to their live data, or to changes of it. It has no zero entries.
type usage map[uint64]Usage

// count adds (sign 1) or subtracts (sign -1) an extent.
func (u usage) count(e seglog.Extent, sign int64) {
	u.add(e.Segment, Usage{sign * int64(e.Length), sign})
}

func (u usage) add(segment uint64, change Usage) {
	if n := u[segment].plus(change); n != (Usage{}) {
		u[segment] = n
	} else {
		delete(u, segment)
	}
}

// A LiveMark is a point in the history of a shard's usage; see Placer.LiveSince.
type LiveMark struct{ changes *usage }

// A liveCounter has a shard's total usage, and collects the changes for Placer.LiveSince.
type liveCounter struct {
	total Usage
	mark  LiveMark // zero until LiveSince is called
}

func (c *liveCounter) count(e seglog.Extent, sign int64) {
	c.total = c.total.plus(Usage{sign * int64(e.Length), sign})
	if c.mark.changes != nil {
		c.mark.changes.count(e, sign)
	}
}

// A Resident is a body or a pending chunk that resides in the log. A chunk is pending until a
// message refers to it.
type Resident struct {
	Body    covey.BodyID // 0 for a chunk
	Upload  covey.DeliveryID
	N       uint32
	Extents []seglog.Extent // all extents, in order
}

// A Move specifies the new location of a body or chunk.
type Move struct {
	Resident
	To []seglog.Extent // all extents, in order
}

func compareChunks(a, b Resident) int {
	return cmp.Or(
		cmp.Compare(a.Upload.Node, b.Upload.Node), cmp.Compare(a.Upload.Boot, b.Upload.Boot),
		cmp.Compare(a.Upload.Seq, b.Upload.Seq), cmp.Compare(a.N, b.N))
}

// indexSegment returns the index of the first extent in the given segment, or -1.
func indexSegment(list []seglog.Extent, segment uint64) int {
	return slices.IndexFunc(list, func(e seglog.Extent) bool { return e.Segment == segment })
}

func (s *shard) Live() (map[uint64]Usage, error) {
	var out map[uint64]Usage
	err := s.read(func() error {
		out = s.m.t.live()
		return nil
	})
	return out, err
}

func (s *shard) LiveTotal() (total Usage, err error) {
	err = s.read(func() error {
		total = s.m.t.liveCounter().total
		return nil
	})
	return total, err
}

func (s *shard) LiveSince(mark LiveMark) (changes map[uint64]Usage, next LiveMark, err error) {
	err = s.read(func() error {
		c := s.m.t.liveCounter()
		switch mark {
		case LiveMark{}:
			changes = s.m.t.live()
		case c.mark:
			changes = *mark.changes
		default:
			return covey.Errorf(covey.Conflict, "shard %d no longer has the changes to its usage", s.cfg.Shard)
		}
		if err := s.m.t.firstError(); err != nil {
			return err
		}
		next = LiveMark{&usage{}}
		c.mark = next
		return nil
	})
	return changes, next, err
}

func (s *shard) Residents(segment uint64, after Resident, limit int) ([]Resident, error) {
	var list []Resident
	err := s.read(func() error {
		if after.Body > 0 || after.Upload == (covey.DeliveryID{}) {
			for _, id := range s.m.t.residents(segment, after.Body, limit) {
				extents, _ := s.m.t.extents(id)
				list = append(list, Resident{Body: id, Extents: extents})
			}
			after = Resident{}
		}
		if len(list) < limit {
			chunks := s.m.uploads.inSegment(segment, after)
			list = append(list, chunks[:min(len(chunks), limit-len(list))]...)
		}
		return nil
	})
	return list, err
}

// inSegment returns a segment's pending chunks, starting after the given one.
func (u *uploads) inSegment(segment uint64, after Resident) []Resident {
	var list []Resident
	for id, up := range u.byID {
		for n, e := range up.chunks {
			r := Resident{Upload: id, N: n, Extents: []seglog.Extent{e}}
			if e.Segment == segment && (after.Upload == covey.DeliveryID{} || compareChunks(r, after) > 0) {
				list = append(list, r)
			}
		}
	}
	slices.SortFunc(list, compareChunks)
	return list
}

func (s *shard) Move(moves []Move) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	return s.read(func() error {
		for _, mv := range moves {
			if mv.Body > 0 {
				if current, ok := s.m.t.extents(mv.Body); ok && slices.Equal(current, mv.Extents) {
					s.m.t.moveBody(mv.Body, mv.Extents, mv.To)
				}
				continue
			}
			up := s.m.uploads.byID[mv.Upload]
			if up == nil || len(mv.To) != 1 || !slices.Equal(mv.Extents, []seglog.Extent{up.chunks[mv.N]}) {
				continue
			}
			up.chunks[mv.N] = mv.To[0]
			s.m.t.moveChunk(up, mv.N, mv.Extents[0], mv.To[0])
		}
		return nil
	})
}
