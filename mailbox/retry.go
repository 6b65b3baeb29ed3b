package mailbox

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// Retry schedule for a command whose outcome is unknown.
const (
	attemptTimeout = 2 * time.Second // for the first attempt; doubles on each retry
	totalTimeout   = 60 * time.Second
	retryDelay     = 50 * time.Millisecond // an attempt may fail immediately
)

// Insist proposes an idempotent command (such as Deliver or Chunk) and retries until the outcome is
// definite. After 60 seconds it returns covey.Unknown. covey.Unavailable stops the retries
// immediately, and is reported as covey.Unknown if an earlier attempt may still be applied. If the
// shard is overloaded, the command first waits in a queue; see gate.
func (s *Service) Insist(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	unknown := false
	for deadline, timeout := time.Now().Add(totalTimeout), attemptTimeout; ; timeout *= 2 {
		res, err := s.attempt(ctx, id, cmd, deadline, timeout)
		if err == nil || !errors.Is(err, covey.Unknown) || ctx.Err() != nil || time.Until(deadline) <= 0 {
			if unknown && errors.Is(err, covey.Unavailable) {
				// This attempt was not applied, but an earlier one still may be.
				err = covey.Errorf(covey.Unknown, "after an unknown outcome: %w", err)
			}
			return res, err
		}
		unknown = true
		select {
		case <-ctx.Done(): // the next attempt reports it
		case <-time.After(retryDelay):
		}
	}
}

// attempt waits for admission and proposes a command once, within both timeout and deadline.
func (s *Service) attempt(ctx context.Context, id covey.ShardID, cmd storage.Command, deadline time.Time, timeout time.Duration) (*storage.Result, error) {
	g := s.gates.get(id)
	if err := g.enter(ctx, min(gateTimeout, time.Until(deadline))); err != nil {
		return nil, err
	}
	reserved, err := s.reserveProposal(ctx, cmd, min(gateTimeout, time.Until(deadline)))
	defer g.leave(time.Now())
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	ctx, cancel := context.WithTimeout(ctx, min(timeout, time.Until(deadline)))
	defer cancel()
	res, err := s.cfg.Shards.Propose(ctx, id, cmd)
	return res, retryableIfChunksExpired(cmd, err)
}

// retryableIfChunksExpired turns the error for missing chunks into a temporary one. A shard drops
// chunks that are still unreferenced after an hour by the fastest node's clock, so a clock jump can
// drop them immediately. The command then fails as covey.Invalid, which would reject the message
// permanently even though sending it again would work.
func retryableIfChunksExpired(cmd storage.Command, err error) error {
	var body storage.Body
	switch c := cmd.(type) {
	case storage.Deliver:
		body = c.Body
	case storage.Append:
		body = c.Body
	}
	if body.Chunks == 0 || !errors.Is(err, covey.Invalid) {
		return err
	}
	return covey.Errorf(covey.Unavailable, "message of %d chunks: %v", body.Chunks, err)
}
