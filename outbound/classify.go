package outbound

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/storage"
)

const (
	// maxReply limits the stored text of a remote server's reply, in bytes.
	maxReply = 500
	// minAttempts is the number of attempts that must be made before a message can expire. Age
	// alone is not enough: the clock may be wrong, or no node may have been available to send.
	minAttempts = 3
)

// classify turns a server's reply, or the lack of one, into a recipient's result, and logs it.
func (s *sender) classify(j job, to storage.OutgoingRecipient, got client.Result) storage.AttemptResult {
	if got.Err == nil {
		return s.result(j, to, storage.Accepted, formatReply(got.Reply))
	}
	text := reason(got.Err)
	switch {
	case errors.Is(got.Err, covey.Unknown):
		s.cfg.Metrics.Uncertain.Inc()
	case errors.Is(got.Err, errNoLeaderContact), got.Reply.Code == 0 && s.sending.Err() != nil:
		return s.result(j, to, storage.NotBegun, text) // the server certainly does not have the message
	case j.Route != "" && s.relayRejectsUs(got.Reply):
	case j.Route.isSplit() && !mayBounce(&j.Message, to):
		if s.isPermanent(got) && (isSpam(to) || got.Reply.Stage == client.AtEnd) || badSender.MatchString(text) {
			text = keptPrefix + text
		}
	case s.isPermanent(got):
		return s.result(j, to, storage.Refused, text)
	}
	return s.result(j, to, storage.PutOff, text)
}

// replySeparator separates the host name from its reply in the stored reason. Queue entries contain
// it, so it must not change.
const replySeparator = " said: "

func formatReply(r client.Reply) string { return r.Host + replySeparator + r.String() }

// splitReason splits text from formatReply or reason into the remote host and its reply. The host
// is empty if the text is an error from Covey itself.
func splitReason(text string) (host, reply string) {
	host, reply, ok := strings.Cut(text, replySeparator)
	if !ok || strings.Contains(host, " ") {
		return "", text
	}
	return host, reply
}

// reason returns the text to store for an error: either the server's reply, or an enhanced status
// code (RFC 3463) followed by our own text. A bounce uses the code to explain the failure.
func reason(err error) string {
	var smtpErr *client.Error
	var dnsErr *mx.Error
	switch {
	case errors.As(err, &smtpErr) && smtpErr.Reply.Code != 0:
		return formatReply(smtpErr.Reply)
	case errors.Is(err, client.ErrNoUTF8):
		return "5.6.7 " + err.Error()
	case errors.As(err, &dnsErr):
		return dnsErr.Status() + " " + dnsErr.Error()
	case smtpErr != nil && !errors.Is(err, covey.Invalid):
		return "4.4.1 " + err.Error()
	}
	return err.Error()
}

// isPermanent reports whether a failure is permanent. Two kinds of 5xx reply are treated as
// temporary: a rejection before MAIL, which concerns the host rather than the message, and a 552
// reply to RCPT that is not about the message's size (RFC 5321 section 4.5.3.1.10).
func (s *sender) isPermanent(got client.Result) bool {
	r := got.Reply
	switch {
	case errors.Is(got.Err, covey.Invalid):
		return true
	case r.Code < 500, r.Stage < client.AtMail, r.Code == 552 && r.Stage == client.AtRcpt && !tooBig(r):
		return false
	}
	meaning := s.cfg.Replies.Meaning(r)
	return meaning != replies.Later && meaning != replies.Encrypt && !s.smarthostRejectsUs(r)
}

// smarthostRejectsUs reports whether a smarthost rejects this cluster rather than the message. An
// "as-it-says" rule in the reply table turns this detection off for matching replies.
func (s *sender) smarthostRejectsUs(r client.Reply) bool {
	return s.cfg.Smarthost != nil && s.relayRejectsUs(r)
}

func (s *sender) relayRejectsUs(r client.Reply) bool {
	if !rejectsClient(r) {
		return false
	}
	meaning, listed := s.cfg.Replies.Lookup(r)
	return !listed || meaning != replies.AsItSays
}

// failAll returns the same failure as the result for each of the given recipients.
func (s *sender) failAll(j job, to []storage.OutgoingRecipient, cause failure) (results []storage.AttemptResult) {
	end := storage.PutOff
	j.pausedUntil = cause.until
	switch {
	case cause.requeue:
		return nil
	case cause.permanent:
		end = storage.Refused
	case cause.untried:
		end = storage.NotBegun
	}
	for _, rcpt := range to {
		results = append(results, s.result(j, rcpt, end, cause.text))
	}
	return results
}

// outcomeLabel returns the name of an attempt's outcome in logs and metrics. The mail log stores it.
func outcomeLabel(end storage.AttemptEnd) string {
	return [...]string{
		storage.NotBegun: "not begun", storage.Accepted: "sent", storage.PutOff: "put off", storage.Refused: "refused", storage.AcceptedNoDSN: "sent",
	}[end]
}

