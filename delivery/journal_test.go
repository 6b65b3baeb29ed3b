package delivery_test

import (
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage"
)

// newJournalSite journals a.test, whose users ann and al are in different shards.
func newJournalSite(t *testing.T) *site {
	s := newSite(t, directory.LevelRoutes)
	if s.add("ann", "ann@a.test").Shard == s.add("al", "al@a.test").Shard {
		t.Fatal("ann and al share a shard")
	}
	s.add("bob", "bob@b.test")
	s.journalTo("a.test", "vault@far.test", 0)
	return s
}

func (s *site) journalTo(domain, archive string, id covey.AccountID) {
	route := routing.Route{Kind: routing.Journal, Match: domain, Archive: s.at(archive), Account: id}
	s.must(s.dir.RouteEditor().Set(s.t.Context(), directory.SetRoute{Route: route, Replace: true}))
}

// journal returns the entries that are free to be sent.
func (s *site) journal() (list []entry) {
	for _, m := range s.outgoing() {
		for _, r := range m.Recipients {
			if r.IsJournal() && !r.Held && r.State == storage.Waiting {
				m.Recipients = []storage.OutgoingRecipient{r}
				list = append(list, m)
			}
		}
	}
	return list
}

// journalReport returns the report for an entry, or "" if there is none.
func (s *site) journalReport(m entry) string {
	stored, summary, err := s.c.Service.Stored(s.t.Context(), m.shard, covey.BodyID(m.Number))
	s.must(err)
	report, summary, err := delivery.Archiver{Service: s.Service}.Report(s.t.Context(), &m.OutgoingMessage, stored, summary)
	s.must(err)
	if report == nil {
		return ""
	}
	b, err := io.ReadAll(io.NewSectionReader(report, 0, summary.Size))
	s.must(err)
	return string(b)
}

func (s *site) splitReport(report string) (envelope, original string) {
	m, err := mail.ReadMessage(strings.NewReader(report))
	s.must(err)
	_, params, err := mime.ParseMediaType(m.Header.Get("Content-Type"))
	s.must(err)
	parts := multipart.NewReader(m.Body, params["boundary"])
	next := func() string {
		part, err := parts.NextRawPart()
		s.must(err)
		b, err := io.ReadAll(part)
		s.must(err)
		return string(b)
	}
	return next(), next()
}

// expectJournal checks the domain and recipients of each report.
func (s *site) expectJournal(want ...string) {
	s.t.Helper()
	var got []string
	for _, m := range s.journal() {
		envelope, _ := s.splitReport(s.journalReport(m))
		list := strings.Split(strings.TrimSpace(envelope), "\r\nRecipient: ")[1:]
		slices.Sort(list)
		got = append(got, m.Recipients[0].Domain+" "+strings.Join(list, "; "))
	}
	slices.Sort(got)
	if diff := cmp.Diff(want, got); diff != "" {
		s.t.Errorf("journal (-want +got):\n%s", diff)
	}
}

func (s *site) propose(shard covey.ShardID, cmd storage.Command) {
	s.t.Helper()
	_, err := s.c.Propose(s.t.Context(), shard, cmd)
	s.must(err)
}

func (s *site) scheduleForJournal(to string) entry {
	e := s.submission("ann", "ann@a.test")
	e.Submission.HoldUntil = s.c.Now().Add(time.Hour)
	s.must(s.try(e, text, to))
	s.expectJournal()
	return s.queued()
}

// deliverWithActions commits a message for ann as package filter would.
func (s *site) deliverWithActions(actions *storage.Actions, j storage.Journal) {
	ann := s.people["ann"]
	up := s.c.Service.NewUpload([]covey.ShardID{ann.Shard}, nil)
	defer up.Close()
	s.must(up.ReadFrom(s.t.Context(), strings.NewReader(text)))
	s.propose(ann.Shard, storage.Deliver{
		ID: up.ID(), Summary: up.Summary().Encode(), Body: up.Body(),
		Recipients: []storage.Recipient{{Account: ann.ID, Mailbox: storage.Inbox}}, Filed: []storage.Filed{{Actions: actions}},
		Journal: []storage.Addressee{{Address: "vault@far.test", Domain: "@a.test", Forward: storage.Forward{Journal: &j}}},
	})
}

