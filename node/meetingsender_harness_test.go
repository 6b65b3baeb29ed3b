package node

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/calendar/meetingmail"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// An outboxTest has a node whose own sender is idle, so that the test decides when alice's changes are sent.
type outboxTest struct {
	t     *testing.T
	n     *Node
	alice covey.AccountID
	skew  atomic.Int64 // of the sender's clock
}

func newOutboxTest(t *testing.T, cfg Config) *outboxTest {
	x := &outboxTest{t: t, n: withUsers(t, cfg)}
	x.addUser("carol")
	x.alice = x.account("alice").ID
	for shard := covey.ShardID(1); shard <= 2; shard++ {
		_, err := x.n.engine.shards.Read(t.Context(), shard) // waits for the election
		x.check(err)
		x.n.meetingSender.Lead(shard, 0)
	}
	return x
}

func (x *outboxTest) check(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *outboxTest) addUser(name string) {
	call(x.t, x.n, ops.UserAdd, admin.UserRequest{Address: name + "@example.org", NoPassword: true})
}

func (x *outboxTest) account(name string) directory.Account {
	x.t.Helper()
	a, err := x.n.engine.directory.Lookup(x.t.Context(), covey.Address{Local: name, Domain: "example.org"})
	x.check(err)
	return a
}

func (x *outboxTest) owner() directory.Account {
	a, err := x.n.engine.directory.ByID(x.t.Context(), x.alice)
	x.check(err)
	return a
}

func (x *outboxTest) store() *collection.Store {
	a := x.owner()
	return x.n.engine.collections.Open(mailbox.Objects{Account: x.n.engine.mailboxes.Account(a.ID, a.Shard, a.Quota)})
}

// change returns a change that deletes the meeting, or stores it if there are people. The first organizes it.
func (x *outboxTest) change(title string, people ...string) meeting.Change {
	c := meeting.Change{Owner: x.owner(), Key: collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}, Name: "m.ics"}
	if len(people) == 0 {
		return c
	}
	text := "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:m\nDTSTAMP:20260101T000000Z\nDTSTART:20900301T100000Z\nSUMMARY:" + title
	property := "ORGANIZER"
	for _, address := range people {
		if !strings.Contains(address, "@") {
			address += "@example.org"
		}
		text += "\n" + property + ":mailto:" + address
		property = "ATTENDEE"
	}
	c.Data = []byte(text + "\nEND:VEVENT\nEND:VCALENDAR\n")
	return c
}

func (x *outboxTest) try(c meeting.Change) (meeting.Result, error) {
	return x.n.engine.meetings.Apply(x.t.Context(), x.store(), c)
}

func (x *outboxTest) apply(c meeting.Change) meeting.Result {
	x.t.Helper()
	r, err := x.try(c)
	x.check(err)
	return r
}

func (x *outboxTest) pending() int {
	list, err := x.store().Announcements(x.t.Context())
	x.check(err)
	return len(list)
}

// A sendFault takes the place of sending, which it can do with the function.
type sendFault func(submission.CalendarMessage, func(submission.CalendarMessage) []error) []error

// sendUntil runs a sender that remembers nothing, like a new leader. The fault may be nil.
func (x *outboxTest) sendUntil(done func() bool, fault sendFault) {
	x.t.Helper()
	cfg := meetingSenderConfig(x.n)
	cfg.Now = func() time.Time { return time.Now().Add(time.Duration(x.skew.Load())) }
	if send := cfg.Send; fault != nil {
		cfg.Send = func(ctx context.Context, a directory.Account, m submission.CalendarMessage) []error {
			return fault(m, func(m submission.CalendarMessage) []error { return send(ctx, a, m) })
		}
	}
	sender := meetingmail.NewSender(cfg)
	sender.Lead(1, 1)
	sender.Lead(2, 1)
	ctx, cancel := context.WithCancel(x.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { sender.Run(ctx, ctxtime.Tick(ctx, 5*time.Millisecond)) })
	waitFor(x.t, "the sender", done)
}

func (x *outboxTest) empty() bool { return x.pending() == 0 }

func (x *outboxTest) sendAll() {
	x.t.Helper()
	x.sendUntil(x.empty, nil)
}

// mail returns the subjects and the text of the messages in all folders of a user.
func (x *outboxTest) mail(name string) (subjects []string, text string) {
	ctx, a := x.t.Context(), x.account(name)
	r, err := x.n.engine.shards.Read(ctx, a.Shard)
	x.check(err)
	boxes, err := r.Mailboxes(a.ID)
	x.check(err)
	var bodies []covey.BodyID
	for _, box := range boxes {
		if box.Messages > 0 {
			x.check(r.Messages(ctx, storage.Query{Mailbox: box.ID}, func(m *storage.Message) error {
				bodies = append(bodies, m.Body)
				return nil
			}))
		}
	}
	for _, id := range bodies {
		content, summary, err := x.n.engine.mailboxes.Stored(ctx, a.Shard, id)
		x.check(err)
		data := make([]byte, content.Size())
		_, err = content.ReadAt(data, 0)
		x.check(err)
		subjects = append(subjects, summary.Header.SubjectText())
		text += string(data)
	}
	return subjects, text
}

func (x *outboxTest) expect(name string, want ...string) {
	x.t.Helper()
	if got, _ := x.mail(name); !slices.Equal(got, want) {
		x.t.Errorf("%s has %q, want %q", name, got, want)
	}
}

func (x *outboxTest) expectText(name string, parts ...string) {
	x.t.Helper()
	_, text := x.mail(name)
	for _, part := range parts {
		if !strings.Contains(text, part) {
			x.t.Errorf("no %q in the mail of %s:\n%s", part, name, text)
		}
	}
}
