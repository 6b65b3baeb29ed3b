package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Compactor keeps the node's log small. When enough of a segment is dead (no longer referenced),
// the Compactor copies the remaining live bodies to the end of the log, updates their locations in
// the shards, and removes the segment. It also compresses the segments that remain.
//
// Compaction is crash-safe. Copies are synced before their locations are stored in a shard, and a
// segment is removed only when no shard's latest checkpoint refers to it.
type Compactor struct {
	cfg     CompactorConfig
	metrics *CompactorMetrics
	usage   atomic.Pointer[LogUsage]

	turn    chan struct{} // a lock that guards the following; see exclusively
	ledger  ledger
	corrupt map[uint64]corruption
	copies  map[uint64]bool      // uncompressed segments that have received copies, which are old mail and need not wait
	failed  map[uint64]time.Time // when compression last failed, for another reason than disk space
	noSpace spaceFailure
	due     []uint64 // segments to compress, oldest first
	hurry   bool     // see queueCompression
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
	// unless disk space is short and segments remain to be compacted or compressed. NeedSpace may be nil.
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
	// noopTimeout limits the ProposeNoop calls of one pass, since a group may have no quorum.
	noopTimeout = 2 * time.Second

	// A pass looks at every segment. After one that had nothing to do, Run ignores ticks for
	// idlePerSegment times the number of segments, so that a large node idles as cheaply as a small
	// one. That is 5 seconds for 10,000 segments.
	idlePerSegment = 500 * time.Microsecond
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
		cfg.Space = func() (int64, bool) { return math.MaxInt64 / 2, false }
	}
	if cfg.Compression == nil {
		cfg.Compression = func() bool { return false }
	}
	cfg.CompressAfter = cmp.Or(cfg.CompressAfter, 24*time.Hour)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.NeedSpace == nil {
		cfg.NeedSpace = func(int64) {}
	}
	cfg.Logger = cfg.Logger.With("component", "compactor")
	return &Compactor{
		cfg: cfg, metrics: cfg.Metrics, turn: make(chan struct{}, 1),
		corrupt: map[uint64]corruption{}, copies: map[uint64]bool{}, failed: map[uint64]time.Time{},
	}, nil
}

