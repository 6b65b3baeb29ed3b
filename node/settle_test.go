package node

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/node/admin"
)

// awaitSettled waits until each of a cluster's running nodes reports that the cluster has settled,
// with at least the given number of voters in every shard.
func awaitSettled(t *testing.T, voters int, nodes ...*Node) {
	t.Helper()
	var err error
	defer func() {
		if err != nil {
			t.Logf("not settled: %v", err)
		}
	}()
	waitFor(t, "the cluster settles", func() bool {
		for _, n := range nodes {
			status := call(t, n, ops.NodeStatus, admin.Empty{})
			err = settled.Check(status, settled.Want{Nodes: len(nodes), Voters: voters})
			if err != nil {
				return false
			}
		}
		return true
	})
}
