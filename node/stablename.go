package node

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/internal/stablename"
)

// checkMembership makes a node with [node] stable_name restart as a new node if it has been removed. It
// runs before the histories are compared, because a node whose shards were given up would be stopped.
func (n *Node) checkMembership(ctx context.Context) error {
	if !n.cfg.Node.StableName {
		return nil
	}
	if n.dataDir.Self.Cluster != "" && n.plan == nil {
		if addr, removed := n.links.QueryRemoval(ctx); removed {
			n.aborted.Store(new(n.beginReset(addr)))
			return errAborted
		}
	}
	return n.rolledBackErr()
}

// watchMembership repeats checkMembership in the background, in case the other nodes were down. A node
// that is removed while it runs stays as it is, since its operator is about to stop it.
func (n *Node) watchMembership(context.Context) error {
	if !n.cfg.Node.StableName {
		return nil
	}
	n.background.Go(func() {
		if addr, removed := n.member.StartedRemoved(n.work); removed {
			n.abort(n.beginReset(addr))
		}
	})
	return nil
}

// beginReset returns the reason for stopping the node, which is ErrRestart unless it has failed.
func (n *Node) beginReset(confirmedAt string) error {
	old, err := n.dataDir.BeginReset([]string{confirmedAt})
	if err != nil {
		return fmt.Errorf("this node was removed from the cluster, and cannot become a new node: %w", err)
	}
	n.log.Warn("this node was removed from the cluster: moving its data aside, which may hold mail that the cluster lacks, and joining as a new node", "old_data", old, "confirmed_by", confirmedAt)
	return restartAsNew{}
}

// restartAsNew is ErrRestart with another reason.
type restartAsNew struct{}

func (restartAsNew) Error() string { return "the node must restart to join as a new node" }
func (restartAsNew) Unwrap() error { return ErrRestart }

// runReplacer replaces the dead members that have this node's peer address.
func (n *Node) runReplacer(ctx context.Context) {
	r := stablename.Replacer{
		Self: n.dataDir.ID, Links: n.links, Member: n.member, Directory: n.engine.directory, Replace: n.control.ReplaceNode, Logger: n.log,
	}
	r.Run(ctx)
}

// validateStableName rejects [node] stable_name on a node whose address is detected, and may be given
// to another machine.
func (c *Config) validateStableName() error {
	if c.Node.StableName && c.Node.Advertise == "" {
		return covey.Errorf(covey.Invalid, "[node] stable_name requires advertise, the name that belongs to this node")
	}
	return nil
}
