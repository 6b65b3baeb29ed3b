package replica

import (
	"testing"
	"time"
)

// Every node learns how far all members have the log, and a member that is away holds
// that index back, also across a change of leader.
func TestReplicatedIndex(t *testing.T) {
	inCluster(t, 3, 3, func(c *cluster) {
		leader := c.leader(0, c.all()...)
		allReach := func() {
			c.t.Helper()
			last := c.leader(0, c.all()...).status(0).Last
			for _, p := range c.nodes {
				c.waitFor("the replicated index", func() bool { return p.log.Group(0).Replicated() >= last })
			}
		}
		leader.mustPropose(0, "one")
		allReach()

		away, other := c.node(c.others(leader.id)[0]), c.node(c.others(leader.id)[1])
		has := away.status(0).Last
		away.crash(0)
		heldBack := func() {
			c.t.Helper()
			advance(c.t, time.Second)
			for _, p := range []*peer{leader, other} {
				if got := p.log.Group(0).Replicated(); got > has {
					c.t.Errorf("node %d: replicated up to %d, but node %d has only %d", p.id, got, away.id, has)
				}
			}
		}
		leader.mustPropose(0, "two")
		heldBack()
		if err := leader.host.TransferLeader(c.t.Context(), 0, other.id); err != nil {
			c.t.Fatal(err)
		}
		c.leader(0, other.id).mustPropose(0, "three")
		heldBack()
		away.start()
		allReach()
	})
}
