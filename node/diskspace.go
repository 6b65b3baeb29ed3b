package node

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/placement"
	"github.com/covey-mail/covey/storage"
)

// watchDisk monitors free space until ctx is canceled. It reports the level to other nodes, and
// stops retaining log entries for lagging replicas while space is low.
func (n *Node) watchDisk(ctx context.Context) {
	n.disk.watch(ctx, func(level placement.Room) {
		keep := n.cfg.Limits.LogKeep
		if level != placement.Ample {
			keep = 0
		}
		n.engine.log.SetKeep(keep)
		n.member.SetRoom(level)
	})
}

// shardRoom implements mailbox.Config.Room. If this node leads a shard that no other node can take
// over, half of the reserve may be used for deleting mail.
func (n *Node) shardRoom(id covey.ShardID) error {
	if leader, _ := n.table.Known(id); leader == n.dataDir.ID && n.disk.exhausted() {
		return n.disk.checkSpace()
	}
	return n.member.ShardRoom(id)
}

// holdEntries implements replica.Config.Hold. The directory is exempt, because it is small and every node
// needs it.
func (n *Node) holdEntries(id covey.ShardID) bool {
	return id != covey.DirectoryShard && n.disk.exhausted() && n.member.Spared(id)
}

// freshShards hides this node's lagging replicas, such as those on a full disk. Their outdated
// usage would keep users over quota even after they have deleted mail.
type freshShards struct {
	mailbox.Shards
	stale func(covey.ShardID) bool
}

func (s freshShards) Local(id covey.ShardID) (storage.Reader, error) {
	if s.stale(id) {
		return nil, covey.Errorf(covey.Unavailable, "the replica of shard %d on this node is behind", id)
	}
	return s.Shards.Local(id)
}
