package peer

import "github.com/prometheus/client_golang/prometheus"

// Reasons for dropping a post.
const (
	droppedQueue   = "queue"      // the peer's send queue is full
	droppedNoLink  = "no_link"    // the peer is unreachable
	droppedBroken  = "broken"     // it was queued when the link broke
	droppedSize    = "size"       // longer than MaxPayload
	droppedUnknown = "no_handler" // received, but its kind has no handler
)

// Metrics holds the metrics of one Net.
type Metrics struct {
	links     *prometheus.GaugeVec
	streams   prometheus.Gauge
	opened    *prometheus.CounterVec
	received  prometheus.Counter
	sent      prometheus.Counter
	dropped   *prometheus.CounterVec
	calls     *prometheus.CounterVec
	refused   *prometheus.CounterVec
	rejected  prometheus.Counter
	panics    prometheus.Counter
	dials     *prometheus.CounterVec
	roundTrip prometheus.Histogram
}

// NewMetrics returns unregistered Metrics.
func NewMetrics() *Metrics {
	name := func(n, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "covey", Subsystem: "peer", Name: n, Help: help}
	}
	counter := func(n, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts(name(n, help)))
	}
	vec := func(n, help, label string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts(name(n, help)), []string{label})
	}
	return &Metrics{
		links: prometheus.NewGaugeVec(prometheus.GaugeOpts(
			name("links", "Open links to other nodes, by class and by which side dialed.")), []string{"class", "dialled_by"}),
		streams:  prometheus.NewGauge(prometheus.GaugeOpts(name("streams", "Open connections for proxied sessions."))),
		opened:   vec("streams_opened_total", "Proxied sessions that this node opened, by connection: new or reused.", "connection"),
		received: counter("received_bytes_total", "Bytes received from other nodes, including TLS overhead."),
		sent:     counter("sent_bytes_total", "Bytes sent to other nodes, including TLS overhead."),
		dropped:  vec("posts_dropped_total", "One-way messages that were dropped, by reason.", "reason"),
		calls:    vec("calls_total", "Calls to other nodes, by outcome: ok, or the kind of error.", "outcome"),
		refused:  vec("connections_refused_total", "Connections that were refused, by reason.", "reason"),
		rejected: counter("calls_turned_away_total", "Calls from other nodes rejected because too many were in progress."),
		panics:   counter("handler_panics_total", "Handlers that panicked."),
		dials:    vec("dials_total", "Attempts to open a link, by outcome.", "outcome"),
		roundTrip: prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: "covey", Subsystem: "peer", Name: "round_trip_seconds",
			Help:    "Ping round-trip time on the links that this node dialed.",
			Buckets: prometheus.ExponentialBuckets(0.00005, 2, 16),
		}),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.links, m.streams, m.opened, m.received, m.sent, m.dropped, m.calls, m.refused, m.rejected, m.panics, m.dials, m.roundTrip,
	}
}
