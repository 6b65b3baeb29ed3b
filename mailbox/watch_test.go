package mailbox_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// heard returns what a Watch has heard: the names of mailboxes, or that the list changed.
func heard(t *testing.T, w *mailbox.Watch) []string {
	t.Helper()
	select {
	case <-w.Changed():
	default:
		return nil
	}
	boxes, listChanged, err := w.Changes()
	if err != nil {
		t.Fatal(err)
	}
	if listChanged {
		return []string{"list"}
	}
	out := []string{}
	for _, b := range boxes {
		out = append(out, fmt.Sprintf("%s %d/%d", b.Name, b.Unseen, b.Messages))
	}
	return out
}

func TestWatchHearsEveryKindOfChange(t *testing.T) {
	c := mailboxtest.New(t, 1)
	a := account(c)
	appendTo(t, a, "INBOX", hello)
	appendTo(t, a, "Sent", hello)
	inbox := open(t, a, "INBOX")
	w := a.Watch()
	defer w.Close()
	do := func(what string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	for _, step := range []struct {
		what string
		do   func() error
		want []string
	}{
		{"nothing", func() error { return nil }, nil},
		{"another account", func() error { appendTo(t, c.Service.Account(8, 1, 0), "INBOX", hello); return nil }, nil},
		{"new mail", func() error { appendTo(t, a, "INBOX", hello); appendTo(t, a, "INBOX", hello); return nil }, []string{"INBOX 3/3"}},
		{"flags", func() error {
			_, err := inbox.Store(t.Context(), mailbox.Flags{UIDs: inbox.Span(1, 1), Op: storage.AddFlags, Flags: covey.NewFlags(covey.Seen)})
			return err
		}, []string{"INBOX 2/3"}},
		{"a message moves", func() error { _, err := inbox.Move(t.Context(), inbox.Span(1, 1), "Sent"); return err }, []string{"Sent 1/2", "INBOX 2/2"}},
		{"create", func() error { return a.Create(t.Context(), "Box", 0) }, []string{"list"}},
		{"rename", func() error { return a.Rename(t.Context(), "Box", "Bag") }, []string{"list"}},
		{"unsubscribe", func() error { return a.Unsubscribe(t.Context(), "Sent") }, []string{"list"}},
		{"subscribe", func() error { return a.Subscribe(t.Context(), "Nowhere") }, []string{"list"}},
		{"delete", func() error { return a.Delete(t.Context(), "Bag") }, []string{"list"}},
		{"delete a folder that was never used", func() error { return a.Delete(t.Context(), "Junk") }, []string{"list"}},
		{"nothing more", func() error { return nil }, nil},
	} {
		do(step.what, step.do())
		if d := cmp.Diff(step.want, heard(t, w)); d != "" {
			t.Errorf("%s (-want +got):\n%s", step.what, d)
		}
	}
	w.Close()
	appendTo(t, a, "INBOX", hello)
	if got := heard(t, w); got != nil {
		t.Errorf("heard %q after Close", got)
	}
}

// A reader that is slow costs no more than the names of a few mailboxes.
func TestWatchNamesFewMailboxes(t *testing.T) {
	c := mailboxtest.New(t, 1)
	a := account(c)
	for i := range 70 {
		appendTo(t, a, "INBOX", hello)
		if err := a.Create(t.Context(), fmt.Sprint("Box", i), 0); err != nil {
			t.Fatal(err)
		}
	}
	w := a.Watch()
	defer w.Close()
	for i := range 64 {
		appendTo(t, a, fmt.Sprint("Box", i), hello)
	}
	if got := heard(t, w); len(got) != 64 {
		t.Errorf("heard %q of 64 changed mailboxes", got)
	}
	for i := range 65 {
		appendTo(t, a, fmt.Sprint("Box", i), hello)
	}
	if d := cmp.Diff([]string{"list"}, heard(t, w)); d != "" {
		t.Errorf("of 65 changed mailboxes (-want +got):\n%s", d)
	}
}
