package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Compactor reclaims the space of deleted messages in the node's log. When most of a segment is
// dead (no longer referenced), the Compactor copies the remaining live bodies to the end of the
// log, updates their locations in the shards, and removes the segment. On a nearly full disk it
// also compacts segments with only a little dead space.
//
// Compaction is crash-safe. Copies are synced before their locations are stored in a shard, and a
// segment is removed only when no shard's latest checkpoint refers to it.
type Compactor struct {
	cfg     CompactorConfig
	metrics *CompactorMetrics
	shards  map[covey.ShardID]Placer // refreshed by each call to the live method
	corrupt map[uint64]Usage         // segments with corrupt bodies, mapped to their usage when the corruption was found
}

// A CompactorConfig configures a Compactor. Log, Shards and Checkpoint are required.
type CompactorConfig struct {
	Log *seglog.Log

	// Shards returns every shard whose bodies are in Log. It is called repeatedly during a pass,
	// because a newly added shard may have bodies in a segment that was still being written when
	// the pass began. The Compactor takes ownership of the map.
	Shards func() map[covey.ShardID]Placer

	// Damaged is called for each body that could not be copied because it is corrupt; see Repair.
	// It must not block. If it is nil, corruption is only logged.
	Damaged func(covey.ShardID, covey.BodyID)

	// Checkpoint makes a Raft group's state durable and reports the checkpoint to Log. It may be
	// called for any group in Log.
	Checkpoint func(context.Context, covey.ShardID) error

	// ProposeNoop commits a no-op command in a Raft group. A checkpoint covers only commands, so an
	// election or membership entry in an idle group keeps its segment in use until the next
	// command. ProposeNoop is called concurrently for different groups. If it is nil, such segments
	// are kept.
	ProposeNoop func(context.Context, covey.ShardID) error

	// Space returns the free bytes on the log's disk and whether the disk is full or nearly full.
	// If nil, space is assumed to be plentiful.
	Space func() (free int64, short bool)

	// NeedSpace is called with the number of free bytes that the next pass needs. That number is 0
	// unless the current pass has disk space for only some of its segments. NeedSpace may be nil.
	NeedSpace func(bytes int64)

	// Reclaiming is called at the start of a pass that can free at least half a segment, provided
	// that there is disk space for the checkpoints. It may release some. Reclaiming may be nil.
	Reclaiming func()

	// Compression reports whether sealed segments may be compressed. If it is nil, they are not.
	Compression func() bool

	// CompressAfter is how long a sealed segment normally stays uncompressed, so that no work is
	// spent on mail that is soon deleted. The default is one day, and a negative value means no wait.
	CompressAfter time.Duration

	// Now returns the current time. The default is time.Now.
	Now func() time.Time

	// Tick triggers a pass. Only Run requires it.
	Tick <-chan time.Time

	// PassBytes limits the bytes copied in one pass. A segment that has been started is always
	// finished, even if that exceeds the limit. The default is 256 MiB.
	PassBytes int64

	Metrics *CompactorMetrics // optional
	Logger  *slog.Logger      // optional
}

const (
	// extentOverhead is the per-extent overhead of a copied body in the log. If it were ignored, a
	// segment of small bodies would always look half dead.
	extentOverhead = 48

	// moveBytes and moveBodies limit the size of one batch of copies.
	moveBytes  = 4 << 20
	moveBodies = 1024

	// When disk space is low, a segment is compacted if more than 1/minGainDivisor of it can be
	// freed. This limits the bytes copied per byte freed.
	minGainDivisor = 32

	// noopTimeout limits the ProposeNoop calls of one pass, since a group may have no quorum.
	noopTimeout = 2 * time.Second
)

// NewCompactor returns a Compactor. It does not start compacting.
func NewCompactor(cfg CompactorConfig) (*Compactor, error) {
	if cfg.Log == nil || cfg.Shards == nil || cfg.Checkpoint == nil {
		return nil, covey.Errorf(covey.Invalid, "compactor: Log, Shards and Checkpoint are required")
	}
	if cfg.PassBytes <= 0 {
		cfg.PassBytes = 256 << 20
	}
	cfg.Metrics = cmp.Or(cfg.Metrics, NewCompactorMetrics())
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.Damaged == nil {
		cfg.Damaged = func(covey.ShardID, covey.BodyID) {}
	}
	if cfg.Space == nil {
		cfg.Space = func() (int64, bool) { return 0, false }
	}
	if cfg.NeedSpace == nil {
		cfg.NeedSpace = func(int64) {}
	}
	cfg.Logger = cfg.Logger.With("component", "compactor")
	return &Compactor{cfg: cfg, metrics: cfg.Metrics, corrupt: map[uint64]Usage{}}, nil
}

