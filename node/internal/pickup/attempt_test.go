package pickup

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

const testMessage = "Subject: test\n\nthe body\n"

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// contains checks that text has each part, and none of those that start with "!".
func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		part, absent := strings.CutPrefix(part, "!")
		if strings.Contains(text, part) == absent {
			t.Errorf("contains %q: got %v, want %v in:\n%s", part, absent, !absent, text)
		}
	}
}

// A host is a Service that delivers to shards in memory. It may send to two external recipients per hour.
type host struct {
	*Service
	t      *testing.T
	log    *strings.Builder
	shards *mailboxtest.Cluster
	names  map[covey.AccountID]string

	proposed []storage.Deliver
	shardErr error
}

func newHost(t *testing.T) *host {
	h := &host{t: t, shards: mailboxtest.New(t, directorytest.Shards), names: make(map[covey.AccountID]string)}
	h.Service, h.log = enabled(t, t.TempDir())
	for _, name := range []string{"ann", "postmaster"} {
		h.names[directorytest.Add(t, h.cfg.Directory, name+"@example.org", "").ID] = name
	}
	h.shards.Fail(func(_ covey.ShardID, c storage.Command) error {
		decoded, _ := storage.Decode(storage.Encode(c)) // the caller reuses its buffers
		if d, ok := decoded.(storage.Deliver); ok {
			h.proposed = append(h.proposed, d)
		}
		return h.shardErr
	})
	yes := func() bool { return true }
	h.cfg.Hostname = "mx.example.org"
	h.cfg.MaxBytes = int64(len(testMessage))
	h.cfg.Delivery = delivery.New(delivery.Config{
		Directory: h.cfg.Directory, Mailboxes: h.shards.Service, Shards: h.shards, Now: h.shards.Now, Node: 1, Boot: 1,
		TraceSubjects: yes, VirusCheck: new(virusScan),
		Outgoing: &delivery.OutgoingConfig{
			Supported: yes, Holds: yes, Lifetime: time.Hour, HourlyRecipients: 2,
			Key: func(string) string { return "" }, Ready: func(covey.ShardID) {},
		},
	})
	return h
}

type virusScan struct{ text []byte }

func (*virusScan) Begin(context.Context, *inbound.Envelope) inbound.Scan { return new(virusScan) }
func (s *virusScan) Write(p []byte)                                      { s.text = append(s.text, p...) }

func (s *virusScan) Finish(context.Context, *inbound.Verdict) error {
	if bytes.Contains(s.text, []byte("EICAR")) {
		return covey.Errorf(covey.Denied, "infected")
	}
	return nil
}

func to(addresses ...string) (e drop.Envelope) {
	for _, address := range addresses {
		e.Recipients = append(e.Recipients, drop.Recipient{Address: address})
	}
	return e
}

func (h *host) write(e drop.Envelope, text string) (id string) {
	id, err := drop.Write(h.Dir(), e, strings.NewReader(text), 1<<20)
	check(h.t, err)
	return id
}

func (h *host) files(suffix string) []string {
	paths, err := filepath.Glob(filepath.Join(h.Dir(), "*"+suffix))
	check(h.t, err)
	return paths
}

func (h *host) setAge(age time.Duration) {
	for _, path := range h.files(".*") {
		check(h.t, os.Chtimes(path, time.Time{}, time.Now().Add(-age)))
	}
}

// expect makes one attempt per file, and checks to whom mail is proposed and how many files stay.
func (h *host) expect(recipients string, staying int) {
	h.t.Helper()
	h.proposed = nil
	h.log.Reset()
	h.sendAll(h.t.Context(), deferredSuffix)
	h.sendAll(h.t.Context(), drop.MessageSuffix)
	var got []string
	for _, d := range h.proposed {
		for _, r := range d.Recipients {
			got = append(got, h.names[r.Account])
		}
		if d.Outgoing != nil {
			for _, r := range d.Outgoing.Recipients {
				got = append(got, r.Address)
			}
		}
	}
	slices.Sort(got)
	if strings.Join(got, " ") != recipients || len(h.files(".*")) != staying {
		h.t.Fatalf("got %q and files %q, want %q and %d files\n%s", got, h.files(".*"), recipients, staying, h.log)
	}
}

func (h *host) lastText() string { return string(h.proposed[len(h.proposed)-1].Body.Inline) }

func TestMessageIsCompletedAndLogged(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	id := h.write(to("ann", "ann@mx", "root"), testMessage)
	check(t, os.Chtimes(h.files(".msg")[0], time.Time{}, time.Unix(1e9, 0)))
	h.expect("ann postmaster", 0)
	contains(t, h.lastText(), "From: host@example.org\r\n", "Date: Sun, 09 Sep 2001 01:46:40 +0000", "Message-ID: <"+id+"@mx.example.org>",
		fmt.Sprintf("from userid %d)\r\n\tid %s;\r\n\tSun, 09 Sep 2001", os.Geteuid(), id), "\r\n\r\nthe body\r\n")
	contains(t, h.log.String(), "txn="+id, "<ann@example.org>=250", "rcpts=2", "subject=test", "!refused")

	first := h.proposed[0].ID
	h.write(to("ann", "root"), testMessage)
	h.expect("ann postmaster", 0)
	equal(t, "confirmed", h.proposed[0].Confirmed, []covey.DeliveryID{first})
}

