package nodetest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (c *Cluster) addPermanentStandby() *Node {
	n := c.Node()
	n.Config.Node.Standby = true
	n.Start()
	return n
}

// awaitRoles waits until every group has exactly these voters and learners.
func awaitRoles(c *Cluster, voters []*Node, learners ...*Node) {
	c.t.Helper()
	c.WaitFor("every group has its voters and learners", func() bool {
		return !slices.ContainsFunc(voters[0].Status().Shards, func(sh admin.Shard) bool {
			all := slices.Concat(voters, learners)
			return sh.Changing || len(sh.Replicas) != len(all) || slices.ContainsFunc(all, func(n *Node) bool {
				return !slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool {
					return r.Node == n.Name() && r.Learner == slices.Contains(learners, n)
				})
			})
		})
	})
}

func awaitEndOfPair(c *Cluster) {
	c.t.Helper()
	c.WaitFor("the pair ends", func() bool {
		return slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Logged("the pair has ended") })
	})
}

func TestStandbyCannotCreateACluster(t *testing.T) {
	n := New(t, Options{}).Node()
	n.Config.Node.Standby = true
	for _, join := range [][]string{nil, {n.PeerAddr()}} {
		n.Config.Cluster.Join, n.Config.Cluster.Init = join, join != nil
		if err := n.TryStart(t.Context()); !errors.Is(err, covey.Invalid) {
			t.Errorf("join %v: %v, want Invalid", join, err)
		}
	}
}

// A permanent standby stays a learner while the cluster grows from one node to three.
func TestPermanentStandby(t *testing.T) {
	takesLong(t)
	c := Started(t, 1, Options{Shards: 2})
	main, far := c.nodes[0], c.addPermanentStandby()
	awaitRoles(c, []*Node{main}, far)
	far.Kill()
	load := c.Load(main)
	load.More(2)
	if main.Logged("continuing without the standby") {
		t.Error("a delivery waited for a permanent standby")
	}
	far.Config.Node.Standby = false
	if far.Start(); !far.Logged("ignoring [node] standby") {
		t.Error("no warning about the changed setting")
	}

	second := c.Node()
	second.Start()
	awaitRoles(c, []*Node{main}, second, far)
	load.Through(main, second, far)
	load.More(2)
	third := c.Node()
	third.Start()
	voters := []*Node{main, second, third}
	awaitRoles(c, voters, far)
	awaitEndOfPair(c)
	MustRun(t, main, ops.ClusterSet, admin.Settings{Shards: new(3)})
	c.WaitFor("the new shard opens", func() bool { return len(main.Status().Shards) == 4 })
	awaitRoles(c, voters, far)
	load.Check()
	c.awaitAlike(main)

	if _, err := Run(t.Context(), main, ops.NodeRemove, admin.NodeRequest{Node: third.Name()}); !errors.Is(err, covey.Denied) {
		t.Errorf("remove a voter that only the standby could replace: %v, want Denied", err)
	}
	c.WaitFor("the standby is removed", func() bool {
		move, err := Run(t.Context(), main, ops.NodeRemove, admin.NodeRequest{Node: far.Name()})
		return err == nil && move.Done
	})
	awaitRoles(c, voters)
}

func TestThirdNodeJoinsWhileStandbyIsDead(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby := c.nodes[0], c.nodes[1]
	paired(c, main, standby)
	standby.Kill()
	load := c.Load(main)
	// Until then, the standby can be promoted together with the third node.
	c.WaitFor("every group has noticed the failure", func() bool {
		responds := func(r admin.Replica) bool { return r.Node == standby.Name() && !r.Silent }
		return !slices.ContainsFunc(main.Status().Shards, func(sh admin.Shard) bool {
			return slices.ContainsFunc(sh.Replicas, responds)
		})
	})
	third := c.Node()
	third.Start()
	awaitRoles(c, []*Node{main, third}, standby)
	awaitEndOfPair(c)
	load.More(2)
	standby.Start()
	awaitRoles(c, c.nodes)
	load.Check()
}

func TestOneReplicaEndsThePair(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 2})
	main, second := c.nodes[0], c.nodes[1]
	paired(c, main, second)
	load := c.Load(main, second)
	MustRun(t, main, ops.ClusterSet, admin.Settings{Replicas: new(1)})
	awaitEndOfPair(c)
	awaitSpread(c)
	load.Check()
}

