package httpd

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the Prometheus metrics of a Server.
type Metrics struct {
	Streams prometheus.Gauge   // open event streams
	Refused prometheus.Counter // event streams rejected by a limit
}

// NewMetrics returns unregistered metrics.
func NewMetrics() *Metrics {
	return &Metrics{
		Streams: prometheus.NewGauge(prometheus.GaugeOpts{
			Namespace: "covey", Subsystem: "web", Name: "streams", Help: "Open event streams that notify browsers of new mail.",
		}),
		Refused: prometheus.NewCounter(prometheus.CounterOpts{
			Namespace: "covey", Subsystem: "web", Name: "streams_refused_total", Help: "Event streams rejected because the node or the account had too many.",
		}),
	}
}

// Collectors returns all metrics, for registration.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Streams, m.Refused}
}
