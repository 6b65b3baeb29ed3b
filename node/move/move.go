// Package move moves an account to another shard while it stays in use. It coordinates the two
// shards and the directory. Package storage reads and stores the account's rows, and package
// transfer carries them. DESIGN.md describes the protocol and its invariants.
package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// Directory is the part of directory.Service that a Mover uses.
type Directory interface {
	Level() uint32
	Shards() covey.ShardID
	ByID(context.Context, covey.AccountID) (directory.Account, error)
	Locate(context.Context, covey.AccountID) (a directory.Account, version uint64, err error)
	MoveAccount(context.Context, directory.MoveAccount) error
}

// A Config holds the dependencies of a Mover. All fields but AwaitStandbys and Logger are required.
type Config struct {
	Directory Directory
	Mail      *transfer.Client
	Led       func() map[covey.ShardID]storage.Reader // the shards that this node leads
	Logger    *slog.Logger

	// AwaitStandbys returns once every standby has stored what a shard has committed. It returns
	// Unavailable if one is down or does not catch up soon.
	AwaitStandbys func(context.Context, covey.ShardID) error
}

// A Request describes a move.
type Request struct {
	Account  covey.AccountID
	To       covey.ShardID
	Rate     int64          // bytes of mail per second; 0 means no limit
	Progress func(Progress) // may be nil; must not block
}

// Progress is how much of an account has been copied. The totals include retained deleted mail.
type Progress struct {
	Messages, TotalMessages int64
	Bytes, TotalBytes       int64

	Waiting bool          // the copy is complete, but a backup is in progress
	Frozen  time.Duration // how long the account could not be changed; set at the end
}

// A Mover moves accounts. It is safe for concurrent use.
type Mover struct{ cfg Config }

// New returns a Mover. It does no I/O.
func New(cfg Config) *Mover {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.AwaitStandbys == nil {
		cfg.AwaitStandbys = func(context.Context, covey.ShardID) error { return nil }
	}
	return &Mover{cfg}
}

const (
	renewInterval = time.Second
	pollInterval  = 250 * time.Millisecond

	// maxAttempts limits how often Move starts again after its move was canceled, for example
	// because the source shard was unreachable for too long.
	maxAttempts = 3

	// endTimeout limits how long an interrupted Move tries to finish or roll back. Run does the rest.
	endTimeout = 5 * time.Second
)

// Move moves an account and returns once the directory names its new shard. It returns nil if the
// account is already there, NotFound if the account was removed, and Conflict if the account is
// being moved elsewhere. Any node may call it. If it is interrupted, the cluster completes the move
// or rolls it back, and it is safe to call Move again.
func (m *Mover) Move(ctx context.Context, r Request) error {
	if !feature.AccountMoves.On(m.cfg.Directory.Level()) {
		return feature.AccountMoves.Denied() // the kind is part of the released API
	}
	if n := m.cfg.Directory.Shards(); r.To == covey.DirectoryShard || r.To > n {
		return covey.Errorf(covey.Invalid, "unknown shard %d: the cluster has shards 1 to %d", r.To, n)
	}
	if r.Rate < 0 {
		return covey.Errorf(covey.Invalid, "the rate limit must not be negative")
	}
	if r.Progress == nil {
		r.Progress = func(Progress) {}
	}
	for attempt := 1; ; attempt++ {
		state, err := m.prepare(ctx, r)
		if err != nil || state.from == r.To {
			return err
		}
		if err := m.cfg.AwaitStandbys(ctx, r.To); err != nil { // fail before anything is copied
			return err
		}
		err = m.attempt(ctx, r, state)
		if attempt == maxAttempts || !errors.Is(err, covey.Conflict) && !errors.Is(err, covey.InUse) {
			return err
		}
		// A stray copy in the destination rejects the move. If another node is removing it, prepare waits.
		if err := m.repairStray(ctx, state.destination()); err != nil {
			m.cfg.Logger.Debug("cannot check the destination for a stray copy", "account", uint64(r.Account), "err", err)
		}
	}
}

// A move identifies one attempt to move an account.
type move struct {
	id       covey.DeliveryID
	account  covey.AccountID
	from, to covey.ShardID
	version  uint64
	batch    uint64 // the last MoveRows.Batch
}

func (v move) source() transfer.Account { return transfer.Account{ID: v.account, Shard: v.from} }

func (v move) destination() transfer.Account { return transfer.Account{ID: v.account, Shard: v.to} }

func (v move) step(op storage.MoveOp) storage.MoveStep {
	return storage.MoveStep{Op: op, Account: v.account, Move: v.id, Time: time.Now(), Peer: v.from, Batch: v.batch}
}

