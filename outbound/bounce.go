package outbound

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/outbound/report"
	"github.com/covey-mail/covey/storage"
)

const (
	// scanBatch is the number of recipients that one scan of the queue reads.
	scanBatch = 1000
	// reportBatchWindow is how long a bounce is delayed while the message's other recipients get
	// their first delivery attempt, so that one report can cover all failures.
	reportBatchWindow = time.Minute
	// reportRetryDelay is how long reporting pauses after an error.
	reportRetryDelay = 10 * time.Second
)

// reportState tracks the progress of a shard's reports (delivery status notifications).
type reportState struct {
	pausedUntil   time.Time // no reports are sent before this time
	cursor        uint64    // the scan for finished messages resumes after this message
	lastDelayScan time.Time // time of the last scan for delayed mail
}

// sendReports sends the delivery status notifications that are due in a shard. A report that cannot
// be delivered does not block the others.
func (s *Service) sendReports(t *leaderTerm) error {
	now := s.cfg.Now()
	if now.Before(t.reports.pausedUntil) {
		return nil
	}
	shard, err := s.cfg.Shards.Local(t.shard)
	if err == nil {
		err = s.sendFinalReports(t, shard)
	}
	if err == nil || errors.Is(err, directory.ErrMigrating) {
		err = cmp.Or(s.sendDelayWarnings(t, shard), err)
	}
	if err != nil {
		t.reports.pausedUntil = now.Add(reportRetryDelay)
	}
	return err
}

// sendFinalReports notifies senders, if they asked for it, that their mail bounced, was delivered,
// or was relayed to a server without DSN support. One report covers all of a message's recipients
// that have a final status.
func (s *Service) sendFinalReports(t *leaderTerm, shard storage.Reader) (migrating error) {
	for t.ctx.Err() == nil {
		list, err := shard.UnreportedOutgoing(t.reports.cursor, scanBatch)
		if err != nil {
			return err
		}
		if len(list) == 0 {
			break
		}
		for i := range list {
			t.reports.cursor = list[i].Number // advance even on error, so that later messages are not blocked
			m, err := shard.Outgoing(list[i].Number)
			if errors.Is(err, covey.NotFound) {
				continue
			}
			if err == nil && !s.expectsMoreResults(&m) {
				err = s.sendFinalReport(t, &m)
			}
			if errors.Is(err, directory.ErrMigrating) { // this report waits, but the others need not
				migrating = err
			} else if err != nil {
				return err
			}
		}
	}
	t.reports.cursor = 0
	return migrating
}

// expectsMoreResults reports whether more results for a message are likely to arrive shortly.
func (s *Service) expectsMoreResults(m *storage.OutgoingMessage) bool {
	age := s.cfg.Now().Sub(m.Time)
	return age >= 0 && age < reportBatchWindow && slices.ContainsFunc(m.Recipients, func(r storage.OutgoingRecipient) bool {
		return r.State == storage.Trying || r.State == storage.Waiting && r.Tries == 0 && !r.Held
	})
}

// sendFinalReport reports on the recipients of a message that have a final status.
func (s *Service) sendFinalReport(t *leaderTerm, m *storage.OutgoingMessage) (err error) {
	for _, group := range byForward(m.Recipients) {
		part := *m
		part.Recipients = group
		err = cmp.Or(err, s.reportGroup(t, &part))
	}
	return err
}

// reportGroup is like sendFinalReport for a message with one group of recipients; see byForward.
func (s *Service) reportGroup(t *leaderTerm, m *storage.OutgoingMessage) error {
	subject := storage.Report{Selection: storage.Selection{Message: m.Number}}
	var entries []report.Recipient
	for _, r := range m.Recipients {
		switch {
		case r.State == storage.Failed:
			entries = append(entries, reportRecipient(r, report.Failed))
		case r.State != storage.Relayed:
			continue
		case s.cfg.Local(r.Domain), s.cfg.localRouteOf(m, &r) != "":
			entries = append(entries, reportRecipient(r, report.Delivered))
		default:
			entries = append(entries, reportRecipient(r, report.Relayed))
		}
		subject.Recipients = append(subject.Recipients, r.Number)
	}
	if len(entries) == 0 {
		return nil
	}
	deliver := s.deliverReport
	if m.Recipients[0].Forwarded() {
		deliver = s.reportForwards
	}
	err := deliver(t, m, entries, subject)
	// covey.Limit means that the sender is an alias that now expands to too many accounts.
	if !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) && !errors.Is(err, covey.Limit) {
		return err
	}
	s.cfg.Logger.Warn("cannot deliver a delivery report: the sender's address no longer accepts mail", "delivery", m.ID.String(), "from", m.Sender)
	_, err = s.cfg.Propose(t.ctx, t.shard, t.term, storage.ChangeOutgoing{Selection: subject.Selection, Change: storage.Remove, Time: s.cfg.Now()})
	return err
}

func reportRecipient(r storage.OutgoingRecipient, a report.Action) report.Recipient {
	entry := report.Recipient{Address: parseStoredAddress(r.Address), Original: r.Original, Action: a}
	if a != report.Delivered { // after delivery, Reply is left over from a failed attempt
		entry.Remote, entry.Reply = splitReason(r.Reply)
		entry.Status = enhancedStatus(entry.Reply)
	}
	return entry
}

