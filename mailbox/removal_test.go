package mailbox_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A remover is an account with the UIDs 1 to 5 in its Inbox.
type remover struct {
	*snoozer
	mailbox.Removals
	inbox covey.MailboxID
}

func newRemover(t *testing.T) remover {
	pagesize.Set(t, 2)
	s := newSnoozer(t)
	s.c.Keep.Store(int64(time.Hour))
	for i := range 5 {
		s.add(storage.Inbox, fmt.Sprint("Subject: ", i), "work")
	}
	overQuota := s.c.Service.Account(1, 1, 1)
	return remover{s, mailbox.Removals{Account: overQuota}, s.open(storage.Inbox).Mailbox().ID}
}

// count returns a function that checks the results of a method of Removals.
func (r remover) count(want int, wantErr error) func(int, error) {
	return func(n int, err error) {
		r.t.Helper()
		if n != want || !errors.Is(err, wantErr) {
			r.t.Fatalf("got %d and error %v, want %d and %v", n, err, want, wantErr)
		}
	}
}

// wantMail checks the numbers of messages, of the user's deleted messages, and of all retained ones.
func (r remover) wantMail(want string) (deleted []uint64) {
	r.t.Helper()
	usage, err := r.Usage(r.t.Context())
	r.check(err)
	list, err := r.Retained(r.t.Context(), 0, 100)
	r.check(err)
	shard, err := r.c.Local(1)
	r.check(err)
	total, err := shard.RetainedTotal(0)
	r.check(err)
	if got := fmt.Sprint(usage.Messages, len(list), total.Messages); got != want {
		r.t.Fatalf("existing, deleted and retained messages: %s, want %s", got, want)
	}
	return storage.RetainedIDs(list)
}

func TestRemovalIsUndone(t *testing.T) {
	r, ctx := newRemover(t), t.Context()
	operator, admin := storage.Removal{ID: 7, ByOperator: true}, storage.Removal{ID: 7}
	v := r.open(storage.Inbox)
	_, err := v.Remove(ctx, uidRange(1, 1))
	r.check(err)
	r.count(1, nil)(r.Hide(ctx, append(r.wantMail("4 1 1"), 98, 99), operator))
	r.count(3, nil)(r.Remove(ctx, r.inbox, []covey.UID{4, 2, 3, 3, 1}, operator))
	r.count(0, nil)(r.Remove(ctx, r.inbox, nil, operator))
	r.count(1, nil)(r.Remove(ctx, r.inbox, []covey.UID{5}, admin))
	_, err = r.Undelete(ctx, func(*storage.Retained) bool { return true })
	r.check(err)
	r.wantMail("0 0 5")

	r.count(0, nil)(r.Undo(ctx, storage.Removal{ID: 8, ByOperator: true}))
	r.count(1, nil)(r.Undo(ctx, admin))
	r.c.Full.Store(true)
	r.count(4, nil)(r.Undo(ctx, operator))
	r.wantMail("4 1 1")

	r.c.Fail(func(covey.ShardID, storage.Command) error { return errors.New("nothing should be proposed") })
	r.count(0, nil)(r.Undo(ctx, operator))
}

func TestRemovalIsPermanentOnlyOnRequest(t *testing.T) {
	r, ctx := newRemover(t), t.Context()
	_, err := r.open(storage.Inbox).Remove(ctx, uidRange(1, 1))
	r.check(err)
	deleted := r.wantMail("4 1 1")
	rejects := func(removal storage.Removal, kind covey.Kind) {
		t.Helper()
		r.count(0, kind)(r.Remove(ctx, r.inbox, []covey.UID{2}, removal))
		r.count(0, kind)(r.Hide(ctx, deleted, removal))
	}
	rejects(storage.Removal{ByOperator: true}, covey.Invalid)
	r.c.Full.Store(true)
	rejects(storage.Removal{ID: 7}, covey.DiskFull)
	r.c.Full.Store(false)
	r.c.Keep.Store(0)
	rejects(storage.Removal{ID: 7}, covey.Invalid)
	r.wantMail("4 1 1")

	r.c.Keep.Store(int64(time.Hour))
	r.count(3, nil)(r.Remove(ctx, r.inbox, []covey.UID{2, 3, 4}, storage.Removal{}))
	r.count(1, nil)(r.Hide(ctx, deleted, storage.Removal{}))
	r.wantMail("1 0 0")
}

func TestRemovalIsRepeatedAfterAnUnknownOutcome(t *testing.T) {
	r, ctx := newRemover(t), t.Context()
	removal, uids := storage.Removal{ID: 7}, []covey.UID{1, 2, 3, 4, 5}
	loseSecond := func() {
		n := 0
		r.c.Lose(func(covey.ShardID, storage.Command) bool {
			n++
			return n == 2
		})
	}
	loseSecond()
	r.count(2, covey.Unknown)(r.Remove(ctx, r.inbox, uids, removal))
	r.count(1, nil)(r.Remove(ctx, r.inbox, uids, removal))
	r.wantMail("0 0 5")
	loseSecond()
	r.count(2, covey.Unknown)(r.Undo(ctx, removal))
	r.count(1, nil)(r.Undo(ctx, removal))
	r.wantMail("5 0 0")

	r.count(3, nil)(r.Remove(ctx, r.inbox, []covey.UID{6, 7, 8}, removal))
	r.check(r.Drop(ctx))
	r.wantMail("0 0 0")
}

func TestUndoSkipsWhatItsFolderRejects(t *testing.T) {
	r, ctx := newRemover(t), t.Context()
	removal := storage.Removal{ID: 7}
	r.check(r.Create(ctx, "Work", storage.NoUse))
	r.add("Work", "Subject: x", "rare")
	r.count(1, nil)(r.Remove(ctx, r.open("Work").Mailbox().ID, []covey.UID{1}, removal))
	r.count(2, nil)(r.Remove(ctx, r.inbox, []covey.UID{1, 2}, removal))
	r.check(r.Delete(ctx, "Work"))
	r.check(r.Create(ctx, "Work", storage.NoUse))
	for i := range storage.MaxMailboxKeywords {
		r.add("Work", "Subject: y", fmt.Sprint("k", i))
	}
	r.count(2, covey.Limit)(r.Undo(ctx, removal))
}

func TestRemovedMessageStaysSnoozed(t *testing.T) {
	r, ctx := newRemover(t), t.Context()
	removal := storage.Removal{ID: 7}
	r.snooze(storage.Inbox, 1, 1, time.Hour)
	r.count(1, nil)(r.Remove(ctx, r.open(mailbox.SnoozeFolder).Mailbox().ID, []covey.UID{1}, removal))
	r.count(1, nil)(r.Undo(ctx, removal))
	r.count(1, nil)(r.Wake(ctx, r.c.Now().Add(time.Hour)))
}