// Run compacts on each tick and compresses in between, until ctx is done. It then returns nil.
// Failures are logged and retried later, since disk space may have been freed by then. Run returns
// an error only if the log has failed permanently.
func (c *Compactor) Run(ctx context.Context) error {
	var rest <-chan time.Time // fires when the next segment may be compressed; nil if none is due
	var idleUntil time.Time
	pass := func(work func() error) error {
		return job.Try(ctx, func(ctx context.Context) error { return c.exclusively(ctx, work) })
	}
	err := pass(c.measure)
	for {
		if logErr := c.cfg.Log.Err(); logErr != nil {
			return fmt.Errorf("compact: %w", logErr)
		}
		if err != nil && ctx.Err() == nil {
			c.metrics.Errors.Inc()
			c.cfg.Logger.Warn("compaction did not finish", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.cfg.Tick:
			err = pass(func() error {
				if _, short := c.cfg.Space(); !short && c.cfg.Now().Before(idleUntil) {
					return nil
				}
				removed, err := c.compactOnce(ctx)
				if removed == 0 && len(c.due) == 0 {
					idleUntil = c.cfg.Now().Add(time.Duration(c.Usage().Segments) * idlePerSegment)
				}
				if len(c.due) > 0 && (rest == nil || c.hurry) {
					rest = time.After(0)
				}
				return err
			})
		case <-rest:
			err = pass(func() error {
				start := time.Now()
				err := c.compressNext(ctx)
				switch {
				case len(c.due) == 0:
					rest = nil
				case c.hurry:
					rest = time.After(0)
				default:
					rest = time.After(restFactor * time.Since(start))
				}
				return err
			})
		}
	}
}

// exclusively runs fn while no other pass or batch is running.
func (c *Compactor) exclusively(ctx context.Context, fn func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
		return fn()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Pass compacts the segments that are currently worth compacting, and compresses those that are
// due. It blocks on disk I/O. If ctx is done, it stops between batches and returns ctx's error.
func (c *Compactor) Pass(ctx context.Context) error {
	return c.exclusively(ctx, func() error {
		_, err := c.compactOnce(ctx)
		for len(c.due) > 0 && err == nil {
			err = c.compressNext(ctx)
		}
		return err
	})
}

// policy returns the policy of a background pass.
func (c *Compactor) policy() policy {
	_, short := c.cfg.Space()
	return policy{now: c.cfg.Now(), compression: c.cfg.Compression(), short: short, before: c.cfg.Log.Newest().Number + 1}
}

// measure updates the usage figures.
func (c *Compactor) measure() error {
	_, err := c.survey(c.policy())
	return err
}

// compactOnce selects segments, compacts them and returns how many it removed.
func (c *Compactor) compactOnce(ctx context.Context) (int, error) {
	v, err := c.survey(c.policy())
	if err != nil {
		c.cfg.NeedSpace(0)
		return 0, err
	}
	c.queueCompression(v)
	return c.reclaim(ctx, v)
}

// reclaim compacts as many of the selected segments as it can, and returns how many it removed.
func (c *Compactor) reclaim(ctx context.Context, v survey) (removed int, err error) {
	var need int64
	if v.short {
		need = v.waiting // compression frees space too, but needs some first
	}
	defer func() {
		if err != nil {
			need = 0
		}
		c.cfg.NeedSpace(need)
	}()
	if len(v.compact) == 0 {
		return 0, nil
	}
	if v.short {
		// Otherwise the reserve could be allocated again, from the space that this pass counts on.
		c.cfg.NeedSpace(c.cfg.PassBytes + v.compact[0].Size)
	}
	c.announce(v)
	if groups := c.groupsToCheckpoint(v.compact); len(groups) > 0 {
		if err := c.checkpoint(ctx, groups); err != nil {
			return 0, err
		}
		c.proposeNoops(ctx, v.compact)
		if v.compact, err = c.lookUp(numbersOf(v.compact)); err != nil {
			return 0, err
		}
	}
	v.compact = slices.DeleteFunc(slices.Clone(v.compact), func(s candidate) bool { return s.Needed || s.Held })
	list, rest := c.selectFitting(v)
	need = max(need, rest)
	list, err = c.evacuate(ctx, list)
	if err != nil && !errors.Is(err, covey.DiskFull) {
		return 0, err
	}
	// If the disk filled up, removing the finished segments makes space for the rest.
	removed, removeErr := c.remove(ctx, list)
	sealed, sealErr := c.sealCopies(v.policy)
	need = max(need, sealed)
	return removed, errors.Join(err, removeErr, sealErr)
}

// lookUp returns the current state of those of the segments that still exist.
func (c *Compactor) lookUp(numbers []uint64) ([]candidate, error) {
	if err := c.ledger.update(c.cfg.Shards()); err != nil {
		return nil, err
	}
	var list []candidate
	for _, number := range numbers {
		if info, ok := c.cfg.Log.Segment(number); ok {
			list = append(list, candidate{SegmentInfo: info, live: c.ledger.live[number]})
		}
	}
	return list, nil
}

func numbersOf(list []candidate) []uint64 {
	numbers := make([]uint64, len(list))
	for i, s := range list {
		numbers[i] = s.Number
	}
	return numbers
}

// announce calls CompactorConfig.Reclaiming if the pass is likely to free much space.
func (c *Compactor) announce(v survey) {
	if c.cfg.Reclaiming == nil {
		return
	}
	fit, _ := c.selectFitting(v)
	if slices.ContainsFunc(fit, func(s candidate) bool { return !s.Lacked && 2*s.cost() < s.stored(s.Size) }) {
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
func (c *Compactor) remove(ctx context.Context, list []candidate) (removed int, err error) {
	if list, err = c.dead(list); err != nil || len(list) == 0 {
		return 0, err
	}
	if err := c.checkpoint(ctx, c.cfg.Log.Groups()); err != nil {
		return 0, err
	}
	if list, err = c.dead(list); err != nil {
		return 0, err
	}
	for _, s := range list {
		err := c.cfg.Log.Remove(s.Number)
		if errors.Is(err, covey.InUse) {
			continue
		}
		if err != nil {
			return removed, err
		}
		removed++
		c.forget(s.Number)
		delete(c.corrupt, s.Number)
		c.metrics.Removed.Inc()
		c.cfg.Logger.Info("removed log segment", "segment", s.Number, "bytes", s.Disk, "moved", s.live.Bytes)
	}
	return removed, nil
}

// dead returns the segments in list that are no longer referenced.
func (c *Compactor) dead(list []candidate) ([]candidate, error) {
	if err := c.ledger.update(c.cfg.Shards()); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(list, func(s candidate) bool {
		left := c.ledger.live[s.Number]
		if found, ok := c.corrupt[s.Number]; ok {
			c.corrupt[s.Number] = corruption{found.at, left}
		}
		return left != Usage{}
	}), nil
}
