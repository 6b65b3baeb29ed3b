package mailbox

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// How long a command whose outcome is unknown is asked for again.
const (
	tryTimeout   = 2 * time.Second // of the first try; each later one has twice as long
	totalTimeout = 60 * time.Second
	tryPause     = 50 * time.Millisecond // a try may end at once
)

// Insist proposes a command that is recognised when it comes twice (Deliver,
// Chunk) until its outcome is definite, for at most 60 seconds. covey.Unknown after
// that. covey.Unavailable ends it at once, and stays so only if no try before may yet be
// done. Where a shard cannot keep up, a command waits for its turn first: see gate.
func (s *Service) Insist(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	unknown := false
	for end, most := time.Now().Add(totalTimeout), tryTimeout; ; most *= 2 {
		res, err := s.once(ctx, id, cmd, end, most)
		if err == nil || !errors.Is(err, covey.Unknown) || ctx.Err() != nil || time.Until(end) <= 0 {
			if unknown && errors.Is(err, covey.Unavailable) {
				// This try was not done; an earlier one may yet be.
				err = covey.Errorf(covey.Unknown, "after an unknown outcome: %w", err)
			}
			return res, err
		}
		unknown = true
		select {
		case <-ctx.Done(): // the next try says so
		case <-time.After(tryPause):
		}
	}
}

// once proposes a command when its turn comes, for at most most, and not after end.
func (s *Service) once(ctx context.Context, id covey.ShardID, cmd storage.Command, end time.Time, most time.Duration) (*storage.Result, error) {
	g := s.gates.of(id)
	if err := g.enter(ctx, min(gateTime, time.Until(end))); err != nil {
		return nil, err
	}
	reserved, err := s.reserveProposal(ctx, cmd, min(gateTime, time.Until(end)))
	defer g.leave(time.Now())
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	ctx, cancel := context.WithTimeout(ctx, min(most, time.Until(end)))
	defer cancel()
	res, err := s.cfg.Shards.Propose(ctx, id, cmd)
	return res, partsGone(cmd, err)
}

// partsGone returns the error of a command for whoever sent the message that it brings. A shard
// drops the parts of a message that nobody has asked for in an hour, by the clock of whatever node
// is ahead; when one jumps, that may be at once. The command is Invalid then, for which the message
// would be refused for good, but the same message may come again.
func partsGone(cmd storage.Command, err error) error {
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
	return covey.Errorf(covey.Unavailable, "message in %d parts: %v", body.Chunks, err)
}
