package submission

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
)

// A draft whose sending has started has the same bytes on a node in another time zone. Otherwise a
// retry would deliver it twice.
func TestSameBytesInAnotherZone(t *testing.T) {
	ctx, dir, mail := t.Context(), directorytest.New(t), mailboxtest.New(t, directorytest.Shards)
	alice := directorytest.Add(t, dir, "alice@example.org", "{SSHA}OC76xgPyh87jKnXdYKPimTVjW9Rb+ZHA")
	sent := func(zone *time.Location) string {
		t.Helper()
		s := New(ctx, Config{
			Directory: dir, Mailboxes: mail.Service, MaxMessageBytes: 1 << 20, Zone: zone, Now: mail.Now, Logger: slog.New(slog.DiscardHandler),
		}).Session(Client{Account: alice, Reserve: func(context.Context, *message.Summary, int) error { return nil }})
		saved, err := s.storeAndOpen(ctx, &Draft{Fields: Fields{ID: strings.Repeat("1f", 16), To: "bob@example.org", Text: "Hello"}}, submitPending)
		if err != nil {
			t.Fatal(err)
		}
		defer saved.view.Close()
		o, err := s.open(ctx, "Drafts", saved.uid)
		if err != nil {
			t.Fatal(err)
		}
		defer o.View.Close()
		r, err := o.sendable()
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if first, again := sent(time.FixedZone("", 3600)), sent(time.UTC); first != again {
		t.Errorf("%s\nbecomes\n%s", first, again)
	}
}

// Every node finds the draft ID in a Message-ID, and ignores other clients' hexadecimal IDs.
func TestDraftID(t *testing.T) {
	s, id := &Session{cfg: &Config{Hostname: "mail1.example.org"}}, NewID()
	s.user.Account.Address.Domain = "bücher.example"
	other := &Session{cfg: &Config{Hostname: "mail2.example.org"}}
	for messageID, want := range map[string]string{
		s.messageID(id): id, "<" + id + "@mail2.example.org>": id, "<" + id + "@example.org>": "", "<x.covey@example.org>": "", "": "",
	} {
		if got := other.draftID(messageID); got != want {
			t.Errorf("%s: %q, want %q", messageID, got, want)
		}
	}
}
