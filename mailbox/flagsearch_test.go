package mailbox_test

import (
	"context"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// filledInbox returns a view of an Inbox on disk with the UIDs 1 to n.
func filledInbox(t *testing.T, n uint32) *mailbox.View {
	t.Helper()
	a := account(mailboxtest.OnDisk(t, 1))
	appendTo(t, a, "INBOX", hello)
	v := open(t, a, "INBOX")
	for v.Len() < n {
		if _, err := v.Copy(t.Context(), v.Span(1, n-v.Len()), "INBOX"); err != nil {
			t.Fatal(err)
		}
		updates(t, v, mailbox.PollOptions{})
	}
	return v
}

func markDeleted(t *testing.T, v *mailbox.View, uids []storage.UIDRange) {
	t.Helper()
	_, err := v.Store(t.Context(), mailbox.Flags{UIDs: uids, Op: storage.AddFlags, Flags: covey.Flags{System: covey.Deleted}})
	if err != nil {
		t.Fatal(err)
	}
}

func isDeleted(f covey.SystemFlags) bool   { return f&covey.Deleted != 0 }
func isUndeleted(f covey.SystemFlags) bool { return !isDeleted(f) }

// A batch ends after 4,096 UIDs or 256 matches.
func TestFindFlagsAcrossBatches(t *testing.T) {
	v := filledInbox(t, 4500)
	markDeleted(t, v, []storage.UIDRange{{First: 1, Last: 3}, {First: 4090, Last: 4400}, {First: 4500, Last: 4500}})
	for _, uids := range [][]storage.UIDRange{
		uidset.From(1),
		{{First: 1, Last: 1}, {First: 3, Last: 4096}, {First: 4098, Last: 4200}, {First: 4201, Last: 4499}},
	} {
		for _, test := range []func(covey.SystemFlags) bool{isDeleted, isUndeleted} {
			var want []storage.UIDRange
			err := v.Messages(t.Context(), storage.Query{UIDs: uids}, func(m *storage.Message) error {
				if test(m.Flags.System) {
					want = uidset.Append(want, m.UID)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
			got, err := v.FindFlags(t.Context(), uids, test)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("in %v: got %v, %v; want %v", uids, got, err, want)
			}
		}
	}
}

// A batchHook is a context that calls a function before each batch of a scan.
type batchHook struct {
	context.Context
	before func()
}

func (h batchHook) Err() error {
	h.before()
	return h.Context.Err()
}

func TestFindFlagsDuringExpunge(t *testing.T) {
	v := filledInbox(t, 400)
	markDeleted(t, v, v.Span(11, 400))
	batches := 0
	ctx := batchHook{t.Context(), func() {
		batches++
		if batches != 2 {
			return
		}
		if _, err := v.Copy(t.Context(), v.Span(400, 400), "INBOX"); err != nil {
			t.Fatal(err)
		}
		if _, err := v.Remove(t.Context(), v.Span(11, 400)); err != nil {
			t.Fatal(err)
		}
	}}
	got, err := v.FindFlags(ctx, uidset.From(1), isUndeleted)
	if want := v.Span(1, 10); err != nil || batches != 2 || !slices.Equal(got, want) {
		t.Errorf("got %v, %v in %d batches; want %v in 2", got, err, batches, want)
	}
}
