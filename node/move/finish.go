package move

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// complete carries out a move that the source shard has committed. The source keeps its copy until
// the destination and the directory have both accepted the move.
func (m *Mover) complete(ctx context.Context, v move) error {
	if err := m.apply(ctx, v.to, v.step(storage.MoveActivate)); err != nil {
		if err := m.notActivated(ctx, v, err); err != nil {
			return fmt.Errorf("activate account %d in shard %d: %w", v.account, v.to, err)
		}
	}
	if err := m.cfg.Directory.MoveAccount(ctx, directory.MoveAccount{Account: v.account, From: v.from, To: v.to, Version: v.version}); err != nil {
		return err
	}
	return unlessConflict(m.apply(ctx, v.from, v.step(storage.MoveRelease)))
}

// unlessConflict drops the error of a step that another node has made unnecessary.
func unlessConflict(err error) error {
	if errors.Is(err, covey.Conflict) {
		return nil
	}
	return err
}

// end cancels a move, or completes it if it is too late for that.
func (m *Mover) end(ctx context.Context, v move) (committed bool, err error) {
	if err := unlessConflict(m.apply(ctx, v.from, v.step(storage.MoveCancel))); err != nil {
		return false, err
	}
	return m.follow(ctx, v)
}

// follow makes the destination follow the source shard's decision, if there is one.
func (m *Mover) follow(ctx context.Context, v move) (committed bool, err error) {
	s, err := m.cfg.Mail.MoveState(ctx, v.source())
	switch {
	case err != nil:
		return false, err
	case s.Move != v.id || s.Phase == storage.Settled:
		// If the move was committed long ago, the destination is not Arriving and rejects this.
		return false, unlessConflict(m.apply(ctx, v.to, v.step(storage.MoveDiscard)))
	case s.Phase == storage.Departed:
		v.version, v.batch = s.Version, s.Batch
		if err := m.complete(ctx, v); !errors.Is(err, errReturned) {
			return true, err
		}
	}
	return s.Phase == storage.Away, nil
}

// resolve does what is left of an unfinished move, given its state in one shard. It cancels a move
// that is not committed yet only if that shard is the source.
func (m *Mover) resolve(ctx context.Context, shard covey.ShardID, s storage.MoveState) (err error) {
	v := move{id: s.Move, account: s.Account, from: shard, to: s.Peer}
	switch s.Phase {
	case storage.Leaving, storage.Frozen, storage.Departed:
		var committed bool
		if committed, err = m.end(ctx, v); err == nil {
			m.cfg.Logger.Info("ended an interrupted move", "account", uint64(v.account), "from", uint32(v.from), "to", uint32(v.to), "moved", committed)
		}
	case storage.Arriving:
		v.from, v.to = v.to, v.from
		if committed, err := m.follow(ctx, v); err != nil || !committed {
			return err
		}
		return m.endOutdated(ctx, v)
	}
	if err != nil {
		return err
	}
	return m.clean(ctx, transfer.Account{ID: s.Account, Shard: shard})
}

const (
	// checkInterval is how often Run looks for unfinished moves, which it finds in memory.
	checkInterval = 2 * time.Second

	// A move is canceled if its mover has not renewed it for this long. Canceling is always safe,
	// so the timeouts need no agreement between clocks.
	leavingTimeout = 10 * time.Second
	frozenTimeout  = 4 * time.Second
)

// An observation is the state of an unfinished move, and when it was first seen.
type observation struct {
	state storage.MoveState
	since time.Time
}

func (o observation) abandoned() bool {
	timeout := checkInterval / 2
	switch o.state.Phase {
	case storage.Leaving:
		timeout = leavingTimeout
	case storage.Frozen:
		timeout = frozenTimeout
	}
	return time.Since(o.since) >= timeout
}

// Run finishes or rolls back the interrupted moves in the shards that this node leads, until ctx is
// canceled.
func (m *Mover) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	var busy sync.Map // of transfer.Account; an unreachable shard must not delay other accounts
	var seen map[transfer.Account]observation
	watched := map[covey.ShardID]context.CancelFunc{}
	for range job.Every(ctx, checkInterval) {
		led := m.cfg.Led()
		for shard, stop := range watched {
			if led[shard] == nil {
				stop()
				delete(watched, shard)
			}
		}
		for shard, r := range led {
			if watched[shard] == nil {
				ctx, stop := context.WithCancel(ctx)
				watched[shard] = stop
				workers.Go(func() { m.watchShard(ctx, shard, r) })
			}
		}
		seen = observe(led, seen)
		for at, o := range seen {
			if !o.abandoned() {
				continue
			}
			if _, running := busy.LoadOrStore(at, true); !running {
				workers.Go(func() {
					defer busy.Delete(at)
					if err := m.resolve(ctx, at.Shard, o.state); err != nil && ctx.Err() == nil {
						job.Fail(ctx, err)
						m.cfg.Logger.Warn("cannot finish an interrupted move; will retry", "account", uint64(at.ID), "shard", uint32(at.Shard), "err", err)
					}
				})
			}
		}
	}
}

func observe(led map[covey.ShardID]storage.Reader, before map[transfer.Account]observation) map[transfer.Account]observation {
	now := map[transfer.Account]observation{}
	for shard, r := range led {
		moves, _ := r.Moves() // a shard that cannot be read reports that elsewhere
		for _, s := range moves.Unfinished {
			at := transfer.Account{ID: s.Account, Shard: shard}
			if now[at] = before[at]; now[at].state != s {
				now[at] = observation{s, time.Now()}
			}
		}
	}
	return now
}
