package storagetest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

// numNodes is the number of nodes that make delivery attempts in the suite.
const numNodes = 2

// outboundDump holds everything that readers can see of the outbound queue.
type outboundDump struct {
	Messages     []storage.OutgoingMessage
	Bodies       []int64 // body sizes
	Destinations []storage.Destination
	Due          map[string][]storage.OutgoingMessage
	Trying       [][]storage.OutgoingMessage // by node
	Unreported   []storage.OutgoingMessage
}

// dumpOutbound pages through the whole outbound queue and verifies its totals.
func dumpOutbound(t testing.TB, state storage.State) outboundDump {
	t.Helper()
	l := outboundDump{Due: map[string][]storage.OutgoingMessage{}}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	pages := func(page func(after uint64, limit int) ([]storage.OutgoingMessage, error)) (all []storage.OutgoingMessage) {
		for after := uint64(0); ; after = all[len(all)-1].Number {
			list, err := page(after, 2)
			check(err)
			if len(list) == 0 {
				return all
			}
			all = append(all, list...)
		}
	}
	l.Messages, l.Unreported = pages(state.OutgoingAfter), pages(state.UnreportedOutgoing)
	for node := range covey.NodeID(numNodes) {
		l.Trying = append(l.Trying, pages(func(after uint64, limit int) ([]storage.OutgoingMessage, error) {
			return state.OpenAttempts(node+1, after, limit)
		}))
	}
	for after := ""; ; after = l.Destinations[len(l.Destinations)-1].Domain {
		list, err := state.Destinations(after, 2)
		check(err)
		if len(list) == 0 {
			break
		}
		l.Destinations = append(l.Destinations, list...)
	}
	for _, to := range l.Destinations {
		list, err := state.DueOutgoing(to.Domain, noon.Add(time.Hour), 3)
		check(err)
		l.Due[to.Domain] = list
	}
	waiting := 0
	for _, msg := range l.Messages {
		extents, err := state.Body(covey.BodyID(msg.Number))
		check(err)
		size := int64(0)
		for _, e := range extents {
			size += int64(e.Length)
		}
		l.Bodies = append(l.Bodies, size)
		for _, rcpt := range msg.Recipients {
			if rcpt.State == storage.Waiting || rcpt.State == storage.Trying {
				waiting++
			}
		}
	}
	messages, recipients, oldest, err := state.OutgoingLength()
	check(err)
	if messages != len(l.Messages) || recipients != waiting || messages > 0 && !oldest.Equal(l.Messages[0].Time) {
		t.Errorf("%d outbound messages, %d pending recipients, oldest from %v; read %+v", messages, recipients, oldest, l.Messages)
	}
	return l
}

// outgoing returns a Deliver that has only remote recipients.
func (d *driver) outgoing(text string, to ...string) storage.Deliver {
	c := d.delivery(1, "INBOX", text)
	c.Recipients, c.Sender, c.Hash = nil, "s@example.net", [16]byte{7, 7}
	c.Outgoing = &storage.Outgoing{Envelope: storage.Envelope{Account: 1, Expires: d.now.Add(24 * time.Hour)}}
	for _, address := range to {
		_, domain, _ := strings.Cut(address, "@")
		c.Outgoing.Recipients = append(c.Outgoing.Recipients, storage.Addressee{Address: address, Domain: domain})
	}
	return c
}

// send queues an outbound message and returns its number.
func (d *driver) send(to ...string) uint64 {
	d.t.Helper()
	c := d.outgoing("text", to...)
	c.Hash = [16]byte{}
	return d.must(c).Placed[0].Outgoing
}

// states returns the states of a message's recipients, or nil if the message does not exist.
func (d *driver) states(number uint64) []storage.RecipientState {
	d.t.Helper()
	msg, err := d.state.Outgoing(number)
	if errors.Is(err, covey.NotFound) {
		return nil
	}
	if err != nil {
		d.t.Fatal(err)
	}
	var list []storage.RecipientState
	for _, rcpt := range msg.Recipients {
		list = append(list, rcpt.State)
	}
	return list
}

func selection(message uint64, recipients ...uint32) storage.Selection {
	return storage.Selection{Message: message, Recipients: recipients}
}

