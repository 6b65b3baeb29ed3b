package compaction

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
)

const (
	// catchUpTimeout leaves time for an election and for the leaders' next checks for due purges.
	catchUpTimeout = 30 * time.Second
	retryInterval  = 200 * time.Millisecond
)

// awaitPurges waits until the node's replicas have applied everything that was committed, and every
// purge that was due, at the time of the request. The leaders propose those purges by themselves.
// It returns the replicas that are still behind. The job continues without them, so that one
// shard that is out of order does not prevent erasure in all the others.
func (l Local) awaitPurges(ctx context.Context, request time.Time) (behind []string) {
	// The directory comes first, because it records a purged account as deleted only after its shard.
	if err := retry(ctx, func(ctx context.Context) error { return l.checkDirectory(ctx, request) }); err != nil {
		behind = append(behind, fmt.Sprintf("the directory is behind: %v", err))
	}
	ids := slices.Sorted(maps.Keys(l.Shards()))
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			errs[i] = retry(ctx, func(ctx context.Context) error { return l.checkShard(ctx, id, request) })
		})
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			behind = append(behind, fmt.Sprintf("shard %d is behind: %v", ids[i], err))
		}
	}
	return behind
}

func retry(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	for {
		if err := check(ctx); err == nil || !ctxtime.Sleep(ctx, retryInterval) {
			return err
		}
	}
}

func (l Local) checkDirectory(ctx context.Context, request time.Time) error {
	if err := l.CatchUp(ctx, covey.DirectoryShard); err != nil {
		return err
	}
	oldest, err := l.Directory.RetainedAccounts(directory.Retained{}, 1)
	if err != nil {
		return err
	}
	drops, err := l.Directory.Drops(1)
	if err == nil && (len(drops) > 0 || len(oldest) > 0 && l.expired(oldest[0].Removed, request)) {
		err = errors.New("the mail of a removed account is still being purged")
	}
	return err
}

func (l Local) checkShard(ctx context.Context, id covey.ShardID, request time.Time) error {
	shard, ok := l.Shards()[id]
	if !ok { // the replica has moved to another node
		return nil
	}
	if err := l.CatchUp(ctx, id); err != nil {
		return err
	}
	oldest, err := shard.OldestRetained(1)
	if err != nil {
		return err
	}
	if len(oldest) > 0 && l.expired(oldest[0].Deleted, request) {
		return errors.New("expired mail is still being purged")
	}
	moves, err := shard.Moves()
	if err == nil && len(moves.Unfinished) > 0 { // a purge reaches only one of the account's two copies
		err = fmt.Errorf("account id:%d is being moved", moves.Unfinished[0].Account)
	}
	return err
}

// expired reports whether something was due to be purged at the time of the request.
func (l Local) expired(deleted, request time.Time) bool {
	keep := l.Directory.Settings().KeepDeleted
	return keep == 0 || deleted.Unix() < request.Add(-keep).Unix()
}
