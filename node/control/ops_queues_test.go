package control

import (
	"context"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/queues"
)

// The queue of a single node is always empty, so TestRoles in package node cannot check this.
func TestDomainAdminSeesOwnLocalQueue(t *testing.T) {
	d := &scope{&Server{cfg: Config{Directory: directorytest.New(t)}}, []string{"example.org"}}
	own, other := admin.QueuedRecipient{Address: "alice@example.org"}, admin.QueuedRecipient{Address: "ann@rival.example"}
	list := func(_ context.Context, r admin.QueueRequest) (admin.QueueAnswer, error) {
		all := []admin.Queued{
			{Delivery: "other", Left: 1, Recipients: []admin.QueuedRecipient{other}},
			{Delivery: "both", Left: 2, Recipients: []admin.QueuedRecipient{other, own}, Error: "deliver to " + other.Address},
			{Delivery: "own", Left: 1, Recipients: []admin.QueuedRecipient{own}},
		}
		return admin.QueueAnswer{Total: len(all), Deliveries: queues.Oldest(all, r.Limit)}, nil
	}
	got, err := ownLocalQueue(t.Context(), d, admin.QueueRequest{Limit: 1}, list)
	want := admin.QueueAnswer{Total: 2, Deliveries: []admin.Queued{
		{Delivery: "both", Left: 1, Recipients: []admin.QueuedRecipient{own}, Error: "the mailbox is temporarily unavailable"},
	}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
