package nodetest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

func TestRestoreLostShards(t *testing.T) {
	takesLong(t)
	ctx, c := t.Context(), Started(t, 3, Options{Replicas: 1})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	survivor := c.nodes[2] // the earlier nodes may still have replicas of shards that have moved
	var here, elsewhere []string
	c.WaitFor("the shards are spread over the nodes", func() bool {
		here, elsewhere = ledBy(t, c, survivor)
		return len(here) > 0 && len(elsewhere) > 2
	})
	user, waiting := elsewhere[0], elsewhere[1]
	shard := survivor.Shard(user)
	sendToAll(survivor, "before")
	before := identify(survivor, user)
	client := admin.NewClient(survivor.Config.Node.Data)
	defer client.Close()
	mail := transfer.NewClient(client.Transfer)
	// This delivery stays queued, in its recipient's own shard, until the restore corrects the shard number.
	to := MustRun(t, survivor, ops.FindAccount, admin.Name{Name: waiting}).Current
	up, err := mail.Upload(ctx, to.Shard, strings.NewReader("Subject: queued\r\n\r\nHello.\r\n"))
	check(err)
	id, err := mail.NewDeliveryID(ctx, to.Shard)
	check(err)
	_, err = mail.Apply(ctx, to.Shard, storage.Deliver{
		ID: id, Time: time.Now(), Rest: []storage.Rest{{Shard: 99, Account: to.ID, Mailbox: "INBOX", Address: waiting}},
		Heading: up.Heading, Summary: up.Summary, Body: up.Body,
	})
	check(err)
	key, err := backup.NewKey()
	check(err)
	repo, err := backup.Create(ctx, backup.NewDirStore(t.TempDir()), key)
	check(err)
	_, err = repo.Run(ctx, backup.Cluster{Mail: mail, Directory: client.DumpDirectory}, backup.RunOptions{})
	check(err)
	src, err := repo.OpenRun(ctx, time.Time{})
	check(err)
	// The backup has these two accounts in the shards that they leave now.
	leaving, arriving := here[0], elsewhere[2]
	moveUser(survivor, arriving, survivor.Shard(leaving))
	moveUser(survivor, leaving, shard)

	for _, n := range c.nodes {
		if n != survivor {
			n.Kill()
		}
	}
	plan := MustRun(t, survivor, ops.ClusterRecover, admin.RecoverRequest{})
	MustRun(t, survivor, ops.ClusterRecover, admin.RecoverRequest{Survivors: plan.Survivors})
	if err := awaitFailure(survivor); !errors.Is(err, node.ErrRestart) {
		t.Fatal(err)
	}
	survivor.Start()

	errInterrupted := errors.New("interrupted")
	lost := restore.LostShards{
		IDs: survivor.Status().LostShards, Directory: client.DumpDirectory, Mail: mail.ForLostShards(),
		Prepare: func(ctx context.Context, id covey.ShardID) error {
			_, err := Run(ctx, survivor, ops.ShardRecreate, admin.ShardRequest{Shard: id, StayLost: true})
			return err
		},
		Open: func(context.Context, covey.ShardID) error { return errInterrupted },
	}
	if _, err := restore.Shards(ctx, src, lost, nil); !errors.Is(err, errInterrupted) {
		t.Fatal(err)
	}
	survivor.Stop()
	survivor.Start()
	if reply, _ := rcpt(t, survivor, user); !strings.HasPrefix(reply, "4") || !slices.Contains(survivor.Status().LostShards, shard) {
		t.Errorf("RCPT after an interrupted restore: %s", reply)
	}
	lost.Open = func(ctx context.Context, id covey.ShardID) error {
		_, err := Run(ctx, survivor, ops.ShardRecreate, admin.ShardRequest{Shard: id})
		return err
	}
	report, err := restore.Shards(ctx, src, lost, nil)
	check(err)
	after := identify(survivor, user)
	if len(report.Problems) > 0 || after.validity <= before.validity || !slices.Equal(after.uidls, before.uidls) || slices.Equal(after.objects, before.objects) {
		t.Errorf("%+v\nbefore: %+v\nafter: %+v", report, before, after)
	}
	sendToAll(survivor, "after")
	for _, user := range Users() {
		if user == waiting {
			awaitSubjects(survivor, user, "before", "queued", "after")
		} else {
			awaitSubjects(survivor, user, "before", "after")
		}
	}
	for _, user := range []string{leaving, arriving} {
		if n := times(t, survivor, user, "before"); n != 1 {
			t.Errorf("%s, who moved after the backup, has %d copies", user, n)
		}
	}
	lost.Mail.RetryTimeout = 0
	if _, err := lost.Mail.Apply(ctx, shard, storage.DropAccount{Account: 1}); err == nil || !strings.Contains(err.Error(), "no longer lost") {
		t.Errorf("a late request for a shard that is in use: %v", err)
	}
}
