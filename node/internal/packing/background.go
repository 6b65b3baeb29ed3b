package packing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage"
)

const (
	// pollInterval is how often the job looks for new and replaced shards, and retries busy ones.
	pollInterval = time.Second
	// retryDelay is how long a shard is left alone after an error.
	retryDelay = 30 * time.Second
	// startDelay postpones the first pass until replicas have caught up and clients have reconnected.
	startDelay = 30 * time.Second

	// After a step, the job rests restFactor times as long as that took, because a step blocks its shard,
	// and the pages that it changes later compete with deliveries for the disk.
	restFactor = 19

	// Passes are so far apart that searching takes 1/searchFactor of an idle node's time.
	searchFactor    = 1000
	minPassInterval = time.Minute
)

// A worker is the state of Run. It takes one step at a time, in the shards by turns.
type worker struct {
	*Service
	firstPass time.Time
	tasks     []*task // the one that has waited longest is first
	encoder   storage.PackEncoder
}

// A task is the work on one shard.
type task struct {
	id    covey.ShardID
	shard shard

	converted int   // percent
	pass      *pass // nil between passes
	nextPass  time.Time
	retryAt   time.Time
	err       error // the latest failure, until the work that failed succeeds
}

func (t *task) converting() bool { return t.converted < 100 }

// Run converts and packs in the background until ctx is canceled.
func (s *Service) Run(ctx context.Context) {
	w := worker{Service: s, firstPass: time.Now().Add(min(startDelay, s.cfg.PackAfter))}
	for ctx.Err() == nil {
		end := time.Now().Add(pollInterval)
		job.Do(ctx, func() { w.workUntil(ctx, end) })
		ctxtime.Sleep(ctx, time.Until(end))
	}
}

func (w *worker) workUntil(ctx context.Context, end time.Time) {
	w.refresh()
	w.countUnconverted()
	if on, err := w.enabled(ctx); !on {
		job.Fail(ctx, err)
		return
	}
	w.publish()
	for ctx.Err() == nil && time.Now().Before(end) && !w.cfg.NearlyFull() {
		t := w.next()
		if t == nil {
			break
		}
		start := time.Now()
		w.step(ctx, t)
		ctxtime.Sleep(ctx, restFactor*stepCost(start))
	}
	// Errors are repeated until they are resolved, or the time between retries would count as a recovery.
	for _, t := range w.tasks {
		job.Fail(ctx, t.err)
	}
}

// refresh updates the tasks from the node's replicas. A snapshot can undo a conversion at any time.
func (w *worker) refresh() {
	shards := w.shards()
	maps.DeleteFunc(shards, func(id covey.ShardID, _ shard) bool { return w.cfg.Damaged != nil && w.cfg.Damaged(id) })
	w.tasks = slices.DeleteFunc(w.tasks, func(t *task) bool { return shards[t.id] != t.shard })
	for _, t := range w.tasks {
		delete(shards, t.id)
	}
	for id, sh := range shards {
		w.tasks = append(w.tasks, &task{id: id, shard: sh, nextPass: w.firstPass})
	}
	for _, t := range w.tasks {
		if percent, err := t.shard.converted(); err == nil { // otherwise its next step reports the error
			t.converted = percent
		}
		if t.converting() {
			t.pass = nil
			t.nextPass = w.firstPass
		}
	}
}

// next returns the task whose turn it is, or nil if none is due. Conversions go first, because they
// gain the most for their cost, and a shard writes each row twice until it is converted.
func (w *worker) next() *task {
	now := time.Now()
	canConvert := func(t *task) bool { return !now.Before(t.retryAt) && t.converting() }
	canPack := func(t *task) bool { return !now.Before(t.retryAt) && !now.Before(t.nextPass) }
	i := slices.IndexFunc(w.tasks, canConvert)
	if i < 0 {
		i = slices.IndexFunc(w.tasks, canPack)
	}
	if i < 0 {
		return nil
	}
	t := w.tasks[i]
	w.tasks = append(slices.Delete(w.tasks, i, i+1), t)
	return t
}

func (w *worker) step(ctx context.Context, t *task) {
	work := w.pack
	if t.converting() {
		work = w.convert
	}
	switch err := work(ctx, t); {
	case err == nil:
	case errors.Is(err, covey.InUse), errors.Is(err, covey.Unavailable): // being copied, or closed
		t.retryAt = time.Now().Add(pollInterval)
	default:
		if t.err == nil {
			w.cfg.Logger.Warn("cannot convert or pack a shard; will retry", "shard", uint32(t.id), "err", err)
		}
		t.err = fmt.Errorf("shard %d: %w", t.id, err)
		t.retryAt = time.Now().Add(min(retryDelay, max(w.cfg.PackAfter, pollInterval)))
	}
}

func (w *worker) convert(ctx context.Context, t *task) error {
	done, err := w.runStep(ctx, t.id, t.shard.convert)
	if err != nil {
		return err
	}
	t.err = nil
	if done {
		t.converted = 100
	}
	return nil
}

func (w *worker) pack(ctx context.Context, t *task) error {
	if t.pass == nil {
		t.pass = w.newPass(t.shard, storage.PackOptions{Before: time.Now().Add(-w.cfg.PackAfter), Encoder: &w.encoder})
	}
	done, err := w.runStep(ctx, t.id, t.pass.step)
	// Only the end of a pass shows whether a pack is still corrupt.
	if err == nil && (done || !errors.Is(t.err, storage.ErrCorruptPack)) {
		t.err = nil
	}
	if done {
		t.nextPass = time.Now().Add(w.passInterval(t.pass.search))
		t.pass = nil
	}
	return err
}

// passInterval returns the time until the next pass over a shard, given what searching it has cost.
func (w *worker) passInterval(search time.Duration) time.Duration {
	allShards := search * time.Duration(len(w.tasks))
	interval := max(searchFactor*allShards, minPassInterval)
	return min(interval, max(w.cfg.PackAfter, pollInterval))
}