// try starts an attempt by node 1 and verifies that it claims all selected recipients.
func (d *driver) try(s storage.Selection) {
	d.t.Helper()
	got := d.must(storage.Attempt{Node: 1, Time: d.now, Messages: []storage.Selection{s}}).Outgoing
	d.equal("claimed", got, []storage.Selection{s})
}

// end ends the attempt that node 1 started at the current time.
func (d *driver) end(s storage.Selection, end storage.AttemptEnd) []storage.Selection {
	d.t.Helper()
	return d.must(storage.Outcome{Node: 1, Time: d.now, Results: []storage.AttemptResult{
		{Selection: s, End: end, Until: d.now.Add(time.Minute), Reply: "reply text"},
	}}).Outgoing
}

func testOutgoing(t *testing.T, open Opener) {
	t.Run("kept", func(t *testing.T) { testOutgoingKept(t, open) })
	t.Run("rejected", func(t *testing.T) { testOutgoingRejected(t, open) })
	t.Run("resend", func(t *testing.T) { testOutgoingResend(t, open) })
	t.Run("due", func(t *testing.T) { testOutgoingDue(t, open) })
	t.Run("attempt", func(t *testing.T) { testAttempt(t, open) })
	t.Run("outcome", func(t *testing.T) { testOutcome(t, open) })
	t.Run("report", func(t *testing.T) { testReport(t, open) })
	t.Run("relayed", func(t *testing.T) { testRelayed(t, open) })
	t.Run("change", func(t *testing.T) { testChangeOutgoing(t, open) })
	t.Run("withdraw", func(t *testing.T) { testWithdraw(t, open) })
}

// testOutgoingKept follows a message with local, cross-shard and remote recipients until all have
// received it.
func testOutgoingKept(t *testing.T, open Opener) {
	d := newDriver(t, open)
	c := d.outgoing("hello", "a@one.example", "b@two.example")
	c.Recipients = []storage.Recipient{{Account: 1, Mailbox: "INBOX"}}
	c.Rest = []storage.Rest{{Shard: 5, Account: 7, Mailbox: "INBOX", Address: "c@example.org"}}
	c.Outgoing.EnvelopeID, c.Outgoing.Return, c.Outgoing.UTF8, c.Outgoing.Key = "QQ314159", storage.ReturnHeader, true, "k1"
	c.Outgoing.NotBefore = d.now.Add(time.Minute)
	c.Outgoing.Recipients[0].Notify, c.Outgoing.Recipients[0].Original = storage.NotifySuccess|storage.NotifyFailure, "rfc822;x@example.org"
	r := d.must(c)
	d.equal("placed", r.Placed[1:], []storage.Placed{{Outgoing: 1}})
	want := storage.OutgoingMessage{
		Envelope: c.Outgoing.Envelope, Number: 1, ID: c.ID, Time: c.Time, Hash: c.Hash, Sender: c.Sender, Unfinished: 2,
		Recipients: []storage.OutgoingRecipient{
			{Addressee: c.Outgoing.Recipients[0], Due: c.Outgoing.NotBefore},
			{Addressee: c.Outgoing.Recipients[1], Number: 1, Due: c.Outgoing.NotBefore},
		},
	}
	got, err := d.state.Outgoing(1)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("error %v, message (-want +got):\n%s", err, diff)
	}
	d.equal("queue", d.queue(), []storage.Queued{{
		Enqueue: storage.Enqueue{ID: c.ID, Time: c.Time, Hash: c.Hash, Sender: c.Sender, Rest: c.Rest}, Index: 1, Body: 1,
	}})
	// The message and its body outlive the sender's account.
	d.must(storage.DropAccount{Account: 1})
	d.must(storage.Dequeue{ID: c.ID, Accounts: []covey.AccountID{7}})
	d.now = d.now.Add(time.Hour)
	d.try(selection(1, 0, 1))
	d.end(selection(1, 1), storage.Accepted)
	if got := d.bytes(1); got != "hello" {
		t.Errorf("body is %q", got)
	}
	d.equal("states", d.states(1), []storage.RecipientState{storage.Trying, storage.Delivered})
	d.end(selection(1, 0), storage.Accepted)
	d.equal("states", d.states(1), []storage.RecipientState(nil))
	if _, err := d.state.Body(1); !errors.Is(err, covey.NotFound) {
		t.Errorf("body of a delivered message: %v", err)
	}
	d.equal("outcome for a delivered message", d.end(selection(1, 0), storage.Accepted), []storage.Selection(nil))
}

