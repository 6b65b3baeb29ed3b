package mailbox_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// With an account goes what it wrote that is to leave later. What is on its way goes on, and so
// does the mail of others.
func TestDropWaiting(t *testing.T) {
	c := mailboxtest.New(t, 1)
	r, err := c.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	waiting := func() (numbers []uint64) {
		t.Helper()
		list, err := r.OutgoingAfter(0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range list {
			numbers = append(numbers, m.Number)
		}
		return numbers
	}
	send := func(from covey.AccountID, wait time.Duration) {
		t.Helper()
		text := []byte("Subject: x\r\n\r\nx\r\n")
		out := &storage.Outgoing{
			Envelope:   storage.Envelope{Account: from, Expires: c.Now().Add(48 * time.Hour)},
			Recipients: []storage.Addressee{{Address: "bob@one.example", Domain: "one.example"}, {Address: "carol@one.example", Domain: "one.example"}},
		}
		if wait > 0 {
			out.NotBefore = c.Now().Add(wait)
		}
		_, err := c.Propose(t.Context(), 1, storage.Deliver{
			ID: covey.DeliveryID{Node: 9, Seq: uint64(len(waiting()) + 1)}, Time: c.Now(), Sender: "a@example.org",
			Body: storage.Body{Inline: text, Size: int64(len(text))}, Outgoing: out,
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	send(7, 0)
	send(8, time.Hour)
	want := waiting()
	for range 150 { // more than are read at a time
		send(7, time.Hour)
	}
	for range 2 {
		if err := account(c).Drop(t.Context()); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, waiting()); diff != "" {
			t.Errorf("what leaves (-want +got):\n%s", diff)
		}
	}
}
