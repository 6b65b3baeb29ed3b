package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

type nodeCmd struct {
	List    nodeListCmd    `cmd:"" help:"List the nodes."`
	Drain   nodeDrainCmd   `cmd:"" help:"Move all replicas away from a node."`
	Remove  nodeRemoveCmd  `cmd:"" help:"Move all replicas away from a node and end its membership."`
	Replace nodeReplaceCmd `cmd:"" help:"Put one node in the place of another and end the membership of the other."`
	GiveUp  nodeGiveUpCmd  `cmd:"" help:"Let a restore from backups continue without a node that will never return."`
}

// moveFlags are those of commands that wait until replicas have moved.
type moveFlags struct {
	dataFlags
	NoWait bool `help:"Begin, and do not wait until it is done."`
}

type (
	nodeDrainCmd struct {
		moveFlags
		Node string `arg:"" help:"The node: its host name, or its id or the beginning of that, from covey node list."`
		Undo bool   `help:"Let the node have replicas again."`
	}
	nodeRemoveCmd struct {
		moveFlags
		Node       string `arg:"" help:"The node: its host name, or its id or the beginning of that, from covey node list."`
		AcceptLoss bool   `help:"Give up the mail of which a dead node has the only replica, after listing the accounts and asking."`
	}
	nodeReplaceCmd struct {
		moveFlags
		Old string `arg:"" help:"The node that goes: its host name, or its id or the beginning of that."`
		New string `arg:"" help:"The node that takes its place; it has joined already."`
	}
)

// Run drains the node.
func (c *nodeDrainCmd) Run(ctx context.Context, io stdio) error {
	req := admin.NodeRequest{Node: c.Node, Undo: c.Undo}
	text := "node " + c.Node + " leads nothing and has no mailboxes any more"
	if c.Undo {
		text = "node " + c.Node + " may have replicas again"
	}
	return c.move(ctx, io, admin.NodeDrain, req, text)
}

// Run removes the node.
func (c *nodeRemoveCmd) Run(ctx context.Context, io stdio) error {
	if c.AcceptLoss {
		if err := c.confirmLoss(ctx, io); err != nil {
			return err
		}
	}
	req := admin.NodeRequest{Node: c.Node, AcceptLoss: c.AcceptLoss}
	return c.move(ctx, io, admin.NodeRemove, req, "node "+c.Node+" removed: it can be stopped now")
}

// confirmLoss lists the accounts that lose their mail, and has the operator say
// yes.
func (c *nodeRemoveCmd) confirmLoss(ctx context.Context, io stdio) error {
	loss, err := call[admin.Loss](ctx, c.dataFlags, admin.NodeLoss, admin.NodeRequest{Node: c.Node})
	if err != nil || len(loss.Shards) == 0 {
		return err // the node says why it cannot be, or there is nothing to lose
	}
	total := 0
	for _, shard := range loss.Shards {
		for page := (admin.ShardPage{Shard: shard}); ; {
			users, err := call[[]admin.User](ctx, c.dataFlags, admin.UserInShard, page)
			if err != nil {
				return err
			}
			if len(users) == 0 {
				break
			}
			for _, u := range users {
				fmt.Fprintln(io.out, u.Address)
				page.After = u.ID
			}
			total += len(users)
		}
	}
	return io.confirm(ctx, fmt.Sprintf("The %d accounts above lose all their mail, in %d shards; the accounts themselves stay.\nIf the disk of node %s can still be read, start it again instead.",
		total, len(loss.Shards), c.Node))
}

// Run replaces the node.
func (c *nodeReplaceCmd) Run(ctx context.Context, io stdio) error {
	return c.move(ctx, io, admin.NodeReplace, admin.NodeRequest{Node: c.Old, By: c.New}, "node "+c.Old+" replaced by "+c.New)
}

