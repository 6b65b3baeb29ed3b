package node

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/placement"
	"github.com/covey-mail/covey/storage"
)

// compactionSpace implements storage.CompactorConfig.Space.
func (n *Node) compactionSpace() (free int64, short bool) {
	free, err := n.disk.space(n.disk.dir)
	if err != nil { // the disk watcher logs it
		free = n.disk.free.Load()
	}
	return free, n.disk.level() != placement.Ample
}

// proposeNoop implements storage.CompactorConfig.ProposeNoop. It uses commands that every released
// version applies without effect.
func (n *Node) proposeNoop(ctx context.Context, id covey.ShardID) error {
	if id == covey.DirectoryShard {
		return n.engine.directory.SetSettings(ctx, directory.SetSettings{})
	}
	_, err := n.engine.host.ProposeOnce(ctx, id, storage.Encode(storage.Confirm{}))
	return err
}
