package node

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func TestLoweringAQuotaPurgesNoDeletedMail(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Cluster.Shards = 1
	cfg.Limits.CompactEvery = Duration(50 * time.Millisecond) // also the interval of the purger
	n := run(t, cfg)
	addUsers(t, n)
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "small@example.org", NoPassword: true, Quota: new(int64(50))})

	// deleteOne stores and deletes a message of 100 bytes, in a session that has the given quota.
	deleteOne := func(local string, quota int64) {
		t.Helper()
		a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: local, Domain: "example.org"})
		if err != nil {
			t.Fatal(err)
		}
		text := strings.NewReader("\r\n" + strings.Repeat("x", 98))
		p, err := n.engine.mailboxes.Account(a.ID, a.Shard, 0).Append(t.Context(), storage.Inbox, mailbox.AppendMessage{}, text)
		if err != nil {
			t.Fatal(err)
		}
		v, err := n.engine.mailboxes.Account(a.ID, a.Shard, quota).Open(t.Context(), storage.Inbox)
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		if _, err := v.Remove(t.Context(), []storage.UIDRange{{First: p.UID, Last: p.UID}}); err != nil {
			t.Fatal(err)
		}
	}
	recoverable := func(local string) int {
		return len(call(t, n, ops.DeletedList, admin.DeletedRequest{Name: local + "@example.org"}).Items)
	}

	deleteOne("alice", 0)
	deleteOne("alice", 0)
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Quota: new(int64(150))})
	deleteOne("alice", 150)
	deleteOne("small", 0) // the purger checks this account after alice
	waitFor(t, "the purger has enforced a quota that was never lowered", func() bool { return recoverable("small") == 0 })
	if got := recoverable("alice"); got != 3 {
		t.Errorf("%d messages can be recovered, want 3", got)
	}
}
