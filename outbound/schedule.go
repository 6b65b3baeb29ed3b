package outbound

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// Lifetime is the default for how long a message stays queued before it bounces. Each message stores
// its own expiry.
const Lifetime = directory.DefaultQueueLifetime

// delayWarningAge is the default for Config.DelayWarning.
const delayWarningAge = directory.DefaultDelayWarning

// retrySchedule lists the delay after each failed attempt. The last entry repeats.
var retrySchedule = [...]time.Duration{
	5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour,
}

// A jitter varies delays by ±20%, so that messages that failed together are not retried together.
type jitter struct {
	mu   sync.Mutex // guards rand
	rand *rand.Rand
}

// newJitter returns a jitter that takes its seed from source, or has a random one if source is nil.
func newJitter(source rand.Source) *jitter {
	seed := rand.Uint64
	if source != nil {
		seed = source.Uint64
	}
	return &jitter{rand: rand.New(rand.NewPCG(seed(), seed()))}
}

func (j *jitter) vary(delay time.Duration) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	return delay*4/5 + time.Duration(j.rand.Int64N(int64(delay*2/5)))
}

// backoff returns the delay after the given number of attempts.
func (j *jitter) backoff(tries uint32) time.Duration {
	return j.vary(retrySchedule[min(max(int(tries), 1), len(retrySchedule))-1])
}

// scheduledTries returns the attempt count on which the backoff is based. It is capped at the
// number that retrySchedule allows for the message's age, so manual retries add no backoff.
func scheduledTries(m *storage.OutgoingMessage, tries uint32, now time.Time) uint32 {
	age := now.Sub(m.Time)
	if m.NotBefore.After(m.Time) {
		age = now.Sub(m.NotBefore)
	}
	n := uint32(1)
	for _, p := range retrySchedule {
		if age -= p * 4 / 5; age < -time.Minute { // allow for clock skew
			break
		}
		n++
	}
	return min(n, tries)
}

// maxBackoff returns the longest possible delay after the given number of failed attempts. There is
// no delay before the first attempt.
func maxBackoff(tries uint32) time.Duration {
	if tries == 0 {
		return 0
	}
	return retrySchedule[min(int(tries), len(retrySchedule))-1] * 6 / 5
}

// siteBackoff returns how long a site is paused after the given number of consecutive connection
// failures.
func (j *jitter) siteBackoff(failures int) time.Duration {
	const first, last = time.Minute, 30 * time.Minute
	return j.vary(min(first<<min(failures-1, 10), last))
}
