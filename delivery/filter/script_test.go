package filter

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/sievestore"
	"github.com/covey-mail/covey/storage"
)

const require = `require ["fileinto", "mailbox", "imap4flags", "envelope", "subaddress", "body", "copy", "vacation", "variables"];` + "\n"

// A scripted is a house whose nodes all support scripts. It refuses redirects to denied.example.
type scripted struct {
	*house
	log bytes.Buffer
}

func newScripted(t testing.TB) *scripted {
	h := &scripted{house: newHouse(t)}
	h.sorter = NewSorter(SorterConfig{
		Local: h.c.Local, Actions: func() bool { return true }, Filing: func() bool { return true }, Memory: memory.New(64<<20, 0),
		Uploaded: func(ctx context.Context, id covey.ShardID, body storage.Body) (io.ReaderAt, error) {
			return h.c.Service.Uploaded(ctx, id, body)
		},
		Redirect: func(_ context.Context, r delivery.Redirect) (storage.Addressee, error) {
			if r.To.Domain == "denied.example" {
				return storage.Addressee{}, covey.Errorf(covey.Denied, "not allowed")
			}
			return storage.Addressee{Address: r.To.String(), Domain: r.To.Domain, Forward: storage.Forward{Via: "alice@example.org", Account: r.Account}}, nil
		},
		Logger: slog.New(slog.NewTextHandler(&h.log, nil)),
	})
	return h
}

func (h *scripted) must(cmd storage.Command) {
	h.t.Helper()
	if _, err := h.c.Propose(h.t.Context(), 1, cmd); err != nil {
		h.t.Fatal(err)
	}
}

func (h *scripted) shard() storage.Reader {
	r, _ := h.c.Local(1)
	return r
}

// activate gives alice a script, without checking that it compiles.
func (h *scripted) activate(src string) {
	h.t.Helper()
	for _, step := range []func(sievestore.Catalog) ([]storage.RecordChange, error){
		func(c sievestore.Catalog) ([]storage.RecordChange, error) { return c.Put("main", []byte(require+src)) },
		func(c sievestore.Catalog) ([]storage.RecordChange, error) { return c.Activate("main") },
	} {
		records, _ := h.shard().Records(1, storage.ScriptRecord, "", 100)
		catalog, _ := sievestore.NewCatalog(records)
		changes, err := step(catalog)
		if err != nil {
			h.t.Fatal(err)
		}
		h.must(storage.ChangeRecords{Account: 1, Time: h.c.Now(), Changes: changes})
	}
}

// state lists alice's messages by folder and flags, and the outbound recipients.
func (h *scripted) state() string {
	h.t.Helper()
	var list []string
	boxes, _ := h.shard().Mailboxes(1)
	for _, mb := range slices.DeleteFunc(boxes, func(mb storage.Mailbox) bool { return mb.ID == 0 }) {
		err := h.shard().Messages(h.t.Context(), storage.Query{Mailbox: mb.ID}, func(m *storage.Message) error {
			words := append([]string{mb.Name}, m.Flags.Keywords...)
			if m.Flags.System&covey.Seen != 0 {
				words = append(words, "seen")
			}
			list = append(list, strings.Join(words, "+"))
			return nil
		})
		if err != nil {
			h.t.Fatal(err)
		}
	}
	queued, _ := h.shard().OutgoingAfter(0, 100)
	for _, m := range queued {
		for _, to := range m.Recipients {
			list = append(list, fmt.Sprintf("<%s>%s", m.Sender, to.Address))
		}
	}
	return strings.Join(list, " ")
}

func (h *scripted) want(state string) {
	h.t.Helper()
	if got := h.state(); got != state {
		h.t.Errorf("got %q, want %q; log:\n%s", got, state, &h.log)
	}
}

// text returns a stored body.
func (h *scripted) text(body covey.BodyID) string {
	h.t.Helper()
	c, err := h.c.Service.StoredBody(h.t.Context(), 1, body)
	if err != nil {
		h.t.Fatal(err)
	}
	b, err := io.ReadAll(io.NewSectionReader(c, 0, c.Size()))
	if err != nil {
		h.t.Fatal(err)
	}
	return string(b)
}

