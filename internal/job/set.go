package job

import (
	"context"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// A Set holds the Recorders of a node's jobs, and exports them as metrics. The zero value is empty.
type Set struct {
	recorders sync.Map // by name
}

type setKey struct{}

// Context returns a context for which SetOf returns s.
func (s *Set) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, setKey{}, s)
}

// SetOf returns the Set of ctx, or else an empty one.
func SetOf(ctx context.Context) *Set {
	if s, ok := ctx.Value(setKey{}).(*Set); ok {
		return s
	}
	return new(Set)
}

// Job returns the context for the named job, and adds the job if it is new.
func (s *Set) Job(ctx context.Context, name string) context.Context {
	r, _ := s.recorders.LoadOrStore(name, new(Recorder))
	return With(s.Context(ctx), r.(*Recorder))
}

// All iterates over the jobs in no particular order.
func (s *Set) All(yield func(name string, stats Stats) bool) {
	s.recorders.Range(func(name, r any) bool { return yield(name.(string), r.(*Recorder).Stats()) })
}

// The label is not "job", which Prometheus sets itself.
var (
	runsDesc     = prometheus.NewDesc("covey_job_runs_total", "Finished passes of a background job.", []string{"name"}, nil)
	failuresDesc = prometheus.NewDesc("covey_job_failures_total", "Passes of a background job that had an error.", []string{"name"}, nil)
	secondsDesc  = prometheus.NewDesc("covey_job_seconds_total", "Duration of the finished passes of a background job.", []string{"name"}, nil)
	failingDesc  = prometheus.NewDesc("covey_job_failing", "1 while a background job keeps failing.", []string{"name"}, nil)
)

// Describe implements prometheus.Collector.
func (s *Set) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{runsDesc, failuresDesc, secondsDesc, failingDesc} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (s *Set) Collect(out chan<- prometheus.Metric) {
	for name, stats := range s.All {
		failing := 0.0
		if stats.Failing != nil {
			failing = 1
		}
		out <- prometheus.MustNewConstMetric(runsDesc, prometheus.CounterValue, float64(stats.Runs), name)
		out <- prometheus.MustNewConstMetric(failuresDesc, prometheus.CounterValue, float64(stats.Failures), name)
		out <- prometheus.MustNewConstMetric(secondsDesc, prometheus.CounterValue, stats.Time.Seconds(), name)
		out <- prometheus.MustNewConstMetric(failingDesc, prometheus.GaugeValue, failing, name)
	}
}
