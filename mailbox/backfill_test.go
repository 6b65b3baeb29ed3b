package mailbox_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// A describing is a Describer at work on shard 1, which notes what it proposes.
type describing struct {
	*mailbox.Describer
	tick chan time.Time

	mu       sync.Mutex
	commands []storage.Describe
	propose  func(term uint64) error // before each command; nil: all pass
}

// describe runs a Describer, which leads nothing yet, until the test ends.
func describe(t *testing.T, c *mailboxtest.Cluster) *describing {
	t.Helper()
	d := &describing{tick: make(chan time.Time)}
	d.Describer = mailbox.NewDescriber(mailbox.DescriberConfig{
		Mailboxes: c.Service,
		Propose: func(ctx context.Context, id covey.ShardID, term uint64, cmd storage.Command) error {
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.propose != nil {
				if err := d.propose(term); err != nil {
					return err
				}
			}
			d.commands = append(d.commands, cmd.(storage.Describe))
			_, err := c.Propose(ctx, id, cmd)
			return err
		},
	})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.Run(ctx, d.tick)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return d
}

// look gives a tick, and waits until all that follows from it is done.
func (d *describing) look() {
	d.tick <- time.Time{}
	d.tick <- time.Time{} // taken when the first was worked off
	synctest.Wait()
}

// sizes returns how many messages each command had so far, and fails unless they came in
// order, each once.
func (d *describing) sizes(t *testing.T) (sizes []int) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	last := covey.BodyID(0)
	for _, cmd := range d.commands {
		for _, b := range cmd.Bodies {
			if b.Body <= last || b.Body > cmd.Upto {
				t.Errorf("body %d after %d in a command up to %d", b.Body, last, cmd.Upto)
			}
			last = b.Body
		}
		sizes = append(sizes, len(cmd.Bodies))
	}
	return sizes
}

// letter is message n of a thread, in which each answers the one before.
func letter(n int) string {
	return fmt.Sprintf("Message-ID: <%d@example.org>\r\nReferences: <0@example.org> <%d@example.org>\r\nSubject: Re: %d\r\n\r\ntext\r\n", n, max(0, n-1), n)
}

// headings returns the messages of INBOX with their headings.
func headings(t *testing.T, a *mailbox.Account) (all []*storage.Message) {
	t.Helper()
	v, err := a.Open(t.Context(), storage.Inbox)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	if err := v.Messages(t.Context(), storage.Query{Heading: true}, func(m *storage.Message) error {
		all = append(all, m)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return all
}

func described(t *testing.T, a *mailbox.Account) bool {
	t.Helper()
	yes, err := a.Described(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return yes
}

// Messages that were stored before all nodes understood headings get theirs, and the same as
// if they had come later: also those that were copied. One that is damaged has what its
// summary says, and one that is gone nothing.
func TestDescribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		a := account(c)
		c.Older.Store(true)
		const old = 600
		for i := range old {
			appendTo(t, a, storage.Inbox, letter(i))
		}
		d := describe(t, c)
		d.Lead(1, 1)
		d.look()
		if len(d.sizes(t)) > 0 || described(t, a) {
			t.Fatal("messages were described before all nodes understand it")
		}
		v, err := a.Open(t.Context(), storage.Inbox)
		if err != nil {
			t.Fatal(err)
		}
		defer v.Close()
		var damaged []*storage.Message
		if err := v.Messages(t.Context(), storage.Query{UIDs: []storage.UIDRange{{First: old, Last: old}}, Extents: true}, func(m *storage.Message) error {
			damaged = append(damaged, m)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		c.Damage(damaged[0].Extents[0])
		gone := storage.Expunge{Account: a.ID(), Mailbox: v.Mailbox().ID, UIDs: []storage.UIDRange{{First: 20, Last: 20}}}
		if _, err := c.Propose(t.Context(), 1, gone); err != nil {
			t.Fatal(err)
		}
		c.Older.Store(false)
		appendTo(t, a, storage.Inbox, letter(old))
		c.Full.Store(true)
		d.look()
		if len(d.sizes(t)) > 0 {
			t.Fatal("messages were described on a full disk")
		}
		c.Full.Store(false)
		d.look()
		if diff := cmp.Diff([]int{256, 256, old - 1 - 512}, d.sizes(t)); diff != "" {
			t.Errorf("messages in each command (-want +got):\n%s", diff)
		}
		if !described(t, a) {
			t.Error("not all is described")
		}
		all := headings(t, a)
		if len(all) != old {
			t.Fatalf("%d messages, want %d", len(all), old)
		}
		for _, m := range all {
			text := letter(int(m.UID) - 1)
			if m.UID == old { // is known as what the last message answers
				text = strings.Replace(text, "References", "Other", 1)
			}
			sum, err := message.Parse(strings.NewReader(text))
			if err != nil {
				t.Fatal(err)
			}
			got, err := message.DecodeHeading(m.Heading)
			if diff := cmp.Diff(sum.Heading, got); diff != "" || err != nil {
				t.Errorf("heading of message %d, error %v (-want +got):\n%s", m.UID, err, diff)
			}
			if m.Conversation == 0 || m.Conversation != all[0].Conversation {
				t.Errorf("message %d is in conversation %d, the first in %d", m.UID, m.Conversation, all[0].Conversation)
			}
		}
		list, err := a.Conversation(t.Context(), all[0].Conversation)
		if err != nil || len(list) != old {
			t.Errorf("%d messages in the conversation, error %v; want %d", len(list), err, old)
		}
		d.look()
		if n := len(d.sizes(t)); n != 3 {
			t.Errorf("%d commands, although nothing was left to describe", n-3)
		}
	})
}

// What is described ends with the leadership, and goes on where it ended with the next.
func TestDescribeWithTheLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		a := account(c)
		c.Older.Store(true)
		for i := range 600 {
			appendTo(t, a, storage.Inbox, letter(i))
		}
		c.Older.Store(false)
		first, second := describe(t, c), describe(t, c)
		first.propose = func(uint64) error {
			if len(first.commands) == 1 {
				return covey.Errorf(covey.Unavailable, "another node leads")
			}
			return nil
		}
		first.look()
		if len(first.sizes(t)) > 0 {
			t.Fatal("a shard was described by a node that does not lead it")
		}
		first.Lead(1, 1)
		first.look()
		first.Lead(1, 0)
		first.look()
		second.Lead(1, 2)
		second.look()
		if diff := cmp.Diff([]int{256, 256, 88}, slices.Concat(first.sizes(t), second.sizes(t))); diff != "" {
			t.Errorf("messages in each command (-want +got):\n%s", diff)
		}
		if !described(t, a) {
			t.Error("not all is described")
		}
	})
}
