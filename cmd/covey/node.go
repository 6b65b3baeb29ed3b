package main

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

type nodeCmd struct {
	List    nodeListCmd    `cmd:"" help:"List nodes."`
	Drain   nodeDrainCmd   `cmd:"" help:"Move all replicas off a node."`
	Remove  nodeRemoveCmd  `cmd:"" help:"Move all replicas off a node and remove it from the cluster."`
	Replace nodeReplaceCmd `cmd:"" help:"Move a node's replicas to a replacement node, then remove the old node from the cluster."`
	GiveUp  nodeGiveUpCmd  `cmd:"" help:"During a restore from backup, stop waiting for a node that is permanently lost."`

	OKToStop nodeOKToStopCmd `cmd:"" name:"ok-to-stop" help:"Exit with status 0 only if the directory and every shard keep a quorum of current replicas without some nodes."`
}

// moveFlags are the flags of commands that wait for replicas to move.
type moveFlags struct {
	dataFlags
	NoWait bool `help:"Start the operation and return without waiting for it to finish."`
}

type (
	nodeDrainCmd struct {
		moveFlags
		Node string `arg:"" help:"Host name, ID or ID prefix of the node, as shown by covey node list."`
		Undo bool   `help:"Undo an earlier drain, so that the node can hold replicas again."`
	}
	nodeRemoveCmd struct {
		moveFlags
		Node       string `arg:"" help:"Host name, ID or ID prefix of the node, as shown by covey node list."`
		AcceptLoss bool   `help:"Remove a dead node even if it holds the only replica of some mail, which is then lost. The command first lists the affected accounts and asks for confirmation."`
	}
	nodeReplaceCmd struct {
		moveFlags
		Old string `arg:"" help:"Host name, ID or ID prefix of the node to remove."`
		New string `arg:"" help:"The replacement node, which must already have joined."`
	}
)

func (c *nodeDrainCmd) Run(ctx context.Context, io stdio) error {
	req := admin.NodeRequest{Node: c.Node, Undo: c.Undo}
	text := "node " + c.Node + " is drained: it leads no shards and holds no mailboxes"
	if c.Undo {
		text = "node " + c.Node + " can hold replicas again"
	}
	return c.move(ctx, io, ops.NodeDrain, req, text)
}

func (c *nodeRemoveCmd) Run(ctx context.Context, io stdio) error {
	if c.AcceptLoss {
		if err := c.confirmLoss(ctx, io); err != nil {
			return err
		}
	}
	req := admin.NodeRequest{Node: c.Node, AcceptLoss: c.AcceptLoss}
	return c.move(ctx, io, ops.NodeRemove, req, "node "+c.Node+" removed: it can be stopped now")
}

// confirmLoss lists the accounts that would lose their mail and asks for confirmation.
func (c *nodeRemoveCmd) confirmLoss(ctx context.Context, io stdio) error {
	loss, err := call(ctx, c.dataFlags, ops.NodeLoss, admin.NodeRequest{Node: c.Node})
	if err != nil || len(loss.Shards) == 0 {
		return err // nil if no mail would be lost
	}
	total, err := c.listAccounts(ctx, io.out, loss.Shards)
	if err != nil {
		return err
	}
	return io.confirm(ctx, fmt.Sprintf("All mail of the %s above, in %s, will be lost. The accounts themselves are kept.\nIf the disk of node %s is still readable, restart that node instead.",
		plural(total, "account"), plural(len(loss.Shards), "shard"), c.Node))
}

// listAccounts prints the addresses of the accounts in some shards, and returns their number.
func (f dataFlags) listAccounts(ctx context.Context, w io.Writer, shards []core.ShardID) (total int, err error) {
	for _, shard := range shards {
		for page := (admin.ShardPage{Shard: shard}); ; {
			users, err := call(ctx, f, ops.UserInShard, page)
			if err != nil {
				return 0, err
			}
			if len(users) == 0 {
				break
			}
			for _, u := range users {
				fmt.Fprintln(w, u.Address)
				page.After = u.ID
			}
			total += len(users)
		}
	}
	return total, nil
}

func (c *nodeReplaceCmd) Run(ctx context.Context, io stdio) error {
	return c.move(ctx, io, ops.NodeReplace, admin.NodeRequest{Node: c.Old, By: c.New}, "node "+c.Old+" replaced by "+c.New)
}

