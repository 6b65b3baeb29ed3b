package node

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/service/walk"
)

const (
	wakeInterval   = time.Second      // how often the shards that this node leads are checked for due snoozes
	wakeTimeout    = 10 * time.Second // per account
	wakeRetryDelay = time.Minute      // after an error that a new leader or a retry would not fix
)

// A waker returns snoozed mail to the Inbox in the shards that this node leads. All progress is stored in
// the shards, so another node can take over at any time.
type waker struct {
	n                  *Node
	returned, failures prometheus.Counter
}

func (n *Node) newWaker() *waker {
	w := &waker{
		n: n,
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
	walk.New(walk.Config{
		Led: w.n.ledShards, Find: w.find, Work: w.work, Timeout: wakeTimeout, Backoff: w.backoff, Now: time.Now,
	}).Run(ctx, ctxtime.Tick(ctx, wakeInterval))
}

func (w *waker) find(shard covey.ShardID, _ covey.AccountID) (page walk.Page, err error) {
	r, err := w.n.engine.shards.Local(shard)
	if err != nil {
		return page, nil // the replica has just been removed
	}
	due, err := r.SnoozesDue(time.Now())
	for _, id := range due {
		page.Add(id, 0)
	}
	return page, err
}

func (w *waker) work(k walk.Key) walk.Attempt {
	return func(ctx context.Context) error {
		e := &w.n.engine
		a, err := e.directory.ByID(ctx, k.Account)
		if damage.Is(err) {
			return err
		}
		if err == nil && a.Migrating { // its UIDs are still assigned by the old server
			return walk.ErrPostponed
		}
		moved, err := e.mailboxes.Account(k.Account, k.Shard, 0).Wake(ctx, time.Now())
		w.returned.Add(float64(moved))
		if errors.Is(err, covey.Conflict) { // the user was faster
			return nil
		}
		return err
	}
}

func (w *waker) backoff(k walk.Key, err error, _ int) time.Duration {
	if errors.Is(err, walk.ErrPostponed) {
		return wakeRetryDelay
	}
	w.failures.Inc()
	if errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown) {
		return 0
	}
	w.n.log.Warn("cannot return snoozed messages to the Inbox; will retry", "shard", uint32(k.Shard), "account", uint64(k.Account), "err", err)
	return wakeRetryDelay
}