func (s *Service) deliverReport(t *leaderTerm, m *storage.OutgoingMessage, entries []report.Recipient, subject storage.Report) error {
	sender, from := parseStoredAddress(m.Sender), s.cfg.Domain
	if s.cfg.Local(sender.Domain) { // so that a reply to the report reaches someone
		from = sender.Domain
	}
	msg := report.Message{
		Host: s.cfg.Hostname, Domain: from, Date: s.cfg.Now(), Sender: sender, Arrived: m.Time, HeldUntil: m.NotBefore,
		EnvelopeID: m.EnvelopeID, Full: m.Return == storage.ReturnFull, UTF8: m.UTF8, Recipients: entries,
	}
	text, err := s.composeReport(t, m, msg)
	if err != nil {
		return err
	}
	err = s.cfg.Report(t.ctx, t.shard, msg.Sender, text, subject)
	if errors.Is(err, covey.Conflict) {
		return nil // already reported
	}
	if err == nil {
		s.cfg.Logger.Info(fixedtext.Report, "delivery", m.ID.String(), "to", m.Sender, "about", len(entries), "action", entries[0].Action.String(),
			"waited", s.cfg.Now().Sub(m.Time).Truncate(time.Millisecond))
	}
	return err
}

// composeReport returns the text of a report. If the original message is lost, the report omits its
// header, because the sender must still be notified.
func (s *Service) composeReport(t *leaderTerm, m *storage.OutgoingMessage, msg report.Message) ([]byte, error) {
	stored, summary, err := s.cfg.Mail(t.ctx, t.shard, m)
	if err == nil {
		msg.Original = io.NewSectionReader(stored, 0, summary.Size)
		var text []byte
		if text, err = report.Compose(msg); err == nil {
			return text, nil
		}
	}
	if !isLost(err) {
		return nil, err
	}
	s.cfg.Logger.Error("cannot read outbound message for a delivery report", "delivery", m.ID.String(), "shard", uint32(t.shard), "err", err)
	msg.Original = strings.NewReader("")
	return report.Compose(msg)
}

// isLost reports whether an error from reading a message is permanent.
func isLost(err error) bool {
	return damage.IsBadItem(err) || errors.Is(err, covey.NotFound) || errors.Is(err, covey.Invalid)
}

// enhancedStatus returns the enhanced status code in a reply, or "" if it has none.
func enhancedStatus(reply string) string {
	words := strings.Fields(reply)
	for _, word := range words[:min(len(words), 2)] {
		if parts := strings.Split(word, "."); len(parts) == 3 && len(word) <= 9 && (parts[0] == "4" || parts[0] == "5") {
			return word
		}
	}
	return ""
}

// delayScanInterval is the time between scans for delayed mail.
const delayScanInterval = 10 * time.Minute

// sendDelayWarnings notifies senders that their delayed messages are still queued. Each message
// gets one warning, which covers the recipients in all domains. Messages are stored oldest first,
// so the scan stops at the first one that is too young.
func (s *Service) sendDelayWarnings(t *leaderTerm, shard storage.Reader) (lastErr error) {
	now := s.cfg.Now()
	if now.Sub(t.reports.lastDelayScan) < delayScanInterval {
		return nil
	}
	t.reports.lastDelayScan = now
	age := delayWarningAge
	if s.cfg.DelayWarning != nil {
		age = s.cfg.DelayWarning()
	}
	if age == 0 {
		return nil
	}
	cutoff := now.Add(-age)
	for after := uint64(0); t.ctx.Err() == nil; {
		list, err := shard.OutgoingAfter(after, scanBatch)
		if err != nil {
			return err
		}
		for i := range list {
			if list[i].Time.After(cutoff) {
				return lastErr
			}
			after = list[i].Number
			if err := s.sendDelayWarning(t, &list[i], cutoff); err != nil {
				lastErr = err
			}
		}
		if len(list) == 0 {
			break
		}
	}
	return lastErr
}

// sendDelayWarning sends a delay warning for a message that became due before the cutoff, unless
// the sender opted out or has already been warned. Time on hold is not a delay.
func (s *Service) sendDelayWarning(t *leaderTerm, m *storage.OutgoingMessage, cutoff time.Time) error {
	if m.Sender == "" || m.NotBefore.After(cutoff) {
		return nil
	}
	subject := storage.Report{Selection: storage.Selection{Message: m.Number}, Delayed: m.Time}
	var entries []report.Recipient
	for _, r := range m.Recipients {
		pending := r.State == storage.Waiting && !r.Held || r.State == storage.Trying
		if !pending || !r.Told.IsZero() || r.Notify != 0 && r.Notify&storage.NotifyDelay == 0 {
			continue
		}
		if held, released := s.cfg.holdOf(m, &r); held || released.After(cutoff) {
			continue
		}
		subject.Recipients = append(subject.Recipients, r.Number)
		entry := reportRecipient(r, report.Delayed)
		entry.RetryUntil = s.cfg.expiry(m, &r)
		if _, detail, ok := strings.Cut(entry.Status, "."); ok {
			entry.Status = "4." + detail // even if one host replied with a permanent code
		} else {
			entry.Status = "4.4.7" // delivery time expired
		}
		entries = append(entries, entry)
	}
	if len(entries) == 0 {
		return nil
	}
	if err := s.deliverReport(t, m, entries, subject); !errors.Is(err, covey.NotFound) { // unless the sender has been purged
		return err
	}
	return nil
}