func TestJournalEntries(t *testing.T) {
	for name, test := range map[string]func(*site){
		"other domain": func(s *site) {
			s.receive("bob@b.test")
			s.expectJournal()
		},
		"two shards and a resend": func(s *site) {
			for range 2 {
				s.receive("ann@a.test", "al@a.test", "bob@b.test")
			}
			s.expectJournal("@a.test al@a.test; ann@a.test")
		},
		"resend with a new recipient": func(s *site) {
			s.receive("ann@a.test")
			s.receive("ann@a.test", "al@a.test")
			s.expectJournal("@a.test al@a.test; ann@a.test", "@a.test ann@a.test")
		},
		"list with a failed shard": func(s *site) {
			s.journalTo("b.test", "vault@far.test", 0)
			s.alias("all@a.test", "ann@a.test", "al@a.test", "bob@b.test")
			s.down = map[covey.ShardID]error{s.people["ann"].Shard: covey.Errorf(covey.Unavailable, "down")}
			s.receive("all@a.test")
			s.down = nil
			s.expect("al", "ann", "bob")
			s.expectJournal("@a.test al@a.test, Expanded: all@a.test; all@a.test; ann@a.test, Expanded: all@a.test", "@b.test bob@b.test")
		},
		"forward": func(s *site) {
			s.forward("ann@a.test", "home@far.test")
			s.receive("ann@a.test")
			s.expectJournal("@a.test ann@a.test; home@far.test, Forwarded: ann@a.test")
		},
		"discarded": func(s *site) {
			s.deliverWithActions(&storage.Actions{}, storage.Journal{Recipients: []storage.JournalRecipient{{Address: "ann@a.test"}}})
			s.expect()
			s.expectJournal("@a.test ann@a.test")
		},
		"redirected in a second shard": func(s *site) {
			to := storage.Addressee{Address: "x@far.test", Domain: "far.test", Forward: storage.Forward{Via: "ann@a.test"}}
			s.deliverWithActions(&storage.Actions{Redirects: []storage.Addressee{to}}, storage.Journal{IfForwarded: true, Spellings: []string{"a.test"}})
			s.expectJournal("@a.test x@far.test, Forwarded: ann@a.test")
		},
		"local forward": func(s *site) {
			s.forward("ann@a.test", "bob@b.test")
			s.alias("info@b.test", "ann@a.test")
			s.receive("info@b.test")
			s.expectJournal("@a.test ann@a.test")
		},
		"vacation reply": func(s *site) {
			for range 2 {
				s.must(s.Answer(s.t.Context(), delivery.Answer{Account: s.people["ann"], To: s.at("eve@far.test"), Text: []byte(text), Hash: [16]byte{1}}))
			}
			s.expectJournal("@a.test eve@far.test")
		},
		"bounce": func(s *site) {
			s.must(s.try(s.submission("bob", "bob@b.test"), text, "x@far.test"))
			s.journalTo("b.test", "vault@far.test", 0)
			s.must(s.bounce())
			s.expectJournal("@b.test bob@b.test")
		},
		"full message removed": func(s *site) {
			var to []string
			for i := range storage.MaxAddressees {
				to = append(to, fmt.Sprintf("r%04d@far.test", i))
			}
			s.must(s.try(s.submission("ann", "ann@a.test"), text, to...))
			m := s.queued()
			s.propose(m.shard, storage.ChangeOutgoing{Selection: storage.Selection{Message: m.Number}, Change: storage.Remove})
			s.propose(m.shard, storage.DropAccount{Account: m.Account})
			s.expectJournal("@a.test " + strings.Join(to, "; "))
			if n := s.queued().Unfinished; n != 1 {
				s.t.Errorf("%d rows are unfinished, want 1", n)
			}
		},
		"withdrawn after a local delivery": func(s *site) {
			s.must(s.try(s.submission("ann", "ann@a.test"), text, "x@far.test", "bob@b.test"))
			m := s.queued()
			s.propose(m.shard, storage.Withdraw{Message: m.Number, Account: m.Account, Mailbox: "Drafts"})
			s.expectJournal("@a.test bob@b.test; x@far.test")
		},
		"scheduled and canceled": func(s *site) {
			m := s.scheduleForJournal("x@far.test")
			s.propose(m.shard, storage.Withdraw{Message: m.Number, Account: m.Account, Mailbox: "Drafts"})
			if left := s.outgoing(); len(left) > 0 {
				s.t.Errorf("still queued: %v", left)
			}
		},
		"scheduled and sent": func(s *site) {
			s.journalTo("b.test", "vault@far.test", 0)
			m := s.scheduleForJournal("bob@b.test")
			m.Recipients = m.Recipients[1:]
			bob := storage.Selection{Message: m.Number, Recipients: []uint32{1}}
			s.propose(m.shard, storage.Attempt{Node: 1, Time: m.NotBefore, Messages: []storage.Selection{bob}})
			s.must(s.DeliverHere(s.t.Context(), m.shard, &m.OutgoingMessage)[0])
			s.propose(m.shard, storage.Outcome{Node: 1, Time: m.NotBefore, Results: []storage.AttemptResult{{Selection: bob, End: storage.Accepted}}})
			s.expectJournal("@a.test bob@b.test", "@b.test bob@b.test")
		},
	} {
		t.Run(name, func(t *testing.T) { test(newJournalSite(t)) })
	}
}

func TestJournalInCorrectedLocalArchive(t *testing.T) {
	s := newJournalSite(t)
	want := "Subject: =?utf-8?q?x=0D=0ARecipient:_forged?=\r\n\r\n" + strings.Repeat("gr\xfc\xdfe \r\n", 50_000)
	s.must(s.try(delivery.Envelope{}, want, "ann@a.test"))
	vault := s.add("vault", "vault@a.test")
	s.forward("vault@a.test", "bob@b.test")
	s.journalTo("a.test", "vault@a.test", vault.ID)
	m := s.queued()
	for range 2 {
		s.must(delivery.Archiver{Service: s.Service}.Store(t.Context(), m.shard, &m.OutgoingMessage))
	}
	s.expect("ann", "vault")
	s.expectJournal("@a.test ann@a.test")
	if _, got := s.splitReport(s.inbox(t, vault.ID, vault.Shard)[0]); got != want {
		t.Error("the attached message differs from the original")
	}
}

func TestJournalSkipsOnlyGenuineReports(t *testing.T) {
	s := newJournalSite(t)
	s.receive("ann@a.test")
	report := "Received: from far.test\r\n" + s.journalReport(s.queued())
	s.must(s.try(delivery.Envelope{}, report, "ann@a.test"))
	s.must(s.try(delivery.Envelope{}, report+"other text\r\n", "ann@a.test"))
	entries := s.journal()
	if s.journalReport(entries[1]) != "" {
		t.Error("a report that came back is journaled")
	}
	if s.journalReport(entries[2]) == "" {
		t.Error("a message with the header of a report is not journaled")
	}
}