func testOutgoingRejected(t *testing.T, open Opener) {
	d := newDriver(t, open)
	long := func(n int) string { return strings.Repeat("x", n) }
	for _, tt := range []struct {
		modify func(*storage.Deliver, *storage.Addressee)
		kind   covey.Kind
	}{
		{func(c *storage.Deliver, _ *storage.Addressee) { c.Outgoing.Recipients = nil }, covey.Invalid},
		{func(c *storage.Deliver, _ *storage.Addressee) { c.Outgoing.Return = 3 }, covey.Invalid},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Address = "" }, covey.Invalid},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Domain = "" }, covey.Invalid},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Domain = "Example.org" }, covey.Invalid},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Domain = "bücher.example" }, covey.Invalid},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Notify = 16 }, covey.Invalid},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Notify = storage.NotifyNever | storage.NotifyDelay }, covey.Invalid},
		{func(c *storage.Deliver, _ *storage.Addressee) { c.Rest = []storage.Rest{{Shard: 5}} }, covey.Invalid},
		{func(c *storage.Deliver, _ *storage.Addressee) { c.Sender = long(401) }, covey.Limit},
		{func(c *storage.Deliver, _ *storage.Addressee) { c.Outgoing.EnvelopeID = long(101) }, covey.Limit},
		{func(c *storage.Deliver, _ *storage.Addressee) { c.Outgoing.Key = long(256) }, covey.Limit},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Address = long(401) }, covey.Limit},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Domain = long(256) }, covey.Limit},
		{func(_ *storage.Deliver, a *storage.Addressee) { a.Original = long(501) }, covey.Limit},
		{func(c *storage.Deliver, a *storage.Addressee) {
			c.Outgoing.Recipients = slices.Repeat([]storage.Addressee{*a}, 1001)
		}, covey.Limit},
		{func(c *storage.Deliver, _ *storage.Addressee) {
			c.Reports = []storage.Report{{Selection: selection(1, make([]uint32, 10_001)...)}}
		}, covey.Limit},
		{func(c *storage.Deliver, _ *storage.Addressee) {
			c.Reports = []storage.Report{{Selection: selection(1, 0)}}
		}, covey.Conflict},
	} {
		c := d.outgoing("x", "a@example.org")
		tt.modify(&c, &c.Outgoing.Recipients[0])
		d.mustFail(c, tt.kind)
	}
	c := d.outgoing("x", "a@example.org")
	c.Outgoing.Recipients = slices.Repeat(c.Outgoing.Recipients, 1000)
	number := d.must(c).Placed[0].Outgoing
	d.mustFail(storage.Attempt{Time: d.now, Messages: []storage.Selection{selection(number, 0)}}, covey.Invalid)
	d.mustFail(storage.Attempt{Node: 1, Time: d.now, Messages: []storage.Selection{selection(number, make([]uint32, 10_001)...)}}, covey.Limit)
	for _, tt := range []struct {
		res  storage.AttemptResult
		kind covey.Kind
	}{
		{storage.AttemptResult{Selection: selection(number, 0), End: 5}, covey.Invalid},
		{storage.AttemptResult{Selection: selection(number, 0), End: storage.Accepted, Reply: long(501)}, covey.Limit},
		{storage.AttemptResult{Selection: selection(number, make([]uint32, 10_001)...), End: storage.Accepted}, covey.Limit},
	} {
		d.mustFail(storage.Outcome{Node: 1, Time: d.now, Results: []storage.AttemptResult{tt.res}}, tt.kind)
	}
	for _, tt := range []struct {
		c    storage.ChangeOutgoing
		kind covey.Kind
	}{
		{storage.ChangeOutgoing{Selection: selection(number), Change: 5}, covey.Invalid},
		{storage.ChangeOutgoing{Selection: selection(number), Reason: long(501)}, covey.Limit},
		{storage.ChangeOutgoing{Selection: selection(number + 1)}, covey.NotFound},
		{storage.ChangeOutgoing{Selection: selection(1 << 60)}, covey.NotFound},
		{storage.ChangeOutgoing{Selection: selection(number, 0, 1000)}, covey.NotFound},
		{storage.ChangeOutgoing{Selection: selection(number, 1<<32-1)}, covey.NotFound},
	} {
		tt.c.Time = d.now
		d.mustFail(tt.c, tt.kind)
	}
}

