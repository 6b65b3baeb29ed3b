package mailremoval

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/service/mailquery"
	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// A fixture is the leader of shard 1.
type fixture struct {
	*mailboxtest.Cluster
	t        testing.TB
	cfg      Config
	reader   storage.Reader
	pageTime time.Duration
}

func newFixture(t testing.TB, c *mailboxtest.Cluster) *fixture {
	c.Keep.Store(int64(time.Hour))
	f := &fixture{Cluster: c, t: t, pageTime: time.Hour}
	f.cfg = Config{Shards: c, Mailboxes: c.Service, Searches: search.NewLimiter(1), Memory: memory.New(1<<20, time.Minute), Logger: slog.New(slog.DiscardHandler)}
	var err error
	f.reader, err = c.Local(1)
	f.must(err)
	return f
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) add(id covey.AccountID, folder, subject string, date time.Time) storage.Placed {
	return f.addTo(f.Service.Account(id, 1, 0), folder, subject, date)
}

func (f *fixture) addTo(a *mailbox.Account, folder, subject string, date time.Time) storage.Placed {
	text := samplemail.Message{From: "Eve <eve@example.net>", Subject: subject, Text: "body of " + subject}.String()
	at, err := a.Append(f.t.Context(), folder, mailbox.AppendMessage{Date: date}, strings.NewReader(text))
	f.must(err)
	return at
}

// change moves a message of account 1, or deletes it if to is empty.
func (f *fixture) change(folder string, uid covey.UID, to string) {
	view, err := f.Service.Account(1, 1, 0).Open(f.t.Context(), folder)
	f.must(err)
	defer view.Close()
	uids := []storage.UIDRange{{First: uid, Last: uid}}
	if to == "" {
		_, err = view.Remove(f.t.Context(), uids)
	} else {
		_, err = view.Move(f.t.Context(), uids, to)
	}
	f.must(err)
}

func (f *fixture) try(t task) (reply, error) {
	ctx := f.t.Context()
	t.Shard = 1
	w := &worker{task: t, cfg: &f.cfg, reader: f.reader, slot: f.cfg.Searches.Slot(ctx, 1), memory: f.cfg.Memory.Empty(), deadline: time.Now().Add(f.pageTime)}
	defer w.memory.Release()
	var err error
	w.query, err = mailquery.ParseStrict(t.Query, time.Now())
	f.must(err)
	return w.run(ctx)
}

func (f *fixture) run(t task) reply {
	r, err := f.try(t)
	f.must(err)
	return r
}

// search returns the matches in account 1 from all pages, and the number of pages.
func (f *fixture) search(query string, limit int) (all []admin.MailMatch, pages int) {
	for from := new(position); from != nil; pages++ {
		r := f.run(task{Step: searchStep, Query: query, Limit: limit, Accounts: []target{{ID: 1, From: *from}}}).Results[1]
		if r.Problem != "" || len(r.Matches) > limit {
			f.t.Fatalf("result %+v", r)
		}
		all = append(all, r.Matches...)
		from = r.Rest
	}
	return all, pages
}

// removal returns a task that removes what the query matches now.
func (f *fixture) removal(query string) task {
	a := target{ID: 1}
	matches, _ := f.search(query, 100)
	for _, m := range matches {
		r, err := parseRef(m.Ref)
		f.must(err)
		a.Refs = append(a.Refs, r)
	}
	return task{Step: removeStep, Query: query, Removal: storage.Removal{ID: 7}, Accounts: []target{a}}
}

func (f *fixture) expect(want ...string) {
	f.t.Helper()
	matches, _ := f.search("in:anywhere", 100)
	if d := cmp.Diff(want, places(matches)); d != "" {
		f.t.Errorf("messages (-want +got):\n%s", d)
	}
}

func places(matches []admin.MailMatch) (list []string) {
	for _, m := range matches {
		list = append(list, place(m.Subject, m.Folder, m.Deleted))
	}
	slices.Sort(list)
	return list
}

func place(subject, folder string, deleted bool) string {
	if deleted {
		return subject + " deleted from " + folder
	}
	return subject + " in " + folder
}

