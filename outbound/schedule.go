package outbound

import (
	"math/rand/v2"
	"time"

	"github.com/covey-mail/covey/storage"
)

// Lifetime is how long it is tried to send a message, unless its sender says less.
const Lifetime = 5 * 24 * time.Hour

// tellDelay is the age at which the sender of a message is told that it is still on its
// way: users who hear nothing learn of it after weeks.
const tellDelay = 4 * time.Hour

// pauses are those after each try in vain; the last one stands for all that follow.
var pauses = [...]time.Duration{
	5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 4 * time.Hour, 6 * time.Hour,
}

// pause returns how long to wait after a number of tries, a fifth more or less, so that
// what failed together does not come back together.
func pause(tries uint32) time.Duration {
	p := pauses[min(max(int(tries), 1), len(pauses))-1]
	return p*4/5 + rand.N(p*2/5)
}

// scheduledTries returns the number of attempts that count for the backoff: no more than the
// schedule would have made at the message's age. Manual retries therefore do not lengthen it.
func scheduledTries(m *storage.OutgoingMessage, tries uint32, now time.Time) uint32 {
	age := now.Sub(m.Time)
	if m.NotBefore.After(m.Time) {
		age = now.Sub(m.NotBefore)
	}
	n := uint32(1)
	for _, p := range pauses {
		if age -= p * 4 / 5; age < -time.Minute { // clocks differ a little
			break
		}
		n++
	}
	return min(n, tries)
}

// longestAfter returns the longest pause after a number of tries in vain; there is none before
// the first.
func longestAfter(tries uint32) time.Duration {
	if tries == 0 {
		return 0
	}
	return pauses[min(int(tries), len(pauses))-1] * 6 / 5
}

// sitePause returns how long a site is left alone that could not be reached a number of
// times in a row.
func sitePause(failures int) time.Duration {
	const first, last = time.Minute, 30 * time.Minute
	p := min(first<<min(failures-1, 10), last)
	return p*4/5 + rand.N(p*2/5)
}
