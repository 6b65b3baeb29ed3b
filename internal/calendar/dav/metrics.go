package dav

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	requests *prometheus.CounterVec
	duration *prometheus.HistogramVec
	corrupt  prometheus.Counter
}

func newMetrics() metrics {
	m := metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_dav_requests_total",
			Help: "CalDAV and CardDAV requests, by result: ok, rejected, limit, canceled or failed.",
		}, []string{"result"}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "covey_dav_request_seconds",
			Help:    "Duration of CalDAV and CardDAV requests, by method.",
			Buckets: []float64{.005, .025, .1, .5, 2.5, 10},
		}, []string{"method"}),
		corrupt: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_dav_corrupt_objects_total",
			Help: "Reads of an event, a contact or a collection's properties that found corrupt data.",
		}),
	}
	for _, result := range []string{"ok", "rejected", "limit", "canceled", "failed"} {
		m.requests.WithLabelValues(result)
	}
	m.duration.WithLabelValues("PROPFIND")
	return m
}

// Collectors returns the metrics to register.
func (h *Handler) Collectors() []prometheus.Collector {
	return []prometheus.Collector{h.metrics.requests, h.metrics.duration, h.metrics.corrupt}
}

func (m metrics) observe(q *request, err error, rejected *rejection, elapsed time.Duration) {
	result := "rejected"
	switch {
	case err == nil:
		result = "ok"
	case q.abandoned():
		result = "canceled"
	case rejected == nil:
		result = "failed"
	case rejected.status == http.StatusInsufficientStorage, rejected.status == http.StatusRequestEntityTooLarge:
		result = "limit"
	}
	m.requests.WithLabelValues(result).Inc()
	if _, known := methods[q.Method]; known {
		m.duration.WithLabelValues(q.Method).Observe(elapsed.Seconds())
	}
}
