package nodetest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
	"github.com/covey-mail/covey/transfer"
)

// An incremental backup of a cluster that has grown and moved its accounts restores every message
// once, with the grown number of shards and with the original one.
func TestRestoreGrownCluster(t *testing.T) {
	takesLong(t)
	ctx, c := t.Context(), Started(t, 1, Options{Shards: 2, Replicas: 1})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	n, users := c.nodes[0], Users()[:3]
	client := admin.NewClient(n.Config.Node.Data)
	defer client.Close()
	key, err := backup.NewKey()
	check(err)
	repo, err := backup.Create(ctx, backup.NewDirStore(t.TempDir()), key)
	check(err)
	sendAndBackUp := func(subject string) {
		for _, user := range users {
			check(n.Send(user, subject))
		}
		_, err := repo.Run(ctx, backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}, backup.RunOptions{})
		check(err)
	}
	sendAndBackUp("1 before")
	growTo(n, 4)
	// The first account goes to a new shard, the second to the other old one, and the third returns.
	for i, route := range [][]covey.ShardID{{4}, {n.Shard(users[1])%2 + 1}, {3, n.Shard(users[2])}} {
		for _, to := range route {
			MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: users[i], Shard: to})
		}
	}
	sendAndBackUp("2 moved")
	src, err := repo.OpenRun(ctx, time.Time{})
	check(err)

	for shards, want := range map[int]int{0: 4, 2: 2} {
		restored := New(t, Options{Shards: 2, Replicas: 1}).Node()
		restored.Config.Cluster.SecretFile = "" // the backup has the secret
		report, err := node.Restore(ctx, src, node.RestoreOptions{Data: restored.Config.Node.Data, Shards: shards, Limits: restored.Config.Limits})
		check(err)
		if len(report.Problems) > 0 {
			t.Errorf("the restore into %d shards reports %+v", want, report.Problems)
		}
		restored.Start()
		if got := len(restored.Status().Shards) - 1; got != want {
			t.Errorf("the restored cluster has %d shards, want %d", got, want)
		}
		for _, user := range users {
			to := restored.Shard(user)%covey.ShardID(want) + 1
			MustRun(t, restored, ops.UserMove, admin.MoveRequest{Address: user, Shard: to})
			check(restored.Send(user, "3 restored"))
			awaitSubjects(restored, user, "1 before", "2 moved", "3 restored")
			if list, _, err := restored.Inbox(user); err != nil || len(list) != 3 {
				t.Errorf("%s has %d messages, want 3: %v", user, len(list), err)
			}
		}
	}
}

// The status and the doctor advise more shards while some node has none to lead, and the advised number ends that.
func TestShardAdvice(t *testing.T) {
	takesLong(t)
	n := Started(t, 2, Options{Shards: 1, Replicas: 1}).nodes[0]
	status := eventually(n, ops.NodeStatus, admin.Empty{}, func(s admin.Status) bool {
		return strings.Contains(s.ShardAdvice, "`covey cluster set --shards 12`")
	})
	var d doctor.Doctor
	d.CheckNode(status)
	if want := (admin.Finding{Check: "node", Status: admin.FindingWarning, Message: status.ShardAdvice}); !slices.Contains(d.Report.Findings, want) {
		t.Errorf("the doctor reports %+v, without %+v", d.Report.Findings, want)
	}
	growTo(n, 12)
	if advice := n.Status().ShardAdvice; advice != "" {
		t.Errorf("after adding shards, the status still advises: %s", advice)
	}
}
