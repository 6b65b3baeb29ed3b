package shardview

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

func TestJournalBacklog(t *testing.T) {
	c := mailboxtest.New(t, 1)
	entry := storage.Addressee{Address: "vault@far.test", Domain: "@a.test", Forward: storage.Forward{Journal: new(storage.Journal)}}
	_, err := c.Propose(t.Context(), 1, storage.Deliver{
		Time: c.Now(), Recipients: []storage.Recipient{{Account: 1}}, Journal: []storage.Addressee{entry}, Body: storage.Body{Inline: []byte("x"), Size: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	shard, err := c.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	for age, want := range map[time.Duration]int{time.Minute: 0, time.Hour: 1} {
		if got := journalBacklog(shard, c.Now().Add(age)); len(got) != want {
			t.Errorf("after %v: backlog in %q, want %d domains", age, got, want)
		}
	}
}
