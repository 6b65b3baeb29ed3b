package nodetest

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

const replicasProbe = "/readyz?replicas"

// startedWithStableNames is Started with [node] stable_name.
func startedWithStableNames(t *testing.T, nodes int, opts Options) *Cluster {
	t.Helper()
	c := New(t, opts)
	for range nodes {
		n := c.Node()
		n.Config.Node.StableName = true
		n.Config.Node.Advertise = n.ip
		_, port, _ := strings.Cut(n.PeerAddr(), ":")
		c.peers.alias(n.ip+":"+port, n.PeerAddr())
		n.Start()
	}
	c.AddUsers()
	c.Settle()
	return c
}

// awaitRoute waits until a route of a node's metrics listener responds with a status and a text.
func awaitRoute(t *testing.T, n *Node, route string, status int, part string) {
	t.Helper()
	got, text := 0, ""
	defer func() {
		if t.Failed() {
			t.Logf("node %d: %s says %d %q", n.number, route, got, text)
		}
	}()
	WaitFor(t, route+" has "+part, func() bool {
		got, text = getMetricsRoute(t, n, route)
		return got == status && strings.Contains(text, part)
	})
}

func isMember(witness *Node, id string) bool {
	return slices.ContainsFunc(witness.Status().Peers, func(p admin.Peer) bool { return p.Node == id })
}

func TestProbesDuringStartup(t *testing.T) {
	beside(t)
	n := New(t, Options{}).Node()
	absent := servertest.Address(t)
	n.Config.Cluster.Join = []string{absent}
	ctx, cancel := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	starting.Go(func() {
		if err := n.TryStart(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("start: got %v, want it to wait until it is canceled", err)
		}
	})
	awaitRoute(t, n, "/healthz", http.StatusOK, "ok")
	for _, route := range []string{"/readyz", replicasProbe, "/metrics", "/status.json"} {
		awaitRoute(t, n, route, http.StatusServiceUnavailable, "waiting for other nodes: "+absent)
	}
}

// As soon as a node that has lost its disk passes the probe, another node can fail.
func TestLostDiskIsRebuilt(t *testing.T) {
	takesLong(t)
	c := startedWithStableNames(t, 3, Options{})
	first, second, lost := c.nodes[0], c.nodes[1], c.nodes[2]
	load := c.Load(first, second)
	load.More(2)
	old := lost.Name()
	lost.Kill()
	lost.Wipe()
	lost.Start()
	awaitRoute(t, lost, replicasProbe, http.StatusServiceUnavailable, "has not replaced node "+old)
	awaitRoute(t, first, replicasProbe, http.StatusOK, "ready")
	awaitRoute(t, lost, replicasProbe, http.StatusOK, "ready")
	first.Kill()
	load.More(2)
	if isMember(second, old) {
		t.Errorf("node %s is still a member", old)
	}
	load.Check()
}

func TestOldDiskReturnsDuringItsReplacement(t *testing.T) {
	takesLong(t)
	c := startedWithStableNames(t, 3, Options{})
	first, n := c.nodes[0], c.nodes[2]
	load := c.Load(first, c.nodes[1])
	old := n.Name()
	oldDisk := n.Config.Node.Data
	n.Kill()
	n.Config.Node.Data = oldDisk + "-new"
	n.Start()
	successor := n.Name()
	n.Kill()
	MustRun(t, first, ops.NodeReplace, admin.NodeRequest{Node: old, By: first.Name()}) // leaves it draining
	n.Config.Node.Data = oldDisk
	n.Start()
	c.WaitFor("the successor is removed", func() bool { return !isMember(first, successor) })
	awaitRoute(t, n, replicasProbe, http.StatusOK, "ready")
	first.Kill()
	load.More(2)
	load.Check()
}

