// Package job records the passes of background work. The node gives each job a Recorder in its
// context, so a service reports to it without knowing the node. Without a Recorder nothing is recorded.
package job

import (
	"context"
	"sync"
	"time"
)

// A Recorder holds the Stats of one job. It is safe for concurrent use.
type Recorder struct {
	mu      sync.Mutex
	stats   Stats
	pending error // from Fail, for the pass that ends next
}

// Stats describes the finished passes of a job.
type Stats struct {
	Runs, Failures uint64
	Time           time.Duration
}

type contextKey struct{}

// With returns a context whose passes are reported to r.
func With(ctx context.Context, r *Recorder) context.Context {
	return context.WithValue(ctx, contextKey{}, r)
}

// Do runs one pass of the job that ctx belongs to, and records it unless ctx has ended meanwhile.
func Do(ctx context.Context, pass func()) {
	start := time.Now()
	pass()
	r, ok := ctx.Value(contextKey{}).(*Recorder)
	if ok && ctx.Err() == nil {
		r.record(start, time.Now())
	}
}

// Fail marks the current pass as failed, unless err is nil. It does not log.
func Fail(ctx context.Context, err error) {
	r, ok := ctx.Value(contextKey{}).(*Recorder)
	if !ok || err == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = err
}

func (r *Recorder) record(start, end time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.Runs++
	r.stats.Time += end.Sub(start)
	if r.pending != nil {
		r.stats.Failures++
	}
	r.pending = nil
}

// Stats returns what has been recorded so far.
func (r *Recorder) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stats
}
