package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/storage"
)

// A run reads the directory and the shards at different times. If an account changed shards in
// between, the run could have it twice, not at all, or not where its directory says. Such a run is
// repeated, and moves then wait for it.
const (
	maxRunAttempts = 3
	holdTimeout    = 30 * time.Second // moves continue this long after a run was killed
	holdInterval   = 5 * time.Second
)

var (
	errAccountMoved = covey.Errorf(covey.Conflict, "accounts kept moving between shards during the backup; run it again")
	errReadAgain    = errors.New("the directory must be read after the shards' moves")
)

// watchMoves waits until no account is between two shards, and counts the moves so far. It returns
// errReadAgain if one of them may be more recent than the directory that is being read.
func (b *run) watchMoves(ctx context.Context, shards int) error {
	if b.departures != nil {
		return nil
	}
	if b.holdMoves {
		b.setHold(ctx, shards, time.Now().Add(holdTimeout))
		b.holding.Go(func() {
			for ctxtime.Sleep(ctx, holdInterval) {
				b.setHold(ctx, shards, time.Now().Add(holdTimeout))
			}
			release, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdInterval)
			defer cancel()
			b.setHold(release, shards, time.Unix(0, 0))
		})
	}
	b.departures = make([]uint64, shards)
	b.unwatched = make([]bool, shards)
	deadline := time.Now().Add(b.cluster.Mail.RetryTimeout)
	err := inParallel(shards, maxRequests, func(i int) error {
		for {
			moves, err := b.cluster.Mail.Moves(ctx, covey.ShardID(i+1))
			if errors.Is(err, covey.Corrupt) { // no move can finish there either
				b.unwatched[i] = true
				return nil
			}
			if b.departures[i] = moves.Departures; err != nil || !slices.ContainsFunc(moves.Unfinished, betweenShards) {
				return err
			}
			if time.Now().After(deadline) || !ctxtime.Sleep(ctx, 100*time.Millisecond) {
				return covey.Errorf(covey.Conflict, "a move of an account from shard %d has not finished; see covey status", i+1)
			}
		}
	})
	switch {
	case err != nil:
		b.departures = nil
	case slices.Max(b.departures) > 0:
		err = errReadAgain
	}
	return err
}

func betweenShards(s storage.MoveState) bool {
	return s.Phase == storage.Frozen || s.Phase == storage.Departed
}

// setHold keeps moves from finishing before the given time. Errors are ignored, because checkMoves
// does not rely on it.
func (b *run) setHold(ctx context.Context, shards int, until time.Time) {
	_ = inParallel(shards, maxRequests, func(i int) error {
		_, _ = b.cluster.Mail.Apply(ctx, covey.ShardID(i+1), storage.MoveStep{Op: storage.MoveHold, Time: until})
		return nil
	})
}

// checkMoves returns errAccountMoved if an account may have left a shard since watchMoves.
func (b *run) checkMoves(ctx context.Context) error {
	return inParallel(len(b.shards), maxRequests, func(i int) error {
		var before uint64 // 0 for a shard that was added since
		if i < len(b.departures) {
			before = b.departures[i]
		}
		moves, err := b.cluster.Mail.Moves(ctx, b.shards[i].id)
		corrupt := errors.Is(err, covey.Corrupt)
		if corrupt && i < len(b.unwatched) && b.unwatched[i] {
			return nil
		}
		if corrupt || err == nil && moves.Departures != before {
			return errAccountMoved
		}
		return err
	})
}
