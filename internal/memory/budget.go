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

	mu       sync.Mutex // guards the fields below, and Reservation.bytes
	used     int64
	started  list.List // of *waiter: work that has begun, served first
	fresh    list.List // of *waiter: new work
	deferred uint64
}

type waiter struct {
	holder  *Reservation
	bytes   int64
	granted chan struct{}
}

// New returns a budget of limit bytes, for which a reservation waits at most wait.
func New(limit int64, wait time.Duration) *Budget {
	return &Budget{limit: limit, wait: wait}
}

// A Reservation is a part of a Budget. One goroutine at a time may grow it; any may release it.
// The methods of a nil Reservation do nothing and succeed.
type Reservation struct {
	budget *Budget
	bytes  int64
}

// Empty returns a reservation of no bytes, to be grown later.
func (b *Budget) Empty() *Reservation {
	if b == nil {
		return nil
	}
	return &Reservation{budget: b}
}

// Reserve takes n bytes from the budget. A request for more than the whole budget is granted the
// whole budget, so that it runs alone. The error is ErrExhausted or ctx.Err().
func (b *Budget) Reserve(ctx context.Context, n int64) (*Reservation, error) {
	r := b.Empty()
	if err := r.Grow(ctx, n); err != nil {
		return nil, err
	}
	return r, nil
}

// ReserveAhead is like Reserve for the next step of work that has already begun. It is served
// before new work and has its own timeout, wait, because giving up wastes the work already done.
func (b *Budget) ReserveAhead(ctx context.Context, n int64, wait time.Duration) (*Reservation, error) {
	if b == nil {
		return nil, nil
	}
	r := b.Empty()
	b.mu.Lock()
	if err := r.growAndUnlock(ctx, n, &b.started, wait); err != nil {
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
	r.budget.mu.Lock()
	return r.growAndUnlock(ctx, n, r.queueLocked(), r.budget.wait)
}

// queueLocked returns the queue in which the reservation would wait.
func (r *Reservation) queueLocked() *list.List {
	if r.bytes > 0 {
		return &r.budget.started
	}
	return &r.budget.fresh
}

// takeLocked adds n bytes if that keeps the budget's use within limit and overtakes no waiter
// in or ahead of queue.
func (r *Reservation) takeLocked(n, limit int64, queue *list.List) bool {
	b := r.budget
	if n > 0 && (b.used+n > limit || b.started.Len() > 0 || queue.Len() > 0) {
		return false
	}
	b.used += max(n, 0)
	r.bytes += max(n, 0)
	return true
}

func (r *Reservation) growAndUnlock(ctx context.Context, n int64, queue *list.List, wait time.Duration) error {
	b := r.budget
	n = min(n, b.limit-r.bytes)
	if r.takeLocked(n, b.limit, queue) {
		b.mu.Unlock()
		return nil
	}
	w := &waiter{holder: r, bytes: n, granted: make(chan struct{})}
	elem := queue.PushBack(w)
	b.mu.Unlock()

	timeout := time.NewTimer(wait)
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
	case <-w.granted: // granted just before the lock was acquired
		return nil
	default:
	}
	queue.Remove(elem)
	b.deferred++
	b.grantLocked() // smaller requests may have been waiting behind this one
	return err
}

func (b *Budget) grantLocked() {
	for _, queue := range [...]*list.List{&b.started, &b.fresh} {
		for first := queue.Front(); first != nil; first = queue.Front() {
			w := first.Value.(*waiter)
			if b.used+w.bytes > b.limit {
				return
			}
			b.used += w.bytes
			w.holder.bytes += w.bytes
			queue.Remove(first)
			close(w.granted)
		}
	}
}

// TryGrowTo grows the reservation to at least n bytes if that is possible without waiting, and
// reports whether it succeeded.
func (r *Reservation) TryGrowTo(n int64) bool {
	if r == nil {
		return true
	}
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	return r.takeLocked(min(n, b.limit)-r.bytes, b.limit, r.queueLocked())
}

// GrowTo makes the reservation at least n bytes, for a caller that is not using it right now. If
// it has to wait, it first gives back what it holds, so that waiters never block each other.
func (r *Reservation) GrowTo(ctx context.Context, n int64) error {
	if r.TryGrowTo(n) {
		return nil
	}
	r.Release()
	return r.Grow(ctx, n)
}

// GrowIfAmple adds n bytes if half of the budget stays free, and reports whether it did. It is
// for memory that only makes work faster, and must not keep other work from starting.
func (r *Reservation) GrowIfAmple(n int64) bool {
	if r == nil {
		return true
	}
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	return r.takeLocked(n, b.limit/2, &b.fresh)
}

// ShrinkTo gives back all but n bytes of the reservation.
func (r *Reservation) ShrinkTo(n int64) {
	if r == nil {
		return
	}
	b := r.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if n = max(n, 0); n < r.bytes {
		b.used -= r.bytes - n
		r.bytes = n
		b.grantLocked()
	}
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
	return Stats{Limit: b.limit, Used: b.used, Waiting: b.started.Len() + b.fresh.Len(), Deferred: b.deferred}
}
