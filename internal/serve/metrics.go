package serve

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the connection metrics, labeled by listener name.
type Metrics struct {
	Accepted     *prometheus.CounterVec
	Refused      *prometheus.CounterVec
	Expired      *prometheus.CounterVec
	AcceptErrors *prometheus.CounterVec
	Open         *prometheus.GaugeVec
	Waiting      *prometheus.GaugeVec
}

// NewMetrics returns unregistered Metrics.
func NewMetrics() *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, append([]string{"listener"}, labels...))
	}
	return &Metrics{
		Accepted:     counter("covey_connections_accepted_total", "Connections accepted."),
		Refused:      counter("covey_connections_refused_total", "Connections refused, by reason: the total, per-address or memory limit, a missing or invalid PROXY header, or a closing listener.", "reason"),
		Expired:      counter("covey_connections_expired_total", "Connections that exceeded a timeout or fell below the minimum data rate.", "limit"),
		AcceptErrors: counter("covey_accept_errors_total", "Failed attempts to accept a connection, for example for lack of file descriptors."),
		Open: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "covey_connections_open", Help: "Currently open connections."}, []string{"listener"}),
		Waiting: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "covey_connections_waiting", Help: "Connections that are queued at the per-address limit."}, []string{"listener"}),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Accepted, m.Refused, m.Expired, m.AcceptErrors, m.Open, m.Waiting}
}

// addListener starts a listener's error counters at 0, because alerts cannot see the increase that
// creates a series.
func (m *Metrics) addListener(name string) {
	m.AcceptErrors.WithLabelValues(name)
	m.Waiting.WithLabelValues(name)
	for _, reason := range []string{byTotal, byAddress, byMemory, byProxy} {
		m.Refused.WithLabelValues(name, reason)
	}
}
