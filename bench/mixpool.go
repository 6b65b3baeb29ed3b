package bench

import (
	"errors"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"
)

// boxes are the mailboxes of a mix. A POP3 mailbox has one session at a time: what
// the generator has open itself it does not open again. Safe for concurrent use.
type boxes struct {
	again time.Duration // until one of the retry pool may be looked into again

	mu    sync.Mutex // guards the following fields
	busy  []bool
	often []int     // the random pool: users
	retry []checked // the retry pool without those that are open, the longest unchecked first
}

// Why a session could not begin: take had no mailbox for it, or too many are under way.
var (
	errAllOpen     = refused("start", "all mailboxes are open")
	errAllUnderWay = refused("start", "all --sessions are under way")
)

// unbegun reports whether a session failed since this program did not begin it, or could not: it
// has no more ports or files.
func unbegun(err error) bool {
	for _, own := range []error{errAllOpen, errAllUnderWay, syscall.EADDRNOTAVAIL, syscall.EMFILE, syscall.ENFILE} {
		if errors.Is(err, own) {
			return true
		}
	}
	return false
}

type checked struct {
	user int
	last time.Time
}

// newBoxes divides the users into the two pools.
func newBoxes(users int, p *profile, again time.Duration, r *rand.Rand) *boxes {
	order := r.Perm(users)
	n := int(float64(users) * p.retry)
	b := &boxes{again: again, busy: make([]bool, users), often: order[n:]}
	for _, user := range order[:n] {
		b.retry = append(b.retry, checked{user: user})
	}
	return b
}

// take opens a mailbox for a check; false if too many are open. back gives it back.
func (b *boxes) take(s stream, r *rand.Rand) (user int, back func(), ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// Where none may be looked into again yet, an arrival goes to any other: it has to
	// happen when it is due.
	if s == nextCheck {
		if user, ok := b.dueLocked(); ok {
			b.busy[user] = true
			return user, func() { b.put(user) }, true
		}
	}
	const tries = 100
	for range tries {
		if user := b.often[r.IntN(len(b.often))]; !b.busy[user] {
			b.busy[user] = true
			return user, func() { b.free(user) }, true
		}
	}
	return 0, nil, false
}

// dueLocked takes out of the retry pool whom it is the longest ago that somebody looked for,
// false if that is too short for all. What is reserved stays: it may be for minutes, and the
// others do not wait for it.
func (b *boxes) dueLocked() (user int, ok bool) {
	for i, c := range b.retry {
		if time.Since(c.last) < b.again {
			break
		}
		if !b.busy[c.user] {
			copy(b.retry[1:], b.retry[:i])
			b.retry = b.retry[1:]
			return c.user, true
		}
	}
	return 0, false
}

// put gives back one of the retry pool.
func (b *boxes) put(user int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.busy[user] = false
	b.retry = append(b.retry, checked{user, time.Now()})
}

// reserve keeps checks away from a mailbox until free; false if it is open.
func (b *boxes) reserve(user int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.busy[user] {
		return false
	}
	b.busy[user] = true
	return true
}

func (b *boxes) free(user int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.busy[user] = false
}
