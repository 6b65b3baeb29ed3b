package delivery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// A rateLimiter limits how many external recipients each account can send to per hour. Without it,
// one stolen password could ruin the server's reputation for all users. Each node counts its own
// submissions in memory, so a restart resets the counts.
type rateLimiter struct {
	limit    int                // 0 means unlimited
	accounts accountRateLimiter // optional
	hourlyCounts[covey.AccountID]
}

// hourlyCounts holds the usage of each key that has sent in the last hour. The zero value is ready to use.
type hourlyCounts[K comparable] struct {
	mu    sync.Mutex // guards the fields below
	used  map[K]*usage
	swept int64 // the period in which idle keys were last removed
}

// Usage is counted in a sliding window of this many complete periods, plus the current one.
const (
	periods      = 12
	periodLength = time.Hour / periods
)

// usage is a ring buffer of one key's recipient counts per period.
type usage struct {
	count  [periods + 1]int
	at     int64 // the latest period in count
	logged int64 // the period in which a planLimiter last logged its limit
}

// advance moves the window to the given period, clearing the counts that have expired.
func (s *usage) advance(period int64) {
	if s.at < period-periods {
		s.at = period - periods - 1 // clear all counts
	}
	for s.at < period {
		s.at++
		s.count[s.at%int64(len(s.count))] = 0
	}
}

func (s *usage) add(n int) { s.count[s.at%int64(len(s.count))] += n }

func (s *usage) total() (n int) {
	for _, c := range s.count {
		n += c
	}
	return n
}

// An AllowanceError reports that a user has exceeded the hourly limit on external recipients. Its
// Kind is covey.Limit.
type AllowanceError struct {
	Most   int    // the hourly limit
	Domain string // set if the limit is in this domain's plan, and so covers recipients in all other domains
}

// Error implements error.
func (e *AllowanceError) Error() string {
	if e.Domain != "" {
		return fmt.Sprintf("domain %s has reached its limit of %d recipients in other domains per hour", e.Domain, e.Most)
	}
	return fmt.Sprintf("more than %d external recipients per hour", e.Most)
}

// HourlyUsage returns the number of recipients that count toward an account's OutgoingConfig.HourlyRecipients.
func HourlyUsage(s *Service, id covey.AccountID) int {
	s.limiter.mu.Lock()
	defer s.limiter.mu.Unlock()
	return s.limiter.usageLocked(id, s.cfg.Now()).total()
}

// check returns an AllowanceError unless the account may send to n more recipients.
func (a *rateLimiter) check(id covey.AccountID, n int, now time.Time) error {
	limit := a.limitOf(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.usageLocked(id, now).check(n, limit)
}

// take is like check, but also counts the recipients if they are allowed.
func (a *rateLimiter) take(id covey.AccountID, n int, now time.Time) error {
	limit := a.limitOf(id)
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.usageLocked(id, now)
	err := s.check(n, limit)
	if err == nil {
		s.add(n)
	}
	return err
}

// refund undoes rateLimiter.take for a message that was not sent.
func (a *rateLimiter) refund(id covey.AccountID, n int, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.usageLocked(id, now).add(-n)
}

func (s *usage) check(n, limit int) error {
	if limit > 0 && s.total()+n > limit {
		return covey.Errorf(covey.Limit, "%w", &AllowanceError{Most: limit})
	}
	return nil
}

// remove subtracts n recipients, but no more than were counted at the given time.
func (s *usage) remove(n int, counted time.Time) {
	for _, count := range s.around(counted) {
		removed := min(n, max(*count, 0))
		*count -= removed
		n -= removed
	}
}

// usageLocked returns a key's usage in the last hour.
func (a *hourlyCounts[K]) usageLocked(key K, now time.Time) *usage {
	if a.used == nil {
		a.used = make(map[K]*usage)
	}
	period := now.Unix() / int64(periodLength/time.Second)
	if a.swept != period {
		a.swept = period
		maps.DeleteFunc(a.used, func(_ K, s *usage) bool { s.advance(period); return s.total() == 0 })
	}
	s := a.used[key]
	if s == nil {
		s = &usage{at: period}
		a.used[key] = s
	}
	s.advance(period)
	return s
}

// Refund stops counting the external recipients of a queued message against its sender's limits. Call it once, after the
// message was withdrawn before any delivery attempt. It never refunds more than this node counted when the message was submitted.
func (s *Service) Refund(ctx context.Context, m *storage.OutgoingMessage) {
	s.plans.refund(m.Time, s.plans.queuedCharges(ctx, m)...)
	external, members := 0, 0
	for _, r := range m.Recipients {
		if to, err := covey.ParseSender(r.Address); err == nil {
			if local, err := s.expand(ctx, to); errors.Is(err, covey.Denied) || s.cfg.Forward.isPending(to.Domain) && r.Forward.Resolution == nil {
				external++
			} else if err == nil {
				members += listMembers(local) + userForwards(local)
			}
		}
	}
	if out := s.cfg.Outgoing; external+members > 0 && out != nil && out.Limiter != nil {
		out.Limiter.Refund(ctx, m.Account, external+members, m.Time, m.NotBefore)
	}
	a := s.limiter
	a.mu.Lock()
	defer a.mu.Unlock()
	a.usageLocked(m.Account, s.cfg.Now()).remove(external, m.Time)
}

// CheckResubmit returns the error that a queued message would get if it were canceled (see Refund)
// and submitted again now. The address is the recipient that causes the error, if any.
func (s *Service) CheckResubmit(ctx context.Context, m *storage.OutgoingMessage) (covey.Address, error) {
	external := 0
	for _, r := range m.Recipients {
		to, err := covey.ParseSender(r.Address)
		if err != nil {
			continue // left for the actual submission to check
		}
		if _, err = s.RecipientFor(ctx, to, &directory.Account{ID: m.Account}, nil); errors.Is(err, covey.Denied) && s.cfg.Outgoing != nil && s.cfg.Outgoing.Supported() {
			external++
		} else if err != nil {
			return to, err
		}
	}
	if err := s.plans.checkResubmit(ctx, m); err != nil || external == 0 {
		return covey.Address{}, err
	}
	a := s.limiter
	limit := a.limitOf(m.Account)
	a.mu.Lock()
	defer a.mu.Unlock()
	used := a.usageLocked(m.Account, s.cfg.Now())
	for _, count := range used.around(m.Time) {
		external -= min(external, max(*count, 0))
	}
	return covey.Address{}, used.check(external, limit)
}

// around returns the unexpired counters that may include a message committed at the given time. A
// message is counted just before it is committed, so it may be in the previous period's counter.
func (s *usage) around(at time.Time) (counts []*int) {
	seconds := int64(periodLength / time.Second)
	for period := at.Unix() / seconds; period >= (at.Unix()-1)/seconds; period-- {
		if period <= s.at && period >= s.at-periods {
			counts = append(counts, &s.count[period%int64(len(s.count))])
		}
	}
	return counts
}
