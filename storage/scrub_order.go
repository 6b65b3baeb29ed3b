package storage

import (
	"math"

	"github.com/covey-mail/covey"
)

// noSegment is greater than every segment number.
const noSegment = math.MaxUint64

// nextSegment returns the lowest segment, starting at from, in which a shard has a body, or
// noSegment. It asks the shard rather than the log, so that a lost segment file is noticed too.
func nextSegment(state Placer, from uint64) (next uint64, err error) {
	next = noSegment
	indexed := false
	if s, ok := state.(*shard); ok {
		err = s.read(func() error {
			var d *database
			if d, indexed = s.m.t.(*database); indexed {
				for q := d.query("SELECT segment FROM resident WHERE segment >= ?+0 ORDER BY segment LIMIT 1").int(int64(from)); q.next(); {
					next = uint64(q.intAt(0))
				}
			}
			return nil
		})
	}
	if indexed || err != nil {
		return next, err
	}
	live, err := state.Live()
	for segment := range live {
		if segment >= from {
			next = min(next, segment)
		}
	}
	return next, err
}

// A residentCursor pages through one shard's bodies and chunks in a segment.
type residentCursor struct {
	shard   covey.ShardID
	state   Placer
	segment uint64
	page    []Resident // page[0] is the current one; empty at the end
	more    bool       // another page may follow
}

func (c *residentCursor) load(after Resident) (err error) {
	c.page, err = c.state.Residents(c.segment, after, batchRows)
	c.more = len(c.page) == batchRows
	return err
}

func (c *residentCursor) advance() error {
	last := c.page[0]
	if c.page = c.page[1:]; len(c.page) == 0 && c.more {
		return c.load(last)
	}
	return nil
}

// offset returns where the current body starts in the segment.
func (c *residentCursor) offset() uint32 {
	extents := c.page[0].Extents
	if i := indexSegment(extents, c.segment); i >= 0 {
		return extents[i].Offset
	}
	return 0
}

// earliest returns the cursor whose current body comes first in the segment, or nil if all are at
// their end. A shard's bodies are mostly stored in the order of their IDs, so this reads a segment
// from start to end, and a compressed block that several shards share is decoded once.
func earliest(cursors []*residentCursor) (first *residentCursor) {
	for _, c := range cursors {
		if len(c.page) > 0 && (first == nil || c.offset() < first.offset()) {
			first = c
		}
	}
	return first
}
