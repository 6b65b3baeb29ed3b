package nodetest

import (
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// absentStandby waits until main leads the given number of mailbox shards, each with a standby that
// does not respond. It returns the standby's state.
func absentStandby(c *Cluster, main *Node, shards int) *admin.Standby {
	c.t.Helper()
	var status admin.Status
	c.WaitFor("every shard reports the standby as silent", func() bool {
		status = main.Status()
		return len(status.Shards) == shards+1 && !slices.ContainsFunc(status.Shards, func(sh admin.Shard) bool {
			return !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Standby && r.Silent })
		})
	})
	i := slices.IndexFunc(status.Peers, func(p admin.Peer) bool { return p.Standby != nil })
	return status.Peers[i].Standby
}

// This test needs real time, because a node that adds shards holds a mutex while it waits for Raft.
func TestShardsAddedWhileStandbyIsDown(t *testing.T) {
	beside(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby := c.Nodes()[0], c.Nodes()[1]
	paired(c, main, standby)
	standby.Kill()
	MustRun(t, main, ops.ClusterSet, admin.Settings{Shards: new(4)})
	if got := absentStandby(c, main, 4).Incomplete; got != 2 {
		t.Errorf("got %d incomplete shards, want the 2 new ones", got)
	}

	standby.Start()
	paired(c, main, standby)
	standby.Kill()
	main.Kill()
	main.Start()
	if got := absentStandby(c, main, 4).Incomplete; got != 0 {
		t.Errorf("got %d incomplete shards after the main node restarted, want 0", got)
	}
}
