package seglog

import (
	"fmt"

	"github.com/covey-mail/covey"
)

// A Hold prevents the removal of segments. It protects bodies that are being read from fixed
// locations, as for a snapshot, and new bodies that nothing references yet. A Hold exists only in
// memory, and is not safe for concurrent use.
type Hold struct {
	log      *Log
	segments map[uint64]bool // nil after Release
}

// Hold prevents the removal of segments until Release is called. It ignores segments that have
// already been removed; reading from those returns an error.
func (l *Log) Hold(segments ...uint64) *Hold {
	h := &Hold{log: l, segments: map[uint64]bool{}}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range segments {
		if l.find(n) != nil {
			h.keepLocked(n)
		}
	}
	return h
}

func (h *Hold) keepLocked(number uint64) {
	if !h.segments[number] {
		h.segments[number] = true
		h.log.held[number]++
	}
}

// Release allows the segments to be removed. It is idempotent.
func (h *Hold) Release() {
	l := h.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for n := range h.segments {
		if l.held[n]--; l.held[n] == 0 {
			delete(l.held, n)
		}
	}
	h.segments = nil
}

// Append writes bodies received from another node, adds their segments to the Hold, and returns
// their extents in the same order. The bodies become durable with the next Synced Write, even of an
// empty Batch. After an error, some of them may remain in the log, unused.
func (h *Hold) Append(bodies [][]byte) ([]Extent, error) {
	places := make([]Extent, 0, len(bodies))
	var b Batch
	for len(bodies) > 0 {
		n, err := fillBodies(&b, bodies)
		if err != nil {
			return nil, err
		}
		if places, err = h.write(&b, places); err != nil {
			return nil, err
		}
		bodies = bodies[n:]
	}
	return places, nil
}

// fillBodies adds as many of the bodies to b as fit, and returns how many it added.
func fillBodies(b *Batch, bodies [][]byte) (int, error) {
	b.Reset()
	for i, p := range bodies {
		if i > 0 && b.Bytes()+len(p) > maxCopy {
			return i, nil
		}
		if len(p) > maxPayload {
			return 0, covey.Errorf(covey.TooBig, "append bodies: %d bytes exceeds the limit of %d", len(p), maxPayload)
		}
		b.body(Extent{}, p)
	}
	return len(bodies), nil
}

// write writes b and appends the extents of its bodies to the given slice. It adds the segment to
// the Hold before the segment can be sealed, and therefore before it can be removed.
func (h *Hold) write(b *Batch, places []Extent) ([]Extent, error) {
	l := h.log
	l.write.Lock()
	defer l.write.Unlock()
	if h.segments == nil {
		return nil, covey.Errorf(covey.Invalid, "append bodies: the hold was released")
	}
	if err := l.Err(); err != nil {
		return nil, err
	}
	if err := l.put(b, Buffered); err != nil {
		return nil, fmt.Errorf("append bodies: %w", err)
	}
	l.mu.Lock()
	h.keepLocked(l.active.number)
	l.mu.Unlock()
	base := l.active.end - int64(len(b.buf))
	for i := range b.changes {
		c := &b.changes[i]
		places = append(places, Extent{
			Segment: l.active.number, Offset: uint32(base + c.at + recordHeader), Length: c.length, Sum: c.checksum,
		})
	}
	return places, nil
}