// awaitSpread waits until each of two nodes has the only replica of one of two shards.
func awaitSpread(c *Cluster) {
	c.t.Helper()
	c.WaitFor("each node has one shard", func() bool {
		s := c.nodes[0].Status().Shards
		return len(s[1].Replicas) == 1 && len(s[2].Replicas) == 1 && s[1].Replicas[0].Node != s[2].Replicas[0].Node
	})
}

func TestUpgradeKeepsTwoNodesSpread(t *testing.T) {
	takesLong(t)
	c := New(t, Options{Shards: 2})
	for range 2 {
		n := c.Node()
		n.Level = directory.LevelStandby - 1
		n.Start()
	}
	awaitSpread(c)
	for _, n := range c.nodes {
		n.Stop()
		n.Level = 0
		n.Start()
	}
	far := c.addPermanentStandby() // waits for the new level
	c.WaitFor("each node has one shard, and the standby both", func() bool {
		s := far.Status().Shards
		return len(s[1].Replicas) == 2 && len(s[2].Replicas) == 2 && !slices.Equal(s[1].Wanted, s[2].Wanted)
	})
}

func TestStandbyWithFullDisk(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby := c.nodes[0], c.nodes[1]
	paired(c, main, standby)
	standby.FillDisk()
	c.WaitFor("the standby falls behind", func() bool {
		if err := main.Send(Users()[0], "one copy"); err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(main.Status().Shards, func(sh admin.Shard) bool {
			return slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Lag >= 5 })
		})
	})
	sendToAll(standby, "forwarded")
	standby.FreeDisk()
	paired(c, main, standby)
	c.awaitAlike(main)
}

func TestMoveNeedsEveryStandby(t *testing.T) {
	takesLong(t)
	c := Started(t, 1, Options{Shards: 2})
	main, far, user := c.nodes[0], c.addPermanentStandby(), Users()[0]
	sendToAll(main, "moves")
	home := main.Shard(user)
	move := admin.MoveRequest{Address: user, Shard: 3 - home}
	far.Kill()
	if _, err := Run(t.Context(), main, ops.UserMove, move); !errors.Is(err, covey.Unavailable) || main.Shard(user) != home {
		t.Errorf("move without the standby: %v, want Unavailable", err)
	}
	far.Start()
	MustRun(t, far, ops.UserMove, move)
	awaitSubjects(main, user, "moves")
}

// The main node is its own majority, but must not elect its copy if the standby's is newer.
func TestRestorePairFromBackups(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 2})
	main, standby := c.nodes[0], c.nodes[1]
	var backups []func()
	for _, n := range c.nodes {
		sendToAll(main, "before "+n.Name())
		paired(c, main, standby)
		c.awaitAlike(main)
		backups = append(backups, backUpOnline(t, n))
	}
	c.killAll()
	for _, putBack := range backups {
		putBack()
	}
	startRestored(t, c.nodes...)
	c.awaitRestored()
	for _, user := range Users() {
		awaitSubjects(main, user, "before "+main.Name(), "before "+standby.Name())
	}
	paired(c, main, standby)
}

// Without replication, a permanent standby may have the only copy of a dead node's mail.
func TestAcceptLossSparesTheStandbysCopy(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	asked, other, gone, far := c.nodes[0], c.nodes[1], c.nodes[2], c.addPermanentStandby()
	lost, _ := ledBy(t, c, gone)
	sendToAll(asked, "before")
	c.WaitFor("the standby has all mail", func() bool {
		s := standbyIn(asked.Status())
		return s != nil && s.State == admin.StandbyInSync
	})
	gone.Kill()
	c.WaitFor("the removal is refused", func() bool {
		_, err := Run(t.Context(), asked, ops.NodeRemove, admin.NodeRequest{Node: gone.Name(), AcceptLoss: true})
		if err == nil {
			t.Fatal("the standby's copy was discarded")
		}
		return strings.Contains(err.Error(), "standby "+far.Name()+" has a copy")
	})
	plan := MustRun(t, other, ops.ClusterRecover, admin.RecoverRequest{Force: true})
	for _, sh := range plan.Shards {
		if sh.Outcome == admin.ShardLost {
			t.Errorf("a recovery would lose shard %d, although the standby has the mail of %v", sh.ID, lost)
		}
	}
}
