package smtpd

import (
	"log/slog"
	"strconv"
	"strings"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/logon"
)

const (
	// maxLoggedRefusals is how many rejected addresses are logged per session, so that a dictionary
	// attack cannot fill the disk. The session's log line has the total count.
	maxLoggedRefusals = 20

	maxLogText = 128 // bytes of client-supplied text in a log line
	maxLogID   = 320 // the limit for addresses and Message-IDs, which operators search for
)

// clip truncates client-supplied text for the log.
func clip(s string) string { return clipTo(s, maxLogText) }

func clipTo(s string, limit int) string {
	if len(s) > limit {
		return strings.ToValidUTF8(s[:limit], "") + "…"
	}
	return s
}

// logMessage logs a transaction that reached the data stage. The outcomes are nil if the reply code
// applies to all recipients.
func (s *session) logMessage(code int, outcomes []error, err error) {
	tx := s.tx
	elapsed := s.c.srv.cfg.Now().Sub(tx.started)
	m := s.c.srv.cfg.Metrics
	m.Messages.WithLabelValues(s.c.kind.String(), string(rune('0'+code/100))).Inc()
	m.Seconds.WithLabelValues(s.c.kind.String()).Observe(elapsed.Seconds())
	attrs := append(make([]slog.Attr, 0, 14),
		slog.String("txn", tx.id), slog.String("listener", s.c.kind.String()), slog.String("from", clipTo(tx.path, maxLogID)),
		slog.String("to", s.formatOutcomes(code, outcomes)), slog.Int("rcpts", len(tx.rcptNames)),
		slog.String("message_id", clipTo(tx.receipt.MessageID, maxLogID)), slog.Int64("size", tx.receipt.Size),
		deliveryAttr(tx.receipt.ID), slog.Int("code", code), slog.Duration("took", elapsed), tx.rcpts.Rules.LogAttr())
	if s.user != nil {
		attrs = append(attrs, slog.String("user", s.user.Actor().Address.String()))
		attrs = append(attrs, slog.String("remote", remote(s.c.raw.Remote())), slog.String("helo", clip(s.helo))) // Received may lack them
	}
	if tx.route != nil {
		attrs = append(attrs, slog.String("route", tx.route.Name()))
	}
	if subject := tx.receipt.Subject; subject != "" {
		attrs = append(attrs, slog.String("subject", subject))
	}
	if q := tx.receipt.Queued; q > 0 {
		attrs = append(attrs, slog.Int("queued", q))
	}
	if r := tx.receipt.Resent; r > 0 {
		attrs = append(attrs, slog.Int("resent", r))
	}
	if tx.verdict != nil {
		attrs = append(attrs, slog.String("verdict", tx.describeVerdict()))
	}
	if err != nil {
		attrs = append(attrs, slog.Any("err", err))
	}
	s.c.srv.log.LogAttrs(s.c.ctx, slog.LevelInfo, "transaction", attrs...)
}

// formatOutcomes lists the recipients in RCPT order with their results: <bob@example.org>=250,
// =queued, or an error code.
func (s *session) formatOutcomes(code int, outcomes []error) string {
	size := 0
	for _, to := range s.tx.rcptNames {
		size += len(to) + len(" <>=queued")
	}
	var b strings.Builder
	b.Grow(size)
	for i, to := range s.tx.rcptNames {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteByte('<')
		b.WriteString(clipTo(to, maxLogID))
		b.WriteString(">=")
		b.WriteString(s.outcome(s.tx.rcptIndex[i], code, outcomes))
	}
	return b.String()
}

func (s *session) outcome(i, code int, outcomes []error) string {
	switch queued := s.tx.receipt.InQueue; {
	case outcomes == nil:
	case outcomes[i] != nil:
		code = replyTo(atData, s.c.kind, outcomes[i]).Code
	case queued != nil && queued[i]:
		return "queued"
	default:
		return "250"
	}
	return strconv.Itoa(code)
}

