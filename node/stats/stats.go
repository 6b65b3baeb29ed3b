// Package stats keeps the last day of a node's mail statistics, for the charts of the admin console.
//
// A Recorder reads the node's Prometheus metrics once a minute. It keeps 60 points of one minute and
// 96 points of 15 minutes, and saves them in a JSON file of at most about 30 KB. Nodes exchange points
// only when a chart is requested. Longer histories are the job of Prometheus.
package stats

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/admin"
)

const (
	// idleSaveInterval is how often the file is saved while no mail is handled.
	idleSaveInterval = 15 * time.Minute

	maxFile = 1 << 20 // bytes
)

// Config configures a Recorder. All fields are required.
type Config struct {
	Metrics  prometheus.Gatherer
	DiskFree func() int64
	Room     func() error // returns an error while the disk is full
	FS       durable.FS
	File     string
	Logger   *slog.Logger
}

// A Recorder records the statistics of one node. It is safe for concurrent use.
type Recorder struct {
	cfg Config

	mu     sync.Mutex // guards the fields below
	saved  file
	totals admin.Point // the counters at the last sample, and its time
}

// A file is the content of Config.File.
type file struct {
	Hour []admin.Point `json:"hour"`
	Day  []admin.Point `json:"day"`
}

// Open returns a Recorder that continues the saved history, or starts a new one if that is unreadable.
func Open(cfg Config) *Recorder {
	r := &Recorder{cfg: cfg, totals: admin.Point{Start: time.Now()}}
	b, err := durable.ReadFile(cfg.FS, cfg.File, maxFile)
	if err == nil {
		err = json.Unmarshal(b, &r.saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.saved = file{}
		cfg.Logger.Warn("cannot load the statistics for the console's charts; starting again", "err", err)
	}
	return r
}

// Run takes a sample at the end of every minute, and a last one when ctx is canceled.
func (r *Recorder) Run(ctx context.Context) {
	savedAt := time.Now()
	for running := true; running; {
		running = ctxtime.Sleep(ctx, time.Until(time.Now().Truncate(time.Minute).Add(time.Minute)))
		job.Do(ctx, func() {
			p, idle := r.sample(), time.Since(savedAt)
			if p.Transactions+p.Rejected+p.Junked+p.Sent > 0 || idle >= idleSaveInterval || !running && idle >= time.Minute {
				if err := r.save(); err != nil {
					job.Fail(ctx, err)
					r.cfg.Logger.Warn("cannot save the statistics for the console's charts", "err", err)
				}
				savedAt = time.Now()
			}
		})
	}
}

func (r *Recorder) save() error {
	if r.cfg.Room() != nil {
		return nil // mail needs the remaining space, and the full disk is reported elsewhere
	}
	r.mu.Lock()
	b, err := json.Marshal(r.saved)
	r.mu.Unlock()
	if err != nil {
		return err
	}
	return durable.WriteFile(r.cfg.FS, r.cfg.File, b, 0o600)
}

// sample records and returns what has happened since the previous sample.
func (r *Recorder) sample() admin.Point {
	r.mu.Lock()
	defer r.mu.Unlock()
	totals := r.read()
	p := since(r.totals, totals)
	r.totals = totals
	r.saved.Hour = sampled(Merge(admin.LastHour, totals.Start, r.saved.Hour, []admin.Point{p}))
	r.saved.Day = sampled(Merge(admin.LastDay, totals.Start, r.saved.Day, []admin.Point{p}))
	return p
}

// Points returns this node's points, up to this moment, for Merge.
func (r *Recorder) Points(period admin.Period) []admin.Point {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.saved.Hour
	if period == admin.LastDay {
		list = r.saved.Day
	}
	return append(slices.Clone(list), since(r.totals, r.read()))
}

// since returns the difference between two readings.
func since(old, p admin.Point) admin.Point {
	p.Start = old.Start
	p.Accepted, p.Rejected, p.Junked, p.Sent = p.Accepted-old.Accepted, p.Rejected-old.Rejected, p.Junked-old.Junked, p.Sent-old.Sent
	p.Transactions, p.Seconds = p.Transactions-old.Transactions, p.Seconds-old.Seconds
	return p
}

// read returns the current values of the metrics.
func (r *Recorder) read() admin.Point {
	p := admin.Point{Start: time.Now(), Sampled: true, DiskFree: r.cfg.DiskFree()}
	families, _ := r.cfg.Metrics.Gather() // on error, it returns the metrics that it could read
	for _, f := range families {
		for _, m := range f.GetMetric() {
			count := int64(m.GetCounter().GetValue())
			switch name := f.GetName(); {
			case name == "covey_smtp_messages_total" && has(m, "result", "2"):
				p.Accepted += count
			case name == "covey_smtp_refused_total" && has(m, "result", "5") && has(m, "listener", "smtp", "lmtp"): // not failed logins
				p.Rejected += count
			case name == "covey_inbound_junked_total":
				p.Junked += count
			case name == "covey_outbound_attempts_total" && has(m, "outcome", "sent"):
				p.Sent += count
			case name == "covey_smtp_message_seconds":
				p.Transactions += int64(m.GetHistogram().GetSampleCount())
				p.Seconds += m.GetHistogram().GetSampleSum()
			case name == "covey_outbound_oldest_seconds", name == "covey_queue_oldest_seconds":
				p.QueueAge = max(p.QueueAge, int64(m.GetGauge().GetValue()))
			}
		}
	}
	return p
}

// has reports whether a metric's label has one of the values.
func has(m *dto.Metric, label string, values ...string) bool {
	return slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetName() == label && slices.Contains(values, l.GetValue()) })
}

func sampled(h admin.History) []admin.Point {
	return slices.DeleteFunc(h.Points, func(p admin.Point) bool { return !p.Sampled })
}

// CheckPeriod returns an error unless nodes record the period.
func CheckPeriod(period admin.Period) error {
	if period != admin.LastHour && period != admin.LastDay {
		return covey.Errorf(covey.Invalid, "unknown period %.20q: use hour or day", period)
	}
	return nil
}

// Merge combines points, in any order and from any nodes, into the history of the period that ends
// now. It drops points outside that period, so a clock that jumps cannot make the history grow.
func Merge(period admin.Period, now time.Time, lists ...[]admin.Point) admin.History {
	interval, count := time.Minute, 60
	if period == admin.LastDay {
		interval, count = 15*time.Minute, 96
	}
	first := now.UTC().Truncate(interval).Add(-time.Duration(count-1) * interval)
	points := make([]admin.Point, count)
	for i := range points {
		points[i].Start = first.Add(time.Duration(i) * interval)
	}
	for _, p := range slices.Concat(lists...) {
		i := p.Start.Sub(first) / interval
		if p.Start.Before(first) || int64(i) >= int64(count) {
			continue
		}
		sum := &points[i]
		if !sum.Sampled || p.DiskFree < sum.DiskFree {
			sum.DiskFree = p.DiskFree
		}
		sum.Sampled, sum.QueueAge = true, max(sum.QueueAge, p.QueueAge)
		sum.Accepted, sum.Rejected, sum.Junked, sum.Sent = sum.Accepted+p.Accepted, sum.Rejected+p.Rejected, sum.Junked+p.Junked, sum.Sent+p.Sent
		sum.Transactions, sum.Seconds = sum.Transactions+p.Transactions, sum.Seconds+p.Seconds
	}
	return admin.History{Interval: int64(interval / time.Second), Points: points}
}
