package repair

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// A Startup drops a damaged directory while its node starts. The node then gets a new copy as if it had
// just joined, and keeps its other replicas.
type Startup struct {
	Ledger  *Ledger
	Damage  error    // of the directory, if that has made the previous attempt to start fail
	Join    []string // [cluster] join
	Waiting func(reason string)
}

// Possible reports whether the directory is damaged, and this node has other nodes to ask for a copy. It
// knows of none before the upgrade is finalized.
func (s Startup) Possible() bool {
	return s.Ledger.Damaged(covey.DirectoryShard) && len(s.Ledger.file.stored.Peers) > 0
}

func (s Startup) confirmed() bool { return s.Ledger.all()[covey.DirectoryShard].Stage == dropping }

// Cancel keeps a directory that was about to be dropped. Call it instead of Prepare in a recovery or restore,
// after which the confirmation no longer holds: this replica may be the one that continues.
func (s Startup) Cancel() error {
	if !s.confirmed() {
		return nil
	}
	s.Ledger.update(covey.DirectoryShard, func(e *entry) { e.Dropped = time.Time{} })
	return s.Ledger.advance(covey.DirectoryShard, found)
}

// Prepare stores the addresses at which the node will look for its cluster. The node that created the
// cluster has none otherwise. Call it before the links are opened.
func (s Startup) Prepare() error {
	if s.Damage == nil && !s.confirmed() {
		return nil
	}
	f := s.Ledger.file.folder
	id, err := f.Cluster()
	if err != nil {
		return err
	}
	return f.Join(id, f.Self.Shards, s.Ledger.file.stored.Peers)
}

// Drop drops the directory if that is due. Call it before the directory is opened. If the node was not able
// to ask for its removal while it ran, Drop waits for that.
func (s Startup) Drop(ctx context.Context, links *cluster.Links, log *seglog.Log) error {
	const id = covey.DirectoryShard
	if !s.confirmed() {
		if s.Damage == nil {
			return nil
		}
		if err := s.awaitRemoval(ctx, links, log); err != nil {
			return err
		}
	}
	if err := replica.Discard(log, id); err != nil {
		return fmt.Errorf("drop the damaged directory: %w", err)
	}
	f := s.Ledger.file.folder
	if err := damage.SetAside(f.FS, f.Path("directory.db")); err != nil {
		return err
	}
	// The new replica must not run before this is stored, or the next start would drop a member's log.
	if err := s.Ledger.advance(id, copying); err != nil {
		return err
	}
	s.Ledger.log.Warn(droppedMessage, "shard", uint32(id))
	s.send(ctx, links, report{}) // the leader need not wait for the last report to expire
	return nil
}

func (s Startup) awaitRemoval(ctx context.Context, links *cluster.Links, log *seglog.Log) error {
	const id = covey.DirectoryShard
	ledger := s.Ledger
	ledger.Failed(id, s.Damage)
	state, err := replica.Inspect(log.Group(id))
	if err != nil {
		return err
	}
	// The cause is not wrapped, so that the general advice about corruption is not added to this.
	if slices.Equal(state.Voters, []covey.NodeID{ledger.file.folder.ID}) {
		return fmt.Errorf("the directory is damaged (%v): %s", s.Damage, takeoverAdvice)
	}
	if ledger.all()[id].tooSoon() {
		return fmt.Errorf("the directory is damaged (%v): %s", s.Damage, tooSoonAdvice)
	}
	if err := ledger.save(ledger.file.stored.Peers); err != nil {
		return err
	}
	for logged := ""; ; {
		d := s.send(ctx, links, report{id: true})
		if d.Removed {
			return ledger.advance(id, dropping)
		}
		s.Waiting("the directory is damaged: " + d.Waiting)
		if d.Waiting != logged {
			logged = d.Waiting
			ledger.log.Warn("waiting to repair the directory", "reason", d.Waiting)
		}
		if !ctxtime.Sleep(ctx, passInterval) {
			return fmt.Errorf("repair the directory: %s: %w", d.Waiting, ctx.Err())
		}
	}
}

// send sends a report to the known addresses, and returns the decision about the directory.
func (s Startup) send(ctx context.Context, links *cluster.Links, r report) decision {
	addrs := slices.Concat(s.Ledger.file.stored.Peers, s.Join)
	slices.Sort(addrs)
	replies := gather(ctx, slices.Compact(addrs), func(ctx context.Context, addr string) ([]byte, error) {
		b, from, err := links.CallAddr(ctx, addr, cluster.MethodDamage, r.encode())
		if err == nil && from.Cluster != links.Cluster() {
			return nil, covey.Errorf(covey.Denied, "%s belongs to another cluster", addr)
		}
		return b, err
	})
	d, led := replies[covey.DirectoryShard]
	if !led {
		d.Waiting = noLeaderAdvice
	}
	return d
}
