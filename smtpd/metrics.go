package smtpd

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the metrics of a Server, labeled by kind of listener.
type Metrics struct {
	Sessions *prometheus.CounterVec
	Messages *prometheus.CounterVec
	Octets   *prometheus.CounterVec
	Refused  *prometheus.CounterVec
	Seconds  *prometheus.HistogramVec
	Limited  prometheus.Counter // deferrals caused by [limits] outbound_recipients
}

// NewMetrics returns unregistered metrics.
func NewMetrics() *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, append([]string{"listener"}, labels...))
	}
	return &Metrics{
		Sessions: counter("covey_smtp_sessions_total", "Completed sessions."),
		Messages: counter("covey_smtp_messages_total", "Completed mail transactions, by the first digit of the reply code."+
			" An LMTP message is counted once, as 2 only if all recipients succeeded.", "result"),
		Octets:  counter("covey_smtp_message_octets_total", "Total size of accepted messages, in bytes."),
		Refused: counter("covey_smtp_refused_total", "Commands rejected or deferred, by the first digit of the reply code.", "result"),
		Seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "covey_smtp_message_seconds", Help: "Time from MAIL to the final reply for a message.",
			Buckets: prometheus.ExponentialBuckets(0.001, 4, 9)}, []string{"listener"}),
		Limited: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_smtp_outbound_limited_total", Help: "Deferrals because a user exceeded the hourly limit on external recipients."}),
	}
}

// Collectors returns all metrics, for registration.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Sessions, m.Messages, m.Octets, m.Refused, m.Seconds, m.Limited}
}