// The old disk may yet turn up, and only an operator can decide that its mail is lost.
func TestOnlyReplicaIsNotReplaced(t *testing.T) {
	takesLong(t)
	c := startedWithStableNames(t, 3, Options{Shards: 4, Replicas: 1})
	// A copy that a move has left behind would keep its shard from counting as lost.
	c.WaitFor("each shard has one copy", func() bool {
		files, _ := filepath.Glob(filepath.Join(c.dir, "*", "shards", "*.db"))
		return len(files) == 4
	})
	first, lost := c.nodes[0], c.nodes[2]
	old := lost.Name()
	oldDisk := lost.Config.Node.Data
	lost.Kill()
	lost.Config.Node.Data = oldDisk + "-new"
	lost.Start()
	c.WaitFor("the replacement waits", func() bool { return lost.Logged("waiting until all its shards have a quorum") })
	if !slices.ContainsFunc(first.Status().Peers, func(p admin.Peer) bool { return p.Node == old && p.Role == "active" }) {
		t.Errorf("node %s is being replaced: %+v", old, first.Status().Peers)
	}
	c.WaitFor("the loss is accepted", func() bool {
		m, err := Run(t.Context(), first, ops.NodeRemove, admin.NodeRequest{Node: old, AcceptLoss: true})
		if errors.Is(err, covey.Conflict) {
			t.Errorf("a concurrent change of the shard map was not retried: %v", err)
		}
		return err == nil && m.Done
	})
	awaitRoute(t, lost, replicasProbe, http.StatusOK, "ready")

	lost.Stop()
	lost.Config.Node.Data = oldDisk
	lost.Start()
	wantNewMember(t, first, lost, old)
}

// wantNewMember checks that a node has a new identity, and has kept the data of its old one.
func wantNewMember(t *testing.T, witness, n *Node, old string) {
	t.Helper()
	if n.Name() == old {
		t.Fatalf("the node is still %s", old)
	}
	WaitFor(t, "the new node is a member", func() bool { return isMember(witness, n.Name()) })
	if _, err := os.Stat(filepath.Join(n.Config.Node.Data, "before-rejoin-"+old, "log")); err != nil {
		t.Errorf("the old data was not kept: %v", err)
	}
}

func TestRemovedNodeJoinsAtItsNextStart(t *testing.T) {
	takesLong(t)
	c := startedWithStableNames(t, 4, Options{Shards: 2})
	first, removed := c.nodes[0], c.nodes[3]
	old := removed.Name()
	c.WaitFor("the node is removed", func() bool {
		m, err := Run(t.Context(), first, ops.NodeRemove, admin.NodeRequest{Node: old})
		return err == nil && m.Done
	})
	awaitRoute(t, removed, replicasProbe, http.StatusServiceUnavailable, "was removed from the cluster")
	c.Load(first).More(20)
	removed.Stop() // fails if the node has asked for a restart

	// It starts while it cannot reach the others, so only the check in the background finds out.
	c.Unplug(removed)
	removed.Start()
	c.Heal()
	if err := awaitFailure(removed); !errors.Is(err, node.ErrRestart) {
		t.Fatal(err)
	}
	removed.Start()
	awaitRoute(t, removed, replicasProbe, http.StatusOK, "ready")
	wantNewMember(t, first, removed, old)
}

// A node that has been told to stop keeps serving for [node] drain, so only its readiness shows it.
func TestStatusShowsANodeThatIsStopping(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 2, Configure: func(cfg *node.Config) { cfg.Node.Drain = node.Duration(10 * time.Second) }})
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(c.nodes[2].Stop)
	c.WaitFor("the status shows it", func() bool {
		return slices.ContainsFunc(c.nodes[0].Status().Peers, func(p admin.Peer) bool { return strings.Contains(p.NotReady, "stopping") })
	})
}

func TestFullDisksLeaveNodesReady(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	full := c.nodes[0]
	full.FillDisk()
	awaitRoute(t, full, replicasProbe, http.StatusServiceUnavailable, "disk of this node is full")
	awaitRoute(t, full, "/readyz", http.StatusOK, "ready")
	for _, n := range c.nodes[1:] {
		awaitRoute(t, n, replicasProbe, http.StatusOK, "ready")
		n.FillDisk()
	}
	for _, n := range c.nodes {
		awaitRoute(t, n, replicasProbe, http.StatusOK, "has been full")
	}
}
