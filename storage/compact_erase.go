package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
)

// eraseBatchBytes is the size of the segments that are erased together. By default that is one
// segment. Small ones are batched because every group must checkpoint before each removal.
const eraseBatchBytes = 32 << 20

// erase removes every existing segment that holds more than live bodies. Commands count too, since
// they contain subjects, addresses and drafts.
func (r *compactRun) erase(ctx context.Context) error {
	before := r.opts.Before
	var numbers []uint64
	err := r.exclusively(ctx, func() (err error) {
		// No pass may be running, or it could copy a body that has just been purged past the seal.
		if before == 0 || before > r.cfg.Log.Newest().Number { // the log may have been replaced
			if before, err = r.cfg.Log.Seal(); err != nil {
				return fmt.Errorf("seal the active segment: %w", err)
			}
		}
		numbers, err = r.planErasure(before)
		return err
	})
	if err != nil {
		return err
	}
	if r.opts.Sealed != nil {
		r.opts.Sealed(before)
	}
	total := len(numbers)
	var left []uint64 // segments that were in use at the first attempt
	for len(numbers) > 0 {
		r.opts.Progress(CompactProgress{StepErase, total - len(numbers) - len(left), total})
		n := r.eraseBatchSize(numbers)
		dirty, err := r.notClean(ctx, numbers[:n])
		if err != nil {
			return err
		}
		err = r.exclusively(ctx, func() error {
			list, err := r.eraseSegments(ctx, dirty)
			for _, s := range list {
				left = append(left, s.Number)
			}
			return err
		})
		if err != nil {
			return err
		}
		numbers = numbers[n:]
	}
	err = r.repeat(ctx, func() ([]candidate, error) { return r.eraseSegments(ctx, left) })
	r.opts.Progress(CompactProgress{StepErase, total - len(r.result.Skipped), total})
	return err
}

// planErasure lists the segments below the given number. It returns covey.DiskFull unless there is
// space to rewrite all of them in that order.
func (r *compactRun) planErasure(before uint64) ([]uint64, error) {
	if err := r.ledger.update(r.cfg.Shards()); err != nil {
		return nil, err
	}
	var numbers []uint64
	var growth, need int64
	compression := r.cfg.Compression()
	for info := range r.cfg.Log.Walk {
		if info.Number >= before {
			break
		}
		numbers = append(numbers, info.Number)
		s := candidate{SegmentInfo: info, live: r.ledger.live[info.Number]}
		need = max(need, growth+s.cost())
		if compression {
			growth += s.stored(s.cost()) - s.Disk
		} else {
			growth += s.cost() - s.Disk
		}
	}
	free, _ := r.cfg.Space()
	if need -= r.cfg.Log.Newest().Spare; need > free-free/16 {
		cause := ""
		if !compression && growth > 0 {
			cause = "; compression is off, so the mail would be written back uncompressed"
		}
		return nil, covey.Errorf(covey.DiskFull, "erasing the log needs %d MiB of free disk space, but only %d MiB are free%s", (need+need/15)>>20+1, free>>20, cause)
	}
	return numbers, nil
}

// eraseBatchSize returns how many of the segments to erase together. It is at least 1.
func (r *compactRun) eraseBatchSize(numbers []uint64) int {
	var size int64
	for i, number := range numbers {
		s, _ := r.cfg.Log.Segment(number)
		if size += s.Size; i > 0 && (size > eraseBatchBytes || i == maxCandidates) {
			return i
		}
	}
	return len(numbers)
}

// notClean returns the segments that hold anything but live bodies. The others are the result of
// an earlier erasure.
func (r *compactRun) notClean(ctx context.Context, numbers []uint64) ([]uint64, error) {
	stored := make(map[uint64]int64, len(numbers))
	for _, number := range numbers {
		n, err := r.cfg.Log.PayloadBytes(ctx, number)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, covey.NotFound):
		case err != nil:
			stored[number] = -1 // its contents are unknown, but its live bodies may be readable
		default:
			stored[number] = n
		}
	}
	var dirty []uint64
	err := r.exclusively(ctx, func() error {
		if err := r.ledger.update(r.cfg.Shards()); err != nil {
			return err
		}
		dirty = slices.DeleteFunc(slices.Clone(numbers), func(number uint64) bool {
			n, ok := stored[number]
			return !ok || n == r.ledger.live[number].Bytes
		})
		return nil
	})
	return dirty, err
}

// eraseSegments makes one attempt to compact the segments, and returns those that remain.
func (r *compactRun) eraseSegments(ctx context.Context, numbers []uint64) ([]candidate, error) {
	list, err := r.lookUp(numbers)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	v := survey{policy: r.policy()}
	v.manual = true
	v.compact = slices.DeleteFunc(list, func(s candidate) bool { return s.Held || r.awaitsRepair(s, v.policy) })
	if err := r.batch(ctx, v); err != nil {
		return nil, err
	}
	return r.lookUp(numbers)
}
