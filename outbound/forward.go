package outbound

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/submitter"
	"github.com/covey-mail/covey/outbound/report"
	"github.com/covey-mail/covey/outbound/sign"
	"github.com/covey-mail/covey/storage"
)

// A Forwarder supplies what is needed to send forwarded mail. It is implemented by
// *delivery.Service, which documents the methods.
type Forwarder interface {
	AllowForward(f storage.Forward) bool
	ForwardSender(ctx context.Context, sender covey.Address, f storage.Forward) (covey.Address, error)
	BounceAddress(ctx context.Context, sender covey.Address, f storage.Forward) (covey.Address, error)
	ReportForward(ctx context.Context, id covey.ShardID, to covey.Address, text io.Reader, subject storage.Report) error
}

const (
	// overLimitReply is the reason recorded for a forward that waits for the hourly limit.
	overLimitReply = storage.OverLimitReply

	// A forward that is over the limit waits for overLimitDelay after the first attempt, and longer
	// after later ones, so that a backlog does not keep the shard busy.
	overLimitDelay    = 5 * time.Minute
	maxOverLimitDelay = 30 * time.Minute

	// A member of an alias who has been unable to accept a message for quickMemberRetries attempts
	// is retried at memberRetryDelay.
	quickMemberRetries = 60
	memberRetryDelay   = 15 * time.Minute
)

// byForward groups recipients that can share a transaction or a report. Forwards need their own,
// because the envelope sender depends on who forwards.
func byForward(to []storage.OutgoingRecipient) (groups [][]storage.OutgoingRecipient) {
	if !slices.ContainsFunc(to, func(r storage.OutgoingRecipient) bool { return r.Forwarded() }) {
		return [][]storage.OutgoingRecipient{to}
	}
	index := make(map[string]int)
	for _, r := range to {
		i, ok := index[r.Forward.Via]
		if !ok {
			i, index[r.Forward.Via], groups = len(groups), len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return groups
}

// limitForwards defers the forwards that are over the hourly limit, and returns the other
// recipients. A forward counts once, however often it is retried, and does not expire while it waits.
func (s *sender) limitForwards(j job) (allowed []storage.OutgoingRecipient, deferred []storage.AttemptResult) {
	j.Message.Expires = time.Time{}
	for _, r := range j.Message.Recipients {
		if !r.Forwarded() || r.CountedAsForward() || s.cfg.Forwarder.AllowForward(r.Forward) {
			allowed = append(allowed, r)
		} else {
			deferred = append(deferred, s.result(j, r, storage.PutOff, overLimitReply))
		}
	}
	return allowed, deferred
}

// openForward reads a message that is forwarded, and prepends the Delivered-To field by which a loop
// is recognized.
func (s *sender) openForward(ctx context.Context, j *job, f storage.Forward, held *memory.Reservation) (*signedMessage, error) {
	from, err := s.cfg.Forwarder.ForwardSender(ctx, wireAddress(j.Message.Sender), f)
	if err != nil {
		return nil, err
	}
	stored, summary, err := s.cfg.Mail(ctx, j.Shard, &j.Message)
	if err == nil {
		err = reserve(ctx, held, summary)
	}
	if err != nil {
		return nil, err
	}
	sm, err := s.cfg.passOn(ctx, j, f, stored, summary)
	if err != nil {
		return nil, err
	}
	sm.from = wireAddress(from.String())
	sm.prepend("Delivered-To: " + f.Via + "\r\n")
	return sm, nil
}

// passOn returns a forwarded message without its envelope sender. Mail that was written in this cluster
// is encoded and signed for the domain that was chosen at submission. Other mail stays unchanged, so
// that its author's signatures stay valid, and is not signed whatever its From field says.
func (c *Config) passOn(ctx context.Context, j *job, f storage.Forward, stored io.ReaderAt, summary *message.Summary) (*signedMessage, error) {
	domain := submitter.Parse([]byte(f.Fields)).Domain
	if domain == "" {
		return &signedMessage{mail: sign.Verbatim(stored, summary), size: summary.Size}, nil
	}
	mail, err := sign.Prepare(stored, summary)
	if err != nil {
		return nil, err
	}
	key, err := c.awaitSigner(ctx, j, []covey.Address{{Domain: domain}})
	if err != nil {
		return nil, err
	}
	sm := &signedMessage{mail: mail, size: summary.Size}
	return sm, sm.sign(key, j.Message.Time)
}

// reportForwards reports failed forwards that share their Via address.
func (s *Service) reportForwards(t *leaderTerm, m *storage.OutgoingMessage, entries []report.Recipient, subject storage.Report) error {
	f, sender := m.Recipients[0].Forward, parseStoredAddress(m.Sender)
	to, err := s.cfg.Forwarder.BounceAddress(t.ctx, sender, f)
	if err != nil {
		return err
	}
	for i := range entries {
		entries[i].Original = "rfc822;" + f.Via
	}
	msg := report.Message{
		Host: s.cfg.Hostname, Domain: parseStoredAddress(f.Via).Domain, Date: s.cfg.Now(), Sender: to, Arrived: m.Time, Recipients: entries,
		Forwarded: to != sender, Full: to != sender, EnvelopeID: m.EnvelopeID,
	}
	err = s.deliverForwardReport(t, m, msg, subject)
	if errors.Is(err, covey.Conflict) {
		return nil // already reported
	}
	if err == nil {
		s.cfg.Logger.Info(fixedtext.Report, "delivery", m.ID.String(), "to", to.String(), "about", len(entries), "action", entries[0].Action.String(),
			"waited", s.cfg.Now().Sub(m.Time).Truncate(time.Millisecond))
	}
	return err
}

// deliverForwardReport delivers a report on failed forwards. Unless the sender is notified or a
// mailbox has kept the message, the report is its only copy and includes all of it.
func (s *Service) deliverForwardReport(t *leaderTerm, m *storage.OutgoingMessage, msg report.Message, subject storage.Report) error {
	if f := m.Recipients[0].Forward; (f.Sender == storage.SenderUnverified || m.Sender == "") && (f.NoCopy || f.Judge == 0) {
		var text io.Reader
		stored, summary, err := s.cfg.Mail(t.ctx, t.shard, m)
		if err == nil {
			text, err = report.Enclose(msg, stored, summary)
		}
		if err == nil {
			err = s.cfg.Forwarder.ReportForward(t.ctx, t.shard, msg.Sender, text, subject)
		}
		if !isLost(err) {
			return err
		}
	}
	text, err := s.composeReport(t, m, msg)
	if err != nil {
		return err
	}
	return s.cfg.Forwarder.ReportForward(t.ctx, t.shard, msg.Sender, bytes.NewReader(text), subject)
}