// testOutgoingResend covers messages that are resent because a reply was lost.
func testOutgoingResend(t *testing.T, open Opener) {
	d := newDriver(t, open)
	first := d.outgoing("x", "a@example.org", "b@example.org")
	number := d.must(first).Placed[0].Outgoing
	known := []storage.Placed{{Outgoing: number, Repeat: true}}
	d.equal("retry", d.must(first).Placed, known)

	resend := d.outgoing("x", "b@example.org", "a@example.org")
	resend.AskAboutResends = true
	d.equal("undecided", d.must(resend).Undecided, []covey.DeliveryID{first.ID})
	resend.ResendOf = []covey.DeliveryID{first.ID}
	d.equal("resend", d.must(resend).Placed, known)

	deliberate := d.outgoing("x", "a@example.org", "b@example.org")
	deliberate.AskAboutResends, deliberate.NotResendOf = true, []covey.DeliveryID{resend.ID}
	d.equal("sent twice on purpose", d.must(deliberate).Placed[0].Repeat, false)

	part := d.outgoing("x", "b@example.org")
	d.equal("to a subset of the recipients", d.must(part).Placed[0].Repeat, false)

	next := d.outgoing("x", "a@example.org", "b@example.org")
	next.Confirmed = []covey.DeliveryID{resend.ID, deliberate.ID}
	d.equal("after confirmation", d.must(next).Placed[0].Repeat, false)

	// A resend that adds a local recipient stores a new body for that mailbox.
	both := d.outgoing("y", "b@example.org")
	both.Recipients = []storage.Recipient{{Account: 2, Mailbox: "INBOX"}}
	p := d.must(both).Placed
	d.equal("repeat", []bool{p[0].Repeat, p[1].Repeat}, []bool{false, true})
}

func testOutgoingDue(t *testing.T, open Opener) {
	d := newDriver(t, open)
	old := d.send("a@b.example", "b@a.example")
	d.try(selection(old, 0))
	d.end(selection(old, 0), storage.PutOff) // deferred for one minute
	d.now = d.now.Add(2 * time.Minute)
	fresh := d.send("c@b.example", "d@c.example", "e@b.example")
	late := d.outgoing("x", "f@b.example", "g@d.example")
	late.Outgoing.NotBefore = d.now.Add(time.Hour)
	d.must(late)
	held := d.outgoing("y", "f@b.example", "g@e.example")
	held.Outgoing.Held = true
	d.must(held)

	due := func(at time.Time, limit int) (got []storage.Selection) {
		t.Helper()
		list, err := d.state.DueOutgoing("b.example", at, limit)
		if err != nil {
			t.Fatal(err)
		}
		for _, msg := range list {
			s := selection(msg.Number)
			for _, rcpt := range msg.Recipients {
				s.Recipients = append(s.Recipients, rcpt.Number)
			}
			got = append(got, s)
		}
		return got
	}
	d.equal("due", due(d.now, 10), []storage.Selection{selection(fresh, 0, 2), selection(old, 0)})
	d.equal("the first two", due(d.now, 2), []storage.Selection{selection(fresh, 0, 2)})
	d.equal("earlier", due(d.now.Add(-time.Minute), 10), []storage.Selection{selection(old, 0)})
	if got := due(d.now.Add(time.Hour), 10); len(got) != 3 {
		t.Errorf("in an hour %v are due", got)
	}
	list, err := d.state.Destinations("a.example", 10)
	if err != nil {
		t.Fatal(err)
	}
	d.equal("destinations", list, []storage.Destination{
		{Domain: "b.example", Due: noon.Add(time.Minute)}, {Domain: "c.example", Due: d.now}, {Domain: "d.example", Due: d.now.Add(time.Hour)},
	})
}

