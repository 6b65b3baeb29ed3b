package delivery

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage"
)

// Bounds of the exponential backoff between attempts at one delivery.
const (
	minBackoff = 5 * time.Second
	maxBackoff = time.Minute
)

// QueueConfig holds the dependencies of a Queue. All fields except Metrics and Logger are required.
type QueueConfig struct {
	Delivery *Service

	// Propose proposes a command to a shard as its leader in the given term. If this node is no
	// longer that leader, it returns Unavailable and the command has no effect.
	Propose func(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) error

	// Removed reports whether an account existed and has been removed. Its queued mail is
	// dropped, unless the account can still be undeleted.
	Removed func(covey.AccountID) (bool, error)

	Metrics *QueueMetrics
	Logger  *slog.Logger
}

// A Queue processes the cross-shard delivery queues of the shards that this node leads. It retries
// each delivery until the shards of the remaining recipients accept it, and then removes those
// recipients from the queue. Work is tied to a leadership term, so work started in an earlier term
// cannot change the queue.
//
// Entries never expire. A Queue is safe for concurrent use.
type Queue struct {
	cfg    QueueConfig
	failed func(error) // set by Run, for the passes that it starts
	kick   chan struct{}

	mu     sync.Mutex // guards led and some fields of each leadership; not held during calls to a shard
	led    map[covey.ShardID]*leadership
	passes sync.WaitGroup
}

// A leadership is a term during which this node leads a shard.
type leadership struct {
	shard  covey.ShardID
	term   uint64
	ctx    context.Context
	cancel context.CancelFunc

	// Guarded by Queue.mu.
	busy     bool // a pass is running
	retryAll bool // the next pass ignores backoff
	failures map[covey.DeliveryID]attempts
}

// attempts records the failed attempts at one delivery during one leadership.
type attempts struct {
	count int
	next  time.Time // earliest time for the next attempt
	err   error     // from the last attempt
}

// NewQueue returns a Queue that leads no shards yet. It does no I/O.
func NewQueue(cfg QueueConfig) *Queue {
	cfg.Metrics = cmp.Or(cfg.Metrics, NewQueueMetrics())
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.Logger = cfg.Logger.With("component", "queue")
	return &Queue{failed: func(error) {}, cfg: cfg, kick: make(chan struct{}, 1), led: make(map[covey.ShardID]*leadership)}
}

// Lead records that this node leads a shard in the given term, or does not lead it if term is 0. It
// does not block.
func (q *Queue) Lead(id covey.ShardID, term uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	old := q.led[id]
	if old != nil && old.term == term {
		return
	}
	if old != nil {
		old.cancel()
		delete(q.led, id)
	}
	if term > 0 {
		t := &leadership{shard: id, term: term, failures: make(map[covey.DeliveryID]attempts)}
		t.ctx, t.cancel = context.WithCancel(context.Background())
		q.led[id] = t
	}
}

// Kick makes the queue retry all deliveries soon. Call it when a shard may have become reachable.
// It does not block.
func (q *Queue) Kick() {
	q.mu.Lock()
	for _, t := range q.led {
		t.retryAll = true
	}
	q.mu.Unlock()
	select {
	case q.kick <- struct{}{}:
	default:
	}
}

// Run polls the queues on each tick until ctx is done, and then waits for running passes.
func (q *Queue) Run(ctx context.Context, tick <-chan time.Time) {
	defer q.passes.Wait()
	q.failed = func(err error) { job.Fail(ctx, err) }
	for {
		job.Do(ctx, q.poll)
		select {
		case <-ctx.Done():
			q.stop()
			return
		case <-tick:
		case <-q.kick:
		}
	}
}

func (q *Queue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for id, t := range q.led {
		t.cancel()
		delete(q.led, id)
	}
}

// poll starts a pass for each shard with a non-empty queue. It does not hold q.mu while it queries
// the shards, because they may be busy and Lead must not block.
func (q *Queue) poll() {
	var waiting int
	var oldest time.Time
	for _, t := range q.leaderships() {
		n, since := q.length(t.shard)
		waiting += n
		if n > 0 && (oldest.IsZero() || since.Before(oldest)) {
			oldest = since
		}
		q.startPass(t, n)
	}
	q.cfg.Metrics.report(waiting, oldest, q.cfg.Delivery.cfg.Now())
}

func (q *Queue) leaderships() []*leadership {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Collect(maps.Values(q.led))
}

// startPass starts a pass if the queue is not empty and no pass is running.
func (q *Queue) startPass(t *leadership, waiting int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case waiting == 0:
		clear(t.failures)
	case !t.busy && t.ctx.Err() == nil:
		t.busy = true
		q.passes.Go(func() { q.pass(t) })
	}
}

// length returns the length of a shard's queue in the local replica, and the time of its oldest
// entry.
func (q *Queue) length(id covey.ShardID) (int, time.Time) {
	r, err := q.cfg.Delivery.cfg.Shards.Local(id)
	if err != nil {
		return 0, time.Time{}
	}
	n, since, err := r.QueueLength()
	if err != nil {
		return 0, time.Time{} // the shard has stopped and has logged the error
	}
	return n, since
}

// A Waiting is an entry in a cross-shard queue, with its retry state.
type Waiting struct {
	storage.Queued
	Tries int       // failed attempts since this node became leader
	Next  time.Time // earliest time for the next attempt; zero means soon
	Err   error     // from the last failed attempt, if any
}

// List returns up to limit entries of a shard's queue, oldest first. It returns Unavailable if this
// node does not lead the shard.
func (q *Queue) List(id covey.ShardID, limit int) ([]Waiting, error) {
	q.mu.Lock()
	t := q.led[id]
	q.mu.Unlock()
	if t == nil {
		return nil, covey.Errorf(covey.Unavailable, "shard %d is not led by this node", id)
	}
	r, err := q.cfg.Delivery.cfg.Shards.Local(id)
	if err != nil {
		return nil, err
	}
	queued, err := r.Queue(0, limit)
	if err != nil {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	list := make([]Waiting, len(queued))
	for i, entry := range queued {
		p := t.failures[entry.ID]
		list[i] = Waiting{entry, p.count, p.next, p.err}
	}
	return list, nil
}

// backoff returns how long to wait after the given number of failed attempts.
func backoff(tries int) time.Duration {
	p := minBackoff
	for ; tries > 1 && p < maxBackoff; tries-- {
		p *= 2
	}
	return min(p, maxBackoff)
}
