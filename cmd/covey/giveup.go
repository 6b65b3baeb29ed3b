package main

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/node/admin"
)

type nodeGiveUpCmd struct {
	dataFlags
	Node string `arg:"" help:"The node that the restore is waiting for, as shown by covey status. Mail that exists only in its backup is lost."`
}

// Run stops the restore from waiting for the node.
func (c *nodeGiveUpCmd) Run(ctx context.Context, io stdio) error {
	done, err := call[admin.Done](ctx, c.dataFlags, admin.NodeGiveUp, admin.NodeRequest{Node: c.Node})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(done)
	}
	_, err = fmt.Fprintf(io.out, "the restore continues without node %s: do not start it from its backup; replace it with covey node replace\n", c.Node)
	return err
}
