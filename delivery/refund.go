package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Refund stops counting the external recipients of a queued message against its sender's hourly limit. Call it once, after the
// message was withdrawn before any delivery attempt. It never refunds more than this node counted when the message was submitted.
func (s *Service) Refund(ctx context.Context, m *storage.OutgoingMessage) {
	if s.limiter.limit == 0 {
		return
	}
	external := 0
	for _, r := range m.Recipients {
		if to, err := covey.ParseSender(r.Address); err == nil {
			if _, err := s.cfg.Directory.Resolve(ctx, to); errors.Is(err, covey.Denied) {
				external++
			}
		}
	}
	a := s.limiter
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, count := range a.usageLocked(m.Account, s.cfg.Now()).around(m.Time) {
		n := min(external, max(*count, 0))
		*count, external = *count-n, external-n
	}
}

// CheckResubmit returns the error that a queued message would get if it were withdrawn, refunded
// and submitted again now. The address is the recipient that causes the error, if any.
func (s *Service) CheckResubmit(ctx context.Context, m *storage.OutgoingMessage) (covey.Address, error) {
	external := 0
	for _, r := range m.Recipients {
		to, err := covey.ParseSender(r.Address)
		if err != nil {
			continue // left for the actual submission to check
		}
		if _, err = s.Recipient(ctx, to); errors.Is(err, covey.Denied) && s.cfg.Outgoing != nil && s.cfg.Outgoing.Supported() {
			external++
		} else if err != nil {
			return to, err
		}
	}
	if external == 0 {
		return covey.Address{}, nil
	}
	a := s.limiter
	a.mu.Lock()
	defer a.mu.Unlock()
	used := a.usageLocked(m.Account, s.cfg.Now())
	for _, count := range used.around(m.Time) {
		external -= min(external, max(*count, 0))
	}
	return covey.Address{}, a.checkLocked(used, external)
}

// around returns the unexpired counters that may include a message committed at the given time.
// Counting precedes the commit, so it may have happened in the previous period.
func (s *usage) around(at time.Time) (counts []*int) {
	seconds := int64(periodLength / time.Second)
	for period := at.Unix() / seconds; period >= (at.Unix()-1)/seconds; period-- {
		if period <= s.at && period >= s.at-periods {
			counts = append(counts, &s.count[period%int64(len(s.count))])
		}
	}
	return counts
}
