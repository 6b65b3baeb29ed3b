package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// moveBytes and moveBodies limit the size of one batch of copies.
const (
	moveBytes  = 4 << 20
	moveBodies = 1024
)

// evacuate copies live bodies out of the segments until PassBytes is reached. It returns the
// segments that it finished, even if it also returns an error.
func (c *Compactor) evacuate(ctx context.Context, list []candidate) ([]candidate, error) {
	left := c.cfg.PassBytes
	for i, s := range list {
		if left <= 0 {
			return list[:i], nil
		}
		for _, id := range slices.Sorted(maps.Keys(c.ledger.shards)) {
			n, err := c.moveOut(ctx, id, s.Number)
			if err != nil {
				return list[:i], fmt.Errorf("compact segment %d of shard %d: %w", s.Number, id, err)
			}
			left -= n
		}
	}
	return list, nil
}

// moveOut moves one shard's bodies out of a segment and returns the number of bytes copied.
func (c *Compactor) moveOut(ctx context.Context, id covey.ShardID, segment uint64) (int64, error) {
	var after Resident
	var copied int64
	for {
		if err := ctx.Err(); err != nil {
			return copied, err
		}
		list, err := c.ledger.shards[id].Residents(segment, after, moveBodies)
		if err != nil || len(list) == 0 {
			return copied, err
		}
		list = list[:batchSize(list, segment)]
		after = list[len(list)-1]
		n, err := c.move(id, segment, list)
		if err != nil {
			return copied, err
		}
		copied += n
	}
}

// batchSize returns how many bodies and chunks to copy in one batch. It is at least 1.
func batchSize(list []Resident, segment uint64) int {
	var size int64
	for i, r := range list {
		for _, e := range r.Extents {
			if e.Segment == segment {
				size += int64(e.Length)
			}
		}
		if size > moveBytes && i > 0 {
			return i
		}
	}
	return len(list)
}

// move copies bodies and chunks out of a segment and updates their locations in the shard.
func (c *Compactor) move(id covey.ShardID, segment uint64, list []Resident) (int64, error) {
	var from []seglog.Extent
	var size int64
	for _, r := range list {
		for _, e := range r.Extents {
			if e.Segment == segment {
				from = append(from, e)
				size += int64(e.Length)
			}
		}
	}
	to, err := c.cfg.Log.CopyBodies(from)
	if errors.Is(err, covey.Corrupt) {
		return c.moveIndividually(id, segment, list, err)
	}
	if err != nil {
		return 0, err
	}
	if c.cfg.Compression() {
		for _, e := range to {
			c.copies[e.Segment] = true
		}
	}
	moves := make([]Move, len(list))
	for i, r := range list {
		moves[i] = Move{Resident: r, To: slices.Clone(r.Extents)}
		for j := range r.Extents {
			if r.Extents[j].Segment == segment {
				moves[i].To[j], to = to[0], to[1:]
			}
		}
	}
	c.metrics.Moved.Add(float64(size))
	return size, c.ledger.shards[id].Move(moves)
}

// moveIndividually moves bodies and chunks one at a time after a batch failed because of
// corruption. A corrupt one stays in place, and its segment is kept until it is repaired.
func (c *Compactor) moveIndividually(id covey.ShardID, segment uint64, list []Resident, err error) (int64, error) {
	if len(list) == 1 {
		r := list[0]
		c.cfg.Logger.Error("corrupt message body; keeping its log segment", "shard", uint32(id), "body", r.String(), "segment", segment, "error", err)
		c.corrupt[segment] = corruption{at: c.cfg.Now()} // Compactor.dead fills in the usage
		if r.Body > 0 {
			c.cfg.Damaged(id, r.Body)
		}
		return 0, nil
	}
	var copied int64
	for _, r := range list {
		n, err := c.move(id, segment, []Resident{r})
		if err != nil {
			return copied, err
		}
		copied += n
	}
	return copied, nil
}
