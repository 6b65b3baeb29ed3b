package nodetest

import (
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func packSoon(cfg *node.Config) { cfg.Limits.PackAfter = node.Duration(time.Second) }

// pausedNode starts a node that neither converts nor packs until resumePacking is called.
func pausedNode(c *Cluster) *Node {
	n := c.Node()
	pausePacking(n)
	n.Start()
	return n
}

func TestSchemaStaysUntilFinalization(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		c := New(t, Options{Shards: 1, Configure: packSoon})
		n := c.Node()
		n.Level = feature.Packing.Level() - 1
		n.Start()
		c.AddUsers()
		box := newFullInbox(t, n)
		n.Stop()
		n.Level = 0
		n.Config.Cluster.Finalize = "manual"
		n.Start()
		growTo(n, 2)
		wantJobs(t, compact(t, n, admin.CompactRequest{}), 1)
		wantJobs(t, compact(t, n, admin.CompactRequest{Erase: true}), 1)
		MustRun(t, n, ops.CompareContents, admin.Empty{})
		box.wantUnchanged(t, n)
		<-time.After(5 * time.Second)
		n.Stop()
		_, err := node.Check(t.Context(), n.Config)
		noError(t, err)
		wantSchema(t, n, "10", 1, 2)

		n.Start()
		MustRun(t, n, ops.ClusterFinalize, admin.Empty{})
		growTo(n, 3)
		<-time.After(5 * time.Second)
		box.wantUnchanged(t, n)
		n.Stop()
		wantSchema(t, n, "12", 1, 2, 3)
	})
}

func TestPackingProgress(t *testing.T) {
	takesLongOrRaces(t)
	c := New(t, Options{Shards: 2, Configure: func(cfg *node.Config) {
		packSoon(cfg)
		cfg.Listen.Console = []string{servertest.Address(t)}
		cfg.Listen.Metrics = []string{servertest.Address(t)}
	}})
	main, standby := pausedNode(c), pausedNode(c)
	c.AddUsers()
	paired(c, main, standby)
	working := func() int {
		return len(slices.DeleteFunc(main.Status().Peers, func(p admin.Peer) bool { return p.Packing == nil }))
	}
	if got := working(); got != 0 {
		t.Errorf("%d nodes without mail show progress", got)
	}
	newFullInbox(t, main)
	c.WaitFor("both nodes show their conversion", func() bool { return working() == 2 })
	if problems := main.Status().Problems; len(problems) > 0 {
		t.Errorf("problems: %q", problems)
	}
	newConsoleClient(t, main, Users()[1], admin.Operator).await(200, "GET /cluster", "Converting shards, 0% done, paused: disk nearly full")
	for _, n := range c.Nodes() {
		if got := metric(t, n, "covey_packing_unconverted_shards"); got != 2 {
			t.Errorf("%v unconverted shards, want 2", got)
		}
		resumePacking(n)
		c.WaitFor("the node converts and packs", func() bool {
			return metric(t, n, "covey_packing_unconverted_shards") == 0 && metric(t, n, "covey_packing_messages_total") > fullInboxSize/2
		})
	}
	c.WaitFor("no node shows progress", func() bool { return working() == 0 })
}

// inTheMiddle runs a test on a node that is paused during its conversion, and on one that is paused
// while it packs.
func inTheMiddle(t *testing.T, withClock func(*testing.T, func(*testing.T)), test func(*testing.T, *Cluster, fullInbox)) {
	beside(t)
	for name, begin := range map[string]func(*testing.T, storage.State){"converting": convertPartly, "packing": packPartly} {
		t.Run(name, func(t *testing.T) {
			withClock(t, func(t *testing.T) {
				c := New(t, Options{Shards: 2, Configure: packSoon})
				n := pausedNode(c)
				c.AddUsers()
				box := newFullInbox(t, n)
				editShard(t, n, box.shard, begin)
				test(t, c, box)
			})
		})
	}
}

// wantFinished lets the job continue, and checks that it packs all messages from before the conversion.
func wantFinished(t *testing.T, n *Node, box fullInbox) {
	t.Helper()
	box.wantUnchanged(t, n)
	resumePacking(n)
	<-time.After(5 * time.Second)
	box.wantUnchanged(t, n)
	id := n.Shard(box.user)
	n.Stop()
	wantSchema(t, n, "12", 1, 2)
	if left := queryShard(t, n, id, "SELECT arrival FROM message_old"); len(left) > 0 {
		t.Errorf("%d messages are not packed", len(left))
	}
}

func TestMoveDuringPacking(t *testing.T) {
	inTheMiddle(t, simtime.Test, func(t *testing.T, c *Cluster, box fullInbox) {
		n := c.Nodes()[0]
		MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: box.user, Shard: 3 - box.shard})
		box.wantUnchanged(t, n)
		MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: box.user, Shard: box.shard})
		wantFinished(t, n, box)
	})
}

func TestBackupDuringPacking(t *testing.T) {
	realTime := func(t *testing.T, test func(*testing.T)) { test(t) } // all backups share a decoder, which has channels
	inTheMiddle(t, realTime, func(t *testing.T, c *Cluster, box fullInbox) {
		restored := restoredNode(t, backUpNode(t, c.Nodes()[0]))
		box.wantUnchanged(t, restored)
		wantJobs(t, compact(t, restored, admin.CompactRequest{}), 1)
		box.wantUnchanged(t, restored)
	})
}

func TestNewReplicaAndTakeoverDuringPacking(t *testing.T) {
	inTheMiddle(t, simtime.Test, func(t *testing.T, c *Cluster, box fullInbox) {
		p := splitPair{c, c.Nodes()[0], pausedNode(c)}
		paired(c, p.old, p.survivor)
		expectContents(t, p.old, 2, nil)
		p.split()
		p.takeOver()
		p.survivor.Stop()
		wantSchema(t, p.survivor, queryShard(t, p.old, box.shard, "PRAGMA user_version")[0], box.shard) // from the snapshot
		p.survivor.Start()
		wantFinished(t, p.survivor, box)
	})
}
