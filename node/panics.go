package node

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"
)

// newServerLogger returns the logger for the servers that have no panic counter of their own.
func (n *Node) newServerLogger() *slog.Logger {
	panics := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "covey_panics_total", Help: "Panics that ended an SMTP, LMTP, IMAP or MTA connection, or an HTTP request.",
	})
	n.metrics.MustRegister(panics)
	return slog.New(panicCounter{n.cfg.Logger.Handler(), panics})
}

// A panicCounter is a slog.Handler that counts the errors that have a "panic" attribute. Every server
// logs one when it recovers, so each panic that is counted has a stack trace in the log.
type panicCounter struct {
	next   slog.Handler
	panics prometheus.Counter
}

func (h panicCounter) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || h.next.Enabled(ctx, level)
}

func (h panicCounter) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		for a := range r.Attrs {
			if a.Key == "panic" {
				h.panics.Inc()
			}
		}
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

func (h panicCounter) WithAttrs(attrs []slog.Attr) slog.Handler {
	return panicCounter{h.next.WithAttrs(attrs), h.panics}
}

func (h panicCounter) WithGroup(name string) slog.Handler {
	return panicCounter{h.next.WithGroup(name), h.panics}
}
