package webmail

import (
	"context"
	"sync"
	"time"
)

// A keyedLimiter is a set of semaphores, one for each key in use.
type keyedLimiter[K comparable] struct {
	limit   int
	timeout time.Duration // how long acquire waits
	mu      sync.Mutex    // guards entries
	entries map[K]*limiterEntry
}

func newKeyedLimiter[K comparable](limit int, wait time.Duration) *keyedLimiter[K] {
	return &keyedLimiter[K]{limit: limit, timeout: wait, entries: make(map[K]*limiterEntry)}
}

type limiterEntry struct {
	slots chan struct{} // holds one element per running request
	refs  int           // running and waiting requests; guarded by keyedLimiter.mu
}

// acquire waits for a slot and returns the function that releases it. It returns false on timeout
// or if ctx is done.
func (l *keyedLimiter[K]) acquire(ctx context.Context, id K) (release func(), ok bool) {
	l.mu.Lock()
	entry := l.entries[id]
	if entry == nil {
		entry = &limiterEntry{slots: make(chan struct{}, l.limit)}
		l.entries[id] = entry
	}
	entry.refs++
	l.mu.Unlock()
	unref := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if entry.refs--; entry.refs == 0 {
			delete(l.entries, id)
		}
	}
	timer := time.NewTimer(l.timeout)
	defer timer.Stop()
	select {
	case entry.slots <- struct{}{}:
		return func() { <-entry.slots; unref() }, true
	case <-timer.C:
	case <-ctx.Done():
	}
	unref()
	return nil, false
}
