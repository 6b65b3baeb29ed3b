package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
)

// An outcome is the result of sending a message, as seen by the sender.
type outcome uint8

const (
	outcomeUnsent   outcome = iota // the content was never sent
	outcomeRejected                // the server rejected or deferred it
	outcomeUnknown                 // sent, but no reply was received
	outcomeAccepted                // the server accepted it
)

// An operation is one unit of work in a run.
type operation struct {
	n       int64
	user    int
	planned time.Time // latency is measured from this time

	submitted time.Time // when the final dot of the message was sent
	ended     time.Time // set by operation.done before session.do returns, or else just afterward
	outcome   outcome
	bytes     int64 // message bytes sent or read
	short     bool  // the mailbox had fewer messages than requested
}

// done marks the operation as ended, which stops its latency measurement.
func (o *operation) done() { o.ended = time.Now() }

// drainTimeout is how long queued operations may continue after the run's duration has elapsed.
const drainTimeout = 10 * time.Second

// A load starts operations in an open or closed loop. Its run method may be called only once.
type load struct {
	conns    int
	rate     float64 // 0 means a closed loop
	duration time.Duration
	count    int64
	users    *users
	pace     func(context.Context) error // optional; closed loop only
	open     func(worker int) session
	rec      *recorder

	next    atomic.Int64 // number of the next operation
	pending atomic.Int64 // open loop: operations queued or running
	workers sync.WaitGroup
}

// run blocks until the last operation has ended.
func (l *load) run(ctx context.Context) {
	start := ctx // ends when no more operations may start
	if l.duration > 0 {
		var cancel, cancelStart context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.duration+drainTimeout)
		defer cancel()
		start, cancelStart = context.WithTimeout(ctx, l.duration)
		defer cancelStart()
	}
	if l.rate > 0 {
		l.openLoop(ctx, start)
	} else {
		for i := range l.conns {
			l.workers.Go(func() { l.closedWorker(ctx, start, i) })
		}
	}
	l.workers.Wait()
}

func (l *load) closedWorker(ctx, start context.Context, worker int) {
	s := l.open(worker)
	defer s.close()
	var pause backoff
	for start.Err() == nil {
		if l.pace != nil && l.pace(start) != nil {
			return
		}
		n := l.next.Add(1) - 1
		if l.count > 0 && n >= l.count {
			return
		}
		pause.after(start, l.do(ctx, s, n, time.Now()))
	}
}

// do runs operation n and records the result.
func (l *load) do(ctx context.Context, s session, n int64, planned time.Time) error {
	op := operation{n: n, user: l.users.forOperation(n), planned: planned}
	err := s.do(ctx, &op)
	if op.ended.IsZero() {
		op.done()
	}
	l.rec.record(&op, err)
	s.finish()
	return err
}

// A backoff delays a worker after a lost connection, so that it does not flood the results with
// failures and the machine with connections.
type backoff struct{ wait time.Duration }

func (b *backoff) after(ctx context.Context, err error) {
	if !connLost(err) {
		b.wait = 0
		return
	}
	b.wait = min(max(2*b.wait, 5*time.Millisecond), time.Second)
	ctxtime.Sleep(ctx, b.wait)
}

// An arrival is a scheduled operation in an open loop.
type arrival struct {
	n       int64
	planned time.Time
}

// openLoop starts an operation every 1/rate seconds. Workers are started on demand, so an operation
// waits only if all connections are busy.
func (l *load) openLoop(ctx, start context.Context) {
	queue := make(chan arrival, queueLimit)
	defer close(queue)
	workers := 0
	begin := time.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	for n := int64(0); l.count == 0 || n < l.count; n++ {
		planned := begin.Add(time.Duration(float64(n) / l.rate * float64(time.Second)))
		if l.duration > 0 && planned.Sub(begin) >= l.duration {
			return
		}
		if wait := time.Until(planned); wait > 0 {
			timer.Reset(wait)
			select {
			case <-start.Done():
				return
			case <-timer.C:
			}
		}
		if l.pending.Add(1) > int64(workers) {
			if workers < l.conns {
				worker := workers
				l.workers.Go(func() { l.openWorker(ctx, queue, worker) })
				workers++
			} else {
				l.rec.waited()
			}
		}
		select {
		case queue <- arrival{n, planned}:
		default:
			l.pending.Add(-1)
			l.rec.overflowed()
		}
	}
}

func (l *load) openWorker(ctx context.Context, queue <-chan arrival, worker int) {
	s := l.open(worker)
	defer s.close()
	for a := range queue {
		if ctx.Err() != nil {
			l.rec.overflowed() // the run ended before this operation started
			continue
		}
		_ = l.do(ctx, s, a.n, a.planned) // already recorded; an open loop needs no backoff
		l.pending.Add(-1)
	}
}
