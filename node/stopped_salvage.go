package node

import (
	"context"
	"errors"
	"math"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
	"github.com/covey-mail/covey/transfer"
)

// Salvage is for a shard for which Client has returned covey.Corrupt. Its client reads the shard as it
// was before the first command that cannot be applied, so it may lack the latest changes.
func (s *Stopped) Salvage(ctx context.Context, shard covey.ShardID) (*transfer.Client, error) {
	r := partialReplay{end: math.MaxUint64}
	for backoff := uint64(0); ; backoff = 2*backoff + 1 {
		var err error
		r.State, err = s.openCopy(storage.Config{Shard: shard})
		if damage.Is(err) {
			return s.salvageCheckpoint(shard)
		}
		if err != nil {
			return nil, err
		}
		r.reached = 0
		err = replica.ApplyLog(ctx, s.log, shard, &r)
		if err == nil {
			_, err = r.Checkpoint()
		}
		if err == nil {
			s.shards[shard] = r.State
			return s.mail(), nil
		}
		_ = r.Close() // the failed command may be half applied, so the next attempt needs a new copy
		if !errors.Is(err, covey.Corrupt) || r.reached == 0 {
			return nil, err
		}
		// Some writes are deferred, so an earlier command may be the one that touches the damage.
		r.end = r.reached - min(backoff, r.reached)
	}
}

// salvageCheckpoint reads a shard that cannot be loaded completely, as it was at its last checkpoint.
func (s *Stopped) salvageCheckpoint(shard covey.ShardID) (*transfer.Client, error) {
	st, err := s.openCopy(storage.Config{Shard: shard, MailOnly: true})
	if err != nil {
		return nil, err
	}
	s.shards[shard] = st
	return s.mail(), nil
}

// A partialReplay applies the commands below an index, and ignores the others.
type partialReplay struct {
	storage.State
	end     uint64
	reached uint64 // the last command that was attempted
}

func (r *partialReplay) Apply(commands []seglog.Command) []any {
	for i, c := range commands {
		if c.Index < r.end {
			r.reached = c.Index
			r.State.Apply(commands[i : i+1])
		}
	}
	return make([]any, len(commands))
}
