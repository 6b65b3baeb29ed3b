package main

import (
	"context"
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

type healthCmd struct {
	dataFlags
	Alive bool `help:"Check only that the node is running, even if it is not ready. Use this as a liveness probe."`
}

// Run returns an error unless the node is ready. It serves as a health check for containers and
// systemd units that have no HTTP client.
func (c *healthCmd) Run(ctx context.Context, io stdio) error {
	h, err := call(ctx, c.withoutWaiting(), ops.NodeHealth, admin.Empty{})
	if c.Alive {
		if dir, _ := c.dir(); err != nil && !node.Runs(dir) {
			return err
		}
		h, err = admin.Health{}, nil // it may be waiting for other nodes, or still reading its data
	}
	if err != nil {
		return err
	}
	if h.Reason != "" {
		return fmt.Errorf("not ready: %s", h.Reason)
	}
	if c.JSON {
		return io.json(h)
	}
	text := "ready"
	if c.Alive {
		text = "alive"
	}
	_, err = fmt.Fprintln(io.out, text)
	return err
}
