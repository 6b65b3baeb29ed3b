package outbound

import (
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/replies"
	"github.com/covey-mail/covey/storage"
)

const (
	// maxReply bounds what is kept of another server's words, in octets.
	maxReply = 500
	// leastTries come before mail is given up for its age: the clock may be wrong, or no
	// node was there to send it.
	leastTries = 3
	// slowTime is how long a site is left alone that has had too much.
	slowTime = 15 * time.Minute
)

// judge says what a server's reply, or its silence, means for a recipient, and logs it.
func (s *sender) judge(j job, to storage.OutgoingRecipient, got client.Result) storage.AttemptResult {
	if got.Err == nil {
		return s.result(j, to, storage.Accepted, quote(got.Reply))
	}
	text := reason(got.Err)
	switch {
	case errors.Is(got.Err, covey.Unknown):
		s.cfg.Metrics.Uncertain.Inc()
	case errors.Is(got.Err, errUnheard), got.Reply.Code == 0 && s.sending.Err() != nil:
		return s.result(j, to, storage.NotBegun, text) // it certainly has nothing
	case s.final(got):
		return s.result(j, to, storage.Refused, text)
	}
	return s.result(j, to, storage.PutOff, text)
}

// said stands between the name of a server and its words, where these are kept.
const said = " said: "

func quote(r client.Reply) string { return r.Host + said + r.String() }

// unquote takes apart what quote and reason return. Without a host the words are ours.
func unquote(text string) (host, words string) {
	host, words, ok := strings.Cut(text, said)
	if !ok || strings.Contains(host, " ") {
		return "", text
	}
	return host, words
}

// reason returns what is kept of an error: a server's own words, or ours after a status
// code (RFC 3463), from which the report of a failure tells the sender what it means.
func reason(err error) string {
	var by *client.Error
	var gone *mx.Error
	switch {
	case errors.As(err, &by) && by.Reply.Code != 0:
		return quote(by.Reply)
	case errors.Is(err, client.ErrNoUTF8):
		return "5.6.7 " + err.Error()
	case errors.As(err, &gone):
		return gone.Status() + " " + gone.Error()
	case by != nil && !errors.Is(err, covey.Invalid):
		return "4.4.1 " + err.Error()
	}
	return err.Error()
}

// final reports whether a refusal is for good. Before MAIL it is about hosts, not about the
// message: another may do better, or the same one later. A full mailbox, which some
// servers call final, is not (RFC 5321 section 4.5.3.1.10).
func (s *sender) final(got client.Result) bool {
	r := got.Reply
	switch {
	case errors.Is(got.Err, covey.Invalid):
		return true
	case r.Code < 500, r.Stage < client.AtMail, r.Code == 552 && r.Stage == client.AtRcpt && !tooBig(r):
		return false
	}
	is := s.cfg.Replies.Meaning(r)
	return is != replies.Later && is != replies.Encrypt && !s.unknownHere(r)
}

// unknownHere reports whether a smarthost rejects this cluster and not the message. An
// operator's as-it-says rule overrides that.
func (s *sender) unknownHere(r client.Reply) bool {
	if s.cfg.Smarthost == nil || !rejectsClient(r) {
		return false
	}
	is, listed := s.cfg.Replies.Lookup(r)
	return !listed || is != replies.AsItSays
}

// heed acts on what the reply table says about replies, apart from their effect on recipients.
// It reports whether the connection is to carry no more mail.
func (s *sender) heed(at *site, results []client.Result) (enough bool) {
	for _, got := range results {
		if got.Err == nil || got.Reply.Code == 0 {
			continue
		}
		is, _ := s.cfg.Replies.Lookup(got.Reply)
		if is == replies.Encrypt {
			s.forgetPlain(got.Reply.Host) // the next connection tries TLS
			enough = true
		}
		if s.unknownHere(got.Reply) {
			s.loudly("the smarthost takes no mail from here", got.Reply.Host, got.Reply.String())
			continue
		}
		switch is {
		case replies.SlowDown:
			s.leaveAlone(at, slowTime, failure{text: quote(got.Reply)})
			return true
		case replies.Blocked:
			s.loudly("another server takes no mail from here until somebody acts: see docs/sending.md", at.key, got.Reply.String())
		}
	}
	return enough
}

// judgeAll says the same of some recipients of a job.
func (s *sender) judgeAll(j job, to []storage.OutgoingRecipient, why failure) (results []storage.AttemptResult) {
	end := storage.PutOff
	switch {
	case why.final:
		end = storage.Refused
	case why.untried:
		end = storage.NotBegun
	}
	for _, one := range to {
		results = append(results, s.result(j, one, end, why.text))
	}
	return results
}

// words are those for the ends of attempts in logs and metrics.
func words(end storage.AttemptEnd) string {
	return [...]string{
		storage.NotBegun: "not begun", storage.Accepted: "sent", storage.PutOff: "put off", storage.Refused: "refused", storage.AcceptedNoDSN: "sent",
	}[end]
}

// result is what is written down. What is put off beyond its lifetime is given up. All
// times are by the clock of the shard's leader: ours may be wrong.
func (s *sender) result(j job, to storage.OutgoingRecipient, end storage.AttemptEnd, reply string) storage.AttemptResult {
	m := &j.Message
	r := storage.AttemptResult{
		Selection: storage.Selection{Message: m.Number, Recipients: []uint32{to.Number}}, End: end,
		Reply: strings.ToValidUTF8(reply[:min(len(reply), maxReply)], ""),
	}
	if end == storage.PutOff {
		r.Until = j.now(s.cfg.Now())
		if s.sending.Err() == nil { // else it is this node that broke off
			r.Until = r.Until.Add(s.pause(m, to, r.Until))
		}
		if to.Tries >= leastTries && !m.Expires.IsZero() && r.Until.After(m.Expires) {
			r.End = storage.Refused
		}
	}
	s.cfg.Metrics.attempts.WithLabelValues(words(r.End)).Inc()
	level := slog.LevelInfo
	if r.End == storage.NotBegun {
		r.Reply, level = "", slog.LevelDebug // the words of the last try stay
	}
	if r.End == storage.Refused && m.Sender == "" {
		level = slog.LevelWarn // there will be no bounce
	}
	args := []any{"delivery", m.ID.String(), "from", m.Sender, "to", to.Address, "try", to.Tries, "reply", reply, "outcome", words(r.End)}
	if r.End == storage.PutOff {
		args = append(args, "until", r.Until)
	}
	s.cfg.Logger.Log(s.stopping, level, "outbound", args...)
	return r
}
