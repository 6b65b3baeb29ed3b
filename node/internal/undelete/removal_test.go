package undelete

import (
	"context"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func TestOnlyAnOperatorPurgesRemovedMail(t *testing.T) {
	pagesize.Set(t, 2)
	f, ctx := newFixture(t), t.Context()
	a := directorytest.Add(t, f.dir, "ann@example.org", "")
	shards := mailboxtest.New(t, int(a.Shard))
	f.cfg.Transfer = transfertest.Server(shards).Serve
	apply := func(c storage.Command) *storage.Result {
		r, err := shards.Propose(ctx, a.Shard, c)
		f.check(err)
		return r
	}
	var p storage.Placed
	for range 4 {
		p = apply(storage.Append{Account: a.ID, Mailbox: storage.Inbox, Time: time.Now()}).Placed[0]
	}
	apply(storage.RemoveMessages{Account: a.ID, Mailbox: p.Mailbox, UIDs: []storage.UIDRange{{First: 1, Last: 3}}, Time: time.Now(), Removal: storage.Removal{ID: 7}})
	apply(storage.Expunge{Account: a.ID, Mailbox: p.Mailbox, UIDs: []storage.UIDRange{{First: 4, Last: 4}}, Retain: storage.Retention{Time: time.Now()}})

	req := admin.DeletedRequest{Name: "ann@example.org"}
	if page, err := f.Deleted(ctx, req); err != nil || len(page.Items) != 1 {
		t.Errorf("listed %v, error %v", page.Items, err)
	}
	for _, tc := range []struct {
		domainAdmin bool
		purged      int64
	}{{true, 1}, {true, 0}, {false, 3}, {false, 0}} {
		f.cfg.IsDomainAdmin = func(context.Context) bool { return tc.domainAdmin }
		if total, err := f.PurgeDeleted(ctx, req); err != nil || total.Messages != tc.purged {
			t.Errorf("%+v: purged %d, error %v", tc, total.Messages, err)
		}
	}
}
