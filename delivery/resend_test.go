package delivery_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/storage"
)

// send delivers text to a for a sender that may be there.
func (f fixture) send(t *testing.T, here *atomic.Bool) delivery.Receipt {
	t.Helper()
	return f.sendText(t, text, here)
}

func (f fixture) sendText(t *testing.T, text string, here *atomic.Bool) delivery.Receipt {
	t.Helper()
	rec, err := f.Deliver(t.Context(), delivery.Envelope{
		From: covey.Address{Local: "s", Domain: "example.net"}, Recipients: f.recipients(t, "a"), Connected: here.Load,
	}, strings.NewReader(text))
	if err != nil || rec.Outcomes[0] != nil {
		t.Errorf("Deliver: %v, outcomes %v", err, rec.Outcomes)
	}
	return rec
}

func connected() *atomic.Bool {
	here := new(atomic.Bool)
	here.Store(true)
	return here
}

// Who sends the same bytes over several connections at once means several
// messages.
func TestSameBytesAtOnce(t *testing.T) {
	f := setUp(t)
	const senders, each = 16, 4
	var all sync.WaitGroup
	for range senders {
		all.Go(func() {
			for range each {
				f.Confirm(f.send(t, connected()))
			}
		})
	}
	all.Wait()
	if n := len(f.inbox(t, 1, 1)); n != senders*each {
		t.Errorf("%d messages of %d", n, senders*each)
	}
}

// A sender that is gone may come again; which of several it is makes no difference.
func TestSenderIsGone(t *testing.T) {
	f := setUp(t)
	stays, goes := connected(), connected()
	f.send(t, stays)
	lost := f.send(t, goes)
	want := func(what string, n int) {
		t.Helper()
		if got := len(f.inbox(t, 1, 1)); got != n {
			t.Errorf("%s: %d messages, want %d", what, got, n)
		}
	}
	want("two on purpose", 2)
	goes.Store(false) // nobody has noticed but the kernel
	again := f.send(t, connected())
	want("a resend", 2)
	f.ReplyLost(lost)
	f.Confirm(again)
	third := f.send(t, connected())
	want("on purpose", 3)
	f.ReplyLost(third)
	f.send(t, connected())
	want("a resend after the session's end", 3)
}

// Without a Message-ID equal messages are common: only one whose sender was told to
// come again is taken for a resend.
func TestResendWithoutMessageID(t *testing.T) {
	unnamed := strings.Replace(text, "Message-ID", "X-ID", 1)
	f := setUp(t)
	f.ReplyLost(f.sendText(t, unnamed, connected()))
	removed := connected()
	f.sendText(t, unnamed, removed)
	removed.Store(false)
	f.sendText(t, unnamed, connected())
	if n := len(f.inbox(t, 1, 1)); n != 3 {
		t.Errorf("%d messages, want 3", n)
	}
	other := strings.Replace(unnamed, "body", "other", 1)
	for _, x := range []struct {
		fail   func(covey.ShardID, storage.Command) error
		resent int
	}{
		{func(id covey.ShardID, cmd storage.Command) error {
			if _, ok := cmd.(storage.Enqueue); ok || id == 2 {
				return covey.Errorf(covey.Unavailable, "no quorum")
			}
			return nil
		}, 0}, // 451
		{nil, 1},
	} {
		f.c.Fail(x.fail)
		rec, err := f.Deliver(t.Context(), delivery.Envelope{
			From: covey.Address{Local: "s", Domain: "example.net"}, Recipients: f.recipients(t, "a", "b"), OneReply: true,
		}, strings.NewReader(other))
		if err != nil || rec.Resent != x.resent {
			t.Errorf("%d shards knew it for a resend, want %d; error %v", rec.Resent, x.resent, err)
		}
	}
	if a, b := len(f.inbox(t, 1, 1)), len(f.inbox(t, 2, 2)); a != 4 || b != 1 {
		t.Errorf("a has %d messages, b %d; want 4 and 1", a, b)
	}
}

// What an earlier start of this node took is as if it did not answer.
func TestSenderOfAnEarlierStart(t *testing.T) {
	for text, want := range map[string]int{text: 1, strings.Replace(text, "Message-ID", "X-ID", 1): 2} {
		f := setUp(t)
		f.sendText(t, text, connected())
		again := delivery.New(delivery.Config{
			Directory: people{"a": {person(1, 1, "a")}}, Mailboxes: f.c.Service, Shards: f.c, Now: f.c.Now, Node: 1, Boot: 2,
		})
		fixture{again, f.c}.sendText(t, text, connected())
		if n := len(f.inbox(t, 1, 1)); n != want {
			t.Errorf("%q: %d messages, want %d", text[:12], n, want)
		}
	}
}

