package pop3d

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds a Server's Prometheus metrics.
type Metrics struct {
	Commands  *prometheus.CounterVec // by command and result
	Retrieved prometheus.Counter
	Octets    prometheus.Counter
	Removed   prometheus.Counter
	Panics    prometheus.Counter

	ok map[string]prometheus.Counter // cached Commands counters, because a lookup costs more than an increment
}

// NewMetrics returns new, unregistered metrics.
func NewMetrics() *Metrics {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	m := &Metrics{
		Commands: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "covey_pop3_commands_total",
			Help: "POP3 commands by name and result (ok, the response code, fault or refused).",
		}, []string{"command", "result"}),
		Retrieved: counter("covey_pop3_retrieved_total", "Messages retrieved with RETR."),
		Octets:    counter("covey_pop3_retrieved_octets_total", "Total size of the messages retrieved with RETR."),
		Removed:   counter("covey_pop3_removed_total", "Messages removed at QUIT."),
		Panics:    counter("covey_pop3_panics_total", "Sessions ended by a panic."),
		ok:        make(map[string]prometheus.Counter),
	}
	for _, verb := range []string{"CAPA", "QUIT", "USER", "PASS", "STAT", "LIST", "UIDL", "RETR", "TOP", "DELE", "NOOP"} {
		m.ok[verb] = m.Commands.WithLabelValues(verb, "ok")
	}
	return m
}

// countSuccess counts a successful command.
func (m *Metrics) countSuccess(verb string) {
	if c := m.ok[verb]; c != nil {
		c.Inc()
		return
	}
	m.Commands.WithLabelValues(verb, "ok").Inc()
}

// Collectors returns the metrics for registration.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Commands, m.Retrieved, m.Octets, m.Removed, m.Panics}
}
