package maillog

import (
	"context"
	"log/slog"
)

// Handler returns a handler that passes all records to next, and also writes records about mail to
// l.
func (l *Log) Handler(next slog.Handler) slog.Handler {
	return &handler{next: next, mailLog: slog.NewJSONHandler(l, nil)}
}

// A handler copies records about mail to the mail log.
type handler struct {
	next    slog.Handler
	mailLog slog.Handler
	mail    bool // an attribute from WithAttrs marks every record as being about mail
}

func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.next.Enabled(ctx, level)
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelInfo && (h.mail || aboutMail(r)) {
		_ = h.mailLog.Handle(ctx, r) // Log.Write never fails
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

func aboutMail(r slog.Record) (found bool) {
	r.Attrs(func(a slog.Attr) bool {
		found = isMailAttr(a)
		return !found
	})
	return found
}

// isMailAttr reports whether an attribute identifies a transaction or a delivery.
func isMailAttr(a slog.Attr) bool { return a.Key == "txn" || a.Key == "delivery" }

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := handler{next: h.next.WithAttrs(attrs), mailLog: h.mailLog.WithAttrs(attrs), mail: h.mail}
	for _, a := range attrs {
		with.mail = with.mail || isMailAttr(a)
	}
	return &with
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{next: h.next.WithGroup(name), mailLog: h.mailLog.WithGroup(name), mail: h.mail}
}
