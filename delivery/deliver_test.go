package delivery_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// deliverHere does with what waits in shard 1 what package outbound does when it is due, and
// reports outcomes other than these.
func (o *office) deliverHere(want ...error) {
	o.t.Helper()
	list := o.leaving(1)
	for i, err := range o.DeliverHere(o.t.Context(), 1, &list[len(list)-1]) {
		if !errors.Is(err, want[i]) {
			o.t.Errorf("recipient %d: %v, want %v", i, err, want[i])
		}
	}
}

// A user who wants to hear of success has the message wait for all: what sends it knows when
// it has arrived. Accounts get one copy, however many recipients lead to them and however
// often it is tried.
func TestSuccessIsAskedFor(t *testing.T) {
	for _, text := range []string{text, bigText} {
		o := newOffice(t)
		rcpts := append(o.to("a", "both", "b"), delivery.Recipient{Address: covey.Address{Local: "postmaster"}, Targets: o.to("b")[0].Targets})
		rcpts[0].Notify = delivery.NotifySuccess
		rec, err := o.write(text, rcpts)
		if err != nil || rec.Waiting != 3 {
			t.Errorf("it waits for %d, %v", rec.Waiting, err)
		}
		o.holds(0, 0, 1)
		o.c.Fail(func(id covey.ShardID, _ storage.Command) error {
			if id == 2 {
				return covey.Errorf(covey.Unavailable, "no quorum")
			}
			return nil
		})
		o.deliverHere(nil, covey.Unavailable, covey.Unavailable)
		o.c.Fail(nil)
		o.holds(1, 0, 1)
		o.deliverHere(nil, nil, nil)
		o.deliverHere(nil, nil, nil)
		o.holds(1, 1, 1)
		got := o.inbox(t, 2, 2)[0]
		if want := "Return-Path: <a@example.org>\r\nDelivered-To: b@example.org\r\n" + text; got != want {
			t.Errorf("got %.200q, want %.200q", got, want)
		}
		// The same octets sent on purpose are another message.
		o.Confirm(rec)
		if _, err := o.write(text, rcpts); err != nil {
			t.Fatal(err)
		}
		o.deliverHere(nil, nil, nil)
		o.holds(2, 2, 2)
	}
}

// Who asks for anything else, or for nothing, has the message delivered at once.
func TestOrdinaryMailDoesNotWait(t *testing.T) {
	o := newOffice(t)
	rcpts := o.to("a", "b")
	rcpts[0].Notify, rcpts[1].Notify = delivery.NotifyFailure|delivery.NotifyDelay, delivery.NotifyNever
	rec, err := o.write(text, rcpts)
	if err != nil || rec.Waiting != 0 {
		t.Errorf("it waits for %d, %v", rec.Waiting, err)
	}
	o.holds(1, 1, 0)
	// Nor while a node of an earlier release would not understand it.
	o.out.Holds = func() bool { return false }
	rcpts[0].Notify = delivery.NotifySuccess
	if _, err := o.write(strings.Replace(text, "body", "other", 1), rcpts); err != nil {
		t.Error(err)
	}
	o.holds(2, 2, 0)
}

// A message that is to wait waits for all, and its lifetime begins at its time.
func TestHold(t *testing.T) {
	o := newOffice(t)
	until := o.c.Now().Add(24 * time.Hour).Truncate(time.Second)
	send := func() error {
		_, err := o.Deliver(t.Context(), delivery.Envelope{
			From: covey.Address{Local: "a", Domain: "example.org"}, Recipients: o.to("b", "x@one.example"),
			Submission: &delivery.Submission{Account: person(1, 1, "a"), HoldUntil: until},
		}, strings.NewReader(text))
		return err
	}
	o.out.Holds = func() bool { return false }
	if err := send(); !errors.Is(err, covey.Unavailable) {
		t.Errorf("while not all nodes understand it: %v", err)
	}
	o.holds(0, 0, 0)
	o.out.Holds = func() bool { return true }
	if err := send(); err != nil {
		t.Fatal(err)
	}
	o.holds(0, 0, 1)
	m := o.leaving(1)[0]
	var due []time.Time
	for _, r := range m.Recipients {
		due = append(due, r.Due.UTC())
	}
	if diff := cmp.Diff([]time.Time{until, until}, due); diff != "" || !m.Expires.Equal(until.Add(time.Hour)) {
		t.Errorf("until %v; due (-want +got):\n%s", m.Expires, diff)
	}
}