func testAttempt(t *testing.T, open Opener) {
	d := newDriver(t, open)
	number := d.send("a@example.org", "b@example.org", "c@example.org")
	d.must(storage.ChangeOutgoing{Selection: selection(number, 1), Change: storage.Hold, Time: d.now})
	c := storage.Attempt{Node: 1, Time: d.now.Add(-time.Second), Messages: []storage.Selection{selection(number, 0, 1, 2, 3), selection(number+9, 0), selection(1<<60, 0)}}
	d.equal("too early", d.must(c).Outgoing, []storage.Selection(nil))
	c.Time = d.now
	want := []storage.Selection{selection(number, 0, 2)}
	d.equal("claimed", d.must(c).Outgoing, want)
	d.equal("the same attempt", d.must(c).Outgoing, want)
	c.Node = 2
	d.equal("another node", d.must(c).Outgoing, []storage.Selection(nil))
	c.Node, c.Time = 1, d.now.Add(time.Second)
	d.equal("another attempt", d.must(c).Outgoing, []storage.Selection(nil))
	msg, err := d.state.Outgoing(number)
	if rcpt := msg.Recipients[0]; err != nil || rcpt.Tries != 1 || rcpt.Node != 1 || !rcpt.Begun.Equal(d.now) {
		t.Errorf("recipient %+v, error %v", rcpt, err)
	}
}

func testOutcome(t *testing.T, open Opener) {
	const (
		waiting   = storage.Waiting
		trying    = storage.Trying
		delivered = storage.Delivered
		failed    = storage.Failed
		done      = storage.Done
		relayed   = storage.Relayed
	)
	for _, tt := range []struct {
		name   string
		end    storage.AttemptEnd
		offset time.Duration // start of the reported attempt, relative to the attempt in progress
		modify func(*storage.Deliver)
		want   storage.RecipientState
	}{
		{"accepted", storage.Accepted, 0, nil, delivered},
		{"deferred", storage.PutOff, 0, nil, waiting},
		{"rejected", storage.Refused, 0, nil, failed},
		{"not started", storage.NotBegun, 0, nil, waiting},
		{"accepted without DSN", storage.AcceptedNoDSN, 0, nil, delivered},
		{"accepted without DSN, NOTIFY=SUCCESS", storage.AcceptedNoDSN, 0, func(c *storage.Deliver) { c.Outgoing.Recipients[0].Notify = storage.NotifySuccess }, relayed},
		{"accepted without DSN, null sender", storage.AcceptedNoDSN, 0, func(c *storage.Deliver) {
			c.Sender, c.Outgoing.Recipients[0].Notify = "", storage.NotifySuccess
		}, delivered},
		{"accepted in an earlier attempt", storage.Accepted, -time.Second, nil, delivered},
		{"deferred in an earlier attempt", storage.PutOff, -time.Second, nil, trying},
		{"rejected in an earlier attempt", storage.Refused, -time.Second, nil, trying},
		{"earlier attempt not started", storage.NotBegun, -time.Second, nil, trying},
		{"rejected, null sender", storage.Refused, 0, func(c *storage.Deliver) { c.Sender = "" }, done},
		{"rejected, NOTIFY=NEVER", storage.Refused, 0, func(c *storage.Deliver) { c.Outgoing.Recipients[0].Notify = storage.NotifyNever }, done},
		{"rejected, NOTIFY=SUCCESS", storage.Refused, 0, func(c *storage.Deliver) { c.Outgoing.Recipients[0].Notify = storage.NotifySuccess }, done},
		{"rejected, NOTIFY=FAILURE", storage.Refused, 0, func(c *storage.Deliver) { c.Outgoing.Recipients[0].Notify = storage.NotifyFailure }, failed},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := newDriver(t, open)
			c := d.outgoing("x", "a@example.org", "b@example.org")
			if tt.modify != nil {
				tt.modify(&c)
			}
			d.must(c)
			d.try(selection(1, 0))
			got := d.must(storage.Outcome{Node: 1, Time: d.now.Add(tt.offset), Results: []storage.AttemptResult{
				{Selection: selection(1, 0), End: tt.end, Until: d.now.Add(time.Hour), Reply: "reply text"},
			}}).Outgoing
			d.equal("counted", len(got) == 1, tt.want != trying)
			d.equal("states", d.states(1), []storage.RecipientState{tt.want, waiting})
			msg, err := d.state.Outgoing(1)
			if err != nil {
				t.Fatal(err)
			}
			rcpt := msg.Recipients[0]
			if tt.want != trying && (rcpt.Reply != "reply text" || rcpt.Node != 0 || !rcpt.Begun.IsZero()) {
				t.Errorf("recipient %+v", rcpt)
			}
			if off := rcpt.Due.Equal(d.now.Add(time.Hour)); off != (tt.end == storage.PutOff && tt.offset == 0) {
				t.Errorf("due %v", rcpt.Due)
			}
			if tried := rcpt.Tries == 1; tried != (tt.end != storage.NotBegun || tt.offset != 0) {
				t.Errorf("%d attempts", rcpt.Tries)
			}
		})
	}
	t.Run("late acceptance", func(t *testing.T) {
		d := newDriver(t, open)
		number := d.send("a@example.org", "b@example.org", "c@example.org")
		d.try(selection(number, 0, 1))
		d.end(selection(number, 0), storage.Refused)
		d.end(selection(number, 1), storage.PutOff)
		d.equal("counted", d.end(selection(number, 0, 1, 1), storage.Accepted), []storage.Selection{selection(number, 0, 1)})
		d.equal("states", d.states(number), []storage.RecipientState{delivered, delivered, waiting})
		d.equal("again", d.end(selection(number, 0, 1), storage.Accepted), []storage.Selection(nil))
	})
	t.Run("listed twice", func(t *testing.T) {
		d := newDriver(t, open)
		number := d.send("a@example.org")
		d.try(selection(number, 0))
		d.end(selection(number, 0, 0), storage.Accepted)
		d.equal("states", d.states(number), []storage.RecipientState(nil))
	})
}

