package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/folder"
)

// joining is the configuration of a node that joins another.
func joining(t *testing.T, first *Node) Config {
	t.Helper()
	cfg := config(t.TempDir())
	cfg.Cluster.SecretFile = first.links.SecretFile()
	cfg.Cluster.Join = []string{first.links.Info().Peer}
	return cfg
}

// A node that joins is entered in the directory, and knows which cluster it is in
// for good.
func TestJoinIsEntered(t *testing.T) {
	t.Parallel()
	a := run(t, config(t.TempDir()))
	cfg := joining(t, a)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		n, err := StartOn(ctx, cfg, realSystem())
		if n != nil {
			err = errors.Join(err, n.Stop())
		}
		done <- err
	}()
	waitFor(t, "the directory has two nodes, and the second knows", func() bool {
		b, err := os.ReadFile(filepath.Join(cfg.Node.Data, "node.toml"))
		return len(a.engine.directory.Nodes()) == 2 && err == nil && strings.Contains(string(b), a.dataDir.Self.Cluster)
	})
	cancel()
	<-done
	f, err := folder.OpenOld(realSystem().FS, cfg.Node.Data)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if f.Self.Cluster != a.dataDir.Self.Cluster || f.Self.Shards != a.dataDir.Self.Shards || f.Self.Founding {
		t.Errorf("the node that joined is %+v, the first is %+v", f.Self, a.dataDir.Self)
	}
	if _, ok := a.engine.directory.Pin(f.ID); !ok {
		t.Error("the key of the node that joined is not known")
	}
}

// twoNodes returns two nodes with one replica of each shard, and a shard that has
// gone from the first to the second.
func twoNodes(t *testing.T, change func(*Config)) (a, b *Node, shard covey.ShardID) {
	t.Helper()
	cfg := config(t.TempDir())
	cfg.Cluster.Shards, cfg.Cluster.Replicas = 2, 1
	change(&cfg)
	a = run(t, cfg)
	cfg = joining(t, a)
	change(&cfg)
	b = run(t, cfg)
	waitFor(t, "a shard goes to the second node", func() bool {
		wanted, _ := a.engine.directory.ShardMap()
		for id, voters := range wanted {
			if id != covey.DirectoryShard && slices.Equal(voters, []covey.NodeID{b.dataDir.ID}) && !has(a, id) {
				shard = id
			}
		}
		return shard != 0
	})
	awaitSettled(t, 1, a, b)
	return a, b, shard
}

// has reports whether a node has anything left of a shard.
func has(n *Node, shard covey.ShardID) bool {
	_, here := n.engine.replicas.Get(shard)
	files, err := filepath.Glob(n.dataDir.ShardPath(shard) + "*")
	return here || err != nil || len(files) > 0
}

// A node that was dismissed, and believes in a leader that is none any more, asks
// those who are to vote, and lets go of the shard: nobody would tell it.
func TestDismissedByALaterLeader(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	a, b, shard := twoNodes(t, func(*Config) {})
	if err := a.engine.replicas.TakeIn(shard); err != nil {
		t.Fatal(err)
	}
	_, term := b.table.Known(shard)
	a.table.Learn(shard, term, b.dataDir.ID+1) // it is gone
	waitFor(t, "what is left of it is removed", func() bool {
		leader, _ := a.table.Known(shard)
		return !has(a, shard) && leader == b.dataDir.ID
	})
}

// Who does not know the secret is not let in, and a node that is to join
// never makes a cluster of its own.
func TestJoinNeedsTheSecret(t *testing.T) {
	t.Parallel()
	a := run(t, config(t.TempDir()))
	cfg := joining(t, a)
	cfg.Cluster.SecretFile = run(t, config(t.TempDir())).links.SecretFile()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if n, err := StartOn(ctx, cfg, realSystem()); err == nil {
		t.Errorf("started: %v", n.Stop())
	}
	if got := len(a.engine.directory.Nodes()); got != 1 {
		t.Errorf("%d nodes, want 1", got)
	}
	cfg.Cluster.SecretFile = ""
	if n, err := StartOn(t.Context(), cfg, realSystem()); !errors.Is(err, covey.Invalid) {
		t.Errorf("without a secret: %v, %v; want Invalid", n, err)
	}
}

// A cluster from before there was a node list enters its only node at the start.
func TestFirstNodeIsInItsOwnList(t *testing.T) {
	t.Parallel()
	n := run(t, config(t.TempDir()))
	s := call(t, n, ops.NodeStatus, admin.Empty{})
	if len(s.Peers) != 1 || s.Peers[0].Node != s.Node || s.Peers[0].State != "alive" || s.Peers[0].Leads != 3 || s.Peers[0].Replicas != 3 {
		t.Errorf("nodes: %+v", s.Peers)
	}
	for _, sh := range s.Shards {
		if !slices.Equal(sh.Wanted, []string{s.Node}) || sh.Leader != s.Node {
			t.Errorf("shard %d: %+v", sh.ID, sh)
		}
	}
}

// The only node can neither be drained nor removed, and is told why.
func TestTheLastNodeStays(t *testing.T) {
	t.Parallel()
	n := run(t, config(t.TempDir()))
	for _, op := range []ops.Op[admin.NodeRequest, admin.NodeMove]{ops.NodeDrain, ops.NodeRemove} {
		if _, err := try(t, n, op, admin.NodeRequest{Node: n.dataDir.ID.String()}); !errors.Is(err, covey.Denied) {
			t.Errorf("%s: %v, want Denied", op, err)
		}
	}
	if _, err := try(t, n, ops.NodeDrain, admin.NodeRequest{Node: "00000000000000ff"}); !errors.Is(err, covey.NotFound) {
		t.Errorf("unknown node: %v, want NotFound", err)
	}
}

func TestClusterSettings(t *testing.T) {
	t.Parallel()
	n := run(t, config(t.TempDir()))
	one := 1
	got := call(t, n, ops.ClusterSet, admin.Settings{Replicas: &one})
	if *got.Replicas != 1 || n.engine.directory.Settings().Replicas != 1 {
		t.Errorf("replicas %d, want 1", *got.Replicas)
	}
}