// Pages of any size and duration find what a model of the account has, although dates are not in UID order.
func TestSearchMatchesModel(t *testing.T) {
	type item struct {
		subject, folder string
		age             int // days
		deleted         bool
	}
	queries := map[string]func(item) bool{
		"newer_than:2d":                     func(m item) bool { return m.age < 2 },
		`newer_than:4d "body of bad"`:       func(m item) bool { return m.age < 4 && m.subject[0] == 'b' },
		"-newer_than:2d":                    func(m item) bool { return m.age >= 2 },
		"-older_than:2d -in:junk":           func(m item) bool { return m.age < 2 && m.folder != "Junk" },
		"newer_than:1d OR subject:good":     func(m item) bool { return m.age < 1 || m.subject[0] == 'g' },
		"newer_than:1d OR newer_than:3d":    func(m item) bool { return m.age < 3 },
		"newer_than:4d older_than:2d":       func(m item) bool { return m.age == 2 || m.age == 3 },
		"-(newer_than:2d from:eve) in:junk": func(m item) bool { return m.age >= 2 && m.folder == "Junk" },
	}
	pagesize.Set(t, 3)
	folders := []string{"INBOX", "Junk", "Trash"}
	for seed := range uint64(8) {
		open := mailboxtest.New
		if seed%2 == 0 {
			open = mailboxtest.OnDisk
		}
		f := newFixture(t, open(t, 1))
		if seed%4 == 0 {
			f.convert(1)
		}
		random := rand.New(rand.NewPCG(seed, 0))
		var model []item
		for i := range 40 {
			m := item{subject: fmt.Sprint([]string{"good", "bad"}[random.IntN(2)], i), folder: folders[random.IntN(3)], age: random.IntN(8)}
			at := f.add(1, m.folder, m.subject, time.Now().AddDate(0, 0, -m.age).Add(-12*time.Hour))
			switch random.IntN(4) {
			case 0:
				f.change(m.folder, at.UID, "")
				m.deleted = true
			case 1:
				f.change(m.folder, at.UID, "Archive")
				m.folder = "Archive"
			}
			model = append(model, m)
		}
		if seed == 2 {
			f.convert(1)
		}
		for query, matches := range queries {
			var want []string
			for _, m := range model {
				if matches(m) {
					want = append(want, place(m.subject, m.folder, m.deleted))
				}
			}
			slices.Sort(want)
			for _, f.pageTime = range []time.Duration{time.Hour, -1} {
				got, pages := f.search(query, 1+random.IntN(5))
				if d := cmp.Diff(want, places(got)); d != "" || f.pageTime < 0 && pages < len(want) {
					t.Errorf("seed %d, %s, %d pages (-want +got):\n%s", seed, query, pages, d)
				}
			}
		}
	}
}

func TestSearchChangesNothing(t *testing.T) {
	f := newFixture(t, mailboxtest.New(t, 1))
	f.add(1, "Junk", strings.Repeat("long ", 150), time.Now())
	f.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		t.Errorf("proposed %T", cmd)
		return nil
	})
	got, _ := f.search("body", 10)
	if len(got) != 1 || got[0].From != "eve@example.net" || got[0].Read || len(got[0].Subject) > maxText+len("…") {
		t.Errorf("matches %+v", got)
	}
}

// A corruptSummary is a shard in which the summary of one message cannot be decoded.
type corruptSummary struct {
	storage.Reader
	body covey.BodyID
}

func (r corruptSummary) Summary(id covey.BodyID) ([]byte, error) {
	if id == r.body {
		return []byte{0xff}, nil
	}
	return r.Reader.Summary(id)
}

func TestUnreadableMessageIsReported(t *testing.T) {
	for _, part := range []string{"summary", "body"} {
		f := newFixture(t, mailboxtest.New(t, 1))
		at := f.add(1, "INBOX", "first", time.Now())
		f.add(1, "INBOX", "second", time.Now())
		q := storage.Query{Mailbox: at.Mailbox, UIDs: []storage.UIDRange{{First: 1, Last: 1}}, Extents: true}
		f.must(f.reader.Messages(t.Context(), q, func(m *storage.Message) error {
			if part == "body" {
				f.Damage(m.Extents[0])
			} else {
				f.reader = corruptSummary{f.reader, m.Body}
			}
			return nil
		}))
		r := f.run(task{Step: searchStep, Query: "body", Limit: 10, Accounts: []target{{ID: 1}}}).Results[1]
		if len(r.Matches) != 1 || !strings.Contains(r.Problem, "could not be read") {
			t.Errorf("corrupt %s: result %+v", part, r)
		}
	}
}

func TestRemoveLeavesWhatHasChanged(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		change func(*fixture, *task)
		left   string
	}{
		"moved":           {func(f *fixture, _ *task) { f.change("INBOX", 1, "Archive") }, "bad1 in Archive"},
		"deleted":         {func(f *fixture, _ *task) { f.change("INBOX", 1, "") }, "bad1 deleted from INBOX"},
		"does not match":  {func(_ *fixture, t *task) { t.Query = "subject:bad2" }, "bad1 in INBOX"},
		"another message": {func(_ *fixture, t *task) { t.Accounts[0].Refs[0].Number = 3 }, "bad1 in INBOX"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, mailboxtest.New(t, 1))
			f.add(1, "INBOX", "bad1", now)
			f.add(1, "INBOX", "bad2", now)
			remove := f.removal("subject:*bad")
			f.add(1, "INBOX", "bad3", now)
			c.change(f, &remove)
			if r := f.run(remove).Results[1]; r.Changed != 1 || !strings.Contains(r.Problem, "repeat the command") {
				t.Errorf("result %+v", r)
			}
			f.expect(c.left, "bad3 in INBOX")
		})
	}
}

