package accountdata

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/cluster"
)

// The outbound queue checks a scheduled message's sender when the message is due. The reviews in this
// file make a hold visible before then, and are what releases it.

// A shard is reviewed at least every maxReviewInterval, and as often as every minReviewInterval if
// that takes under 1% of the time.
const (
	minReviewInterval = 15 * time.Second
	maxReviewInterval = 5 * time.Minute
)

// reviewTimeout limits how long a change to an account waits for its shard.
const reviewTimeout = 5 * time.Second

// reviewOnly, as the account in a MethodDrop request, asks for reviewHere. It is sent only if
// feature.ScheduledMailReview is on.
const reviewOnly = 0

// ReviewScheduled has a shard's leader review its scheduled messages after an account has changed. A
// failure is only logged, because ReviewLed catches up.
func (s *Service) ReviewScheduled(ctx context.Context, a directory.Account) {
	s.ReviewShard(ctx, a.Shard)
}

// ReviewShard is ReviewScheduled for a caller that knows only the shard.
func (s *Service) ReviewShard(ctx context.Context, shard covey.ShardID) {
	if err := s.RequestReview(ctx, shard); err != nil {
		s.cfg.Logger.Warn("scheduled messages will be held, released or canceled when their shard is reachable",
			"shard", uint32(shard), "err", err)
	}
}

// RequestReview is like ReviewScheduled, but returns the error.
func (s *Service) RequestReview(ctx context.Context, shard covey.ShardID) error {
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	leader, err := s.cfg.Table.Leader(ctx, shard)
	switch {
	case err != nil:
	case leader == s.cfg.Self:
		err = s.reviewHere(ctx, shard)
	case feature.ScheduledMailReview.On(s.cfg.Directory.Level()):
		_, err = s.cfg.Links.Call(ctx, leader, cluster.MethodDrop, wire.AppendUint(wire.AppendUint(nil, uint64(shard)), reviewOnly))
	}
	return err
}

// NoteDisabled lets the messages go that were due before an account was disabled. If it fails, they are
// held like the others.
func (s *Service) NoteDisabled(ctx context.Context, a directory.Account, at time.Time) {
	if !feature.HandOver.On(s.cfg.Directory.Level()) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reviewTimeout)
	defer cancel()
	if err := s.cfg.Scheduled.NoteDisabled(ctx, a, at); err != nil {
		s.cfg.Logger.Warn("scheduled messages that were already due will be held too", "account", a.Address.String(), "err", err)
	}
}

func (s *Service) reviewHere(ctx context.Context, shard covey.ShardID) error {
	if err := s.cfg.Directory.CatchUp(ctx); err != nil { // the change may have been made on another node
		return err
	}
	if _, err := s.cfg.Shards.Read(ctx, shard); err != nil {
		return err
	}
	return s.cfg.Scheduled.Review(ctx, shard)
}

// A review is the last complete review of a shard by ReviewLed.
type review struct {
	removal uint64 // the directory's LastRemoval before it
	next    time.Time
}

// ReviewLed reviews the shards that this node leads. It finds the changes that were made at the
// account source, or while a shard was unreachable.
func (s *Service) ReviewLed(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.reviewDue(ctx, s.reviews); err != nil && ctx.Err() == nil {
		job.Fail(ctx, err)
		s.cfg.Logger.Warn("cannot check the senders of scheduled messages; will retry", "err", err)
	}
}

func (s *Service) reviewDue(ctx context.Context, last map[covey.ShardID]review) error {
	removal, err := s.cfg.Directory.LastRemoval()
	if err != nil {
		return err
	}
	_, shards := s.cfg.Directory.Cluster()
	for shard := covey.ShardID(1); shard <= covey.ShardID(shards); shard++ {
		start := time.Now()
		var shardErr error
		leader, _ := s.cfg.Table.Known(shard)
		switch {
		case leader != s.cfg.Self:
			continue
		case removal != 0 && removal != last[shard].removal:
			shardErr = s.reviewHere(ctx, shard)
		case start.Before(last[shard].next):
			continue
		default: // only local reads, so that an idle shard stays quiet
			shardErr = s.cfg.Scheduled.Review(ctx, shard)
		}
		if shardErr != nil {
			err = shardErr
			continue
		}
		last[shard] = review{removal, start.Add(min(max(100*time.Since(start), minReviewInterval), maxReviewInterval))}
	}
	return err
}
