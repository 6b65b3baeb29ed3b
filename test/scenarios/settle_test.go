package scenarios

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/process"
)

// awaitSettled waits until each of a cluster's running nodes reports that the cluster has settled, with at
// least the given number of voters in every shard.
func awaitSettled(t testing.TB, voters int, nodes ...*process.Node) {
	t.Helper()
	const timeout = 2 * time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	for {
		err := checkSettled(ctx, voters, nodes)
		if err == nil {
			return
		}
		if !ctxtime.Sleep(ctx, 100*time.Millisecond) {
			t.Fatalf("the cluster has not settled after %v: %v", timeout, err)
		}
	}
}

func checkSettled(ctx context.Context, voters int, nodes []*process.Node) error {
	for _, n := range nodes {
		client := admin.NewClient(n.Data)
		status, err := ops.NodeStatus.Call(ctx, client, admin.Empty{})
		client.Close()
		if err == nil {
			err = settled.Check(status, settled.Want{Nodes: len(nodes), Voters: voters})
		}
		if err != nil {
			return fmt.Errorf("node in %s: %w", n.Data, err)
		}
	}
	return nil
}