// move runs an operation that moves replicas. Unless --no-wait is given, it prints the progress until
// the move is done.
func (f moveFlags) move(ctx context.Context, io stdio, op ops.Op[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest, text string) (err error) {
	step := func(ctx context.Context, req admin.NodeRequest) (admin.NodeMove, error) {
		return call(ctx, f.dataFlags, op, req)
	}
	var m admin.NodeMove
	if f.NoWait {
		m, err = step(ctx, req)
	} else {
		m, err = control.WaitForMove(ctx, step, req, io.moveProgress)
	}
	if m.Warning != "" {
		io.warn("%s", m.Warning)
	}
	if m.Standby && op == ops.NodeDrain {
		text = "node " + req.Node + " is drained: it leads no shards, and as a standby keeps its copy of the mail"
	}
	if m.Paired {
		text += ": the cluster is now a pair, with node " + req.By + " as its standby"
		f.warnOfMissingJoin(ctx, io)
	}
	if !m.Done {
		text = "started moving " + plural(len(m.Shards), "shard")
	}
	return done(io, f.dataFlags, err, text)
}

func (io stdio) moveProgress(u control.MoveUpdate) {
	if u.Waiting != "" {
		fmt.Fprintln(io.err, u.Waiting)
	}
	if u.Left > 0 {
		fmt.Fprintln(io.err, "left to move:", plural(u.Left, "shard"))
	}
}

type nodeListCmd struct{ dataFlags }

func (c *nodeListCmd) Run(ctx context.Context, io stdio) error {
	s, err := call(ctx, c.dataFlags, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(s.Peers)
	}
	rows := make([][]string, len(s.Peers))
	for i, p := range s.Peers {
		rows[i] = []string{
			p.Node, orDash(p.Hostname), p.State, roleText(p), orDash(p.Zone), strconv.Itoa(p.Replicas), strconv.Itoa(p.Leads), orDash(p.Address), p.Version,
		}
	}
	if err := io.table("node name state role zone replicas leads address version", rows); err != nil {
		return err
	}
	if text := standbyText(s.Peers, time.Now()); text != "" {
		fmt.Fprint(io.out, "\n", text)
	}
	return nil
}

type clusterCmd struct {
	Set       clusterSetCmd       `cmd:"" help:"Change cluster-wide settings, or show them if no flag is given."`
	Rebalance clusterRebalanceCmd `cmd:"" help:"Move accounts between shards until the shards have about the same size, traffic and number of accounts."`
	Switch    clusterSwitchCmd    `cmd:"" help:"Swap the roles of the main node and the standby of a pair. Both must be running."`
	Pair      clusterPairCmd      `cmd:"" help:"Convert a cluster of two nodes into a main node and a standby, each with a copy of all mail."`
	Finalize  clusterFinalizeCmd  `cmd:"" help:"Finalize an upgrade that COVEY_CLUSTER_FINALIZE=manual holds. This turns on the new features and formats, and ends the way back to the previous version."`
	Accounts  accountsCmd         `cmd:"" help:"Manage the connection to an external SQL database or LDAP server of accounts."`
	OIDC      oidcCmd             `cmd:"" name:"oidc" help:"Manage single sign-on through an OpenID Connect provider."`

	Takeover clusterTakeoverCmd `cmd:"" help:"Make this standby the main node after the main node has failed. Run it on the standby, running or stopped."`
	Recover  clusterRecoverCmd  `cmd:"" help:"Turn the survivors of a permanently lost majority into a working cluster. Run it on one survivor, running or stopped, while any other survivors are running."`
	Rejoin   clusterRejoinCmd   `cmd:"" help:"After a takeover or a disk rollback, merge the mail that only this stopped node has into the cluster, and prepare it to join as a new node."`
	GiveUp   clusterGiveUpCmd   `cmd:"" help:"After a recovery, recreate the shards that had no surviving replica, without their mail."`
	Renew    clusterRenewCmd    `cmd:"" name:"renew-uidvalidity" help:"After restoring a file system snapshot, give every folder a new UIDVALIDITY and keep the POP3 UIDLs. Run it before starting the node."`
}

type nodeGiveUpCmd struct {
	dataFlags
	Node string `arg:"" help:"The node that the restore is waiting for, as shown by covey status. Mail that exists only in its backup is lost."`
}

// Run lets a restore from backup continue without the node.
func (c *nodeGiveUpCmd) Run(ctx context.Context, io stdio) error {
	done, err := call(ctx, c.dataFlags, ops.NodeGiveUp, admin.NodeRequest{Node: c.Node})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(done)
	}
	_, err = fmt.Fprintf(io.out, "the restore continues without node %s: do not start it from its backup; replace it with covey node replace\n", c.Node)
	return err
}
