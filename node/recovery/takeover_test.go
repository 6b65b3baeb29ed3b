package recovery

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// The roles in newPair. The permanent standby has the lower ID, which would otherwise win ties.
const mainNode, permanentNode, standbyNode covey.NodeID = 1, 2, 3

func newPair(t *testing.T) *testCluster {
	c := &testCluster{t: t, dir: newDirectory(t), nodes: make(map[string]*testNode)}
	for _, id := range []covey.NodeID{permanentNode, standbyNode} {
		key := bytes.Repeat([]byte{byte(id)}, ed25519.PublicKeySize)
		must(t, c.dir.JoinNode(t.Context(), directory.JoinNode{AddNode: directory.AddNode{ID: id, Key: key, NodeInfo: directory.NodeInfo{Peer: addrOf(id), Level: directory.Level}}, Permanent: id == permanentNode}))
	}
	return c
}

// copies gives the node a replica of every shard but the last few. It is a learner unless it is a voter.
func (n *testNode) copies(index uint64, missing covey.ShardID, voters ...uint64) *testNode {
	conf := &raftpb.ConfState{Voters: voters}
	if self := uint64(n.remote.Node); !slices.Contains(voters, self) {
		conf.Learners = []uint64{self}
	}
	for shard := range directorytest.Shards + 1 - missing {
		var b seglog.Batch
		b.Snapshot(shard, &raftpb.SnapshotMetadata{Index: &index, Term: new(uint64(2)), ConfState: conf})
		b.HardState(shard, &raftpb.HardState{Term: new(uint64(2)), Commit: &index})
		must(n.t, n.cfg.Log.Write(&b, seglog.Synced))
	}
	return n
}

var takeover = admin.RecoverRequest{Takeover: true, Start: true}

func TestTakeoverNeedsForceWithoutACompleteCopy(t *testing.T) {
	c := newPair(t)
	n := c.start(standbyNode).copies(10, 2, 1)
	n.has(directorytest.Shards, 3, mainNode) // it has not reached the entry that adds it
	if _, err := n.Recover(t.Context(), takeover); !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), "2 shards") {
		t.Fatalf("without force: %v", err)
	}
	c.checkNotStarted()
	plan, err := n.Recover(t.Context(), admin.RecoverRequest{Takeover: true, Start: true, Force: true})
	must(t, err)
	if !slices.Equal(plan.Takeover.Incomplete, []covey.ShardID{3, 4}) || plan.Shards[3].Outcome != admin.ShardLost || plan.Shards[4].Outcome != admin.ShardRecovered {
		t.Errorf("got %+v, %+v; want shard 3 lost, and shard 4 continued", plan.Takeover, plan.Shards)
	}
}

// Whatever the membership, the survivor becomes the only voter, and the other node is recorded.
func TestTakeoverAtEachStepOfASwitch(t *testing.T) {
	for _, voters := range [][]uint64{{1}, {1, 3}, {3}} {
		for survivor, lost := range map[covey.NodeID]covey.NodeID{mainNode: standbyNode, standbyNode: mainNode} {
			c := newPair(t)
			must(t, c.dir.SetPair(t.Context(), c.dir.Standbys().Pair, directory.Pair{Main: standbyNode, Standby: mainNode, Switching: true}))
			n := c.start(survivor).copies(10, 0, voters...)
			_, err := n.Recover(t.Context(), takeover)
			must(t, err)
			plan := n.stored().Plan
			for id, s := range plan.Shards {
				if s.Term == 0 || !slices.Equal(s.Voters, []covey.NodeID{survivor}) {
					t.Errorf("voters %v, survivor %d: shard %d continues as %+v", voters, survivor, id, s)
				}
			}
			n.copies(12, 0, voters...) // a leader continues until it restarts
			must(t, plan.UpdateEnds(survivor, n.cfg.Log))
			must(t, plan.RecordTakeover(t.Context(), c.dir))
			if got, _ := c.dir.Takeover(n.remote.Cluster); got.Main != lost || got.End(1) != (directory.LogEnd{Index: 12, Term: 2}) {
				t.Errorf("voters %v, survivor %d: recorded %+v", voters, survivor, got)
			}
		}
	}
}

