package node

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/internal/autosave"
	"github.com/covey-mail/covey/node/retention"
	"github.com/covey-mail/covey/storage"
)

// maxPurgeInterval is the longest time between checks for deleted mail that is due to be purged.
const maxPurgeInterval = 2 * time.Second

// keepDeleted implements mailbox.Config.KeepDeleted.
func (n *Node) keepDeleted() time.Duration {
	if !feature.KeepDeleted.On(n.engine.directory.Level()) {
		return 0
	}
	return n.engine.directory.Settings().KeepDeleted
}

// dropAutosaves implements mailbox.Config.PurgingDrafts.
func (n *Node) dropAutosaves(ctx context.Context, id covey.ShardID, drafts []storage.Retained) {
	if err := autosave.DropLocal(ctx, n.engine.shards, id, drafts); err != nil {
		n.log.Warn("cannot delete the autosave of a purged draft", "err", err)
	}
}

// outOfSpace reports whether a shard defers new mail because the disks of too many of its replicas
// are full. Space that is merely low, or full disks that the shard can do without, do not justify
// destroying deleted mail, and neither does a node that is down for a restart.
func (n *Node) outOfSpace(id covey.ShardID) bool {
	// ShardRoom assumes this node's state for a peer that has just connected, so it is not enough.
	voters := n.engine.directory.Voters(id)
	fit := slices.DeleteFunc(slices.Clone(voters), func(v covey.NodeID) bool {
		since, dead := n.links.Dead(v)
		return n.links.DiskFull(v) || dead && time.Since(since) >= n.engine.directory.Settings().RebuildAfter
	})
	return n.member.ShardRoom(id) != nil && len(fit) <= len(voters)/2
}

// newPurger creates the service that purges deleted mail.
func (n *Node) newPurger() *retention.Purger {
	e, compactInterval := &n.engine, time.Duration(n.cfg.Limits.CompactEvery)
	p := retention.New(retention.Config{
		Shards: e.shards, Directory: e.directory, Led: n.ledShards, Low: n.outOfSpace, Now: time.Now, Logger: n.cfg.Logger,
		Journal: e.directory, Keep: e.directory.CopyUnfinished, Hostname: n.cfg.Node.Hostname,
		Limit:         directory.DeletedMail{Directory: e.directory}.Limit,
		SyncDirectory: func(ctx context.Context) error { return e.host.ReadIndex(ctx, covey.DirectoryShard) },
		Step:          n.cfg.Limits.DiskReserve,
		StepInterval:  2 * compactInterval, // a segment may need one pass for a checkpoint and one for its removal
	})
	n.metrics.MustRegister(p.Collectors()...)
	return p
}