func testReport(t *testing.T, open Opener) {
	d := newDriver(t, open)
	number := d.send("a@example.org", "b@example.org", "c@example.org")
	d.try(selection(number, 0, 1))
	d.end(selection(number, 0, 1), storage.Refused)
	report := func(r ...storage.Report) storage.Deliver {
		c := d.delivery(1, "INBOX", "report")
		c.Reports = r
		return c
	}
	late := report(storage.Report{Selection: selection(number, 0, 1, 2), Delayed: d.now})
	d.must(late)
	late.ID = d.id()
	d.mustFail(late, covey.Conflict) // already reported
	msg, err := d.state.Outgoing(number)
	if err != nil || !msg.Recipients[0].Told.IsZero() || !msg.Recipients[2].Told.Equal(d.now) {
		t.Errorf("delay notifications of %+v, error %v", msg.Recipients, err)
	}
	d.now = d.now.Add(time.Hour)
	late.Reports[0].Delayed = d.now // a second delay notification
	d.must(late)

	d.must(report(storage.Report{Selection: selection(number, 0)}))
	d.equal("states", d.states(number), []storage.RecipientState{storage.Done, storage.Failed, storage.Waiting})
	d.mustFail(report(storage.Report{Selection: selection(number, 0, 2)}), covey.Conflict)
	d.must(report(storage.Report{Selection: selection(number, 0, 1)}, storage.Report{Selection: selection(number+1, 0)}))
	d.try(selection(number, 2))
	d.end(selection(number, 2), storage.Refused)

	// The last report goes to a sender in another shard, and the message is deleted.
	c := report(storage.Report{Selection: selection(number, 2)})
	c.Recipients, c.Rest = nil, []storage.Rest{{Shard: 5, Account: 7, Mailbox: "INBOX", Address: "s@example.org"}}
	d.must(c)
	d.equal("states", d.states(number), []storage.RecipientState(nil))
	c.ID = d.id()
	d.mustFail(c, covey.Conflict)
	d.equal("queued", len(d.queue()), 1)
}