// sendPending runs a Replier and returns the texts of the outbound messages with the null sender.
func (h *scripted) sendPending() (texts []string) {
	h.t.Helper()
	p := replier(h.house)
	p.cfg.Logger = h.sorter.cfg.Logger
	h.replies(p)
	queued, _ := h.shard().OutgoingAfter(0, 100)
	for _, m := range queued {
		if m.Sender == "" {
			texts = append(texts, h.text(covey.BodyID(m.Number)))
		}
	}
	return texts
}

func TestScriptActions(t *testing.T) {
	const redirected = "<carol@example.net>x@example.com"
	spam := string(inbound.Decision{Spam: true, Reason: inbound.ReasonFilter}.Field(inbound.MaxSpamField))
	for _, c := range []struct{ script, prefix, want, logged string }{
		{script: ``, want: "INBOX"},
		{script: `addflag ["\\Seen", "$Work"];`, want: "INBOX+$Work+seen"},
		{script: `fileinto :copy "Lists/Go"; fileinto :create "New/Sub";`, want: "Lists/Go New/Sub", logged: "Lists/Go, New/Sub"},
		{script: `fileinto "missing"; fileinto "inbox";`, want: "INBOX", logged: "there is no folder"},
		{script: `fileinto :create "a//b";`, want: "INBOX"},
		{script: `fileinto "Lists.Go"; fileinto "INBOX.Lists.Go"; fileinto "inbox/Lists/Go";`, want: "Lists/Go"},
		{script: `fileinto "INBOX.Entw&APw-rfe";`, want: "Entwürfe"},
		{script: `fileinto :create "example.com"; fileinto :create "INBOX.a.b";`, want: "INBOX/a/b example.com"},
		{script: `fileinto "Trash";`, want: "Bin"},
		{script: `if mailboxexists "INBOX.Lists.Go" { if not mailboxexists "missing" { discard; } }`, logged: "msg=discarded"},
		{script: `if envelope :detail "to" "shop" { fileinto "Archive"; }`, prefix: "X-Original-To: alice+shop@example.org\r\n", want: "Archive"},
		{script: `if allof (envelope "from" "carol@example.net", envelope "to" "alice@example.org", body :contains "hello") { fileinto "Archive"; }`, want: "Archive"},
		{script: `redirect "x@example.com";`, want: redirected, logged: "msg=redirected"},
		{script: `redirect :copy "x@example.com";`, want: "INBOX " + redirected},
		{script: `redirect "x@example.com"; redirect "y@denied.example";`, want: "INBOX " + redirected, logged: "not allowed"},
		{script: `redirect "y@denied.example"; discard;`, want: "INBOX"},
		{script: `fileinto "Junk"; redirect "x@example.com"; vacation "Away.";`, want: "Junk"},
		{script: `redirect "x@example.com"; vacation "Away.";`, prefix: spam, want: "Junk"},
		{script: `fileinto "missing";`, prefix: spam, want: "Junk"},
		{script: `if header :contains "X-Covey-Spam" "action=junk" { fileinto "Archive"; }`, prefix: spam, want: "Archive"},
	} {
		h := newScripted(t)
		for _, name := range []string{"Lists/Go", "Entwürfe", "Trash"} {
			h.must(storage.CreateMailbox{Account: 1, Name: name})
		}
		h.must(storage.RenameMailbox{Account: 1, From: "Trash", To: "Bin"})
		h.activate(c.script)
		cmd := h.command("carol@example.net", hello)
		cmd.Recipients[1].Prefix = append(cmd.Recipients[1].Prefix, c.prefix...)
		h.must(h.sorted(cmd))
		h.sendPending()
		if got := h.state(); got != c.want || !strings.Contains(h.log.String(), c.logged) {
			t.Errorf("%s: got %q, want %q and a log line with %q; log:\n%s", c.script, got, c.want, c.logged, &h.log)
		}
	}
}