// A recipient who is gone when the time comes is told apart from one whose shard is away.
func TestGoneMeanwhile(t *testing.T) {
	o := newOffice(t)
	m := &storage.OutgoingMessage{Number: 99, Recipients: []storage.OutgoingRecipient{{Addressee: storage.Addressee{Address: "gone@example.org"}}, {Addressee: storage.Addressee{Address: "b@example.org"}}}}
	got := o.DeliverHere(t.Context(), 1, m)
	if !errors.Is(got[0], covey.NotFound) || !errors.Is(got[1], covey.Unavailable) {
		t.Errorf("outcomes %v, want NotFound, and Unavailable for a message that is not there", got)
	}
}

// What waited is remembered by the shards of its recipients for as long as it may come again, and
// not for the days that a resend by another server may take.
func TestForgottenWhenThrough(t *testing.T) {
	o := newOffice(t)
	rcpts := o.to("a", "b")
	rcpts[0].Notify = delivery.NotifySuccess
	if _, err := o.write(text, rcpts); err != nil {
		t.Fatal(err)
	}
	o.deliverHere(nil, nil)
	forgotten := map[covey.ShardID]int{}
	o.c.Fail(func(id covey.ShardID, cmd storage.Command) error {
		if c, ok := cmd.(storage.Confirm); ok {
			forgotten[id] += len(c.IDs)
		}
		return nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	tick, done := make(chan time.Time), make(chan struct{})
	go func() { defer close(done); o.Run(ctx, tick) }()
	ticks := func() {
		for range 4 { // the last one is received when the others are dealt with
			tick <- time.Time{}
		}
	}
	ticks()
	early := len(forgotten)
	_, err := o.c.Propose(t.Context(), 1, storage.ChangeOutgoing{Selection: storage.Selection{Message: o.leaving(1)[0].Number}, Change: storage.Remove, Time: o.c.Now()})
	if err != nil {
		t.Fatal(err)
	}
	ticks()
	cancel()
	<-done
	if diff := cmp.Diff(map[covey.ShardID]int{1: 1, 2: 1}, forgotten); diff != "" || early > 0 {
		t.Errorf("%d shards forget it while it may come again; afterwards (-want +got):\n%s", early, diff)
	}
	o.holds(1, 1, 0)
}

// A letter is filed by the command that has it wait. While it waits, it can be taken back.
func TestLetter(t *testing.T) {
	o := newOffice(t)
	account := o.c.Service.Account(1, 1, 0)
	placed, err := account.Append(t.Context(), "Drafts", mailbox.AppendMessage{Flags: covey.Flags{System: covey.Draft}}, strings.NewReader("Bcc: b\r\n\r\nbody"))
	if err != nil {
		t.Fatal(err)
	}
	send := func() (delivery.Receipt, error) {
		return o.Deliver(t.Context(), delivery.Envelope{
			From: covey.Address{Local: "a", Domain: "example.org"}, Recipients: o.to("a", "b"), OneReply: true,
			Submission: &delivery.Submission{Account: person(1, 1, "a"), HoldUntil: o.c.Now().Add(time.Minute), Draft: &delivery.Draft{
				Mailbox: placed.Mailbox, UID: placed.UID, To: "Sent", Flags: covey.Flags{System: covey.Seen},
			}},
		}, strings.NewReader(text))
	}
	if _, err := send(); !errors.Is(err, covey.Unavailable) || o.Letters() {
		t.Errorf("while not all nodes understand it: %v", err)
	}
	o.out.Letters = func() bool { return true }
	rec, err := send()
	if err != nil || rec.Outcomes[0] != nil || rec.Waiting != 2 {
		t.Fatalf("receipt %+v, error %v", rec, err)
	}
	o.holds(0, 0, 1)
	list, err := account.Letters(10)
	if err != nil || len(list) != 1 || list[0].Number != rec.Outgoing {
		t.Fatalf("letters %+v, error %v; want number %d", list, err, rec.Outgoing)
	}
	if rec, err := send(); err != nil || !errors.Is(rec.Outcomes[0], covey.NotFound) {
		t.Errorf("a draft that is gone: %+v, error %v", rec, err)
	}
	back, err := account.TakeBack(t.Context(), rec.Outgoing, "Drafts", covey.Flags{System: covey.Draft})
	if err != nil || back.Mailbox != placed.Mailbox {
		t.Fatalf("taken back to %+v, error %v", back, err)
	}
	o.holds(0, 0, 0)
	if _, err := account.TakeBack(t.Context(), rec.Outgoing, "Drafts", covey.Flags{}); !errors.Is(err, covey.NotFound) {
		t.Errorf("taken back again: %v", err)
	}
	placed = back
	if _, err := send(); err != nil {
		t.Fatal(err)
	}
	o.deliverHere(nil, nil)
	o.holds(1, 1, 1)
}
