package nodetest

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/service/copier"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A restore keeps its lock when the shard's leader fails, against commands on another node.
// It needs real time, because all tests share the channels of the backup decoder.
func TestCopiesExcludeEachOther(t *testing.T) {
	takesLongOrRaces(t)
	ctx, c := t.Context(), Started(t, 3, Options{})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	leader, first, second := c.nodes[0], c.nodes[1], c.nodes[2]
	var users []string
	c.WaitFor("the first node leads a shard", func() bool {
		users, _ = ledBy(t, c, leader)
		return len(users) > 0
	})
	user := users[0]
	for i := range 3 {
		check(first.Send(user, fmt.Sprint("old ", i)))
	}
	connect := func(n *Node) backup.Cluster {
		client := admin.NewClient(n.Config.Node.Data)
		t.Cleanup(func() { client.Close() })
		return backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}
	}
	key, err := backup.NewKey()
	check(err)
	repo, err := backup.Create(ctx, backup.NewDirStore(t.TempDir()), key)
	check(err)
	_, err = repo.Run(ctx, connect(first), backup.RunOptions{})
	check(err)
	found := MustRun(t, first, ops.FindAccount, admin.Name{Name: user}).Current
	a := transfer.Account{ID: found.ID, Shard: found.Shard}
	mail := connect(first).Mail
	boxes, err := copier.Mailboxes(ctx, mail, a)
	check(err)
	_, err = mail.Apply(ctx, a.Shard, storage.Expunge{
		Account: a.ID, Mailbox: boxes[0].ID, UIDs: []storage.UIDRange{{First: 1, Last: 3}}, Retain: storage.Retention{Time: time.Now()},
	})
	check(err)

	merge := func(n *Node, progress func()) error {
		src, err := repo.OpenRun(ctx, time.Time{})
		check(err)
		selection, err := restore.Select(ctx, src, a, restore.Filter{})
		check(err)
		_, err = selection.Merge(ctx, restore.MergeOptions{Mail: connect(n).Mail, To: a, SameOwner: true, Progress: func(backup.Progress) { progress() }})
		return err
	}
	checkCopy := func(err error) { // on a slow machine, the second command may win
		if !errors.Is(err, covey.InUse) {
			check(err)
		}
	}
	checkCopy(merge(first, sync.OnceFunc(func() { // it has read the account, and stored nothing
		check(second.Send(user, "new"))
		_, err := Run(ctx, second, ops.Undelete, admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: user}})
		checkCopy(err)
		leader.Kill()
		checkCopy(merge(second, func() {}))
	})))
	boxes, err = copier.Mailboxes(ctx, mail, a)
	check(err)
	if boxes[0].Messages != 4 {
		t.Errorf("the Inbox has %d messages, want 4", boxes[0].Messages)
	}
}
