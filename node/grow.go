package node

import (
	"context"
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
)

// minShardDivisor is the least number of replicas that a node plans for, unless the cluster has fewer
// shards. A node with few replicas gets more when another node fails.
const minShardDivisor = 16

// shardDivisor returns the number of replicas among which the shards' memory is divided.
func shardDivisor(held, total int) int { return max(held, min(total, minShardDivisor)) }

// storedShards returns the number of mailbox shards in the log. It serves until the directory is open.
func (n *Node) storedShards() (held int) {
	if n.dataDir.Self.Founding {
		return n.dataDir.Self.Shards
	}
	for _, id := range n.engine.log.Groups() {
		if id != 0 && !n.engine.log.Group(id).Empty() {
			held++
		}
	}
	return held
}

// assignedShards returns the number of mailbox shards that this node holds or is about to hold.
func (n *Node) assignedShards(g directory.Growth) (held int) {
	if n.engine.directory.Standbys().Has(n.dataDir.ID) {
		return g.Target()
	}
	wanted, _ := n.engine.directory.ShardMap()
	for id, voters := range wanted {
		if id != 0 && slices.Contains(voters, n.dataDir.ID) {
			held++
		}
	}
	for _, s := range g.Pending {
		if slices.Contains(s.Founders, n.dataDir.ID) {
			held++
		}
	}
	return held
}

// followShards divides the shards' memory again whenever this node's number of replicas changes,
// until ctx ends.
func (n *Node) followShards(ctx context.Context) {
	e := &n.engine
	changed := make(chan struct{}, 1)
	e.directory.Watch(func(directory.Event) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for last := 0; ; {
		g := e.directory.Growth()
		if divisor := shardDivisor(n.assignedShards(g), g.Target()); divisor != last {
			last = divisor
			job.Do(ctx, func() {
				sizes := n.memory.engineSizes(divisor)
				e.host.LimitNewGroups(sizes.inflight, sizes.apply)
				e.replicas.Resize(sizes.shardCache, sizes.mailboxes)
			})
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