func TestRemoveAfterUnknownOutcome(t *testing.T) {
	for _, removal := range []storage.Removal{{ID: 7}, {}} {
		f := newFixture(t, mailboxtest.New(t, 1))
		now := time.Now()
		f.add(1, "INBOX", "bad1", now)
		f.add(1, "INBOX", "bad2", now)
		f.add(1, "Junk", "bad3", now)
		f.add(1, "Junk", "good", now)
		f.change("INBOX", 2, "")
		remove := f.removal("subject:*bad")
		remove.Removal = removal
		proposed := 0
		f.Fail(func(covey.ShardID, storage.Command) error {
			if proposed++; proposed > 2 {
				return covey.Errorf(covey.Unknown, "leadership lost")
			}
			return nil
		})
		if _, err := f.try(remove); !errors.Is(err, covey.Unknown) {
			t.Fatalf("error %v", err)
		}
		f.Fail(nil)
		remove.Repeated = true
		if r := f.run(remove).Results[1]; r.Changed != 3 || r.Problem != "" {
			t.Errorf("retry: %+v", r)
		}
		remove.Repeated = false
		if r := f.run(remove).Results[1]; r.Changed != 0 || r.Problem != "" {
			t.Errorf("second removal: %+v", r)
		}
		f.expect("good in Junk")
		f.run(task{Step: undoStep, Query: "unused", Limit: 1, Removal: storage.Removal{ID: 7}, Accounts: []target{{ID: 2}, {ID: 1}}})
		if removal.ID == 0 {
			f.expect("good in Junk")
		} else {
			f.expect("bad1 in INBOX", "bad2 deleted from INBOX", "bad3 in Junk", "good in Junk")
		}
	}
}

func TestRemoveReportsInvitationsAndQueuedCopies(t *testing.T) {
	f := newFixture(t, mailboxtest.New(t, 1))
	const text = "Subject: bad\r\nContent-Type: text/calendar; method=REQUEST\r\n\r\nBEGIN:VCALENDAR\r\n"
	_, err := f.Service.Account(1, 1, 0).Append(t.Context(), "INBOX", mailbox.AppendMessage{}, strings.NewReader(text))
	f.must(err)
	var queue []storage.Queued
	inbox := f.add(1, "INBOX", "good", time.Now()).Mailbox
	f.must(f.reader.Messages(t.Context(), storage.Query{Mailbox: inbox}, func(m *storage.Message) error {
		queue = append(queue, storage.Queued{Body: m.Body})
		return nil
	}))
	f.reader = withQueue{f.reader, queue}
	remove := f.removal("subject:*bad")
	remove.Sums = map[uint32]bool{remove.Accounts[0].Refs[0].Sum: true}
	r := f.run(remove)
	if notes := (replies{1: &r}).queueNotes(); !r.Results[1].HasMeetings || r.Queued != 1 || len(notes) != 1 {
		t.Errorf("reply %+v, notes %q", r, notes)
	}
}

// A withQueue is a shard with the given delivery queue.
type withQueue struct {
	storage.Reader
	queue []storage.Queued
}

func (r withQueue) Queue(uint64, int) ([]storage.Queued, error) { return r.queue, nil }

func TestRemoveOnFullDisk(t *testing.T) {
	f := newFixture(t, mailboxtest.New(t, 1))
	f.add(1, "INBOX", "bad", time.Now())
	f.Full.Store(true)
	if r := f.run(f.removal("bad")).Results[1]; r.Changed != 0 || !strings.Contains(r.Problem, "--permanent") {
		t.Errorf("result %+v", r)
	}
	f.expect("bad in INBOX")
}

func TestProblemsAreLimitedAndHideCauses(t *testing.T) {
	var list []string
	for i := range 3 * maxProblems {
		list = addProblem(list, Caller{}, account{}, result{Problem: fmt.Sprint(i / 2), Cause: "node a.example"})
	}
	if len(list) != maxProblems+1 || list[0] == list[1] || strings.Contains(list[0], "node") {
		t.Errorf("problems %q", list)
	}
}

func FuzzRefAndCursor(f *testing.F) {
	for _, r := range []ref{{1, position{2, 3}, stamp{-4, 5}}, {1, position{deletedMail, 1 << 40}, stamp{4, 1<<32 - 1}}} {
		if got, err := parseRef(r.String()); got != r {
			f.Errorf("%s: got %+v, error %v", r, got, err)
		}
		f.Add(r.String())
	}
	f.Add(cursor{ID: 1, Rest: &position{2, 3}}.String())
	f.Fuzz(func(t *testing.T, s string) {
		if r, err := parseRef(s); err == nil && r.String() != s {
			t.Errorf("got %+v", r)
		}
		if c, err := parseCursor(s); err != nil && !errors.Is(err, covey.Invalid) {
			t.Errorf("got %+v, error %v", c, err)
		}
	})
}
