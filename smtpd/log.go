package smtpd

import (
	"log/slog"
	"strconv"
	"strings"

	"github.com/emersion/go-smtp"
)

const (
	// maxNamed is how many refused recipients the log names in a session: who tries
	// names by the thousand must not fill the disk. The line of the session has the
	// number of all refusals.
	maxNamed = 20

	maxWord = 128 // octets of foreign text in a log line
	maxID   = 320 // likewise, of an address or a Message-ID, which people search for
)

// clip bounds foreign text for a log.
func clip(s string) string { return clipTo(s, maxWord) }

func clipTo(s string, most int) string {
	if len(s) > most {
		return strings.ToValidUTF8(s[:most], "") + "…"
	}
	return s
}

// logMessage writes the one line of a transaction that had its data. Outcomes are
// nil if all recipients have that of the message.
func (s *session) logMessage(code int, outcomes []error, err error) {
	tx := s.tx
	took := s.c.srv.cfg.Now().Sub(tx.began)
	m := s.c.srv.cfg.Metrics
	m.Messages.WithLabelValues(s.c.kind.String(), string(rune('0'+code/100))).Inc()
	m.Seconds.WithLabelValues(s.c.kind.String()).Observe(took.Seconds())
	attrs := append(make([]slog.Attr, 0, 13),
		slog.String("txn", tx.id), slog.String("listener", s.c.kind.String()), slog.String("from", clipTo(tx.path, maxID)),
		slog.String("to", s.toldOutcomes(code, outcomes)), slog.Int("rcpts", len(tx.named)),
		slog.String("message_id", clipTo(tx.receipt.MessageID, maxID)), slog.Int64("size", tx.receipt.Size),
		slog.String("delivery", tx.receipt.ID.String()), slog.Int("code", code), slog.Duration("took", took))
	if q := tx.receipt.Queued; q > 0 {
		attrs = append(attrs, slog.Int("queued", q))
	}
	if r := tx.receipt.Resent; r > 0 {
		attrs = append(attrs, slog.Int("resent", r))
	}
	if err != nil {
		attrs = append(attrs, slog.Any("err", err))
	}
	s.c.srv.log.LogAttrs(s.c.ctx, slog.LevelInfo, "transaction", attrs...)
}

// toldOutcomes returns the recipients in the order of RCPT, each with what became of
// it: <bob@example.org>=250, or =queued, or the code of its error.
func (s *session) toldOutcomes(code int, outcomes []error) string {
	size := 0
	for _, to := range s.tx.named {
		size += len(to) + len(" <>=queued")
	}
	var b strings.Builder
	b.Grow(size)
	for i, to := range s.tx.named {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteByte('<')
		b.WriteString(clipTo(to, maxID))
		b.WriteString(">=")
		b.WriteString(s.outcome(s.tx.index[i], code, outcomes))
	}
	return b.String()
}

func (s *session) outcome(i, code int, outcomes []error) string {
	switch later := s.tx.receipt.InQueue; {
	case outcomes == nil:
	case outcomes[i] != nil:
		code = replyTo(atData, s.c.kind, outcomes[i]).Code
	case later != nil && later[i]:
		return "queued"
	default:
		return "250"
	}
	return strconv.Itoa(code)
}

// logRefused writes the line of a recipient that was refused.
func (s *session) logRefused(arg string, r *smtp.SMTPError) {
	cause := s.tx.rcptErr
	s.tx.rcptErr = nil
	if s.named >= maxNamed {
		return
	}
	s.named++
	to := arg
	if path, _, ok := cutPath(arg, "TO:"); ok {
		to = path
	}
	s.c.srv.log.LogAttrs(s.c.ctx, slog.LevelInfo, "recipient refused",
		slog.String("txn", s.tx.id), slog.String("listener", s.c.kind.String()), slog.String("remote", remote(s.c.raw.Remote())),
		slog.String("from", clipTo(s.tx.path, maxID)), slog.String("to", clipTo(to, maxID)),
		slog.Int("code", r.Code), slog.String("reason", r.Message), causeAttr(cause))
}

// logRefusedSender logs a MAIL command that was rejected or deferred. It counts toward maxNamed.
func (s *session) logRefusedSender(from string, r *smtp.SMTPError, cause error) {
	if s.named >= maxNamed {
		return
	}
	s.named++
	s.c.srv.log.LogAttrs(s.c.ctx, slog.LevelInfo, "sender refused",
		slog.String("session", s.c.id), slog.String("listener", s.c.kind.String()), slog.String("remote", remote(s.c.raw.Remote())),
		slog.String("from", clipTo(from, maxID)), slog.Int("code", r.Code), slog.String("reason", r.Message), causeAttr(cause))
}

// causeAttr returns the error behind a reply. For nil it returns the empty attribute, which is not logged.
func causeAttr(err error) slog.Attr {
	if err == nil {
		return slog.Attr{}
	}
	return slog.String("err", clipTo(err.Error(), 2*maxID))
}

// overSize tells the operator of a message that was too big.
func (s *Server) overSize(c *conn) {
	s.notices.Over(s.log, "[limits] message_size", s.cfg.MaxMessageBytes, "remote", remote(c.raw.Remote()))
}

// overAllowance tells the operator of a user who writes to very many elsewhere: perhaps
// somebody has their password.
func (s *session) overAllowance(most int) {
	s.c.srv.cfg.Metrics.Limited.Inc()
	s.c.srv.notices.Over(s.c.srv.log, "[limits] outbound_recipients", int64(most), "user", s.user.Address.String(), "remote", remote(s.c.raw.Remote()))
}

// logEnd writes the one line of a session.
func (s *session) logEnd() {
	c := s.c
	c.srv.cfg.Metrics.Sessions.WithLabelValues(c.kind.String()).Inc()
	attrs := []any{"session", c.id, "listener", c.kind.String(), "remote", remote(c.raw.Remote()),
		"helo", clip(s.helo), "tls", c.secure, "commands", s.lines, "transactions", s.serial,
		"refused", c.refused, "took", c.srv.cfg.Now().Sub(c.born)}
	if s.user != nil {
		attrs = append(attrs, "user", s.user.Address.String())
	}
	if c.reason != "" {
		attrs = append(attrs, "reason", clip(c.reason))
	}
	c.srv.log.Info("session", attrs...)
}
