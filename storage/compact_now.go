package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// CompactOptions are the arguments of Compactor.Compact.
type CompactOptions struct {
	// Erase rewrites every segment that holds anything but live bodies, however little that frees.
	Erase bool

	// Sealed, if not nil, is called when an erasure has begun, with the number of the first segment
	// that it leaves alone. To continue that erasure after an interruption, pass the number as Before.
	Sealed func(before uint64)
	Before uint64

	// Wait is how long to wait for segments that are held, or that a Raft group still needs. The
	// default is 10 seconds.
	Wait time.Duration

	// Progress, if not nil, is called at the start of each step and as it advances.
	Progress func(CompactProgress)
}

// A CompactStep is one of the steps of Compactor.Compact.
type CompactStep string

// The first step is StepCompact or StepErase, and the second is StepCompress.
const (
	StepCompact  CompactStep = "compact"
	StepErase    CompactStep = "erase"
	StepCompress CompactStep = "compress"
)

// A CompactProgress counts the segments of a step. Total may change while the step runs.
type CompactProgress struct {
	Step        CompactStep
	Done, Total int
}

// A CompactResult describes what Compactor.Compact did.
type CompactResult struct {
	Compacted  int              // segments removed
	Compressed int              // segments compressed
	Before     int64            // LogUsage.Disk at the start
	After      int64            // LogUsage.Disk at the end
	Skipped    []SkippedSegment // segments that should have been removed but could not be
}

// A SkippedSegment is a segment that Compactor.Compact had to leave in place.
type SkippedSegment struct {
	Number uint64
	Reason string // completes the sentence "The segment was skipped because"
}

// retryInterval is how often Compact checks whether a segment that was in use has been released.
const retryInterval = 200 * time.Millisecond

// Compact seals the active segment, and then compacts and compresses the log without the usual
// delays. It may run concurrently with all other methods, and background passes continue between
// its batches. After an interruption it is simply called again.
//
// With Erase, if Compact returns no error and no skipped segments, the log no longer contains any
// body or command of the mail that had been purged before the call. It returns covey.DiskFull
// before it starts if there is too little space for that.
func (c *Compactor) Compact(ctx context.Context, opts CompactOptions) (CompactResult, error) {
	opts.Wait = cmp.Or(opts.Wait, 10*time.Second)
	if opts.Progress == nil {
		opts.Progress = func(CompactProgress) {}
	}
	r := &compactRun{Compactor: c, opts: opts}
	r.result.Before = c.cfg.Log.Totals().Disk
	first := r.compactAll
	if opts.Erase {
		first = r.erase
	}
	err := first(ctx)
	if err == nil {
		err = r.compressAll(ctx)
	}
	err = cmp.Or(err, c.exclusively(ctx, c.measure))
	r.result.After = c.cfg.Log.Totals().Disk
	return r.result, err
}

// A compactRun is one call of Compact.
type compactRun struct {
	*Compactor
	opts   CompactOptions
	result CompactResult
}

// seal seals the active segment and returns the number of the next one. On a full disk there may be
// no space for that, but the older segments can still be worked on.
func (r *compactRun) seal() (uint64, error) {
	next, err := r.cfg.Log.Seal()
	if errors.Is(err, covey.DiskFull) {
		return r.cfg.Log.Newest().Number, nil
	}
	return next, err
}

// compactAll runs passes over the segments that exist now, until none is worth compacting.
func (r *compactRun) compactAll(ctx context.Context) error {
	before, err := r.seal()
	if err != nil {
		return err
	}
	r.opts.Progress(CompactProgress{Step: StepCompact})
	return r.repeat(ctx, func() ([]candidate, error) {
		p := r.policy()
		p.manual, p.before = true, before
		v, err := r.survey(p)
		if err != nil || len(v.compact) == 0 {
			return nil, err
		}
		r.opts.Progress(CompactProgress{StepCompact, r.result.Compacted, r.result.Compacted + len(v.compact)})
		return v.compact, r.batch(ctx, v)
	})
}

// repeat calls round until it finds nothing to do, or until it has removed no segment for
// CompactOptions.Wait. The segments of the last round are then reported as skipped.
func (r *compactRun) repeat(ctx context.Context, round func() ([]candidate, error)) error {
	progressed := time.Now()
	for idle := 0; ; {
		var list []candidate
		done := r.result.Compacted + r.result.Compressed
		err := r.exclusively(ctx, func() (err error) {
			list, err = round()
			return err
		})
		if err != nil || len(list) == 0 {
			return err
		}
		if r.result.Compacted+r.result.Compressed > done {
			idle, progressed = 0, time.Now()
			continue
		}
		// An idle group releases a segment only in the second round; see proposeNoops.
		if idle++; idle > 1 && time.Since(progressed) >= r.opts.Wait {
			return r.exclusively(ctx, func() error { return r.skip(list) })
		}
		if !ctxtime.Sleep(ctx, min(retryInterval, r.opts.Wait)) {
			return ctx.Err()
		}
	}
}

// batch compacts some of the selected segments. It then compresses their copies, or the log would
// grow to its uncompressed size. If space is short, it compresses the other segments too.
func (r *compactRun) batch(ctx context.Context, v survey) error {
	removed, err := r.reclaim(ctx, v)
	if r.result.Compacted += removed; err != nil || !v.compression {
		return err
	}
	var due []uint64
	for number := range r.copies {
		due = append(due, number)
	}
	if v.short && len(v.compress) > 0 {
		due = append(due, v.compress[0])
	}
	slices.Sort(due)
	for _, number := range due {
		if err := r.compressOne(ctx, number); err != nil && !errors.Is(err, covey.DiskFull) {
			return err
		}
	}
	return nil
}

func (r *compactRun) compressOne(ctx context.Context, number uint64) error {
	done, err := r.compress(ctx, number)
	if done {
		r.result.Compressed++
	}
	return err
}

// skip records why each of the segments is still there.
func (r *compactRun) skip(list []candidate) error {
	for _, s := range list {
		info, ok := r.cfg.Log.Segment(s.Number)
		if !ok {
			continue
		}
		_, corrupt := r.corrupt[s.Number]
		reason := "there is too little disk space to copy its mail"
		switch {
		case info.Held:
			reason = "a snapshot, backup or repair is using it"
		case info.Lacked:
			reason = "another node has not received its entries yet"
		case info.Needed:
			reason = "a shard has not committed its entries yet"
		case corrupt:
			reason = "it has a corrupt message that has not been repaired"
		}
		r.result.Skipped = append(r.result.Skipped, SkippedSegment{s.Number, reason})
	}
	return nil
}

// compressAll compresses every segment, including the copies that were just made.
func (r *compactRun) compressAll(ctx context.Context) error {
	if !r.cfg.Compression() {
		return nil
	}
	before, err := r.seal()
	if err != nil {
		return err
	}
	var list []uint64
	for s := range r.cfg.Log.Walk {
		if s.Sealed && !s.Compressed && s.Number < before {
			list = append(list, s.Number)
		}
	}
	for i, number := range list {
		r.opts.Progress(CompactProgress{StepCompress, i, len(list)})
		if !r.cfg.Compression() {
			return nil
		}
		if err := r.exclusively(ctx, func() error { return r.compressOne(ctx, number) }); err != nil {
			return err
		}
	}
	r.opts.Progress(CompactProgress{StepCompress, len(list), len(list)})
	return nil
}
