package nodetest

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// The commands run on a node that does not lead the account's shard.
func TestRemovedAndMigratingAccountsInACluster(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 3})
	sender, rcpt := Users()[0], Users()[1]
	_, others := leaderOf(t, c, sender)
	n := others[0]
	queued := func() []admin.Outgoing {
		return MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: n.Shard(sender)}).Messages
	}

	submit(t, n, "waits", "HOLDFOR=2", "", sender, rcpt)
	MustRun(t, n, ops.UserSet, admin.UserRequest{Address: rcpt, Migrating: new(true)})
	c.WaitFor("the delivery is deferred", func() bool {
		list := queued()
		return len(list) == 1 && list[0].Recipients[0].Reply != ""
	})
	MustRun(t, n, ops.UserSet, admin.UserRequest{Address: rcpt, Migrating: new(false)})
	c.WaitFor("the message arrives", func() bool { return len(queued()) == 0 && times(t, n, rcpt, "waits") == 1 })

	submit(t, n, "canceled", "HOLDFOR=3600", "", sender, rcpt)
	removed := MustRun(t, n, ops.UserRemove, admin.Name{Name: sender})
	MustRun(t, n, ops.UserRevive, admin.ReviveRequest{ID: removed.ID})
	if list := queued(); len(list) != 0 {
		t.Errorf("still scheduled after the removal: %+v", list)
	}

	MustRun(t, n, ops.UserRemove, admin.Name{Name: rcpt})
	MustRun(t, n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(1))})
	c.WaitFor("the grace period ends", func() bool { return len(MustRun(t, n, ops.UserRemoved, admin.RemovedPage{})) == 0 })
}