// Run performs a pass on each tick until ctx is done, and then returns nil. A failed pass is logged
// and retried on the next tick, since disk space may have been freed by then. Run returns an error
// only if the log has failed permanently.
func (c *Compactor) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.cfg.Tick:
		}
		err := c.Pass(ctx)
		if logErr := c.cfg.Log.Err(); logErr != nil {
			return fmt.Errorf("compact: %w", logErr)
		}
		if err != nil && ctx.Err() == nil {
			c.cfg.Logger.Warn("compaction did not finish", "error", err)
		}
	}
}

// Pass compacts the segments that are currently worth compacting. It blocks on disk I/O. If ctx is
// done, it stops between batches and returns ctx's error. It must not be called concurrently with
// itself or with Run.
func (c *Compactor) Pass(ctx context.Context) (err error) {
	var need int64
	defer func() {
		if need == 0 || err != nil {
			c.cfg.NeedSpace(0)
		}
	}()
	list, err := c.candidates()
	if err != nil || len(list) == 0 {
		return err
	}
	c.announce(list)
	if groups := c.groupsToCheckpoint(list); len(groups) > 0 {
		if err := c.checkpoint(ctx, groups); err != nil {
			return err
		}
		c.proposeNoops(ctx, list)
		if list, err = c.candidates(); err != nil {
			return err
		}
	}
	list = slices.DeleteFunc(list, func(s candidate) bool { return s.Needed })
	if len(list) == 0 {
		return nil
	}
	list, need = c.selectFitting(list)
	c.cfg.NeedSpace(need)
	list, err = c.evacuate(ctx, list)
	if err != nil && !errors.Is(err, covey.DiskFull) {
		return err
	}
	// If the disk filled up, removing the finished segments makes space for the rest.
	return errors.Join(err, c.remove(ctx, list))
}

// announce calls CompactorConfig.Reclaiming if the pass is likely to free much space.
func (c *Compactor) announce(list []candidate) {
	if c.cfg.Reclaiming == nil {
		return
	}
	fit, _ := c.selectFitting(list)
	if slices.ContainsFunc(fit, func(s candidate) bool { return !s.Lacked && 2*s.cost() < s.Size }) {
		c.cfg.Reclaiming()
	}
}

