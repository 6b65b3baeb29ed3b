package transfer

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

// An account's lock is an ImportRecord whose value is the holder's token. internal/service/copier/DESIGN.md
// explains why the timeouts affect only progress.
const (
	lockKey = fixedtext.CopyLockKey

	lockRenewInterval  = time.Second
	lockPollInterval   = 100 * time.Millisecond
	lockPolls          = 50 // without a renewal, after which the lock is taken over
	lockReleaseTimeout = 2 * time.Second
)

var (
	errLocked   = covey.Errorf(covey.InUse, "%w", covey.Bound("another restore, undelete, import or copy into the account is running"))
	errLockLost = covey.Errorf(covey.InUse, "%w", covey.Bound("another copy into the account has taken over, or the account was purged"))
)

// A fence ties an applyRequest to an account's lock.
type fence struct {
	Account covey.AccountID
	Token   string // must hold the lock; empty in a request that changes the lock
}

// A lock is one call of Exclusive.
type lock struct {
	c       *Client
	account Account
	token   string

	mu      sync.Mutex // guards renewed, and is held during a renewal
	renewed time.Time
}

type (
	heldKey  struct{ shard covey.ShardID } // the context's *lock
	fenceKey struct{}                      // the fence of a context in which a lock is changed
)

// Exclusive calls fn while no other call for the account can write, anywhere in the cluster. The error is
// covey.InUse if another one stays active. If that one has stalled or was killed, Exclusive takes over
// after 5 s, and the shard rejects further writes with its context. Calls may be nested. Deliveries and
// mail clients are not affected.
func (c *Client) Exclusive(ctx context.Context, a Account, fn func(context.Context) error) error {
	if held, ok := ctx.Value(heldKey{a.Shard}).(*lock); ok && held.account == a {
		return fn(ctx)
	}
	l := &lock{c: c, account: a, token: rand.Text()}
	defer l.release(ctx) // an attempt that fails may have taken effect
	if err := l.acquire(ctx); err != nil {
		return err
	}
	var renewing sync.WaitGroup
	defer renewing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	renewing.Go(func() {
		for ctxtime.Sleep(ctx, lockRenewInterval) {
			_ = l.renew(ctx, 0) // the next write reports the error
		}
	})
	return fn(context.WithValue(ctx, heldKey{a.Shard}, l))
}

// acquire counts polls and not time, because the holder cannot renew while the shard has no leader.
func (l *lock) acquire(ctx context.Context) error {
	var seen uint64
	for polls := 0; ; polls++ {
		r, err := l.read(ctx)
		own := string(r.Value) == l.token || string(r.Value) == l.c.ended.Load()
		abandoned := r.Version == seen && polls >= lockPolls
		switch {
		case err != nil:
			return err
		case r.Version == 0, own, abandoned:
			if err := l.put(ctx, r.Version); !errors.Is(err, covey.Conflict) {
				return err
			}
		case seen == 0:
			seen = r.Version
		case seen != r.Version:
			return errLocked
		}
		if !ctxtime.Sleep(ctx, lockPollInterval) {
			return ctx.Err()
		}
	}
}

// renew writes the lock again, unless it has done so within maxAge.
func (l *lock) renew(ctx context.Context, maxAge time.Duration) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.renewed) < maxAge {
		return nil
	}
	for {
		r, err := l.read(ctx)
		if err != nil {
			return err
		}
		if string(r.Value) != l.token {
			return errLockLost
		}
		if err := l.put(ctx, r.Version); !errors.Is(err, covey.Conflict) { // a repeated request conflicts with itself
			return err
		}
	}
}

// release drops the lock. If that fails, the next caller takes it over.
func (l *lock) release(ctx context.Context) {
	l.c.ended.Store(l.token)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockReleaseTimeout)
	defer cancel()
	for {
		r, _ := l.read(ctx)
		if string(r.Value) != l.token {
			return
		}
		err := l.change(ctx, storage.RecordChange{Op: storage.DropRecord, Version: r.Version})
		if !errors.Is(err, covey.Conflict) { // with a renewal that was still in flight
			return
		}
	}
}

// read returns the lock's record, which is zero if nobody holds it.
func (l *lock) read(ctx context.Context) (storage.Record, error) {
	req := recordsRequest{Account: l.account.ID, Kind: storage.ImportRecord, After: lockKey[:len(lockKey)-1], Limit: 1}
	p, _, err := query[page[storage.Record]](ctx, l.c, l.account.Shard, opRecords, req)
	for _, r := range p.Items {
		if r.Kind == storage.ImportRecord && r.Key == lockKey {
			return r, nil
		}
	}
	return storage.Record{}, err
}

func (l *lock) put(ctx context.Context, version uint64) error {
	start := time.Now()
	err := l.change(ctx, storage.RecordChange{Value: []byte(l.token), Version: version})
	if err == nil {
		l.renewed = start
	}
	return err
}

func (l *lock) change(ctx context.Context, change storage.RecordChange) error {
	change.Kind, change.Key = storage.ImportRecord, lockKey
	change.Conditional = true
	cmd := storage.ChangeRecords{Account: l.account.ID, Time: time.Now(), Changes: []storage.RecordChange{change}, LimitPerKind: true}
	ctx = context.WithValue(ctx, fenceKey{}, fence{Account: l.account.ID})
	results, err := l.c.ApplyIdempotent(ctx, l.account.Shard, cmd)
	if err != nil {
		return err
	}
	return results[0].Err
}

// fenceOf returns the fence for a write to a shard. An older leader ignores it, so after a stall,
// fenceOf checks the lock itself.
func fenceOf(ctx context.Context, shard covey.ShardID) (fence, error) {
	f, changesLock := ctx.Value(fenceKey{}).(fence)
	l, held := ctx.Value(heldKey{shard}).(*lock)
	if changesLock || !held {
		return f, nil
	}
	return fence{l.account.ID, l.token}, l.renew(ctx, 2*lockRenewInterval)
}

// checkFence returns an error unless the sender of a request holds the lock.
func (h handler) checkFence(ctx context.Context, f fence) error {
	if f.Token == "" {
		return nil
	}
	reader, err := h.cfg.Shards.Read(ctx, h.shard) // the leader may have changed while the request waited
	if err != nil {
		return covey.Errorf(covey.Unavailable, "%v", err)
	}
	r, err := reader.Record(f.Account, storage.ImportRecord, lockKey)
	if err != nil && !errors.Is(err, covey.NotFound) {
		return finalIfMoved(err)
	}
	if string(r.Value) != f.Token {
		return errLockLost
	}
	return nil
}
