package node

import (
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// bootstrap creates the cluster if this node is its founder, and applies the cluster-wide settings
// from the configuration.
func (n *Node) bootstrap(ctx context.Context) error {
	if err := n.member.Found(ctx); err != nil {
		return err
	}
	if actual := n.dataDir.Self.Shards; n.cfg.Cluster.Shards != actual {
		n.log.Warn("ignoring [cluster] shards: the number is fixed when the cluster is created", "configured", n.cfg.Cluster.Shards, "shards", actual)
		n.cfg.Cluster.Shards = actual
	}
	if err := n.setSettings(ctx); err != nil {
		return err
	}
	return n.dataDir.Founded()
}

// setSettings copies the cluster-wide settings from the configuration, but only while this is the
// only node. With several nodes, the last one to start would win.
func (n *Node) setSettings(ctx context.Context) error {
	current := n.engine.directory.Settings()
	rebuild := time.Duration(n.cfg.Cluster.RebuildAfter)
	if current.Quota == n.cfg.Limits.Quota && current.Replicas == n.cfg.Cluster.Replicas && current.RebuildAfter == rebuild {
		return nil
	}
	if len(n.engine.directory.Nodes()) > 1 {
		n.log.Warn("ignoring cluster-wide settings in this node's configuration that differ from the cluster's: use `covey cluster set` to change them",
			"quota", current.Quota, "replicas", current.Replicas, "rebuild_after", current.RebuildAfter)
		return nil
	}
	err := n.engine.directory.SetSettings(ctx, directory.SetSettings{
		Quota: &n.cfg.Limits.Quota, Replicas: &n.cfg.Cluster.Replicas, RebuildAfter: &rebuild,
	})
	if errors.Is(err, covey.DiskFull) { // the node must start anyway, so that mail can be deleted
		n.log.Warn("disk is full: [limits] quota and [cluster] settings will be applied at the next start with free space", "err", err)
		return nil
	}
	return err
}
