package mailbox

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/storage"
)

// Forward copies a message from one shard and delivers it in another, in a single attempt. It fills
// in cmd.Summary, cmd.Heading and cmd.Body. A multi-chunk message is sent as a new upload, because
// chunks from the original attempt may have expired.
//
// After covey.Unknown the message may still be delivered. covey.Corrupt and covey.NotFound mean
// that it cannot be read. If the result has Undecided entries, the message may be a resend and was
// not delivered; see storage.Deliver.
func (s *Service) Forward(ctx context.Context, from storage.Reader, body covey.BodyID, to covey.ShardID, cmd storage.Deliver) (*storage.Result, error) {
	extents, err := from.Body(body)
	if err != nil {
		return nil, err
	}
	if cmd.Summary, err = from.Summary(body); err != nil {
		return nil, err
	}
	if len(extents) > 1 {
		return s.forwardChunks(ctx, chunkedBody{from, body, len(extents)}, to, cmd)
	}
	cmd.Body = storage.Body{}
	if len(extents) == 1 {
		if cmd.Body.Inline, err = storage.ReadPart(from, s.cfg.Bodies, body, 0); err != nil {
			return nil, err
		}
		cmd.Body.Size = int64(len(cmd.Body.Inline))
	}
	if cmd.Heading, err = s.headingOf(cmd.Body.Inline); err != nil {
		return nil, err
	}
	return s.try(ctx, to, cmd)
}

// A chunkedBody is a stored body that consists of several chunks.
type chunkedBody struct {
	from  storage.Reader
	id    covey.BodyID
	parts int
}

func (s *Service) forwardChunks(ctx context.Context, b chunkedBody, to covey.ShardID, cmd storage.Deliver) (res *storage.Result, err error) {
	cmd.Body = storage.Body{Upload: s.cfg.Uploads.Next(), Chunks: uint32(b.parts)}
	if err = s.sendChunks(ctx, b, to, &cmd); err == nil {
		res, err = s.try(ctx, to, cmd)
	}
	if err != nil && !errors.Is(err, covey.Unknown) || err == nil && len(res.Undecided) > 0 {
		s.abort(cmd.Body.Upload, to)
	}
	return res, err
}

func (s *Service) sendChunks(ctx context.Context, b chunkedBody, to covey.ShardID, cmd *storage.Deliver) error {
	for n := range b.parts {
		p, err := storage.ReadPart(b.from, s.cfg.Bodies, b.id, n)
		if err != nil {
			return err
		}
		if n == 0 {
			if cmd.Heading, err = s.headingOf(p); err != nil {
				return err
			}
		}
		if _, err := s.try(ctx, to, storage.Chunk{Upload: cmd.Body.Upload, N: uint32(n), Time: s.cfg.Now(), Data: p}); err != nil {
			return err
		}
		cmd.Body.Size += int64(len(p))
	}
	return nil
}

// try proposes a command once, with the timeout of Insist's first attempt.
func (s *Service) try(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	res, err := s.cfg.Shards.Propose(ctx, id, cmd)
	return res, retryableIfChunksExpired(cmd, err)
}

// abort deletes the chunks of an upload. If that fails, they expire later.
func (s *Service) abort(upload covey.DeliveryID, shards ...covey.ShardID) {
	ctx, cancel := context.WithTimeout(context.Background(), abortTimeout)
	defer cancel()
	for _, id := range shards {
		if _, err := s.cfg.Shards.Propose(ctx, id, storage.Abort{Upload: upload}); err != nil {
			s.cfg.Logger.Debug("chunks left to expire", "upload", upload.String(), "shard", id, "err", err)
		}
	}
}

// Retry schedule for a command whose outcome is unknown.
const (
	attemptTimeout = 2 * time.Second // for the first attempt; doubles on each retry
	totalTimeout   = 60 * time.Second
	retryDelay     = 50 * time.Millisecond // an attempt may fail immediately
)

// Insist proposes an idempotent command (such as Deliver or Chunk) and retries until the outcome is
// definite. After 60 seconds it returns covey.Unknown. covey.Unavailable and covey.DiskFull stop the
// retries immediately, and are reported as covey.Unknown if an earlier attempt may still be applied.
// If the shard is overloaded, the command first waits in a queue; see gate.
func (s *Service) Insist(ctx context.Context, id covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	return s.InsistRevised(ctx, id, cmd, nil)
}

// InsistRevised is like Insist, but passes cmd to revise just before each attempt, after any wait
// in the queue, and proposes the result instead. Its payload must stay the same.
func (s *Service) InsistRevised(ctx context.Context, id covey.ShardID, cmd storage.Command, revise func(storage.Command) storage.Command) (*storage.Result, error) {
	return s.insist(ctx, proposal{shard: id, cmd: cmd, revise: revise})
}

func (s *Service) insist(ctx context.Context, p proposal) (*storage.Result, error) {
	unknown := false
	for deadline, timeout := time.Now().Add(totalTimeout), attemptTimeout; ; timeout *= 2 {
		res, err := s.attempt(ctx, p, deadline, timeout)
		if err == nil || !errors.Is(err, covey.Unknown) || ctx.Err() != nil || time.Until(deadline) <= 0 {
			rejected := errors.Is(err, covey.Unavailable) || errors.Is(err, covey.DiskFull)
			if unknown && rejected {
				// This attempt was not applied, but an earlier one still may be.
				err = covey.Errorf(covey.Unknown, "after an unknown outcome: %w", err)
			}
			return res, err
		}
		unknown = true
		ctxtime.Sleep(ctx, retryDelay) // if ctx ends, the next attempt reports it
	}
}

// A proposal is a command that Insist sends to a shard.
type proposal struct {
	shard  covey.ShardID
	cmd    storage.Command
	revise func(storage.Command) storage.Command // may be nil

	reserved bool // the caller has reserved the memory for proposing it
}

// attempt waits for admission and proposes a command once, honoring both time limits.
func (s *Service) attempt(ctx context.Context, p proposal, deadline time.Time, timeout time.Duration) (*storage.Result, error) {
	g := s.gates.get(p.shard)
	if err := g.enter(ctx, min(gateTimeout, time.Until(deadline))); err != nil {
		return nil, err
	}
	reserved, err := s.reserveProposal(ctx, p, min(gateTimeout, time.Until(deadline)))
	defer g.leave(time.Now())
	if err != nil {
		return nil, err
	}
	defer reserved.Release()
	ctx, cancel := context.WithTimeout(ctx, min(timeout, time.Until(deadline)))
	defer cancel()
	if p.revise != nil { // as late as possible, because the waits above may be long
		p.cmd = p.revise(p.cmd)
	}
	res, err := s.cfg.Shards.Propose(ctx, p.shard, p.cmd)
	return res, retryableIfChunksExpired(p.cmd, err)
}

// retryableIfChunksExpired turns the error for missing chunks into a temporary one. A shard drops
// chunks that are still unreferenced after an hour. If any node's clock jumps ahead, that can
// happen immediately. The command then fails as covey.Invalid, which would reject the message
// permanently even though sending it again would work.
func retryableIfChunksExpired(cmd storage.Command, err error) error {
	var body storage.Body
	switch c := cmd.(type) {
	case storage.Deliver:
		body = c.Body
	case storage.WriteObjects:
		body = c.Body
	case storage.Append:
		body = c.Body
	}
	if body.Chunks == 0 || !errors.Is(err, covey.Invalid) {
		return err
	}
	return covey.Errorf(covey.Unavailable, "message of %d chunks: %v", body.Chunks, err)
}
