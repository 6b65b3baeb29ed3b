package main

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

func TestRetryDoesNotCountHeldMail(t *testing.T) {
	t.Parallel()
	data, _ := servePutOff(t)
	r := newMailRig(t, data)
	r.run("user", "add", "bob@example.org", "--hash", cheapHash)
	for _, name := range []string{"alice", "bob"} {
		a := r.account(name)
		id, err := r.mail.NewDeliveryID(t.Context(), a.Shard)
		r.check(err)
		up := r.upload(a, name)
		forward := storage.Forward{Via: name + "@example.org", Account: a.ID, Cause: storage.Cause{Forwarder: a.ID}}
		r.apply(a, storage.Deliver{ID: id, Time: time.Now(), Sender: "carol@example.org", Summary: up.Summary, Body: up.Body, Outgoing: &storage.Outgoing{
			Envelope:   storage.Envelope{Expires: time.Now().Add(time.Hour)},
			Recipients: []storage.Addressee{{Address: name + "@outside.example", Domain: "outside.example", Forward: forward}},
		}})
		awaitOutput(t, "Come back", "queue", "show", id.String(), "--data", data)
	}

	r.run("sending", "hold", "alice@example.org")
	wantText(t, r.run("queue", "list"), "the forwarding account alice@example.org is on hold")
	wantText(t, r.run("queue", "retry", "--to", "alice@outside.example"), "no messages scheduled")

	r.run("queue", "hold", "--cluster")
	wantText(t, r.run("queue", "retry", "--all"), "no messages scheduled")
}
