package node

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/internal/stablename"
)

// checkMembership makes a node with [node] stable_name restart as a new node if it was removed before
// this start. The check runs in the background, because the other nodes may still be down. A node that
// is removed while it runs stays as it is, since its operator is about to stop it.
func (n *Node) checkMembership(context.Context) error {
	if !n.cfg.Node.StableName {
		return nil
	}
	n.background.Go(func() {
		addr, removed := n.member.StartedRemoved(n.work)
		if !removed {
			return
		}
		if err := n.links.Lineage().Err(); err != nil {
			n.log.Error("this node was removed, but does not join again by itself, because it may hold mail that the cluster lacks", "err", err)
			return
		}
		old, err := n.dataDir.BeginReset([]string{addr})
		if err != nil {
			n.abort(fmt.Errorf("this node was removed from the cluster, and cannot become a new node: %w", err))
			return
		}
		n.log.Warn("this node was removed from the cluster: moving its data aside and joining as a new node", "old_data", old, "confirmed_by", addr)
		n.abort(restartAsNew{})
	})
	return nil
}

// restartAsNew is ErrRestart with another reason.
type restartAsNew struct{}

func (restartAsNew) Error() string { return "the node must restart to join as a new node" }
func (restartAsNew) Unwrap() error { return ErrRestart }

// startReplacer starts replacing the dead members that have this node's peer address.
func (n *Node) startReplacer(context.Context) error {
	if !n.cfg.Node.StableName {
		return nil
	}
	r := stablename.Replacer{
		Self: n.dataDir.ID, Links: n.links, Member: n.member, Directory: n.engine.directory, Replace: n.control.ReplaceNode, Logger: n.log,
	}
	n.background.Go(func() { r.Run(n.work) })
	return nil
}

// validateStableName rejects [node] stable_name on a node whose address is detected, and may be given
// to another machine.
func (c *Config) validateStableName() error {
	if c.Node.StableName && c.Node.Advertise == "" {
		return covey.Errorf(covey.Invalid, "[node] stable_name requires advertise, the name that belongs to this node")
	}
	return nil
}
