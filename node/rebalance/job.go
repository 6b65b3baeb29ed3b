package rebalance

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	nodejob "github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/node/admin"
)

const (
	// maxMoves is the number of concurrent moves without a rate limit. With one, accounts move one
	// at a time.
	maxMoves = 4
	// maxAttempts limits the attempts to move an account that keeps failing with temporary errors.
	maxAttempts = 10
	// maxFailed ends a rebalance in which many accounts cannot be moved, as when the disks are full.
	maxFailed = 100
	// maxRounds ends a rebalance whose shards become uneven as fast as it evens them out. Rounds
	// that were interrupted, or that saw only a sample of the accounts, do not count.
	maxRounds = 5

	retryInterval = 2 * time.Second
)

// A job is one node's share of a rebalance.
type job struct {
	cfg  Config
	rate int64

	mu       sync.Mutex // guards the fields below
	status   admin.Rebalance
	copying  map[covey.AccountID]int64 // bytes copied by the moves in flight
	attempts map[covey.AccountID]int   // failed attempts
}

func newJob(cfg Config, status admin.Rebalance) *job {
	status.Failed, status.Error = 0, "" // this node tries those accounts again
	return &job{cfg: cfg, rate: status.Rate, status: status, copying: make(map[covey.AccountID]int64), attempts: make(map[covey.AccountID]int)}
}

func (j *job) update(f func(*admin.Rebalance)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f(&j.status)
}

func (j *job) progress() admin.Rebalance {
	j.mu.Lock()
	defer j.mu.Unlock()
	status := j.status
	for _, bytes := range j.copying {
		status.MovedBytes += bytes
	}
	return status
}

func (j *job) skipped(id covey.AccountID) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.attempts[id] >= maxAttempts
}

// run plans and moves until the shards are even or ctx ends.
func (j *job) run(ctx context.Context) {
	for rounds := 0; rounds < maxRounds && j.progress().Failed < maxFailed; {
		survey, err := j.cfg.Survey(ctx, j.skipped)
		if err == nil {
			moves := Plan(survey)
			if len(moves) == 0 {
				break
			}
			if err = j.moveAll(ctx, moves); err == nil && !survey.Sampled() {
				rounds++
			}
		}
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			nodejob.Fail(ctx, err)
			j.update(func(r *admin.Rebalance) { r.Waiting = errorText(err) })
			if !ctxtime.Sleep(ctx, retryInterval) {
				return
			}
		}
	}
	j.update(func(r *admin.Rebalance) {
		r.State, r.Finished, r.Waiting = admin.RebalanceDone, time.Now().UTC(), ""
		if r.Failed >= maxFailed {
			r.State = admin.RebalanceFailed
			j.cfg.Logger.Error("rebalance failed: too many accounts could not be moved", "moved", r.Moved, "failed", r.Failed, "err", r.Error)
			return
		}
		r.Planned, r.PlannedBytes = r.Moved, r.MovedBytes
		j.cfg.Logger.Info("rebalance finished", "moved", r.Moved, "bytes", r.MovedBytes, "failed", r.Failed)
	})
}

func errorText(err error) string { return fmt.Sprintf("%.500s", err) }

// moveAll carries out a plan. After an error it starts no more moves, because they may depend on the
// one that failed.
func (j *job) moveAll(ctx context.Context, moves []Move) error {
	j.update(func(r *admin.Rebalance) {
		r.Planned, r.PlannedBytes, r.Waiting = r.Moved+int64(len(moves)), r.MovedBytes, ""
		for _, m := range moves {
			r.PlannedBytes += m.Bytes
		}
	})
	group, healthy := errgroup.WithContext(ctx)
	if group.SetLimit(maxMoves); j.rate > 0 {
		group.SetLimit(1)
	}
	for _, m := range moves {
		group.Go(func() error {
			// A canceled ctx ends the previous move before it cancels healthy.
			if ctx.Err() != nil || healthy.Err() != nil {
				return nil
			}
			return j.move(ctx, m)
		})
	}
	return group.Wait()
}

func (j *job) move(ctx context.Context, m Move) error {
	began := time.Now()
	err := j.cfg.Move(ctx, m, j.rate, func(bytes int64) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.copying[m.ID] = min(bytes, m.Bytes)
	})
	if err = j.record(ctx, m, err); err == nil && j.rate > 0 {
		// A small account fits in the first burst of its move's own limit.
		ctxtime.Sleep(ctx, time.Duration(float64(m.Bytes)/float64(j.rate)*float64(time.Second))-time.Since(began))
	}
	return err
}

// record counts the result of a move, and returns the error that should interrupt the plan.
func (j *job) record(ctx context.Context, m Move, err error) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.copying, m.ID)
	switch kind := covey.KindOf(err); {
	case err == nil:
		j.status.Moved++
		j.status.MovedBytes += m.Bytes
		delete(j.attempts, m.ID)
		return nil
	case ctx.Err() != nil:
		return err
	case kind == covey.Unavailable, kind == covey.Unknown, kind == covey.Conflict, kind == covey.InUse, kind == covey.NotFound:
		j.attempts[m.ID]++
	default:
		j.attempts[m.ID] = maxAttempts
	}
	err = fmt.Errorf("move account %d from shard %d to shard %d: %w", m.ID, m.Shard, m.To, err)
	if j.attempts[m.ID] >= maxAttempts {
		j.status.Failed++
		j.status.Error = errorText(err)
		j.cfg.Logger.Warn("rebalance: skipping an account", "err", err)
	}
	return err
}
