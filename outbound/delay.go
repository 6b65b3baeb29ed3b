package outbound

import (
	"strings"
	"time"

	"github.com/covey-mail/covey/outbound/report"
	"github.com/covey-mail/covey/storage"
)

// delayScanInterval is the time between scans for delayed mail.
const delayScanInterval = 10 * time.Minute

// sendDelayWarnings notifies senders that their delayed messages are still queued. Each message
// gets one warning, which covers the recipients in all domains. Messages are stored oldest first,
// so the scan stops at the first one younger than delayWarningAge.
func (s *Service) sendDelayWarnings(t *leaderTerm, shard storage.Reader) (lastErr error) {
	now := s.cfg.Now()
	if now.Sub(t.reports.lastDelayScan) < delayScanInterval {
		return nil
	}
	t.reports.lastDelayScan = now
	cutoff := now.Add(-delayWarningAge)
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

// sendDelayWarning warns the sender of a message that was ready to send before cutoff, if the
// sender wants a warning and has not had one.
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
		subject.Recipients = append(subject.Recipients, r.Number)
		entry := reportRecipient(r, report.Delayed)
		entry.RetryUntil = m.Expires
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
	return s.deliverReport(t, m, entries, subject)
}
