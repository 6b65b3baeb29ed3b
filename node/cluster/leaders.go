package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
)

// leaderUpdates buffers leadership changes for followLeaders, so that the Raft loop never blocks.
type leaderUpdates struct {
	mu      sync.Mutex
	pending map[covey.ShardID]replica.Leadership
	local   map[covey.ShardID]covey.NodeID // each shard's leader, according to this node's own replica
	wake    chan struct{}
}

func newLeaderUpdates() *leaderUpdates {
	return &leaderUpdates{
		pending: make(map[covey.ShardID]replica.Leadership), local: make(map[covey.ShardID]covey.NodeID), wake: make(chan struct{}, 1),
	}
}

// known reports whether this node's replica of a group knows its leader.
func (l *leaderUpdates) known(id covey.ShardID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.local[id] != 0
}

func (l *leaderUpdates) put(update replica.Leadership) {
	l.mu.Lock()
	l.pending[update.Group], l.local[update.Group] = update, update.Leader
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *leaderUpdates) take() map[covey.ShardID]replica.Leadership {
	l.mu.Lock()
	defer l.mu.Unlock()
	update := l.pending
	l.pending = make(map[covey.ShardID]replica.Leadership)
	return update
}

// Led implements replica.Config.Led: it records a change of leader or term.
func (n *Member) Led(update replica.Leadership) {
	n.table.Learn(update.Group, update.Term, update.Leader)
	n.leaders.put(update)
}

// followLeaders reports leadership changes to the node, to gossip and to the reconciler.
func (n *Member) followLeaders(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.leaders.wake:
		}
		var gossip []membership.Leader
		for id, l := range n.leaders.take() {
			n.cfg.LeaderChanged(l)
			if l.Leader == n.folder.ID {
				gossip = append(gossip, membership.Leader{Shard: id, Term: l.Term, Node: l.Leader, Quorum: true})
			}
		}
		if g := n.links.gossip.Load(); g != nil && len(gossip) > 0 {
			g.Announce(gossip)
		}
		n.reconciler.Kick()
	}
}

// queryLeaders asks the other nodes for the leaders if some shard has no reachable leader. Gossip
// is usually faster, but it is only a hint, and may be blocked while the peer links work.
func (n *Member) queryLeaders(ctx context.Context) {
	wanted, _ := n.directory.ShardMap()
	missing := false
	for id := range wanted {
		missing = missing || n.table.Leaderless(id)
	}
	if !missing {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var requests sync.WaitGroup
	for _, m := range n.directory.Nodes() {
		if m.ID == n.folder.ID {
			continue
		}
		requests.Go(func() {
			b, err := n.links.Call(ctx, m.ID, MethodLeaders)
			if err != nil {
				return // another node may know
			}
			list, err := decodeLeaders(b)
			if err != nil {
				n.log.Warn("invalid leader list from a peer", "from", m.ID.String(), "err", err)
				return
			}
			for _, l := range list {
				n.table.Learn(l.shard, l.term, l.node)
			}
		})
	}
	requests.Wait()
}

// A ledShard is a shard's leader as reported by one of its members.
type ledShard struct {
	shard covey.ShardID
	term  uint64
	node  covey.NodeID
}

// serveLeaders returns the leaders of the groups that have a replica on this node.
func (n *Member) serveLeaders(context.Context, covey.NodeID, []byte) ([]byte, error) {
	var list []ledShard
	for _, g := range n.host.Status() {
		if g.Leader != 0 {
			list = append(list, ledShard{g.Group, g.Term, g.Leader})
		}
	}
	return encodeLeaders(list), nil
}

func encodeLeaders(list []ledShard) []byte {
	b := wire.AppendUint(nil, uint64(len(list)))
	for _, l := range list {
		b = wire.AppendUint(wire.AppendUint(b, uint64(l.shard)), l.term)
		b = wire.AppendUint(b, uint64(l.node))
	}
	return b
}

// decodeLeaders is the inverse of encodeLeaders.
func decodeLeaders(b []byte) ([]ledShard, error) {
	r := wire.NewReader(b)
	list := make([]ledShard, r.Count(3))
	for i := range list {
		shard := r.Uint()
		list[i] = ledShard{covey.ShardID(shard), r.Uint(), covey.NodeID(r.Uint())}
		if shard > folder.MaxShards || list[i].node == 0 {
			r.Fail("shard leader")
		}
	}
	return list, r.End()
}
