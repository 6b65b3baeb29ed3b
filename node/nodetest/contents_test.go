package nodetest

import (
	"cmp"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

// expectContents compares the contents of a cluster with two shards. want returns the expected state
// of a replica, or "" for "ok". It may be nil.
func expectContents(t *testing.T, through *Node, replicas int, want func(covey.ShardID, string) string) {
	t.Helper()
	list, err := Run(t.Context(), through, ops.CompareContents, admin.Empty{})
	if err != nil || len(list) != 3 {
		t.Errorf("got %+v, error %v; want the directory and two shards", list, err)
	}
	for _, s := range list {
		if len(s.Replicas) != replicas && s.Shard != covey.DirectoryShard {
			t.Errorf("got %+v, want %d replicas", s, replicas)
		}
		for _, r := range s.Replicas {
			state := admin.ContentsOK
			if want != nil {
				state = cmp.Or(want(s.Shard, r.Node), state)
			}
			if r.Skipped {
				r.State = "skipped"
			}
			if cmp.Or(r.DiffersIn, r.State) != state {
				t.Errorf("shard %d: got %+v, want %q", s.Shard, r, state)
			}
		}
	}
}

// onNode expects a state for each shard of one node.
func onNode(name string, states ...string) func(covey.ShardID, string) string {
	return func(id covey.ShardID, node string) string {
		if node != name {
			return ""
		}
		return states[int(id)%len(states)]
	}
}

// expectMarked checks which replicas the status shows as differing, in the order of their shards.
func expectMarked(t *testing.T, through *Node, want ...string) {
	t.Helper()
	var got []string
	for _, sh := range MustRun(t, through, ops.NodeStatus, admin.Empty{}).Shards {
		got = append(got, sh.Differ...)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the status marks %v, want %v", got, want)
	}
}

func TestContentsDifferUntilRebuilt(t *testing.T) {
	takesLongOrRaces(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Shards: 2})
		through := c.nodes[0]
		victim := c.nodes[1]
		was := victim.Name()
		sendToAll(through, "hello")
		expectContents(t, through, 3, nil)

		victim.Stop()
		expectContents(t, through, 3, onNode(was, admin.ContentsNotCompared))
		paths, err := filepath.Glob(filepath.Join(victim.Config.Node.Data, "shards", "*1.db"))
		if err != nil || len(paths) != 1 {
			t.Fatalf("databases of shard 1: %v, error %v", paths, err)
		}
		execute(t, paths[0], "UPDATE message SET date = date + 1")
		execute(t, filepath.Join(victim.Config.Node.Data, "directory.db"), "UPDATE account SET created = 1")
		victim.Start()
		c.Settle()
		expectContents(t, through, 3, onNode(was, "accounts", "messages", ""))
		expectContents(t, victim, 3, onNode(was, "accounts", "messages", ""))
		for _, n := range c.nodes {
			n.Stop()
			n.Start()
			c.Settle()
			expectMarked(t, n, was, was)
		}

		victim.Stop()
		victim.Wipe()
		victim.Start()
		c.WaitFor("the node is replaced", func() bool {
			m, err := Run(t.Context(), through, ops.NodeReplace, admin.NodeRequest{Node: was, By: victim.Name()})
			return err == nil && m.Done
		})
		c.Settle()
		expectMarked(t, through)
		expectContents(t, through, 3, nil)
	})
}

// Of two nodes, one is a standby. Of four, some have no replica of a shard.
func TestContentsUnderLoad(t *testing.T) {
	servertest.TakesLong(t)
	beside(t)
	for _, nodes := range []int{2, 4} {
		simtime.Test(t, func(t *testing.T) {
			c := Started(t, nodes, Options{Shards: 2})
			load := c.Load(c.nodes...)
			load.More(2)
			var wg sync.WaitGroup
			for _, n := range c.nodes {
				wg.Go(func() { expectContents(t, n, min(nodes, 3), nil) })
				wg.Go(func() {
					res, err := Run(t.Context(), n, ops.NodeCheck, admin.Empty{})
					if err != nil || len(res.Problems)+len(res.Warnings) > 0 {
						t.Errorf("check: %+v, error %v", res, err)
					}
				})
			}
			wg.Wait()
			load.Check()
		})
	}
}