// logRefused logs a recipient that was rejected or deferred.
func (s *session) logRefused(arg string, r *smtp.SMTPError) {
	cause := s.tx.rcptErr
	s.tx.rcptErr = nil
	if s.loggedRefusals >= maxLoggedRefusals {
		return
	}
	s.loggedRefusals++
	to := arg
	if path, _, ok := cutPath(arg, "TO:"); ok {
		to = path
	}
	var user slog.Attr // without it, the admins of the recipient's domain would see a user's client
	if s.user != nil {
		user = slog.String("user", s.user.Actor().Address.String())
	}
	s.c.srv.log.LogAttrs(s.c.ctx, slog.LevelInfo, "recipient refused",
		slog.String("txn", s.tx.id), slog.String("listener", s.c.kind.String()), slog.String("remote", remote(s.c.raw.Remote())),
		slog.String("from", clipTo(s.tx.path, maxLogID)), slog.String("to", clipTo(to, maxLogID)),
		slog.Int("code", r.Code), slog.String("reason", r.Message), causeAttr(cause), user, s.tx.rcpts.Rules.LogAttr())
}

// logRefusedSender logs a MAIL command that was rejected or deferred. It counts toward
// maxLoggedRefusals.
func (s *session) logRefusedSender(from string, r *smtp.SMTPError, cause error) {
	if s.loggedRefusals >= maxLoggedRefusals {
		return
	}
	s.loggedRefusals++
	s.c.srv.log.LogAttrs(s.c.ctx, slog.LevelInfo, "sender refused",
		slog.String("session", s.c.id), slog.String("listener", s.c.kind.String()), slog.String("remote", remote(s.c.raw.Remote())),
		slog.String("from", clipTo(from, maxLogID)), slog.Int("code", r.Code), slog.String("reason", r.Message), causeAttr(cause))
}

// deliveryAttr returns the empty attribute for a message that was rejected before it got a delivery ID.
func deliveryAttr(id covey.DeliveryID) slog.Attr {
	if id == (covey.DeliveryID{}) {
		return slog.Attr{}
	}
	return slog.String("delivery", id.String())
}

// causeAttr returns the error behind a reply. For nil it returns the empty attribute, which is not logged.
func causeAttr(err error) slog.Attr {
	if err == nil {
		return slog.Attr{}
	}
	return slog.String("err", clipTo(err.Error(), 2*maxLogID))
}

// logTooBig notifies the operator that a message exceeded the size limit.
func (s *Server) logTooBig(c *conn) {
	s.notices.Exceeded(s.log, "[limits] message_size", s.cfg.MaxMessageBytes, "remote", remote(c.raw.Remote()))
}

// logRateLimit notifies the operator that a user reached the outbound rate limit, which may
// indicate a compromised account.
func (s *session) logRateLimit(over *delivery.AllowanceError) {
	s.c.srv.cfg.Metrics.Limited.Inc()
	if over.Domain != "" { // package delivery logs the limit of a plan
		return
	}
	s.c.srv.notices.Exceeded(s.c.srv.log, "[limits] outbound_recipients", int64(over.Most), "user", s.user.Actor().Address.String(), "remote", remote(s.c.raw.Remote()))
}

// logEnd logs the summary line of a session.
func (s *session) logEnd() {
	c := s.c
	c.srv.cfg.Metrics.Sessions.WithLabelValues(c.kind.String()).Inc()
	attrs := []any{"session", c.id, "listener", c.kind.String(), "remote", remote(c.raw.Remote()),
		"helo", clip(s.helo), "tls", c.secure, "commands", s.lines, "transactions", s.serial,
		"refused", c.refused, "took", c.srv.cfg.Now().Sub(c.openedAt)}
	if s.user != nil {
		attrs = append(attrs, "user", s.user.Address.String(), logon.DelegateAttr(*s.user))
	}
	if c.reason != "" {
		attrs = append(attrs, "reason", clip(c.reason))
	}
	c.srv.log.Info("session", attrs...)
}