// testRelayed covers a sender that requests success notifications.
func testRelayed(t *testing.T, open Opener) {
	d := newDriver(t, open)
	c := d.outgoing("x", "a@example.org", "b@example.org", "c@example.org", "d@example.org")
	for i := range c.Outgoing.Recipients {
		c.Outgoing.Recipients[i].Notify = storage.NotifySuccess | storage.NotifyFailure
	}
	number := d.must(c).Placed[0].Outgoing
	d.try(selection(number, 0, 1, 2))
	d.end(selection(number, 0), storage.AcceptedNoDSN)
	d.end(selection(number, 1, 2), storage.Refused)
	d.equal("again", d.end(selection(number, 0), storage.Accepted), []storage.Selection(nil))
	report := d.delivery(1, "INBOX", "report")
	report.Reports = []storage.Report{{Selection: selection(number, 0, 1)}}
	d.must(report)
	d.equal("reported", d.states(number), []storage.RecipientState{storage.Delivered, storage.Done, storage.Failed, storage.Waiting})
	d.end(selection(number, 1, 2), storage.AcceptedNoDSN) // a late acceptance
	d.equal("late", d.states(number), []storage.RecipientState{storage.Delivered, storage.Delivered, storage.Relayed, storage.Waiting})
	d.must(storage.ChangeOutgoing{Selection: selection(number, 2), Change: storage.Remove, Time: d.now})
	d.equal("removed", d.states(number), []storage.RecipientState{storage.Delivered, storage.Delivered, storage.Delivered, storage.Waiting})
}

func testChangeOutgoing(t *testing.T, open Opener) {
	d := newDriver(t, open)
	c := d.outgoing("x", "a@example.org", "b@example.org", "c@example.org", "d@example.org")
	c.Outgoing.NotBefore = d.now.Add(time.Minute)
	number := d.must(c).Placed[0].Outgoing
	change := func(op storage.OutgoingChange, recipients ...uint32) []storage.Selection {
		t.Helper()
		return d.must(storage.ChangeOutgoing{Selection: selection(number, recipients...), Change: op, Time: d.now, Reason: "why"}).Outgoing
	}
	everyone, none := []storage.Selection{selection(number, 0, 1, 2, 3)}, []storage.Selection(nil)
	d.equal("held", change(storage.Hold), everyone)
	d.equal("held again", change(storage.Hold), none)
	d.equal("released", change(storage.Release), everyone)
	d.equal("before it may be sent", change(storage.Retry), none)
	d.now = d.now.Add(time.Minute)
	d.try(selection(number, 0, 1))
	d.end(selection(number, 0), storage.PutOff)
	d.equal("retried", change(storage.Retry), []storage.Selection{selection(number, 0)})
	d.now = d.now.Add(time.Second)
	d.try(selection(number, 0))
	byAccount := storage.ChangeOutgoing{Selection: selection(number, 0, 3), Change: storage.Hold, Time: d.now, Reason: fixedtext.AccountHeld}
	d.equal("an account's hold skips an open attempt", d.must(byAccount).Outgoing, []storage.Selection{selection(number, 3)})
	marked, _ := d.state.Outgoing(number)
	d.equal("its mark", marked.Recipients[3].Reply, fixedtext.AccountHeld)
	mark := func(op storage.OutgoingChange, reason string, recipients ...uint32) []storage.Selection {
		return d.must(storage.ChangeOutgoing{Selection: selection(number, recipients...), Change: op, Time: d.now, Reason: reason}).Outgoing
	}
	d.equal("a suspension skips open attempts and other holds", mark(storage.Hold, fixedtext.DomainSuspended, 0, 2, 3), []storage.Selection{selection(number, 2)})
	d.equal("an ordinary release leaves it", change(storage.Release, 2), none)
	d.equal("its end releases only its own", mark(storage.Release, fixedtext.DomainResumed), []storage.Selection{selection(number, 2)})
	mark(storage.Hold, fixedtext.DomainSuspended, 2)
	d.equal("held during a suspension", change(storage.Hold, 2), []storage.Selection{selection(number, 2)})
	d.equal("that hold outlasts it", mark(storage.Release, fixedtext.DomainResumed), none)
	change(storage.Release, 2, 3)
	for _, step := range [][2]string{
		{fixedtext.HeldByDomainAdmin, fixedtext.HeldByDomainAdmin},
		{fixedtext.HeldByOperator, fixedtext.HeldByOperator},
		{fixedtext.HeldByDomainAdmin, fixedtext.HeldByOperator},
	} {
		d.must(storage.ChangeOutgoing{Selection: selection(number, 3), Change: storage.Hold, Time: d.now, Reason: step[0]})
		marked, _ = d.state.Outgoing(number)
		d.equal("the mark after it was "+step[0], marked.Recipients[3].Reply, step[1])
	}
	change(storage.Release, 3)
	marked, _ = d.state.Outgoing(number)
	d.equal("the mark after a release", marked.Recipients[3].Reply, "")
	d.equal("held while an attempt is open", change(storage.Hold, 0), []storage.Selection{selection(number, 0)})
	d.end(selection(number, 0), storage.NotBegun)
	d.equal("still held after the attempt", d.must(storage.Attempt{Node: 1, Time: d.now, Messages: everyone}).Outgoing, []storage.Selection{selection(number, 2, 3)})
	d.equal("bounced", change(storage.GiveUp, 0, 1, 2), []storage.Selection{selection(number, 0, 1, 2)})
	d.equal("bounced again", change(storage.GiveUp, 0), none)
	msg, err := d.state.Outgoing(number)
	if err != nil || msg.Recipients[1].State != storage.Failed || msg.Recipients[1].Reply != "why" {
		t.Errorf("message %+v, error %v", msg, err)
	}
	d.equal("removed", change(storage.Remove, 0, 1), []storage.Selection{selection(number, 0, 1)})
	d.equal("removed again", change(storage.Remove, 0, 1), none)
	d.equal("the rest", change(storage.Remove), []storage.Selection{selection(number, 2, 3)})
	d.equal("states", d.states(number), []storage.RecipientState(nil))
}