func TestTakeoverKeepsThePermanentStandby(t *testing.T) {
	for index, source := range map[uint64]covey.NodeID{9: standbyNode, 10: standbyNode, 11: permanentNode} {
		c := newPair(t)
		c.start(permanentNode).copies(index, 0, 1)
		n := c.start(standbyNode).copies(10, 0, 1)
		_, err := n.Recover(t.Context(), takeover)
		must(t, err)
		plan := n.stored().Plan
		must(t, c.dir.RecoverCluster(t.Context(), plan.Cluster, plan.Nodes(), plan.Voters()))
		if got := c.dir.Standbys(); plan.Shards[1].Voters[0] != source || !slices.Equal(got.Nodes(), []covey.NodeID{permanentNode}) {
			t.Errorf("permanent standby at index %d: shard 1 continues as %+v, roles %+v", index, plan.Shards[1], got)
		}
	}
}

func TestPermanentStandbyTakesOverAlone(t *testing.T) {
	c := newPair(t)
	c.start(mainNode).copies(10, 0, 1)
	n := c.start(permanentNode).copies(10, 0, 1)
	if _, err := n.Recover(t.Context(), takeover); !errors.Is(err, covey.Denied) {
		t.Fatalf("with the main node running: %v", err)
	}
	delete(c.nodes, addrOf(mainNode))
	_, err := n.Recover(t.Context(), takeover)
	must(t, err)
	plan := n.stored().Plan
	must(t, c.dir.RecoverCluster(t.Context(), plan.Cluster, plan.Nodes(), plan.Voters()))
	if got := c.dir.Standbys().Nodes(); len(got) > 0 {
		t.Errorf("the standbys are %v, want none", got)
	}
}

// The pair is still recorded for a moment after all three nodes have become voters.
func TestNoTakeoverFromThreeVoters(t *testing.T) {
	c := newPair(t)
	must(t, c.dir.JoinNode(t.Context(), directory.JoinNode{AddNode: directory.AddNode{ID: 4, Key: bytes.Repeat([]byte{4}, ed25519.PublicKeySize), NodeInfo: directory.NodeInfo{Peer: addrOf(4), Level: directory.Level}}}))
	c.start(4).copies(10, 0, 1, 3, 4)
	if _, err := c.start(standbyNode).copies(10, 0, 1, 3, 4).Recover(t.Context(), takeover); !errors.Is(err, covey.Denied) {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestExcludedNodesAreToldToRejoin(t *testing.T) {
	for _, id := range []covey.NodeID{mainNode, standbyNode} {
		n := newPair(t).start(id)
		n.Met(peer.Remote{Node: permanentNode, Cluster: covey.ClusterID{9}})
		if n.stopped == nil || !strings.Contains(n.stopped.Error(), "covey cluster rejoin") {
			t.Errorf("node %d stopped with %v", id, n.stopped)
		}
	}
}

func TestTakeoverReportsARestart(t *testing.T) {
	n := newPair(t).start(standbyNode).copies(10, 0, 1)
	n.Heard(mainNode, replica.PairStatus{Partner: standbyNode, InSync: true})
	for agent, want := range map[*Agent]bool{n.Agent: false, NewAgent(n.cfg): true} {
		plan, err := agent.Recover(t.Context(), admin.RecoverRequest{Takeover: true})
		must(t, err)
		if plan.Takeover.Restarted != want {
			t.Errorf("got %+v, want Restarted %v", plan.Takeover, want)
		}
	}
}

func TestTakeoverOnTheMainNodeSuggestsASwitch(t *testing.T) {
	c := newPair(t)
	c.start(standbyNode).copies(10, 0, 1)
	_, err := c.start(mainNode).copies(10, 0, 1).Recover(t.Context(), takeover)
	if !errors.Is(err, covey.Denied) || !strings.Contains(err.Error(), "covey cluster switch") {
		t.Errorf("got %v", err)
	}
}

func TestFallingBehindIsStoredImmediately(t *testing.T) {
	n := newPair(t).start(standbyNode).copies(10, 0, 1)
	afterCrash := func() admin.TakeoverPlan {
		plan, err := NewAgent(n.cfg).Recover(t.Context(), admin.RecoverRequest{Takeover: true})
		must(t, err)
		return *plan.Takeover
	}
	n.Heard(mainNode, replica.PairStatus{Partner: standbyNode, InSync: true})
	first := afterCrash()
	n.Heard(mainNode, replica.PairStatus{Partner: standbyNode, Alone: true})
	if second := afterCrash(); !first.InSync || second.InSync || !second.OutOfSyncSince.Equal(first.LastHeard) {
		t.Errorf("in sync: %+v; then behind: %+v", first, second)
	}
}
