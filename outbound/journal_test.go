package outbound

import (
	"context"
	"io"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// A remoteArchive sends each message as its own report.
type remoteArchive struct {
	Archiver
	address atomic.Value
}

func (a *remoteArchive) Archive(*storage.OutgoingMessage) (string, covey.AccountID) {
	return a.address.Load().(string), 0
}

func (a *remoteArchive) Report(_ context.Context, _ *storage.OutgoingMessage, stored io.ReaderAt, summary *message.Summary) (io.ReaderAt, *message.Summary, error) {
	return stored, summary, nil
}

// The sender is on hold, the message has expired, and the archive's domain does not exist.
func TestJournalWaitsForCorrectedArchive(t *testing.T) {
	server := mxstub.New(t, mxstub.Config{Name: "mx.example.net"})
	at := server.Listen("127.0.0.1:0")
	shards := mailboxtest.New(t, 1)
	archive := new(remoteArchive)
	archive.address.Store("vault@typo.example")
	w := open(t, dnsstub.Start(t, 0), shards, shards.Now, func(cfg *Config) {
		cfg.Port = at.Port()
		cfg.Archiver = archive
		cfg.SendHold = func(covey.AccountID) directory.SendHold { return directory.SendHold{Since: shards.Now()} }
	})
	w.host("example.net", at.Addr().String())
	w.leave("ann@example.org", "1@example.org", &storage.Outgoing{
		Envelope: storage.Envelope{Account: 1, Expires: shards.Now()},
		Recipients: []storage.Addressee{{
			Address: "vault@typo.example", Domain: "@example.org", Forward: storage.Forward{Journal: &storage.Journal{Domain: "example.org"}},
		}},
	})
	shard, err := shards.Local(1)
	if err != nil {
		t.Fatal(err)
	}
	for tries := range uint32(minAttempts + 1) {
		if tries > 0 {
			shards.Advance(Lifetime)
		}
		w.waitFor("the entry is deferred", func() bool {
			list, _ := shard.OutgoingAfter(0, 1)
			return len(list) == 1 && list[0].Recipients[0].Tries > tries && list[0].Recipients[0].State == storage.Waiting
		})
	}
	archive.address.Store("vault@example.net")
	shards.Advance(maxJournalDelay)
	w.waitFor("the queue is empty", func() bool { return w.left() == 0 })
	if n := len(server.Mails()); n != 1 || len(w.reports) != 0 {
		t.Errorf("%d reports sent and %d bounces, want 1 and 0", n, len(w.reports))
	}
}
