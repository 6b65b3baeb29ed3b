package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type clusterFinalizeCmd struct {
	dataFlags
	Yes bool `help:"Do not ask for confirmation. Without a terminal, the command does not ask."`
}

func (c *clusterFinalizeCmd) Run(ctx context.Context, io stdio) error {
	if !c.Yes && io.interactive() {
		if err := c.confirm(ctx, io); err != nil {
			return err
		}
	}
	result, err := call(ctx, c.dataFlags, ops.ClusterFinalize, admin.Empty{})
	switch {
	case err != nil:
		return err
	case c.JSON:
		return io.json(result)
	case result.Level == result.PreviousLevel:
		_, err = fmt.Fprintf(io.out, "nothing to finalize: the cluster is already at level %d\n", result.Level)
	default:
		_, err = fmt.Fprintf(io.out, "finalized the upgrade: the cluster level rose from %d to %d\n", result.PreviousLevel, result.Level)
	}
	return err
}

// confirm asks only if there is an upgrade to finalize.
func (c *clusterFinalizeCmd) confirm(ctx context.Context, io stdio) error {
	s, err := call(ctx, c.dataFlags, ops.NodeStatus, admin.Empty{})
	if err != nil || s.Upgrade == nil {
		return err
	}
	return io.confirm(ctx, "After this, no node can go back to the previous version.")
}

// checkFinalizeSpelling rejects a variable such as COVEY_CLUSTER_FINALISE. The usual warning would come
// too late, because the node may finalize the upgrade a second after its start.
func checkFinalizeSpelling(env environ) error {
	want := envName("cluster.finalize")
	if env.get(want) != "" {
		return nil
	}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		similar := name == variablePrefix+"FINALIZE" || editDistance(name, want) <= 2
		if similar && value == "manual" {
			return fmt.Errorf("unknown environment variable %s: rename it to %s, or an upgrade would be finalized automatically", name, want)
		}
	}
	return nil
}
