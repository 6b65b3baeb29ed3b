package control

import (
	"context"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
)

func TestLocalQueueHidesFormerOwnersMail(t *testing.T) {
	const info = "info@example.org"
	dir := directorytest.New(t)
	directorytest.Add(t, dir, info, "")
	added := dir.DomainCreated("example.org")
	queue := func(context.Context, admin.QueueRequest) (admin.QueueAnswer, error) {
		return admin.QueueAnswer{Total: 2, Deliveries: []admin.Queued{
			{Delivery: "former", Since: added.Add(-time.Second), Left: 1, Recipients: []admin.QueuedRecipient{{Address: info}}},
			{Delivery: "own", Since: added, Left: 1, Recipients: []admin.QueuedRecipient{{Address: info}}},
		}}, nil
	}
	d := &scope{&Server{cfg: Config{Directory: dir}}, []string{"example.org"}}
	got, err := ownLocalQueue(t.Context(), d, admin.QueueRequest{}, queue)
	if err != nil || got.Total != 1 || got.Deliveries[0].Delivery != "own" {
		t.Errorf("got %+v, %v; want only the new owner's delivery", got, err)
	}
}
