package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// eventually repeats an idempotent operation until it succeeds, since a leader may be changing.
func eventually[Req, Resp any](n *Node, op ops.Op[Req, Resp], req Req, done func(Resp) bool) (resp Resp) {
	n.cluster.t.Helper()
	n.cluster.WaitFor(string(op)+" succeeds", func() bool {
		var err error
		resp, err = Run(n.cluster.t.Context(), n, op, req)
		return err == nil && done(resp)
	})
	return resp
}

func growTo(n *Node, shards int) {
	n.cluster.t.Helper()
	eventually(n, ops.ClusterSet, admin.Settings{Shards: &shards}, func(s admin.Settings) bool { return *s.Shards == shards })
}

// Shards are added while a node is down. That node returns with the old number in its node.toml, and
// later is the only survivor.
func TestAddShards(t *testing.T) {
	takesLong(t)
	ctx, c := t.Context(), Started(t, 3, Options{Shards: 2})
	up, down := c.nodes[0], c.nodes[2]
	sendToAll(up, "before")
	client := admin.NewClient(up.Config.Node.Data)
	defer client.Close()
	key, err := backup.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	repo, err := backup.Create(ctx, backup.NewDirStore(t.TempDir()), key)
	if err != nil {
		t.Fatal(err)
	}
	runBackup := func() {
		c.WaitFor("a backup succeeds", func() bool {
			_, err := repo.Run(ctx, backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}, backup.RunOptions{})
			return err == nil
		})
	}
	runBackup()

	down.Kill()
	growTo(up, 5)
	c.WaitFor("fewer shards are rejected", func() bool {
		_, err := Run(ctx, up, ops.ClusterSet, admin.Settings{Shards: new(4)})
		return errors.Is(err, covey.Invalid)
	})
	var added []string
	var shards []covey.ShardID
	for i := range 5 {
		user := fmt.Sprintf("new%d@example.org", i)
		c.addUserThrough(up, admin.UserRequest{Address: user, Hash: new(saltedHash("secret"))})
		c.WaitFor("a new user gets mail", func() bool { return up.Send(user, "after") == nil })
		added, shards = append(added, user), append(shards, up.Shard(user))
	}
	if slices.Sort(shards); !slices.Equal(shards, []covey.ShardID{1, 2, 3, 4, 5}) {
		t.Errorf("five new accounts are in the shards %v", shards)
	}
	runBackup()
	if src, err := repo.OpenRun(ctx, time.Time{}); err != nil || src.Shards() != 5 {
		t.Fatalf("the second backup lacks shards, or cannot be read: %v", err)
	}

	down.Start()
	eventually(down, ops.NodeStatus, admin.Empty{}, func(s admin.Status) bool {
		return len(s.Shards) == 1+5 && !slices.ContainsFunc(s.Shards, func(sh admin.Shard) bool { return len(sh.Wanted) != 3 })
	})
	c.Settle()
	c.awaitAlike(down)
	for _, n := range c.nodes[:2] {
		n.Kill()
	}
	plan := MustRun(t, down, ops.ClusterRecover, admin.RecoverRequest{})
	MustRun(t, down, ops.ClusterRecover, admin.RecoverRequest{Survivors: plan.Survivors})
	if err := awaitFailure(down); !errors.Is(err, node.ErrRestart) {
		t.Fatal(err)
	}
	down.Start()
	if s := down.Status(); len(s.Shards) != 1+5 || len(s.LostShards) > 0 {
		t.Fatalf("after the recovery there are %d groups, and the shards %v are lost", len(s.Shards), s.LostShards)
	}
	for _, user := range added {
		awaitSubjects(down, user, "after")
	}
}
