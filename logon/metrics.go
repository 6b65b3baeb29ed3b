package logon

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/directory/password"
)

// Metrics holds a Service's counters.
type Metrics struct {
	attempts *prometheus.CounterVec
	cached   prometheus.Counter
	checks   *prometheus.CounterVec
	pending  atomic.Int64 // logins that are waiting or being verified
}

func newMetrics() *Metrics {
	m := &Metrics{
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_logon_tries_total",
			Help: "Login attempts by protocol and outcome: ok, code (correct password, two-factor code required), denied, limited, suspended (correct password, domain suspended), unavailable.",
		}, []string{"protocol", "outcome"}),
		cached: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_logon_cached_total",
			Help: "Logins verified from the password cache, without hashing.",
		}),
		checks: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_logon_password_checks_total",
			Help: "Checks of uncached passwords, by the method that decided: verifier (SCRAM) or hash.",
		}, []string{"method"}),
	}
	m.checks.WithLabelValues("verifier")
	m.checks.WithLabelValues("hash")
	// Alerts cannot see the increase that creates a series.
	for _, protocol := range []string{"api", ProtocolDAV, "imap", ProtocolManageSieve, "pop3", "submission", "web"} {
		m.attempts.WithLabelValues(protocol, "limited")
		m.attempts.WithLabelValues(protocol, "unavailable")
	}
	return m
}

func (m *Metrics) countCheck(match password.Match) {
	method := "hash"
	if match.ByVerifier {
		method = "verifier"
	}
	m.checks.WithLabelValues(method).Inc()
}

// Collectors returns the counters for the caller to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	pending := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_logon_pending", Help: "Logins that are waiting or being verified.",
	}, func() float64 { return float64(m.pending.Load()) })
	return []prometheus.Collector{m.attempts, m.cached, m.checks, pending}
}