// A message without a Message-ID that was answered 451, though a shard has it, is recognised after
// a start as well.
func TestRetryAfterAStart(t *testing.T) {
	unnamed := strings.Replace(text, "Message-ID", "X-ID", 1)
	f := setUp(t)
	f.c.Fail(func(id covey.ShardID, cmd storage.Command) error {
		if _, ok := cmd.(storage.Enqueue); ok || id == 2 {
			return covey.Errorf(covey.Unavailable, "no quorum")
		}
		return nil
	})
	send := func(f fixture) {
		t.Helper()
		for _, text := range []string{text, unnamed} {
			if _, err := f.Deliver(t.Context(), delivery.Envelope{
				From: covey.Address{Local: "s", Domain: "example.net"}, Recipients: f.recipients(t, "a", "b"), OneReply: true,
			}, strings.NewReader(text)); err != nil {
				t.Error(err)
			}
		}
	}
	send(f)
	f.c.Fail(nil)
	kept := f.Retries()
	if len(kept) != 1 { // the other one is known by its Message-ID
		t.Errorf("%+v are to be kept, want one", kept)
	}
	again := delivery.New(delivery.Config{
		Directory: people{"a": {person(1, 1, "a")}, "b": {person(2, 2, "b")}}, Mailboxes: f.c.Service, Shards: f.c, Now: f.c.Now, Node: 1, Boot: 2,
	})
	again.Restore(kept)
	send(fixture{again, f.c})
	if a, b := len(f.inbox(t, 1, 1)), len(f.inbox(t, 2, 2)); a != 2 || b != 2 {
		t.Errorf("a has %d messages, b %d; want 2 each", a, b)
	}
	if remaining := len(again.Retries()); remaining != 1 {
		t.Errorf("%d are to be kept for the start after that, want 1", remaining)
	}
}

// A shard knows deliveries of other nodes, whose senders only those can tell of.
func TestSenderAtAnotherNode(t *testing.T) {
	inShard := covey.DeliveryID{Node: 99, Boot: 1, Seq: 1}
	unnamed := strings.Replace(text, "Message-ID", "X-ID", 1)
	for name, x := range map[string]struct {
		text  string
		again []covey.DeliveryID
		err   error
		want  int
	}{
		"there":                     {text: text, want: 2},
		"gone":                      {text: text, again: []covey.DeliveryID{inShard}, want: 1},
		"silent":                    {text: text, err: covey.Errorf(covey.Unavailable, "no link"), want: 1},
		"silent, and no Message-ID": {text: unnamed, err: covey.Errorf(covey.Unavailable, "no link"), want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			f := setUp(t)
			var asked int
			svc := delivery.New(delivery.Config{
				Directory: people{"a": {person(1, 1, "a")}}, Mailboxes: f.c.Service, Shards: f.c, Now: f.c.Now, Node: 1, Boot: 1,
				AskNode: func(_ context.Context, node covey.NodeID, d delivery.ResendQuestion) ([]covey.DeliveryID, error) {
					if asked++; node != 99 || d.Shard != 1 || len(d.IDs) != 1 || d.HasMessageID != (x.text == text) {
						t.Errorf("node %s was asked about %+v", node, d)
					}
					return x.again, x.err
				},
			})
			// What the other node delivers first.
			var first storage.Deliver
			f.c.Fail(func(_ covey.ShardID, cmd storage.Command) error {
				first = cmd.(storage.Deliver)
				return covey.Errorf(covey.Denied, "not by this node")
			})
			_, _ = svc.Deliver(t.Context(), delivery.Envelope{
				From: covey.Address{Local: "s", Domain: "example.net"}, Recipients: f.recipients(t, "a"),
			}, strings.NewReader(x.text))
			f.c.Fail(nil)
			first.ID = inShard
			if _, err := f.c.Propose(t.Context(), 1, first); err != nil {
				t.Fatal(err)
			}

			fixture{svc, f.c}.sendText(t, x.text, connected())
			if asked != 1 {
				t.Errorf("the other node was asked %d times", asked)
			}
			if got := len(f.inbox(t, 1, 1)); got != x.want {
				t.Errorf("%d messages, want %d", got, x.want)
			}
		})
	}
}
