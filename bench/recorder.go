package bench

import (
	"errors"
	"slices"
	"sync"
	"time"
)

// A recorder collects the results of operations. It is safe for concurrent use.
type recorder struct {
	mu       sync.Mutex // guards the following fields
	latency  histogram
	accept   histogram // time from the final dot to the reply
	rejected histogram // time until a negative reply
	failed   int64
	classes  classes
	bytes    int64
	short    int64
	queued   int64
	overflow int64
	sent     *ledger   // nil if the run is not verified
	timeline *timeline // may be nil
}

func newRecorder(sent *ledger, line *timeline) *recorder {
	return &recorder{classes: make(classes), sent: sent, timeline: line}
}

func (r *recorder) record(op *operation, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sent != nil {
		r.sent.mark(op)
	}
	if r.timeline != nil {
		r.timeline.add(op, err)
	}
	if err != nil {
		r.failed++
		r.classes.add(err, op.ended.Sub(op.planned))
		if f, ok := errors.AsType[*failure](err); ok && f.reply != "" {
			r.rejected.add(op.ended.Sub(op.planned))
		}
		return
	}
	r.latency.add(op.ended.Sub(op.planned))
	if !op.submitted.IsZero() {
		r.accept.add(op.ended.Sub(op.submitted))
	}
	r.bytes += op.bytes
	if op.short {
		r.short++
	}
}

// waited counts an operation that found all workers busy.
func (r *recorder) waited() {
	r.mu.Lock()
	r.queued++
	r.mu.Unlock()
}

// overflowed counts an operation that was never started.
func (r *recorder) overflowed() {
	r.mu.Lock()
	r.overflow++
	r.mu.Unlock()
}

func (r *recorder) counts() (done, failed int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.latency.n, r.failed
}

// start starts the timeline, if any.
func (r *recorder) start(at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timeline != nil {
		r.timeline.start(at)
	}
}

// moments returns the completed timeline entries, starting at the given index. The recorder must
// have a timeline.
func (r *recorder) moments(first int, now time.Time) []Moment {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timeline.advance(now)
	return slices.Clone(r.timeline.moments[first:])
}

// finish ends the timeline, if any.
func (r *recorder) finish(at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timeline != nil {
		r.timeline.finish(at)
	}
}
