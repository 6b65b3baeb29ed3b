package route

import (
	"cmp"
	"context"
	"iter"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A Pipeline proposes many commands to a local Raft group. It is implemented by *replica.Host.
type Pipeline interface {
	ProposeAll(ctx context.Context, id covey.ShardID, cmds iter.Seq[[]byte], done func(value any, err error))
}

// ProposeAll proposes commands, in order and without waiting for each, to a shard that this node
// leads. Unless it rejects them all up front, it returns one complete Result per command, even with an error.
//
// A nil error means that the shard processed every command, and Result.Err reports those that it
// rejected. Otherwise the error is that of the first command that could not be replicated, as from
// replica.Host.Propose; on a follower it wraps replica.ErrNotLeading. Later commands may still have
// been applied, and their Results show whether they were.
func (s *Shards) ProposeAll(ctx context.Context, id covey.ShardID, cmds []storage.Command) ([]*storage.Result, error) {
	if err := s.cfg.Admit(ctx, id); err != nil {
		return nil, err
	}
	for _, cmd := range cmds {
		if err := s.checkPacks(id, cmd); err != nil {
			return nil, err
		}
	}
	results := make([]*storage.Result, 0, len(cmds))
	var failed, rejected error
	encoded := func(yield func([]byte) bool) {
		frame := s.frames.Get(storage.ChunkSize)
		defer s.frames.Put(frame)
		for _, cmd := range cmds {
			if storage.PayloadSize(cmd) > 0 && s.cfg.Space != nil {
				if rejected = s.cfg.Space(id); rejected != nil {
					return
				}
			}
			*frame = storage.AppendEncoded((*frame)[:0], cmd)
			var command []byte
			command, rejected = s.sort(id, *frame)
			if rejected != nil || !yield(command) {
				return
			}
		}
	}
	s.cfg.Pipeline.ProposeAll(ctx, id, encoded, func(value any, err error) {
		if err == nil {
			results = append(results, value.(*storage.Result))
			return
		}
		switch covey.KindOf(err) {
		case covey.NotFound: // must not be mistaken for a missing mailbox
			err = covey.Errorf(covey.Unavailable, "shard %d has no replica on this node", id)
		case covey.Internal: // the group stopped while the command was in flight
			err = covey.Errorf(covey.Unknown, "%v", err)
		}
		results, failed = append(results, &storage.Result{Err: err}), cmp.Or(failed, err)
	})
	for len(results) < len(cmds) {
		err := cmp.Or(rejected, covey.Errorf(covey.Unavailable, "shard %d: not proposed, because an earlier command failed", id))
		results = append(results, &storage.Result{Err: err})
	}
	return results, cmp.Or(failed, rejected)
}
