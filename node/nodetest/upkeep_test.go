package nodetest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestUpgradeAddsChecksums(t *testing.T) {
	takesLong(t)
	for _, nodes := range []int{2, 3} {
		simtime.Test(t, func(t *testing.T) {
			c := New(t, Options{Shards: 1, Configure: func(cfg *node.Config) { cfg.Cluster.Finalize = "manual" }})
			for range nodes {
				n := c.Node()
				n.Level = feature.LevelRepair - 1
				n.Start()
			}
			c.AddUsers()
			c.Settle()
			through := c.nodes[0]
			box := newFullInbox(t, through)
			for _, n := range c.nodes {
				n.Stop()
				// The leader of a tiny database would not hand over.
				execute(t, shardFile(n, 1), "CREATE TABLE padding AS SELECT zeroblob(2000000)")
				execute(t, shardFile(n, 1), "DROP TABLE padding")
				n.Level = 0
				n.Start()
				c.Settle()
			}
			allLack := func(count int) bool {
				return !slices.ContainsFunc(through.Status().Peers, func(p admin.Peer) bool { return p.WithoutChecksums != count })
			}
			c.WaitFor("the upgrade waits", func() bool {
				u := through.Status().Upgrade
				return u != nil && u.Waiting && allLack(2)
			})
			term := through.Status().Shards[1].Term
			MustRun(t, through, ops.ClusterFinalize, admin.Empty{})
			c.WaitFor("all databases have checksums", func() bool { return allLack(0) })
			c.Settle()
			if nodes > 2 && through.Status().Shards[1].Term == term {
				t.Error("the leader has not handed over")
			}
			for _, n := range c.nodes {
				box.wantUnchanged(t, n)
			}
		})
	}
}

func TestPeriodicChecks(t *testing.T) {
	takesLong(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Shards: 1, Configure: func(cfg *node.Config) { cfg.Limits.ScrubEvery = node.Duration(5 * time.Second) }})
		through, victim := c.nodes[0], c.nodes[1]
		sendToAll(through, "hello")
		change := func(sql string) {
			victim.Stop()
			execute(t, shardFile(victim, 1), sql)
			victim.Start()
		}
		warns := func(text string) bool { return strings.Contains(strings.Join(through.Status().Problems, "\n"), text) }
		marked := func() bool { return slices.Contains(through.Status().Shards[1].Differ, victim.Name()) }

		victim.FillDisk()
		c.WaitFor("another node warns", func() bool { return warns("shard 1: the periodic check was skipped: not enough disk space") })
		victim.FreeDisk()
		c.WaitFor("the warning ends", func() bool { return !warns("periodic") })

		change("UPDATE message SET date = date + 1")
		c.WaitFor("the replica is marked", marked)
		if victim.Logged("a database is damaged") {
			t.Error("a difference counts as damage")
		}

		change("UPDATE count SET bytes = bytes + 1")
		c.WaitFor("the violation counts as damage", func() bool { return victim.Logged("the other replicas pass") })
		c.WaitFor("the repair ends all warnings", func() bool {
			s := through.Status()
			repaired := len(s.Repairs) == 1 && s.Repairs[0].State == "repaired"
			return repaired && !marked() && !warns("periodic")
		})
	})
}
