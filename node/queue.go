package node

import (
	"context"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
)

// queueInterval is how often the delivery queues of the shards that this node leads are checked.
const queueInterval = time.Second

// newQueue creates the service that processes the local delivery queues.
func (n *Node) newQueue() {
	m := delivery.NewQueueMetrics()
	n.registerCharted(m.Collectors()...)
	n.queue = delivery.NewQueue(delivery.QueueConfig{
		Delivery: n.delivery, Propose: n.proposeIn, Removed: n.engine.directory.Removed, Logger: n.cfg.Logger, Metrics: m,
	})
}

// proposeIn implements delivery.QueueConfig.Propose.
func (n *Node) proposeIn(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) error {
	v, err := n.engine.host.ProposeIn(ctx, id, term, storage.Encode(cmd))
	if err != nil {
		return err
	}
	return v.(*storage.Result).Err
}

// leaderChanged implements cluster.MemberConfig.LeaderChanged. It ends a shard's sessions when this
// node loses leadership, and tells the background services which shards to work on.
func (n *Node) leaderChanged(l replica.Leadership) {
	if n.restoring {
		return
	}
	leads := l.Leader == n.dataDir.ID
	if n.led[l.Group] && !leads {
		n.servers.endSessions(l.Group)
	}
	n.led[l.Group] = leads
	if l.Group == covey.DirectoryShard {
		return
	}
	if !leads {
		l.Term = 0
	}
	n.queue.Lead(l.Group, l.Term)
	n.describer.Lead(l.Group, l.Term)
	n.replier.Lead(l.Group, l.Term)
	n.meetingSender.Lead(l.Group, l.Term)
	n.outbound.Lead(l.Group, l.Term)
}

// runQueue processes the delivery queues until ctx is canceled. After a leadership change it
// retries immediately, skipping the backoff, because the shard may be available again.
func (n *Node) runQueue(ctx context.Context) {
	q := n.queue
	ticks := make(chan time.Time)
	var done sync.WaitGroup
	done.Go(func() { q.Run(ctx, ticks) })
	defer done.Wait()
	tick := ctxtime.NewTicker(queueInterval)
	defer tick.Stop()
	previous := make(map[covey.ShardID]leaderState)
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			if n.leadersChanged(previous) {
				q.Kick()
				continue
			}
			select {
			case ticks <- now:
			case <-ctx.Done():
				return
			}
		}
	}
}

// A leaderState is this node's view of a shard's leader.
type leaderState struct {
	node      covey.NodeID
	term      uint64
	reachable bool
}

// leadersChanged reports whether any shard's leaderState differs from the one in the given map, and
// updates the map.
func (n *Node) leadersChanged(previous map[covey.ShardID]leaderState) (changed bool) {
	for id := covey.ShardID(1); id <= n.engine.directory.Shards(); id++ {
		var now leaderState
		now.node, now.term = n.table.Known(id)
		now.reachable = !n.table.Leaderless(id)
		changed = changed || previous[id] != now
		previous[id] = now
	}
	return changed
}