func TestRulesForwardAndDelete(t *testing.T) {
	h := newScripted(t)
	when := []rules.Condition{{Part: rules.From, Text: "carol"}}
	h.wants(rules.Set{{When: when, Delete: true, Read: true, Forward: covey.Address{Local: "x", Domain: "example.com"}}}, rules.Vacation{On: true, Text: "Away."})
	h.comes("carol@example.net", hello)
	h.sendPending()
	h.want("Trash+seen <carol@example.net>x@example.com")
	h.activate(`keep;`) // replaces the rules, but not the vacation reply
	h.comes("carol@example.net", hello)
	h.sendPending()
	h.want("INBOX Trash+seen <carol@example.net>x@example.com <>carol@example.net")
}

func TestResendWithAnotherScript(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{`fileinto "Archive";`, `fileinto "Sent";`, "Archive"},
		{`fileinto "Archive";`, `keep;`, "Archive"},
		{`keep;`, `discard;`, "INBOX"},
		{`discard;`, `keep;`, "INBOX"},
		{`redirect "x@example.com";`, `redirect :copy "y@example.com";`, "<carol@example.net>x@example.com"},
	} {
		h := newScripted(t)
		for _, script := range []string{c.first, c.second, c.second} {
			h.activate(script)
			cmd := h.command("carol@example.net", hello)
			cmd.Hash = [16]byte{1}
			h.must(h.sorted(cmd))
		}
		h.want(c.want)
	}
}

func TestScriptReadsChunks(t *testing.T) {
	h := newScripted(t)
	h.activate(`if allof (header "subject" "Hello", body :contains "needle") { fileinto "Archive"; }`)
	text := hello + strings.Repeat("some text\r\n", storage.ChunkSize/8) + "needle\r\n"
	cmd := h.command("carol@example.net", text)
	cmd.Body = storage.Body{Upload: cmd.ID, Size: int64(len(text))}
	for data := range slices.Chunk([]byte(text), storage.ChunkSize) {
		h.must(storage.Chunk{Upload: cmd.ID, N: cmd.Body.Chunks, Time: h.c.Now(), Data: data})
		cmd.Body.Chunks++
	}
	for range 2 { // a retry finds the chunks gone
		h.must(h.sorted(cmd))
	}
	h.want("Archive")
	if strings.Contains(h.log.String(), "failed") || h.sorter.cfg.Memory.Stats().Used != 0 {
		t.Errorf("memory %+v; log:\n%s", h.sorter.cfg.Memory.Stats(), &h.log)
	}
}

func TestForwardingWithoutCopySkipsScript(t *testing.T) {
	h := newScripted(t)
	h.activate(`redirect "x@example.com";`)
	for _, noCopy := range []bool{true, false} {
		cmd := h.command("carol@example.net", hello)
		cmd.Outgoing = &storage.Outgoing{Recipients: []storage.Addressee{{
			Address: "x@example.com", Domain: "example.com", Forward: storage.Forward{Via: "alice@example.org", Account: 1, Judge: 1, NoCopy: noCopy},
		}}}
		h.must(h.sorted(cmd))
	}
	h.want("<>x@example.com <>x@example.com")
}

func TestNoticeTranslatesAServerError(t *testing.T) {
	n := notice{script: "main", cause: explain(new(serverError))}
	raw := n.compose(i18n.Pseudo, covey.Address{Local: "ann", Domain: "example.org"}, "1@x", time.Time{})
	text := strings.ReplaceAll(string(raw), "=\r\n", "")
	if strings.Contains(text, n.cause) || strings.Contains(text, "failed") || !strings.Contains(text, `"main"`) {
		t.Errorf("the notice has English text, or lacks the script's name:\n%s", text)
	}
}