// result builds, counts and logs the result to record for a recipient. A deferral after the
// message's expiry becomes a bounce. All times use the clock of the shard's leader, because ours
// may be wrong.
func (s *sender) result(j job, to storage.OutgoingRecipient, end storage.AttemptEnd, reply string) storage.AttemptResult {
	m := &j.Message
	to.SetReply(reply)
	r := storage.AttemptResult{
		Selection: storage.Selection{Message: m.Number, Recipients: []uint32{to.Number}}, End: end,
		Reply: strings.ToValidUTF8(reply[:min(len(reply), maxReply)], ""),
	}
	if to.IsJournal() {
		return s.journalResult(j, to, r)
	}
	if end == storage.PutOff {
		var expired bool
		r.Until, expired = s.nextAttempt(&j, to)
		if expired {
			r.End = storage.Refused
		}
	}
	s.cfg.countAttempt(to, r.End)
	s.cfg.countResult(m, &to, r.End)
	level := slog.LevelInfo
	if r.End == storage.NotBegun {
		r.Reply, level = "", slog.LevelDebug // keep the previous attempt's reply
	}
	if r.End == storage.Refused && m.Sender == "" {
		level = slog.LevelWarn // there will be no bounce
	}
	args := []any{"delivery", m.ID.String(), "from", m.Sender, "to", to.Address, "try", to.Tries, "reply", reply, "outcome", outcomeLabel(r.End)}
	args = append(args, "waited", s.cfg.Now().Sub(m.Time).Truncate(time.Millisecond))
	if j.security != "" {
		args = append(args, "security", j.security)
	}
	if j.Route != "" {
		args = append(args, "route", j.Route.name())
	}
	if to.Forwarded() {
		args = append(args, "via", to.Forward.Via)
	}
	if r.End == storage.PutOff {
		args = append(args, "until", r.Until)
	}
	s.cfg.Logger.Log(s.stopping, level, fixedtext.Outbound, args...)
	return r
}

// nextAttempt returns when a deferred recipient is due again, and whether it has expired instead. The last
// attempt is made when it expires.
func (s *sender) nextAttempt(j *job, to storage.OutgoingRecipient) (due time.Time, expired bool) {
	now := j.leaderTime(s.cfg.Now())
	expires := s.cfg.expiry(&j.Message, &to).Truncate(time.Second)
	pauseEnd := j.leaderTime(j.pausedUntil).Add(time.Second)                                   // due times are rounded down
	needsAttempts := to.Tries < minAttempts-1 && !expires.IsZero() && expires.Before(pauseEnd) // or it could not expire in time
	switch {
	case !j.pausedUntil.IsZero() && !needsAttempts:
		due = pauseEnd
	case s.sending.Err() != nil: // no backoff if this node aborted the attempt
		due = now
	default:
		due = now.Add(s.retryDelay(&j.Message, to, now))
	}
	if expires.IsZero() {
		return due, false
	}
	if now.Before(expires) && expires.Before(due) {
		return expires, false
	}
	return due, !now.Before(expires) && to.Tries >= minAttempts
}

// The functions below recognize kinds of rejections by their text. Status codes are not enough:
// Exim and qmail send none, and Postfix uses 5.7.1 for almost everything.

// replyText returns a reply's text in lower case, without the addresses and links that it quotes.
func replyText(r client.Reply) string { return strings.ToLower(replies.Text(r)) }

func containsAny(text string, phrases ...string) bool {
	return slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(text, p) })
}

// rejectsClient reports whether a server refuses to relay for us or requires authentication.
func rejectsClient(r client.Reply) bool {
	text, policy := replyText(r), strings.HasPrefix(r.Enhanced, "5.7.")
	switch {
	case r.Code == 530, r.Code == 535, r.Code == 538, slices.Contains([]string{"5.7.8", "5.7.57", "5.7.64"}, r.Enhanced):
		return true
	case r.Code < 500, concernsRecipient(r):
		return false // as in "User unknown in relay recipient table"
	case r.Stage == client.AtEnd: // other rejections at this stage are about the content
		return policy && strings.Contains(text, "relay")
	}
	return policy && strings.Contains(text, "recipient address rejected: access denied") || containsAny(text,
		"relay", "rcpthosts", "client host", "authentication required", "authentication is required", "not authenticated", "authenticate first", "must authenticate",
		"auth is required", "auth required", "turn on smtp auth")
}

// concernsRecipient reports whether a reply is about an address or a mailbox (RFC 3463 sections 3.2 and 3.3).
func concernsRecipient(r client.Reply) bool {
	_, subject, _ := strings.Cut(r.Enhanced, ".")
	return strings.HasPrefix(subject, "1.") || strings.HasPrefix(subject, "2.") || containsAny(replyText(r), "user unknown", "unknown user", "no such user")
}

// tooBig reports whether a reply rejects the message because of its size.
func tooBig(r client.Reply) bool {
	if r.Enhanced != "" && r.Enhanced != "5.0.0" {
		return r.Enhanced == "5.3.4" || r.Enhanced == "5.2.3"
	}
	text := replyText(r)
	return containsAny(text, "message size", "too large", "too big", "size limit") && !containsAny(text, "mailbox", "quota")
}

// rejectsNullSender reports whether a reply rejects the null sender <>. Many servers do not reject
// a sender at MAIL, but wait until RCPT or the end of the data.
func rejectsNullSender(r client.Reply) bool {
	return r.Code >= 500 && (r.Stage == client.AtMail || r.Enhanced == "5.1.7" || r.Enhanced == "5.1.8" ||
		containsAny(replyText(r), "<>", "sender", "mail from", "return path", "return-path", "reverse-path", "bounce"))
}
