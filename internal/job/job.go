// Package job records the passes of background work. The node gives each job a Recorder in its
// context, so a service reports to it without knowing the node. Without a Recorder nothing is recorded.
package job

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// A job keeps failing once a streak of failures has both minFailures and minStreak.
const (
	minFailures   = 3
	minStreak     = 5 * time.Minute
	recoveryDelay = 2 * time.Minute // an earlier success may only have skipped work that is backing off
	streakTTL     = 2 * time.Hour   // a job that has no more work cannot show that it has recovered
)

// A Recorder holds the Stats of one job. It is safe for concurrent use.
type Recorder struct {
	mu      sync.Mutex // guards the fields below
	stats   Stats
	pending error // from Fail, for the pass that ends next

	streak      int
	first, last time.Time // of the streak's failures
	lastErr     error
	succeeded   bool // a pass has ended without an alarming error since the last failure
}

// Stats describes the finished passes of a job.
type Stats struct {
	Runs, Failures uint64
	Time           time.Duration
	Failing        error // the latest error, if the job keeps failing
}

type recorderKey struct{}

// With returns a context whose passes are reported to r.
func With(ctx context.Context, r *Recorder) context.Context {
	return context.WithValue(ctx, recorderKey{}, r)
}

// Do runs one pass of the job that ctx belongs to, and records it unless ctx has ended meanwhile.
func Do(ctx context.Context, pass func()) {
	start := time.Now()
	pass()
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	if r != nil && ctx.Err() == nil {
		r.record(start, time.Now())
	}
}

// Try is Do for a pass that returns its error.
func Try(ctx context.Context, pass func(context.Context) error) (err error) {
	Do(ctx, func() {
		err = pass(ctx)
		Fail(ctx, err)
	})
	return err
}

// Every is like ctxtime.Every, and records each run of the loop's body as a pass.
func Every(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return passes(ctx, ctxtime.Every(ctx, interval))
}

// NowAndEvery is like Every, but first runs the body once without waiting.
func NowAndEvery(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return passes(ctx, ctxtime.NowAndEvery(ctx, interval))
}

func passes(ctx context.Context, loop func(func() bool)) func(func() bool) {
	return func(yield func() bool) {
		loop(func() (more bool) {
			Do(ctx, func() { more = yield() })
			return more
		})
	}
}

// Fail marks the pass that ends next as failed, unless err is nil or a cancellation. It does not log.
func Fail(ctx context.Context, err error) {
	r, _ := ctx.Value(recorderKey{}).(*Recorder)
	if r == nil || err == nil || errors.Is(err, context.Canceled) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !alarming(r.pending) {
		r.pending = err
	}
}

// alarming excludes lost races and leaders, and the outages that status reports by their cause.
func alarming(err error) bool {
	excused := []covey.Kind{covey.Unavailable, covey.Unknown, covey.Conflict, covey.DiskFull}
	return err != nil && !slices.Contains(excused, covey.KindOf(err))
}

func (r *Recorder) record(start, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.pending
	r.pending = nil
	r.stats.Runs++
	r.stats.Time += end.Sub(start)
	if err != nil {
		r.stats.Failures++
	}
	r.succeeded = !alarming(err)
	if !r.succeeded {
		if r.streak == 0 || end.Sub(r.last) >= streakTTL {
			r.streak, r.first = 0, end
		}
		r.streak++
		r.last, r.lastErr = end, err
	} else if end.Sub(r.last) >= recoveryDelay {
		r.streak = 0
	}
}

// Stats returns what has been recorded so far.
func (r *Recorder) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	stats := r.stats
	ttl := streakTTL
	if r.succeeded { // the job may have finished its work, so that no later pass ends the streak
		ttl = recoveryDelay
	}
	if r.streak >= minFailures && r.last.Sub(r.first) >= minStreak && time.Since(r.last) < ttl {
		stats.Failing = r.lastErr
	}
	return stats
}
