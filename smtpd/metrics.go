package smtpd

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/virus"
)

// Causes of a deferral.
const (
	causeServer  = "server"
	causeMailbox = "mailbox"
)

// Metrics holds the metrics of a Server, labeled by kind of listener.
type Metrics struct {
	Sessions *prometheus.CounterVec
	Messages *prometheus.CounterVec
	Octets   *prometheus.CounterVec
	Refused  *prometheus.CounterVec
	Seconds  *prometheus.HistogramVec
	Limited  prometheus.Counter // deferrals caused by [limits] outbound_recipients

	deferred *prometheus.CounterVec // nil unless created by NewMetrics
}

// NewMetrics returns unregistered metrics.
func NewMetrics() *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, append([]string{"listener"}, labels...))
	}
	m := &Metrics{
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
		deferred: counter("covey_smtp_deferred_total", "Deferrals at AUTH, MAIL, RCPT or DATA that the client did not cause,"+
			" by cause: server, or mailbox (full or being migrated).", "cause"),
	}
	for k := range numKinds { // alerts cannot see the increase that creates a series
		m.Messages.WithLabelValues(k.String(), "2")
		m.Messages.WithLabelValues(k.String(), "4")
		m.deferred.WithLabelValues(k.String(), causeServer)
		m.deferred.WithLabelValues(k.String(), causeMailbox)
	}
	return m
}

// Collectors returns all metrics, for registration.
func (m *Metrics) Collectors() []prometheus.Collector {
	all := []prometheus.Collector{m.Sessions, m.Messages, m.Octets, m.Refused, m.Seconds, m.Limited}
	if m.deferred != nil {
		all = append(all, m.deferred)
	}
	return all
}

// countDeferral counts a service's error if deferralCause has a cause for it.
func (c *conn) countDeferral(st stage, err error) {
	deferred := c.srv.cfg.Metrics.deferred
	cause := deferralCause(st, c.kind, err)
	if cause != "" && deferred != nil {
		deferred.WithLabelValues(c.kind.String(), cause).Inc()
	}
}

// deferralCause returns "" unless err defers mail. It also does so for the deferrals that a client can
// provoke on a healthy server, because they must not raise an alert.
func deferralCause(st stage, k Kind, err error) string {
	switch {
	case err == nil, replyTo(st, k, err).Code/100 != 4:
		return ""
	case errors.Is(err, covey.OverQuota), errors.Is(err, directory.ErrMigrating):
		return causeMailbox
	case errors.Is(err, covey.Limit):
		return ""
	case errors.Is(err, context.Canceled), errors.Is(err, delivery.ErrOvertaken), errors.Is(err, virus.ErrOverLimit):
		return ""
	}
	return causeServer
}
