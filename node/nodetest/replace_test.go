package nodetest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// joinBeforeDeathIsNoticed kills a node, joins a new one at once, and kills that too
// when it has had the chance to take over replicas. It returns the new node.
func joinBeforeDeathIsNoticed(c *Cluster, victim *Node) *Node {
	c.t.Helper()
	victim.Kill()
	added := c.Node()
	added.Start()
	witness := c.nodes[slices.IndexFunc(c.nodes, (*Node).Running)]
	awaitDeath(c, witness, victim)
	c.WaitFor("the new node has caught up", func() bool {
		return !slices.ContainsFunc(witness.Status().Shards, func(sh admin.Shard) bool {
			return slices.Contains(sh.Wanted, added.Name()) && !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool {
				return r.Node == added.Name() && !r.Silent && !r.Copying
			})
		})
	})
	added.Kill()
	return added
}

// awaitDeath waits until gossip has told a witness that a node is dead.
func awaitDeath(c *Cluster, witness, dead *Node) {
	c.t.Helper()
	c.WaitFor("the death of node "+dead.Name()+" is noticed", func() bool {
		return slices.ContainsFunc(witness.Status().Peers, func(p admin.Peer) bool { return p.Node == dead.Name() && p.State == "dead" })
	})
}

// removeDead removes a dead member through another node.
func removeDead(c *Cluster, through, dead *Node) {
	c.t.Helper()
	awaitDeath(c, through, dead)
	var last error
	defer func() {
		if c.t.Failed() {
			c.t.Logf("last error of node remove: %v", last)
		}
	}()
	c.WaitFor("node "+dead.Name()+" is removed", func() bool {
		var m admin.NodeMove
		m, last = Run(c.t.Context(), through, ops.NodeRemove, admin.NodeRequest{Node: dead.Name()})
		return last == nil && m.Done || errors.Is(last, covey.NotFound)
	})
}

// The two nodes that never stopped keep every shard available. Afterwards each of
// the two dead members can be removed while the other is still a member.
func TestJoinBeforeDeathIsNoticed(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	healthy, victim := c.Nodes()[:2], c.Nodes()[2]
	load := c.Load(healthy...)
	added := joinBeforeDeathIsNoticed(c, victim)
	load.More(2)
	for _, sh := range healthy[0].Status().Shards {
		for _, n := range healthy {
			if !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == n.Name() && !r.Learner }) {
				t.Errorf("node %d lost its vote in shard %d: %+v", n.number, sh.ID, sh.Replicas)
			}
		}
	}
	awaitDeath(c, healthy[0], added)
	c.Node().Start()
	removeDead(c, healthy[0], victim)
	removeDead(c, healthy[1], added)
	c.Settle()
	load.More(2)
	load.Check()
}

// Two of five nodes die; with five replicas every shard keeps a live majority.
func TestRemoveTwoDeadMembers(t *testing.T) {
	takesLong(t)
	c := Started(t, 5, Options{Replicas: 5, Shards: 2})
	nodes := c.Nodes()
	load := c.Load(nodes[:3]...)
	nodes[3].Kill()
	nodes[4].Kill()
	awaitDeath(c, nodes[0], nodes[4])
	load.More(2)
	MustRun(t, nodes[0], ops.ClusterSet, admin.Settings{Replicas: new(3)})
	removeDead(c, nodes[0], nodes[3])
	removeDead(c, nodes[0], nodes[4])
	c.Settle()
	load.More(2)
	load.Check()
}

// Two of four members are dead and no node can replace them. Both can be removed in either
// order; the shards keep two replicas and return to three when a node joins.
func TestRemoveDeadMembersWithoutReplacement(t *testing.T) {
	takesLong(t)
	for _, first := range []string{"old", "new"} {
		t.Run(first+" node first", func(t *testing.T) {
			c := Started(t, 3, Options{Shards: 4})
			healthy, victim := c.Nodes()[:2], c.Nodes()[2]
			load := c.Load(healthy...)
			dead := []*Node{victim, joinBeforeDeathIsNoticed(c, victim)}
			awaitDeath(c, healthy[0], dead[1])
			if first == "new" {
				slices.Reverse(dead)
			}
			removeDead(c, healthy[0], dead[0])
			removeDead(c, healthy[0], dead[1])
			if got := strings.Join(healthy[0].Status().Problems, "\n"); !strings.Contains(got, "only 2 of 3 replicas") {
				t.Errorf("status reports %q, want the missing replicas", got)
			}
			load.More(2)
			c.Node().Start()
			c.WaitFor("every shard has three replicas", func() bool {
				return !slices.ContainsFunc(healthy[0].Status().Shards, func(sh admin.Shard) bool { return len(sh.Wanted) != 3 })
			})
			c.Settle()
			load.More(2)
			load.Check()
		})
	}
}

// A removal that is rejected because of dead nodes names the actual obstacle.
func TestRemoveRejectedWithDeadMembers(t *testing.T) {
	takesLong(t)
	rejected := func(c *Cluster, through, n *Node, want string) {
		c.t.Helper()
		_, err := Run(c.t.Context(), through, ops.NodeRemove, admin.NodeRequest{Node: n.Name()})
		if !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), want) {
			c.t.Errorf("remove node %d: %v, want Denied with %q", n.number, err, want)
		}
	}
	t.Run("one of three", func(t *testing.T) {
		c := Started(t, 3, Options{Shards: 2})
		n := c.Nodes()
		n[2].Kill()
		awaitDeath(c, n[0], n[2])
		rejected(c, n[0], n[2], "too few nodes")
		rejected(c, n[0], n[1], "needed for the quorum")
	})
	t.Run("no majority", func(t *testing.T) {
		c := Started(t, 5, Options{Shards: 2})
		voters := c.Nodes()[0].Status().Shards[1].Wanted
		n := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !slices.Contains(voters, n.Name()) })
		n[1].Kill()
		n[2].Kill()
		awaitDeath(c, n[0], n[1])
		awaitDeath(c, n[0], n[2])
		rejected(c, n[0], n[1], "there is no quorum")
		rejected(c, n[0], n[2], "First restart one of these dead nodes")
	})
}
