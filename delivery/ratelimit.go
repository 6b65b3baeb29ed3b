package delivery

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

// A rateLimiter limits how many external recipients each account can send to per hour. Without it,
// one stolen password could ruin the server's reputation for all users. Each node counts its own
// submissions in memory, so a restart resets the counts.
type rateLimiter struct {
	limit int // 0 means unlimited

	mu    sync.Mutex // guards the fields below
	used  map[covey.AccountID]*usage
	swept int64 // the period in which idle accounts were last removed
}

// Usage is counted in a sliding window of this many complete periods, plus the current one.
const (
	periods      = 12
	periodLength = time.Hour / periods
)

// usage is a ring buffer of one account's recipient counts per period.
type usage struct {
	count [periods + 1]int
	at    int64 // the latest period in count
}

// advance moves the window to period, clearing the counts that have expired.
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
type AllowanceError struct{ Most int } // Most is the hourly limit

// Error implements error.
func (e *AllowanceError) Error() string {
	return fmt.Sprintf("more than %d external recipients per hour", e.Most)
}

// check returns an AllowanceError unless the account may send to n more recipients.
func (a *rateLimiter) check(id covey.AccountID, n int, now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.checkLocked(a.usageLocked(id, now), n)
}

// take is like check, but also counts the recipients if they are allowed.
func (a *rateLimiter) take(id covey.AccountID, n int, now time.Time) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.usageLocked(id, now)
	err := a.checkLocked(s, n)
	if err == nil {
		s.add(n)
	}
	return err
}

// refund reverses take for a message that was not sent.
func (a *rateLimiter) refund(id covey.AccountID, n int, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.usageLocked(id, now).add(-n)
}

func (a *rateLimiter) checkLocked(s *usage, n int) error {
	if a.limit > 0 && s.total()+n > a.limit {
		return covey.Errorf(covey.Limit, "%w", &AllowanceError{a.limit})
	}
	return nil
}

// usageLocked returns an account's usage in the last hour.
func (a *rateLimiter) usageLocked(id covey.AccountID, now time.Time) *usage {
	period := now.Unix() / int64(periodLength/time.Second)
	if a.swept != period {
		a.swept = period
		maps.DeleteFunc(a.used, func(_ covey.AccountID, s *usage) bool { s.advance(period); return s.total() == 0 })
	}
	s := a.used[id]
	if s == nil {
		s = &usage{at: period}
		a.used[id] = s
	}
	s.advance(period)
	return s
}