func TestScriptFailure(t *testing.T) {
	h := newScripted(t)
	inbox := func() (texts []string) {
		h.sendPending()
		mb, _ := h.shard().Mailbox(1, storage.Inbox)
		_ = h.shard().Messages(t.Context(), storage.Query{Mailbox: mb.ID}, func(m *storage.Message) error {
			texts = append(texts, strings.ReplaceAll(h.text(m.Body), "=\r\n", ""))
			return nil
		})
		return texts
	}
	h.activate("fileinto \"Archive\";\nset \"to\" \"not an address\"; redirect \"${to}\";")
	h.comes("carol@example.net", hello)
	if got := inbox(); len(got) != 2 || got[0] != hello || !strings.Contains(got[1], `Your Sieve script "main" failed`) || !strings.Contains(got[1], "line 3:") {
		t.Fatalf("Inbox after a run-time error: %q", got)
	}
	h.comes("carol@example.net", hello)
	if got := len(inbox()); got != 3 {
		t.Errorf("%d messages, want no second notice", got)
	}
	h.c.Advance(noticeInterval)
	h.comes("carol@example.net", hello)
	if got := len(inbox()); got != 5 {
		t.Errorf("%d messages, want a notice on the next day", got)
	}
	h.activate(`discard; nonsense;`)
	h.comes("carol@example.net", hello)
	if got := inbox(); len(got) != 7 || !strings.Contains(got[6], "nonsense") {
		t.Errorf("Inbox after a compile error: %q", got)
	}
	if r, _ := h.shard().Account(1); r.Messages != 7 {
		t.Errorf("%d messages in all folders, want 7", r.Messages)
	}
}

func TestScriptVacation(t *testing.T) {
	to := func(address string) string { return strings.Replace(hello, "alice@example.org", address, 1) }
	for _, c := range []struct {
		script, text string
		want         []string // nil if there is no reply
	}{
		{`vacation "Away."; discard;`, hello, []string{"Subject: Auto: Hello\r\n", "In-Reply-To: <1@example.net>", "<alice@example.org>\r\n", "\r\n\r\nAway.\r\n"}},
		{`vacation :subject "Out" :from "Al <alice+ooo@example.org>" "Away.";`, hello, []string{"Subject: Out\r\n", `From: "Al" <alice+ooo@example.org>`}},
		{`vacation :from "Boss <bob@example.org>" "Away.";`, hello, []string{"?= <alice@example.org>\r\n"}},
		{"vacation :mime \"From: bob@example.org\nContent-Type: text/html\n\n<p>Away.</p>\";", hello, []string{"1.0\r\nContent-Type: text/html\r\n\r\n<p>Away.</p>\r\n"}},
		{`vacation :mime "Away.";`, hello, []string{"text/plain", "Away."}},
		{`vacation :addresses "old@example.com" "Away.";`, to("old@example.com"), []string{"<alice@example.org>\r\n"}},
		{`vacation "Away.";`, to("other@example.com, sales@example.org"), []string{"<sales@example.org>\r\n"}},
		{`vacation "Away.";`, to("team@example.org"), nil},
		{`vacation "Away.";`, "Precedence: bulk\r\n" + hello, nil},
		{`vacation :addresses "carol@example.net" "Away.";`, hello, nil},
	} {
		h := newScripted(t)
		h.people["sales"] = h.people["alice"]
		h.activate(c.script)
		h.comes("carol@example.net", c.text)
		got := h.sendPending()
		if len(got) != min(len(c.want), 1) || slices.ContainsFunc(c.want, func(s string) bool { return !strings.Contains(got[0], s) }) {
			t.Errorf("%s: got %q, want %q; log:\n%s", c.script, got, c.want, &h.log)
		}
	}
}

