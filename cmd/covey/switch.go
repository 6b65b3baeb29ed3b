package main

import (
	"context"
	"fmt"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

type (
	clusterSwitchCmd struct {
		moveFlags
		Main string `placeholder:"NODE" help:"The node that is to be the main node. Nothing changes if it is already, and an unfinished switch to the other node is reversed. Default: the standby."`
	}
	clusterPairCmd struct {
		moveFlags
		Main string `placeholder:"NODE" help:"The node that is to be the main node. Default: this node."`
	}
)

func (c *clusterSwitchCmd) Run(ctx context.Context, io stdio) error {
	return c.changeRoles(ctx, io, ops.ClusterSwitch, c.Main, func(s admin.Switch) bool { return s.Done })
}

func (c *clusterPairCmd) Run(ctx context.Context, io stdio) error {
	if err := c.changeRoles(ctx, io, ops.ClusterPair, c.Main, func(s admin.Switch) bool { return s.InSync }); err != nil {
		return err
	}
	c.warnOfMissingJoin(ctx, io)
	return nil
}

// warnOfMissingJoin is for commands that may have formed a pair.
func (f dataFlags) warnOfMissingJoin(ctx context.Context, io stdio) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s, _ := call(ctx, f, ops.NodeStatus, admin.Empty{}) // the command has succeeded, and covey status repeats the warning
	for _, w := range s.Warnings {
		if w.Code == admin.CodeJoinMissing {
			io.warn("%s", oneLine(w.Line()))
		}
	}
}

// changeRoles starts a change of roles. Unless --no-wait is given, it prints the progress until
// finished returns true.
func (f moveFlags) changeRoles(ctx context.Context, io stdio, op ops.Op[admin.SwitchRequest, admin.Switch], main string, finished func(admin.Switch) bool) error {
	s, err := call(ctx, f.dataFlags, op, admin.SwitchRequest{Main: main})
	if err != nil {
		return err
	}
	prefix := ""
	if s.AlreadyPaired {
		prefix = "the cluster is already a pair: "
	}
	if !f.NoWait && !finished(s) {
		target := s.Main
		step := func(ctx context.Context, _ admin.NodeRequest) (move admin.NodeMove, err error) {
			if s, err = call(ctx, f.dataFlags, ops.SwitchStatus, admin.Empty{}); err == nil && s.Main != target {
				err = core.Errorf(core.Conflict, "another command has made node %s the main node", s.Main)
			}
			return admin.NodeMove{Done: finished(s), Shards: s.Shards, Waiting: s.Waiting}, err
		}
		if _, err := control.WaitForMove(ctx, step, admin.NodeRequest{}, io.moveProgress); err != nil {
			return err
		}
	}
	if f.JSON {
		return io.json(s)
	}
	verb := "is"
	if !finished(s) {
		verb = "is becoming"
	}
	_, err = fmt.Fprintf(io.out, "%snode %s %s the main node, with node %s as its standby\n",
		prefix, admin.NodeLabel(s.Main, oneLine(s.MainHostname)), verb, admin.NodeLabel(s.Standby, oneLine(s.StandbyHostname)))
	return err
}
