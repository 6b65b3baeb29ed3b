package outbound

import (
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/storage"
)

// later has alice write a letter that is to leave after a time, and returns where its copy is.
func (w *world) later(id string, wait time.Duration, to string) storage.Placed {
	w.t.Helper()
	propose := func(cmd storage.Command) storage.Placed {
		res, err := w.shards.Propose(w.t.Context(), 1, cmd)
		if err != nil {
			w.t.Fatal(err)
		}
		return res.Placed[0]
	}
	text := []byte("Subject: typed\r\n\r\nHello.\r\n")
	p := propose(storage.Append{Account: 7, Mailbox: "Drafts", Time: w.now(), Date: w.now(), Body: storage.Body{Inline: text, Size: int64(len(text))}})
	w.leave("alice@example.org", id, &storage.Outgoing{
		Envelope:   storage.Envelope{Account: 7, NotBefore: w.now().Add(wait), Expires: w.now().Add(wait + Lifetime)},
		Draft:      &storage.Draft{Mailbox: p.Mailbox, UID: p.UID, To: "Sent"},
		Recipients: []storage.Addressee{{Address: to, Domain: "example.net"}},
	})
	r, err := w.shards.Local(1)
	if err != nil {
		w.t.Fatal(err)
	}
	sent, err := r.Mailbox(7, "Sent")
	if err != nil {
		w.t.Fatal(err)
	}
	return storage.Placed{Mailbox: sent.ID, UID: sent.UIDNext - 1}
}

// A letter that was to be sent later stays here if its writer has deleted the copy until then,
// with whatever program. One that was just sent leaves all the same.
func TestDeletedCopyTakesBack(t *testing.T) {
	server := mxstub.New(t, mxstub.Config{Name: "mx.example.net"})
	at := server.Listen("127.0.0.1:0")
	w := start(t, at.Port())
	w.host("example.net", at.Addr().String())
	remove := func(p storage.Placed) {
		t.Helper()
		_, err := w.shards.Propose(t.Context(), 1, storage.Expunge{Account: 7, Mailbox: p.Mailbox, UIDs: []storage.UIDRange{{First: p.UID, Last: p.UID}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	remove(w.later("deleted@example.org", time.Hour, "bob@example.net"))
	w.later("kept@example.org", time.Hour, "bob@example.net")
	remove(w.later("just-sent@example.org", 20*time.Second, "bob@example.net"))
	w.waitFor("what was just sent has left", func() bool { return server.Copies("bob@example.net", "<just-sent@") == 1 })
	w.shards.Advance(time.Hour)
	w.waitFor("nothing waits", func() bool { return w.left() == 0 })
	for id, want := range map[string]int{"<deleted@": 0, "<kept@": 1, "<just-sent@": 1} {
		if n := server.Copies("bob@example.net", id); n != want {
			t.Errorf("%d copies of %s, want %d", n, id, want)
		}
	}
	r, err := w.shards.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	if a, err := r.Account(covey.AccountID(7)); err != nil || a.Messages != 1 {
		t.Errorf("alice has %d messages, error %v; want the copy that she kept", a.Messages, err)
	}
}