func TestEnvelopeReachesTheQueue(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	directorytest.Alias(t, h.cfg.Directory, "büro@example.org", "host@example.org")
	for _, c := range []struct {
		sender, to, part string
		wantSender       string
		wantPart         storage.ReturnPart
		utf8             bool
	}{
		{"ann@example.org", "~@b.test", "FULL", "host@example.org", storage.ReturnFull, false},
		{"büro", "x@b.test", "HDRS", "büro@example.org", storage.ReturnHeader, true},
		{"<>", "jö@b.test", "", "", 0, true},
	} {
		h.shards.Advance(2 * time.Hour)
		h.write(drop.Envelope{Sender: c.sender, Return: c.part, EnvelopeID: "id", Recipients: []drop.Recipient{
			{Address: c.to, Notify: drop.NotifySuccess, Original: "rfc822;o@b.test"}, {Address: c.to, Notify: drop.NotifyDelay},
		}}, testMessage)
		h.expect(c.to, 0)
		out := h.proposed[0].Outgoing
		equal(t, "envelope", []any{h.proposed[0].Sender, out.Return, out.UTF8, out.EnvelopeID}, []any{c.wantSender, c.wantPart, c.utf8, "id"})
		equal(t, "notify", out.Recipients[0].Notify, storage.NotifySuccess|storage.NotifyDelay)
		equal(t, "original", out.Recipients[0].Original, "rfc822;o@b.test")
		contains(t, h.log.String(), ">=queued")
	}
}

func TestBounces(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.write(to("nobody@example.org", "ann", "bad..name"), testMessage)
	h.expect("ann postmaster", 0)
	contains(t, h.lastText(), "Status: 5.1.1", "Status: 5.1.3", "@invalid", "the body", "!ann@")
	equal(t, "rejections logged", strings.Count(h.log.String(), "recipient refused"), 2)

	h.write(to("ann"), testMessage+"x")
	h.expect("postmaster", 0)
	contains(t, h.lastText(), "Status: 5.3.4")

	h.write(to("ann"), "Subject: test\n\nEICAR")
	h.expect("postmaster", 0)
	contains(t, h.lastText(), "infected", "!EICAR")

	e := to("nobody@example.org")
	e.Return = "HDRS"
	e.Recipients[0].Notify = drop.NotifyFailure
	h.write(e, testMessage)
	h.expect("postmaster", 0)
	contains(t, h.lastText(), "Subject: test", "!the body")

	for sender, notify := range map[string]drop.Notify{drop.NullSender: 0, "a": drop.NotifyNever, "b": drop.NotifySuccess} {
		e.Sender = sender
		e.Recipients[0].Notify = notify
		h.write(e, testMessage)
		h.expect("", 0)
	}

	// The file stays until its bounce is stored.
	h.write(to("nobody@example.org"), testMessage)
	h.shardErr = covey.Unavailable
	h.expect("postmaster", 1)
	h.shardErr = covey.Invalid
	h.expect("postmaster postmaster", 1)
	contains(t, h.log.String(), "<postmaster@example.org>=550")
	h.shardErr = nil
	h.expect("postmaster", 0)
}

func TestHourlyLimit(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.write(to("first@b.test"), testMessage)
	h.expect("first@b.test", 0)

	h.write(to("ann", "1@b.test", "2@b.test", "3@b.test", "bad..name"), testMessage)
	h.expect("ann postmaster", 1) // there is no room for a full batch
	contains(t, h.lastText(), "bad..name", "!@b.test")
	h.expect("", 1)
	h.shards.Advance(2 * time.Hour)
	h.expect("1@b.test 2@b.test", 1)

	h.setAge(119 * time.Hour)
	h.expect("", 1)
	h.setAge(120 * time.Hour)
	h.expect("postmaster", 0)
	contains(t, h.lastText(), "3@b.test", "!2@b.test")
}

func TestOutageNeitherExpiresNorDuplicatesMail(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.write(to("ann"), testMessage)
	h.setAge(30 * 24 * time.Hour)
	h.shardErr = covey.Unavailable
	h.expect("ann", 1)
	contains(t, h.log.String(), "host mail not sent", "!transaction")
	first := h.proposed[0].Hash
	h.shardErr = nil
	h.expect("ann", 0)
	equal(t, "hash of the resend", h.proposed[0].Hash, first)

	// A delivery is not confirmed while its file may come back.
	h.write(to("ann", "1@b.test", "2@b.test", "3@b.test"), testMessage)
	h.expect("1@b.test 2@b.test ann", 1)
	unconfirmed := h.proposed[0].ID
	h.write(to("ann"), testMessage)
	h.expect("ann", 1)
	equal(t, "confirmed", slices.Contains(h.proposed[0].Confirmed, unconfirmed), false)
}