func testWithdraw(t *testing.T, open Opener) {
	d := newDriver(t, open)
	c := d.outgoing("text", "a@example.org", "b@example.org")
	number := d.must(c).Placed[0].Outgoing
	w := storage.Withdraw{Message: number, Account: 1, Mailbox: "Drafts", Time: d.now, Flags: covey.NewFlags(covey.Draft, "$a")}
	for _, tt := range []struct {
		modify func(*storage.Withdraw)
		kind   covey.Kind
	}{
		{func(w *storage.Withdraw) { w.Message++ }, covey.NotFound},
		{func(w *storage.Withdraw) { w.Account = 2 }, covey.NotFound},
		{func(w *storage.Withdraw) { w.Mailbox = "nowhere" }, covey.NotFound},
		{func(w *storage.Withdraw) { w.Flags.Keywords = []string{"("} }, covey.Invalid},
	} {
		bad := w
		tt.modify(&bad)
		d.mustFail(bad, tt.kind)
	}
	d.try(selection(number, 1))
	d.mustFail(w, covey.Denied)
	d.end(selection(number, 1), storage.NotBegun)
	r := d.must(w)
	d.equal("drafts", d.messages(storage.Query{Mailbox: r.Mailbox.ID, Summary: true}), []storage.Message{
		{UID: 1, ModSeq: 2, Flags: w.Flags, Date: c.Time, Size: 4, Body: covey.BodyID(number), Summary: []byte("summary of text")},
	})
	d.equal("states", d.states(number), []storage.RecipientState(nil))
	d.mustFail(w, covey.NotFound)
	c.ID = d.id()
	resent := d.must(c).Placed[0]
	d.equal("sent after a withdrawal", resent.Repeat, false)
	d.try(selection(resent.Outgoing, 0))
	d.end(selection(resent.Outgoing, 0), storage.PutOff)
	w.Message = resent.Outgoing
	d.mustFail(w, covey.Denied)
}

// testOutgoingReopened verifies that the outbound queue survives a restart.
func testOutgoingReopened(t *testing.T, open Opener) {
	d := newDriver(t, open)
	c := d.outgoing("x", "a@example.org", "b@example.org", "c@example.org")
	number := d.must(c).Placed[0].Outgoing
	d.try(selection(number, 0, 1))
	d.end(selection(number, 0), storage.Refused)
	want := dumpOutbound(t, d.state)
	for range 2 {
		if err := d.state.Close(); err != nil {
			t.Fatal(err)
		}
		d.state = open(t, d.cfg)
		d.equal("after a restart", dumpOutbound(t, d.state), want)
	}
	c.ID = d.id()
	d.equal("resend", d.must(c).Placed, []storage.Placed{{Outgoing: number, Repeat: true}})
	d.end(selection(number, 1), storage.Accepted)
	d.must(storage.Withdraw{Message: d.send("a@example.org"), Account: 1, Mailbox: "Drafts", Time: d.now})
}