// move asks for an operation until it is done, and tells how far it is.
func (f moveFlags) move(ctx context.Context, io stdio, op string, req admin.NodeRequest, text string) error {
	var last admin.NodeMove
	var reported string
	for left := -1; ; {
		m, err := call[admin.NodeMove](ctx, f.dataFlags, op, req)
		if left >= 0 && ctx.Err() == nil && admin.Temporary(err) {
			m, err = last, nil // it has begun: on with it when it can be
		}
		if err != nil {
			return err
		}
		// A reason that is gone by the next request is not worth the operator's attention.
		if m.Waiting != "" && m.Waiting == last.Waiting && m.Waiting != reported {
			reported = m.Waiting
			fmt.Fprintln(io.err, reported)
		}
		last = m
		req.AcceptLoss = false // what was to be given up has begun anew
		if m.Warning != "" {
			io.warn("%s", m.Warning)
		}
		if m.Done {
			return done(io, f.dataFlags, nil, text)
		}
		if f.NoWait {
			return done(io, f.dataFlags, nil, "moving away: "+counted(len(m.Shards), "shard"))
		}
		if len(m.Shards) != left {
			left = len(m.Shards)
			fmt.Fprintln(io.err, "yet to move:", counted(left, "shard"))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

type nodeListCmd struct{ dataFlags }

// Run prints the nodes.
func (c *nodeListCmd) Run(ctx context.Context, io stdio) error {
	s, err := call[admin.Status](ctx, c.dataFlags, admin.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(s.Peers)
	}
	rows := make([][]string, len(s.Peers))
	for i, p := range s.Peers {
		rows[i] = []string{
			p.Node, orDash(p.Hostname), p.State, p.Role, orDash(p.Zone), strconv.Itoa(p.Replicas), strconv.Itoa(p.Leads), orDash(p.Address), p.Version,
		}
	}
	return io.table("node name state role zone replicas leads address version", rows)
}

type clusterCmd struct {
	Set      clusterSetCmd `cmd:"" help:"Change settings, or show them."`
	Accounts accountsCmd   `cmd:"" help:"Accounts from an SQL database."`
}

type clusterSetCmd struct {
	dataFlags
	Quota        *quota         `help:"Most that accounts may hold which are made without a quota of their own, such as 2GiB; 0 for no limit." placeholder:"SIZE"`
	Replicas     *int           `help:"Replicas wanted of each mailbox shard: 1, 3 or 5." placeholder:"N"`
	RebuildAfter *node.Duration `help:"A node gone for so long has its replicas rebuilt elsewhere, such as 10m." placeholder:"DURATION"`
}

// Run changes the settings and prints all of them.
func (c *clusterSetCmd) Run(ctx context.Context, io stdio) error {
	req := admin.Settings{Quota: (*int64)(c.Quota), Replicas: c.Replicas}
	if c.RebuildAfter != nil {
		seconds := int64(time.Duration(*c.RebuildAfter) / time.Second)
		req.RebuildAfter = &seconds
	}
	is, err := call[admin.Settings](ctx, c.dataFlags, admin.ClusterSet, req)
	if err != nil {
		return err
	}
	warnQuota(io, c.Quota)
	if d := time.Duration(*is.RebuildAfter) * time.Second; c.RebuildAfter != nil && d < time.Minute {
		io.warn("replicas of a node that is away for %v are made anew on others, as at each restart: write a unit, such as %dm, if that is meant", d, *is.RebuildAfter)
	}
	if c.Replicas != nil {
		if err := c.tellReplicas(ctx, io, *is.Replicas); err != nil {
			return err
		}
	}
	if c.JSON {
		return io.json(is)
	}
	return io.table("replicas rebuild_after quota", [][]string{
		{strconv.Itoa(*is.Replicas), (time.Duration(*is.RebuildAfter) * time.Second).String(), quotaText(*is.Quota)},
	})
}

// tellReplicas says how many replicas there will be where there are too few nodes for
// those that are wanted.
func (c *clusterSetCmd) tellReplicas(ctx context.Context, io stdio, wanted int) error {
	s, err := call[admin.Status](ctx, c.dataFlags, admin.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	active := 0
	for _, p := range s.Peers {
		if p.Role == "active" {
			active++
		}
	}
	if active < wanted {
		io.warn("%d replicas are wanted, and %d nodes can have them: each shard has %d until there are more nodes", wanted, active, max((active+1)/2*2-1, 1))
	}
	return nil
}