func TestVacationIntervals(t *testing.T) {
	h := newScripted(t)
	replies := func(script string, want int) {
		t.Helper()
		h.c.Advance(2 * time.Hour) // the hourly limit is not under test
		h.activate(script)
		h.comes("carol@example.net", hello)
		if got := len(h.sendPending()); got != want {
			t.Errorf("%s: %d replies so far, want %d", script, got, want)
		}
	}
	replies(`vacation :days 1 :handle "a" "Away.";`, 1)
	replies(`vacation :days 1 :handle "a" "Another text.";`, 1)
	replies(`vacation :days 1 :handle "b" "Away.";`, 2)
	h.c.Advance(24 * time.Hour)
	replies(`vacation :days 1 :handle "a" "Away.";`, 3)

	h.wants(nil, rules.Vacation{On: true, Text: "From webmail."})
	replies(`keep;`, 3)
	replies(`vacation :days 1 :handle "a" "Away.";`, 3)
	h.c.Advance(24 * time.Hour)
	replies(`vacation :days 1 :handle "a" "Away.";`, 4)
	replies(`keep;`, 4)
}

func TestCacheIsBounded(t *testing.T) {
	c := newCache[int, int](100)
	for i := range 1000 {
		c.store(i, i, 10)
		if _, ok := c.load(0); !ok {
			t.Fatalf("the entry in use was evicted by entry %d", i)
		}
	}
	if n := len(c.young) + len(c.old); n > 10 {
		t.Errorf("%d entries, want at most 10", n)
	}
}

func FuzzPending(f *testing.F) {
	carol := covey.Address{Local: "carol", Domain: "example.net"}
	f.Add((&scriptedReply{sender: carol, candidates: []covey.Address{carol}, references: []string{"<1@x>"}, reply: rules.AutoReply{MIME: true, Text: "Content-Type: a/b\n\nx"}}).encode())
	f.Add((&notice{script: "main", cause: "line 1"}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := decodeScriptedReply(b); err == nil {
			again, err := decodeScriptedReply(p.encode())
			if d := cmp.Diff(p, again, cmp.AllowUnexported(p)); d != "" || err != nil {
				t.Errorf("decoded again (-want +got), error %v:\n%s", err, d)
			}
			header, _, _ := strings.Cut(string(p.reply.Compose(p.letter(), rules.Reply{From: carol})), "\r\n\r\n")
			if strings.Contains(strings.ToLower(header), "\nfrom:") {
				t.Errorf("the reply has a second author:\n%s", header)
			}
		}
		if n, err := decodeNotice(b); err == nil {
			n.compose(nil, carol, "1@x", time.Time{})
		}
	})
}

// BenchmarkScript measures what a script of 20 rules adds to a delivery on the shard's leader.
func BenchmarkScript(b *testing.B) {
	for _, last := range []string{"keep", `fileinto "Archive"`} {
		h := newScripted(b)
		h.sorter.cfg.Logger = slog.New(slog.NewJSONHandler(io.Discard, nil))
		var src strings.Builder
		for i := range 10 {
			fmt.Fprintf(&src, "if header :contains \"subject\" \"invoice %d\" { fileinto \"A\"; stop; }\n", i)
			fmt.Fprintf(&src, "if address :is \"from\" \"news%d@shop.example\" { fileinto \"B\"; stop; }\n", i)
		}
		h.activate(src.String() + last + ";")
		h.must(storage.CreateMailbox{Account: 1, Name: "Archive"})
		frame := storage.Encode(h.command("carol@example.net", hello+strings.Repeat("some text\r\n", 740)))
		b.Run(last, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				h.sorter.Sort(1, frame)
			}
		})
	}
}

// A script that cannot get memory fails, and the owner is not shown the server's internal error.
func TestScriptWithoutMemory(t *testing.T) {
	h := newScripted(t)
	h.activate(`if body :contains "hello" { fileinto "Archive"; }`)
	all, err := h.sorter.cfg.Memory.Reserve(t.Context(), 64<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer all.Release()
	h.comes("carol@example.net", hello)
	h.comes("carol@example.net", hello+strings.Repeat("some text\r\n", smallMessage/10))
	h.want("Archive INBOX")
	pending, err := h.shard().Owed(0, "", 10)
	if len(pending) != 1 || !bytes.Contains(pending[0].Value, []byte("too busy")) || err != nil {
		t.Errorf("pending notices %+v, error %v", pending, err)
	}
}
