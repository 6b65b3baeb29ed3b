package bench

import (
	"sync"
	"time"
)

// A progressReporter calls cfg.Progress periodically until it is stopped.
type progressReporter struct {
	end  chan struct{}
	done sync.WaitGroup
}

func startProgressReporter(cfg Config, phase string, counts func() (done, failed int64)) *progressReporter {
	w := &progressReporter{end: make(chan struct{})}
	w.done.Go(func() { w.run(cfg, phase, counts) })
	return w
}

func (w *progressReporter) run(cfg Config, phase string, counts func() (done, failed int64)) {
	begin := time.Now()
	ticker := time.NewTicker(cfg.ProgressEvery)
	defer ticker.Stop()
	last, before := begin, int64(0)
	duration := cfg.Duration
	if phase == "verify" {
		duration = 0
	}
	for {
		select {
		case <-w.end:
			return
		case now := <-ticker.C:
			done, failed := counts()
			rate := float64(done-before) / now.Sub(last).Seconds()
			cfg.Progress(Progress{phase, now.Sub(begin), duration, done, failed, rate})
			last, before = now, done
		}
	}
}

// stop stops the reporter and waits for any call to cfg.Progress to return.
func (w *progressReporter) stop() {
	close(w.end)
	w.done.Wait()
}

// A timelineReporter calls cfg.Timeline for each second of a run until it is stopped.
type timelineReporter struct {
	rec      *recorder
	report   func(Moment)
	reported int
	end      chan struct{}
	done     sync.WaitGroup
}

// startTimelineReporter starts a reporter, which does nothing if cfg.Timeline is nil.
func startTimelineReporter(cfg Config, rec *recorder) *timelineReporter {
	t := &timelineReporter{rec: rec, report: cfg.Timeline, end: make(chan struct{})}
	if t.report != nil {
		t.done.Go(t.run)
	}
	return t
}

func (t *timelineReporter) run() {
	ticker := time.NewTicker(time.Second / 4)
	defer ticker.Stop()
	for {
		select {
		case <-t.end:
			t.flush(time.Time{})
			return
		case now := <-ticker.C:
			t.flush(now)
		}
	}
}

// flush reports the completed seconds that have not been reported yet. The margin allows for
// operations that have ended but are not yet recorded.
func (t *timelineReporter) flush(now time.Time) {
	const margin = 20 * time.Millisecond
	for _, m := range t.rec.moments(t.reported, now.Add(-margin)) {
		t.report(m)
		t.reported++
	}
}

// stop reports the rest of the timeline and waits for the reporter to exit.
func (t *timelineReporter) stop() {
	close(t.end)
	t.done.Wait()
}