// groupsToCheckpoint returns the groups whose checkpoint would release one of the segments.
func (c *Compactor) groupsToCheckpoint(list []candidate) []covey.ShardID {
	var groups []covey.ShardID
	for _, s := range list {
		if s.Needed && !s.Lacked {
			groups = append(groups, c.cfg.Log.Unapplied(s.Number)...)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// proposeNoops commits a no-op command in each group that still needs one of the segments after a
// checkpoint. The next pass's checkpoint then covers all of that group's earlier log entries.
func (c *Compactor) proposeNoops(ctx context.Context, list []candidate) {
	if c.cfg.ProposeNoop == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, noopTimeout)
	defer cancel()
	var proposals sync.WaitGroup
	for _, id := range c.groupsToCheckpoint(list) {
		proposals.Go(func() {
			if err := c.cfg.ProposeNoop(ctx, id); err != nil {
				c.cfg.Logger.Debug("no-op not committed; the next pass retries", "shard", uint32(id), "error", err)
			}
		})
	}
	proposals.Wait()
}

// selectFitting returns the segments whose live bodies together fit in the free disk space. Copying
// only part of a segment would free nothing and would use up the space needed to delete mail. If
// only some segments fit, it also returns the free space required by the largest one that does not.
func (c *Compactor) selectFitting(list []candidate) (fit []candidate, need int64) {
	free, short := c.cfg.Space()
	if !short {
		return list, 0
	}
	left := free - free/16 // the databases grow too
	for _, s := range c.cfg.Log.Segments() {
		left += s.Spare
	}
	for _, s := range list {
		if s.cost() <= left {
			fit = append(fit, s)
			left -= s.cost()
		} else {
			need = max(need, s.cost()+s.cost()/8)
		}
	}
	if len(fit) == 0 {
		return nil, 0
	}
	return fit, need
}

// A candidate is a sealed (closed) segment with enough dead bytes to be worth compacting.
type candidate struct {
	seglog.SegmentInfo
	live Usage
}

// cost returns the space that the live bodies would occupy after copying.
func (s candidate) cost() int64 { return s.live.Bytes + s.live.Extents*extentOverhead }

// candidates returns the segments worth compacting, those with the smallest live fraction first.
func (c *Compactor) candidates() ([]candidate, error) {
	live, err := c.live()
	if err != nil {
		return nil, err
	}
	var list []candidate
	var disk, used int64
	_, short := c.cfg.Space()
	for _, info := range c.cfg.Log.Segments() {
		s := candidate{info, live[info.Number]}
		disk += s.Size
		used += s.live.Bytes
		// The copies need a segment header too, so the header does not count as a gain.
		worthwhile := 2*s.cost() < s.Size || short && s.Size-s.Header-s.cost() > s.Size/minGainDivisor
		if s.Sealed && !s.Held && !c.knownCorrupt(s) && worthwhile {
			list = append(list, s)
		}
	}
	c.metrics.LogBytes.Set(float64(disk))
	c.metrics.LiveBytes.Set(float64(used))
	slices.SortStableFunc(list, func(a, b candidate) int {
		return cmp.Compare(float64(a.cost())/float64(a.Size), float64(b.cost())/float64(b.Size))
	})
	return list, nil
}

// knownCorrupt reports whether a segment has corrupt bodies and its usage has not changed since
// they were found. A change in usage may mean that they were repaired, so a retry is worthwhile.
func (c *Compactor) knownCorrupt(s candidate) bool {
	previous, found := c.corrupt[s.Number]
	return found && previous == s.live
}

// live returns the usage of each segment, summed over all shards.
func (c *Compactor) live() (map[uint64]Usage, error) {
	c.shards = c.cfg.Shards()
	total := map[uint64]Usage{}
	for id, shard := range c.shards {
		shardUsage, err := shard.Live()
		if err != nil {
			return nil, fmt.Errorf("live bytes of shard %d: %w", id, err)
		}
		for segment, n := range shardUsage {
			t := total[segment]
			total[segment] = Usage{t.Bytes + n.Bytes, t.Extents + n.Extents}
		}
	}
	return total, nil
}

// evacuate copies live bodies out of the segments until PassBytes is reached. It returns the
// segments that it finished, even if it also returns an error.
func (c *Compactor) evacuate(ctx context.Context, list []candidate) ([]candidate, error) {
	left := c.cfg.PassBytes
	for i, s := range list {
		if left <= 0 {
			return list[:i], nil
		}
		for _, id := range slices.Sorted(maps.Keys(c.shards)) {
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
		list, err := c.shards[id].Residents(segment, after, moveBodies)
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
	return size, c.shards[id].Move(moves)
}

// moveIndividually moves bodies and chunks one at a time after a batch failed because of
// corruption. A corrupt one stays in place, and its segment is kept until it is repaired.
func (c *Compactor) moveIndividually(id covey.ShardID, segment uint64, list []Resident, err error) (int64, error) {
	if len(list) == 1 {
		r := list[0]
		c.cfg.Logger.Error("corrupt message body; keeping its log segment", "shard", uint32(id), "body", r.String(), "segment", segment, "error", err)
		c.corrupt[segment] = Usage{} // Compactor.dead fills in the actual usage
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

func (c *Compactor) checkpoint(ctx context.Context, groups []covey.ShardID) error {
	for _, id := range groups {
		err := c.cfg.Checkpoint(ctx, id)
		if errors.Is(err, covey.NotFound) && c.cfg.Log.Group(id).Empty() {
			continue // the log remembers the term of a shard that has moved to other nodes
		}
		if err != nil {
			return fmt.Errorf("checkpoint group %d: %w", id, err)
		}
	}
	return nil
}

// remove removes the segments that are no longer referenced. It looks for references both before
// and after a checkpoint. The first check ensures that the checkpointed state has no references,
// and the second that no command has added one since. A command applied after the second check is
// not covered by the checkpoint, so the log itself refuses to remove that command's segment.
func (c *Compactor) remove(ctx context.Context, list []candidate) error {
	list, err := c.dead(list)
	if err != nil || len(list) == 0 {
		return err
	}
	if err := c.checkpoint(ctx, c.cfg.Log.Groups()); err != nil {
		return err
	}
	if list, err = c.dead(list); err != nil {
		return err
	}
	for _, s := range list {
		err := c.cfg.Log.Remove(s.Number)
		if errors.Is(err, covey.InUse) {
			continue
		}
		if err != nil {
			return err
		}
		c.metrics.Removed.Inc()
		c.cfg.Logger.Info("removed log segment", "segment", s.Number, "bytes", s.Size, "moved", s.live.Bytes)
	}
	return nil
}

// dead returns the segments in list that are no longer referenced.
func (c *Compactor) dead(list []candidate) ([]candidate, error) {
	live, err := c.live()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list, func(s candidate) bool {
		left := live[s.Number]
		if _, found := c.corrupt[s.Number]; found {
			c.corrupt[s.Number] = left
		}
		if left == (Usage{}) {
			delete(c.corrupt, s.Number)
		}
		return left != Usage{}
	}), nil
}
