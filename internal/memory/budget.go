// Package memory divides a node's memory among the work that is in flight.
//
// Work reserves an estimate of what it will allocate before it reads its input, and releases
// it when it is done. When the budget is spent, new work waits in arrival order for a short
// time and then fails with ErrExhausted, which each protocol reports as a temporary error.
// The package only counts: it neither allocates nor measures memory.
package memory

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/covey-mail/covey"
)

// ErrExhausted is returned when a reservation was not granted in time. Its kind is Unavailable.
var ErrExhausted error = &covey.Error{Kind: covey.Unavailable, Err: errors.New("memory budget exhausted")}

// A Budget is a number of bytes that concurrent work shares. A nil Budget is unlimited.
type Budget struct {
	limit int64
	wait  time.Duration

	mu       sync.Mutex // guards the fields below
	used     int64
	waiters  list.List // of *waiter, in arrival order
	deferred uint64
}

type waiter struct {
	bytes   int64
	granted chan struct{}
}

// New returns a budget of limit bytes, for which a reservation waits at most wait.
func New(limit int64, wait time.Duration) *Budget {
	return &Budget{limit: limit, wait: wait}
}

// A Reservation is a part of a Budget. It is for one goroutine at a time. The methods of a nil
// Reservation do nothing and succeed.
type Reservation struct {
	budget *Budget
	bytes  int64
}

// Reserve takes n bytes from the budget. A request for more than the whole budget is granted the
// whole budget, so that it runs alone. The error is ErrExhausted, or that of ctx.
func (b *Budget) Reserve(ctx context.Context, n int64) (*Reservation, error) {
	if b == nil {
		return nil, nil
	}
	r := &Reservation{budget: b}
	if err := r.Grow(ctx, n); err != nil {
		return nil, err
	}
	return r, nil
}

// Grow adds n bytes to the reservation, waiting as Reserve does but ahead of new work. After an
// error the reservation is unchanged. Holders that all wait to grow block each other until the
// wait ends, so reserve the whole amount at once where it is known.
func (r *Reservation) Grow(ctx context.Context, n int64) error {
	if r == nil {
		return nil
	}
	b := r.budget
	n = min(n, b.limit-r.bytes)
	if n <= 0 {
		return nil
	}
	b.mu.Lock()
	if b.used+n <= b.limit && (r.bytes > 0 || b.waiters.Len() == 0) {
		b.used += n
		b.mu.Unlock()
		r.bytes += n
		return nil
	}
	w := &waiter{bytes: n, granted: make(chan struct{})}
	var place *list.Element
	if r.bytes > 0 {
		place = b.waiters.PushFront(w)
	} else {
		place = b.waiters.PushBack(w)
	}
	b.mu.Unlock()
	if err := b.await(ctx, w, place); err != nil {
		return err
	}
	r.bytes += n
	return nil
}

func (b *Budget) await(ctx context.Context, w *waiter, place *list.Element) error {
	timeout := time.NewTimer(b.wait)
	defer timeout.Stop()
	err := ErrExhausted
	select {
	case <-w.granted:
		return nil
	case <-timeout.C:
	case <-ctx.Done():
		err = ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.granted: // while the lock was awaited
		return nil
	default:
	}
	b.waiters.Remove(place)
	b.deferred++
	b.grantLocked() // smaller requests may have been waiting behind this one
	return err
}

func (b *Budget) grantLocked() {
	for first := b.waiters.Front(); first != nil; first = b.waiters.Front() {
		w := first.Value.(*waiter)
		if b.used+w.bytes > b.limit {
			return
		}
		b.used += w.bytes
		b.waiters.Remove(first)
		close(w.granted)
	}
}

// ShrinkTo gives back all but n bytes of the reservation.
func (r *Reservation) ShrinkTo(n int64) {
	if r == nil || n >= r.bytes {
		return
	}
	n = max(n, 0)
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= r.bytes - n
	r.bytes = n
	b.grantLocked()
}

// Release gives back the whole reservation. It may be called more than once.
func (r *Reservation) Release() { r.ShrinkTo(0) }

// Stats describes a budget at one moment.
type Stats struct {
	Limit, Used int64  // bytes
	Waiting     int    // reservations
	Deferred    uint64 // reservations that were never granted, since New
}

// Stats returns the state of the budget; the zero Stats for a nil Budget.
func (b *Budget) Stats() Stats {
	if b == nil {
		return Stats{}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return Stats{Limit: b.limit, Used: b.used, Waiting: b.waiters.Len(), Deferred: b.deferred}
}
