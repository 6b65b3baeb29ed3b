package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A node that was down while its replica was rebuilt elsewhere still has the old one.
func TestRecoverReportsMovedShardAsLost(t *testing.T) {
	takesLong(t)
	c := Started(t, 5, Options{Shards: 2, Configure: func(cfg *node.Config) { cfg.Cluster.RebuildAfter = node.Duration(time.Second) }})
	user := Users()[0]
	sendToAll(c.nodes[0], "before")
	shard := c.nodes[0].Shard(user)
	holds := func(asked *Node) func(*Node) bool {
		wanted := asked.Status().Shards[shard].Wanted
		return func(n *Node) bool { return slices.Contains(wanted, n.Name()) }
	}
	old := c.nodes[slices.IndexFunc(c.nodes, holds(c.nodes[0]))]
	others := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return n == old })
	old.Kill()
	c.WaitFor("the moves are recorded", func() bool {
		return slices.ContainsFunc(others, func(n *Node) bool { return n.Logged(fmt.Sprintf("peer=%s shards=2", old.Name())) })
	})
	c.Settle()
	witness := slices.DeleteFunc(slices.Clone(others), holds(others[0]))[0]
	hash := saltedHash("secret")
	c.addUserThrough(witness, admin.UserRequest{Address: "latest@example.org", Hash: &hash}) // its directory is then up to date
	c.killAll()
	if err := errors.Join(startTogether(t, old, witness)...); err != nil {
		t.Fatal(err)
	}

	plan := MustRun(t, old, ops.ClusterRecover, admin.RecoverRequest{UseMoved: true})
	if s := plan.Shards[shard]; s.Outcome != admin.ShardRecovered || s.Source != old.Name() {
		t.Errorf("with UseMoved: %+v, want it recovered from node %s", s, old.Name())
	}
	plan = MustRun(t, old, ops.ClusterRecover, admin.RecoverRequest{})
	if s := plan.Shards[shard]; s.Outcome != admin.ShardLost || s.MovedFrom != old.Name() || !slices.Contains(s.Addresses, user) {
		t.Fatalf("got %+v, want it lost and moved from node %s", s, old.Name())
	}
	MustRun(t, old, ops.ClusterRecover, admin.RecoverRequest{Survivors: plan.Survivors})
	for _, n := range []*Node{old, witness} {
		if err := awaitFailure(n); !errors.Is(err, node.ErrRestart) {
			t.Fatal(err)
		}
	}
	if err := errors.Join(startTogether(t, old, witness)...); err != nil {
		t.Fatal(err)
	}
	for _, id := range witness.Status().LostShards {
		MustRun(t, witness, ops.ShardRecreate, admin.ShardRequest{Shard: id})
	}
	sendToAll(old, "after")
	awaitSubjects(witness, user, "after")
}

// objectIDs returns the IMAP responses that contain the IDs of a user's INBOX and its first message.
func objectIDs(n *Node, user string) (ids []string) {
	n.cluster.t.Helper()
	n.cluster.WaitFor(user+" can read the object IDs", func() bool {
		imap, err := n.Login(user)
		if err != nil {
			return false
		}
		defer imap.Close()
		if _, err := imap.IMAP("EXAMINE INBOX"); err != nil {
			return false
		}
		ids = nil
		for _, command := range []string{"STATUS INBOX (MAILBOXID)", "FETCH 1 (EMAILID)", "FETCH 1 (THREADID)"} {
			if responses, err := imap.IMAP(command); err == nil && len(responses) > 0 {
				ids = append(ids, responses[0].Text)
			}
		}
		return len(ids) == 3
	})
	return ids
}

func TestAcceptLossAssignsNewObjectIDs(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1})
	asked, gone := c.nodes[0], c.nodes[2]
	lost, kept := ledBy(t, c, gone)
	sendToAll(asked, "before")
	var used []string
	for _, user := range lost {
		used = append(used, objectIDs(asked, user)...)
	}
	unaffected := objectIDs(asked, kept[0])
	gone.Kill()
	c.WaitFor("the node is removed", func() bool {
		m, err := Run(t.Context(), asked, ops.NodeRemove, admin.NodeRequest{Node: gone.Name(), AcceptLoss: true})
		return err == nil && m.Done || errors.Is(err, covey.NotFound)
	})
	sendToAll(asked, "after")
	assigned := objectIDs(asked, lost[0])
	if slices.ContainsFunc(assigned, func(id string) bool { return slices.Contains(used, id) }) {
		t.Errorf("got %q, but the lost shards had assigned %q", assigned, used)
	}
	if got := objectIDs(asked, kept[0]); !slices.Equal(got, unaffected) {
		t.Errorf("the IDs in another shard changed from %q to %q", unaffected, got)
	}

	// The recreated shard survives a restart, and can be copied to another node.
	holder, _ := leaderOf(t, c, lost[0])
	holder.Kill()
	holder.Start()
	c.WaitFor("the node is drained", func() bool {
		m, err := Run(t.Context(), asked, ops.NodeDrain, admin.NodeRequest{Node: holder.Name()})
		return err == nil && m.Done
	})
	if got := objectIDs(asked, lost[0]); !slices.Equal(got, assigned) {
		t.Errorf("after a restart and a move, the IDs changed from %q to %q", assigned, got)
	}
}

// The replacement has never met the dead node, and has taken over its host name.
func TestReplaceDeadNodeByHostname(t *testing.T) {
	takesLong(t)
	count := 0
	c := New(t, Options{Shards: 1, Configure: func(cfg *node.Config) {
		count++
		cfg.Node.Hostname = fmt.Sprintf("mail%d.example.org", min(count, 3))
	}})
	for range 3 {
		c.Node().Start()
	}
	c.Settle()
	dead := c.nodes[2]
	dead.Kill()
	replacement := c.Node()
	replacement.Start()
	c.WaitFor("the node is replaced", func() bool {
		m, err := Run(t.Context(), replacement, ops.NodeReplace, admin.NodeRequest{Node: "mail3", By: "mail3.example.org"})
		return err == nil && m.Done
	})
	if peers := replacement.Status().Peers; len(peers) != 3 || slices.ContainsFunc(peers, func(p admin.Peer) bool { return p.Node == dead.Name() }) {
		t.Errorf("members: %+v, want all but node %s", peers, dead.Name())
	}
}
