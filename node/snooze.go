package node

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
)

const (
	wakeInterval   = time.Second      // how often the shards that this node leads are checked for due snoozes
	wakeTimeout    = 10 * time.Second // per account, because the others wait behind it
	wakeRetryDelay = time.Minute      // after an error that a new leader or a retry would not fix
)

// A waker returns snoozed mail to the Inbox in the shards that this node leads. All progress is stored in
// the shards, so another node can take over at any time.
type waker struct {
	n                  *Node
	postponed          map[covey.AccountID]time.Time // when to retry
	returned, failures prometheus.Counter
}

func (n *Node) newWaker() *waker {
	w := &waker{
		n: n, postponed: map[covey.AccountID]time.Time{},
		returned: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_snooze_returned_total", Help: "Snoozed messages that this node, as a shard's leader, returned to the Inbox.",
		}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_snooze_failures_total", Help: "Failed attempts to return an account's snoozed messages. They are retried.",
		}),
	}
	n.metrics.MustRegister(w.returned, w.failures)
	return w
}

func (w *waker) run(ctx context.Context) {
	for range ctxtime.Every(ctx, wakeInterval) {
		maps.DeleteFunc(w.postponed, func(_ covey.AccountID, until time.Time) bool { return time.Now().After(until) })
		for _, shard := range w.n.ledShards() {
			w.wakeShard(ctx, shard)
		}
	}
}

func (w *waker) wakeShard(ctx context.Context, shard covey.ShardID) {
	r, err := w.n.engine.shards.Local(shard)
	if err != nil {
		return // the replica has just been removed
	}
	due, err := r.SnoozesDue(time.Now())
	if err != nil {
		return // the shard has stopped, which is reported elsewhere
	}
	for _, id := range due {
		if _, wait := w.postponed[id]; wait {
			continue
		}
		err := w.wakeAccount(ctx, shard, id)
		if err == nil || errors.Is(err, covey.Conflict) || ctx.Err() != nil { // Conflict: the user was faster
			continue
		}
		w.failures.Inc()
		if errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown) {
			return // the other accounts would wait for the shard too
		}
		w.postponed[id] = time.Now().Add(wakeRetryDelay)
		w.n.log.Warn("cannot return snoozed messages to the Inbox; will retry", "shard", uint32(shard), "account", uint64(id), "err", err)
	}
}

func (w *waker) wakeAccount(ctx context.Context, shard covey.ShardID, id covey.AccountID) error {
	ctx, cancel := context.WithTimeout(ctx, wakeTimeout)
	defer cancel()
	e := &w.n.engine
	if a, err := e.directory.ByID(ctx, id); err == nil && a.Migrating { // its UIDs are still assigned by the old server
		w.postponed[id] = time.Now().Add(wakeRetryDelay)
		return nil
	}
	moved, err := e.mailboxes.Account(id, shard, 0).Wake(ctx, time.Now())
	w.returned.Add(float64(moved))
	return err
}