func TestContentsSkipOldNode(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		c := New(t, Options{Shards: 2})
		old := c.Node()
		old.Level = feature.LevelFinalize - 1
		old.Start()
		c.Node().Start()
		c.Node().Start()
		c.Settle()
		expectContents(t, c.nodes[1], 3, onNode(old.Name(), "skipped"))
	})
}

func TestCheckWithoutSpaceForCopy(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 1, Options{Shards: 2})
		n := c.nodes[0]
		expectContents(t, n, 1, onNode(n.Name(), admin.ContentsOnlyReplica))
		n.FillDisk()
		c.WaitFor("the check warns about each database", func() bool {
			res := MustRun(t, n, ops.NodeCheck, admin.Empty{})
			return len(res.Warnings) == 3 && len(res.Problems) == 0 && res.Shards == 2
		})
		expectContents(t, n, 1, onNode(n.Name(), admin.ContentsNotCompared))
	})
}

// A pair cannot tell which node is wrong, and the operator can keep either.
func TestContentsOfPairDiffer(t *testing.T) {
	servertest.TakesLong(t)
	beside(t)
	for _, repair := range []string{"keep the main node", "switch", "take over"} {
		simtime.Test(t, func(t *testing.T) {
			p := newSplitPair(t, nil)
			p.survivor.Stop()
			execute(t, filepath.Join(p.survivor.Config.Node.Data, "directory.db"), "UPDATE account SET created = 1")
			p.survivor.Start()
			paired(p.Cluster, p.old, p.survivor)
			if s := MustRun(t, p.old, ops.CompareContents, admin.Empty{})[0]; !s.Differ || !s.NoMajority {
				t.Errorf("got %+v, want a difference without a majority", s)
			}
			expectMarked(t, p.old, p.survivor.Name())
			kept, rebuilt := p.old, p.survivor
			if repair != "keep the main node" {
				kept, rebuilt = rebuilt, kept
			}
			was := rebuilt.Name()
			if repair == "switch" {
				p.WaitFor("the roles are switched", func() bool {
					s, err := Run(t.Context(), kept, ops.ClusterSwitch, admin.SwitchRequest{Main: kept.Name()})
					return err == nil && s.Done
				})
				expectMarked(t, kept, was)
			}
			if repair == "take over" {
				p.takeOver()
			} else {
				rebuilt.Stop()
			}
			rebuilt.Wipe()
			rebuilt.Config.Cluster.Join = []string{kept.PeerAddr()}
			rebuilt.Start()
			p.WaitFor("the node is replaced", func() bool {
				if repair == "take over" {
					return true // the takeover has removed it
				}
				m, err := Run(t.Context(), kept, ops.NodeReplace, admin.NodeRequest{Node: was, By: rebuilt.Name()})
				return err == nil && m.Done
			})
			paired(p.Cluster, kept, rebuilt)
			expectMarked(t, kept)
			expectContents(t, kept, 2, nil)
		})
	}
}

func TestContentsDifferInProbeAndMetric(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 1})
	victim := c.nodes[1]
	shift := func(change string) {
		victim.Stop()
		execute(t, filepath.Join(victim.Config.Node.Data, "directory.db"), "UPDATE account SET created = created "+change)
		victim.Start()
		c.Settle()
		MustRun(t, c.nodes[0], ops.CompareContents, admin.Empty{})
	}
	shift("+ 1")
	awaitRoute(t, victim, replicasProbe, http.StatusServiceUnavailable, "differs")
	c.WaitFor("the leader counts the shard", func() bool {
		return slices.ContainsFunc(c.nodes, func(n *Node) bool {
			_, text := getMetricsRoute(t, n, "/metrics")
			return strings.Contains(text, "covey_shards_differing 1")
		})
	})
	shift("- 1")
	awaitRoute(t, victim, replicasProbe, http.StatusOK, "ready")
}
