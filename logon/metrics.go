package logon

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds a Service's counters.
type Metrics struct {
	attempts *prometheus.CounterVec
	cached   prometheus.Counter
}

func newMetrics() *Metrics {
	m := &Metrics{
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_logon_tries_total",
			Help: "Login attempts by protocol and outcome: ok, code (correct password, two-factor code required), denied, limited, unavailable.",
		}, []string{"protocol", "outcome"}),
		cached: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_logon_cached_total",
			Help: "Logins verified from the password cache, without hashing.",
		}),
	}
	// Alerts cannot see the increase that creates a series.
	for _, protocol := range []string{"api", "imap", ProtocolManageSieve, "pop3", "submission", "web"} {
		m.attempts.WithLabelValues(protocol, "limited")
		m.attempts.WithLabelValues(protocol, "unavailable")
	}
	return m
}

// Collectors returns the counters for the caller to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.attempts, m.cached}
}