// prepare locates the account and waits until no earlier move of it is unfinished in either shard.
func (m *Mover) prepare(ctx context.Context, r Request) (move, error) {
	var first storage.MoveState
	for {
		a, version, err := m.cfg.Directory.Locate(ctx, r.Account)
		if err != nil {
			return move{}, err
		}
		v := move{account: a.ID, from: a.Shard, to: r.To, version: version}
		if a.Migrating && v.from != v.to {
			return v, covey.Errorf(covey.InUse, "account %s is being migrated from another server; move it when that has finished", a.Address)
		}
		ready := true
		for _, at := range []transfer.Account{v.source(), v.destination()} {
			s, err := m.cfg.Mail.MoveState(ctx, at)
			if err != nil {
				return v, err
			}
			switch {
			case s.Phase == storage.Leaving || s.Phase == storage.Frozen:
				// Wait to see whether its mover is alive. If not, Run cancels the move.
				if s.Move != first.Move {
					first = s
				} else if s.Renewed != first.Renewed && s.Peer != r.To {
					return v, covey.Errorf(covey.Conflict, "account %s is already being moved to shard %d", a.Address, s.Peer)
				}
			case s.Unfinished():
				err = m.resolve(ctx, at.Shard, s)
			case s.Phase == storage.Away && at == v.source():
				err = m.repair(ctx, at)
			default:
				continue
			}
			if ready = false; err != nil {
				return v, err
			}
		}
		if ready {
			return v, nil
		}
		if !ctxtime.Sleep(ctx, pollInterval) {
			return v, ctx.Err()
		}
	}
}

// attempt runs one move from its start to its end, which is a rollback if anything fails.
func (m *Mover) attempt(ctx context.Context, r Request, v move) (err error) {
	if v.id, err = m.cfg.Mail.NewDeliveryID(ctx, v.from); err != nil {
		return err
	}
	c := newReplicator(m, v, r)
	if err = m.whileLeaving(ctx, v, c.run); err == nil {
		v.batch = c.batch
		if err = m.apply(ctx, v.from, v.step(storage.MoveDepart)); err == nil {
			err = m.complete(ctx, v)
		}
	}
	if err != nil {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), endTimeout)
		defer cancel()
		switch committed, endErr := m.end(grace, v); {
		case endErr != nil:
			return covey.Errorf(covey.Unknown, "the move was interrupted, and the cluster will finish it or roll it back: %v", err)
		case !committed:
			return fmt.Errorf("the account stays in shard %d: %w", v.from, err)
		}
	}
	c.progress.Messages, c.progress.Bytes, c.progress.Frozen = c.progress.TotalMessages, c.progress.TotalBytes, time.Since(c.frozen)
	r.Progress(c.progress)
	m.cfg.Logger.Info("moved an account", "account", uint64(v.account), "from", uint32(v.from), "to", uint32(v.to),
		"messages", c.progress.Messages, "frozen", c.progress.Frozen)
	if err := errors.Join(m.clean(ctx, v.source()), m.clean(ctx, v.destination())); err != nil && ctx.Err() == nil {
		m.cfg.Logger.Warn("cannot clean up after a move; will retry", "account", uint64(v.account), "err", err)
	}
	return nil
}

// whileLeaving starts a move in the source shard, and shows that it is alive until fn returns.
func (m *Mover) whileLeaving(ctx context.Context, v move, fn func(context.Context) error) error {
	leave := v.step(storage.MoveLeave)
	leave.Peer, leave.Version = v.to, v.version
	if err := m.apply(ctx, v.from, leave); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	defer renewing.Wait()
	defer cancel(nil)
	renewing.Go(func() {
		for ctxtime.Sleep(ctx, renewInterval) {
			if err := m.apply(ctx, v.from, v.step(storage.MoveRenew)); errors.Is(err, covey.Conflict) {
				cancel(err)
			}
		}
	})
	err := fn(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// apply proposes a command, and repeats it while the shard has work left.
func (m *Mover) apply(ctx context.Context, shard covey.ShardID, cmd storage.Command) error {
	for {
		results, err := m.cfg.Mail.ApplyIdempotent(ctx, shard, cmd)
		if err != nil {
			return err
		}
		if results[0].Err != nil || !results[0].More {
			return results[0].Err
		}
	}
}

func (m *Mover) clean(ctx context.Context, a transfer.Account) error {
	return m.apply(ctx, a.Shard, storage.MoveStep{Op: storage.MoveClean, Account: a.ID})
}
