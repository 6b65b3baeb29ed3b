package replica

import "sync"

// A queue is an unbounded FIFO with many producers and one consumer. Producers never block, and
// must limit what they queue.
type queue[T any] struct {
	wake chan struct{} // signaled when there may be items

	mu     sync.Mutex // guards the following
	items  []T
	closed bool
}

func newQueue[T any]() *queue[T] { return &queue[T]{wake: make(chan struct{}, 1)} }

// put appends v. If the queue is closed, it drops v and returns false.
func (q *queue[T]) put(v T) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	q.items = append(q.items, v)
	q.signal()
	return true
}

func (q *queue[T]) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// drain removes and returns all items, and reports whether the queue is open. The argument is the
// result of an earlier call, whose memory the queue reuses.
func (q *queue[T]) drain(reuse []T) ([]T, bool) {
	clear(reuse)
	q.mu.Lock()
	defer q.mu.Unlock()
	items := q.items
	q.items = reuse[:0]
	return items, !q.closed
}

// close rejects further items. Queued items can still be drained.
func (q *queue[T]) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.signal()
}

// depth returns the number of queued items.
func (q *queue[T]) depth() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}
