package mailbox_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// A snoozer is an account in a snooze test.
type snoozer struct {
	*mailbox.Account
	t *testing.T
	c *mailboxtest.Cluster
}

func newSnoozer(t *testing.T) *snoozer {
	c := mailboxtest.New(t, 1)
	return &snoozer{c.Service.Account(1, 1, 0), t, c}
}

func (s *snoozer) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// add stores a message that has been read.
func (s *snoozer) add(folder, header string, keywords ...string) {
	s.t.Helper()
	m := mailbox.AppendMessage{Flags: covey.NewFlags(covey.Seen, keywords...), Date: time.Unix(1e9, 0)}
	_, err := s.Append(s.t.Context(), folder, m, strings.NewReader(header+"\r\n\r\n"))
	s.check(err)
}

func (s *snoozer) open(folder string) *mailbox.View {
	s.t.Helper()
	v, err := s.Open(s.t.Context(), folder)
	s.check(err)
	s.t.Cleanup(v.Close)
	return v
}

func uidRange(first, last covey.UID) []storage.UIDRange {
	return []storage.UIDRange{{First: first, Last: last}}
}

func (s *snoozer) snooze(folder string, first, last covey.UID, d time.Duration) {
	s.t.Helper()
	_, err := s.open(folder).Snooze(s.t.Context(), uidRange(first, last), s.c.Now().Add(d))
	s.check(err)
}

// wait advances the clock and does what the shard's leader does, after which nothing may be due.
func (s *snoozer) wait(d time.Duration) {
	s.t.Helper()
	s.c.Advance(d)
	r, err := s.c.Local(1)
	s.check(err)
	now := s.c.Now()
	due, err := r.SnoozesDue(now)
	if len(due) > 0 {
		_, err = s.Wake(s.t.Context(), now)
	}
	s.check(err)
	if due, _ = r.SnoozesDue(now); len(due) > 0 {
		s.t.Error("the account is still due")
	}
}

// has checks the numbers of all and of unread messages in a folder.
func (s *snoozer) has(folder string, messages, unread uint32) {
	s.t.Helper()
	if box, err := s.Status(s.t.Context(), folder); err != nil || box.Messages != messages || box.Unseen != unread {
		s.t.Errorf("%s has %d messages and %d unread, want %d and %d; error %v", folder, box.Messages, box.Unseen, messages, unread, err)
	}
}

func TestSnoozedMailReturnsAtItsTime(t *testing.T) {
	s := newSnoozer(t)
	s.add("Junk", "Subject: a") // these two differ in nothing else
	s.add("Junk", "Subject: b")
	s.add("INBOX", "Subject: talk\r\nMessage-ID: <1@x>")
	s.add("INBOX", "Subject: Re: talk\r\nReferences: <1@x>")
	s.c.Service.OnAct(func(a mailbox.Act) { t.Errorf("the spam filter was told of an act of kind %d", a.Kind) })
	s.snooze("Junk", 1, 1, time.Hour)
	s.snooze("Junk", 2, 2, time.Hour)
	s.snooze("INBOX", 1, 2, 3*time.Hour)
	s.snooze("Snoozed", 2, 2, 5*time.Hour)
	s.wait(50 * time.Minute)
	s.has("Snoozed", 4, 0)
	s.wait(time.Hour)
	s.has("INBOX", 1, 1)
	s.wait(2 * time.Hour)
	s.has("INBOX", 3, 2)
	s.wait(2 * time.Hour)
	s.has("INBOX", 4, 3)
	s.has("Snoozed", 0, 0)
}

func TestSnoozeAfterChangesInMailClient(t *testing.T) {
	first := uidRange(1, 1)
	for name, c := range map[string]struct {
		change   func(*snoozer, *mailbox.View) (*storage.Result, error)
		returned uint32
	}{
		"moved": {func(s *snoozer, v *mailbox.View) (*storage.Result, error) {
			return v.Move(s.t.Context(), first, "Archive")
		}, 0},
		"expunged": {func(s *snoozer, v *mailbox.View) (*storage.Result, error) { return v.Remove(s.t.Context(), first) }, 0},
		"copied": {func(s *snoozer, v *mailbox.View) (*storage.Result, error) {
			return v.Copy(s.t.Context(), first, "Archive")
		}, 1},
		"flagged as deleted": {func(s *snoozer, v *mailbox.View) (*storage.Result, error) {
			return v.Store(s.t.Context(), mailbox.Flags{UIDs: first, Op: storage.AddFlags, Flags: covey.Flags{System: covey.Deleted}})
		}, 0},
		"other mail added": {func(s *snoozer, _ *mailbox.View) (*storage.Result, error) {
			s.add("Snoozed", "Subject: not snoozed")
			return nil, nil
		}, 1},
		"folder renamed": {func(s *snoozer, _ *mailbox.View) (*storage.Result, error) {
			return nil, s.Rename(s.t.Context(), "Snoozed", "To do/Later")
		}, 1},
		"folder in Trash": {func(s *snoozer, _ *mailbox.View) (*storage.Result, error) {
			return nil, s.Rename(s.t.Context(), "Snoozed", "Trash/Snoozed")
		}, 0},
		"folder deleted": {func(s *snoozer, _ *mailbox.View) (*storage.Result, error) {
			return nil, s.Delete(s.t.Context(), "Snoozed")
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSnoozer(t)
			s.add("INBOX", "Subject: a")
			s.snooze("INBOX", 1, 1, time.Hour)
			_, err := c.change(s, s.open("Snoozed"))
			s.check(err)
			s.add("Archive", "Subject: b") // snoozing still works, and leaves the first message alone
			last := s.open("Archive").LastUID()
			s.snooze("Archive", last, last, 3*time.Hour)
			s.wait(2 * time.Hour)
			s.has("INBOX", c.returned, c.returned)
			s.wait(2 * time.Hour)
			s.has("INBOX", c.returned+1, c.returned+1)
		})
	}
}

// The leader may fail at any step of Wake, before or after that step takes effect.
func TestWakeIsInterrupted(t *testing.T) {
	for step := range 8 {
		s := newSnoozer(t)
		s.add("INBOX", "Subject: a")
		s.snooze("INBOX", 1, 1, time.Hour)
		s.c.Advance(2 * time.Hour)
		n := 0
		s.c.Fail(func(covey.ShardID, storage.Command) error {
			if n++; n > (step+1)/2 {
				return covey.Errorf(covey.Unavailable, "no leader")
			}
			return nil
		})
		s.c.Lose(func(covey.ShardID, storage.Command) bool { return step%2 == 1 && n == (step+1)/2 })
		if _, err := s.Wake(t.Context(), s.c.Now()); err == nil {
			t.Fatalf("step %d: Wake was not interrupted", step)
		}
		s.c.Fail(nil)
		s.c.Lose(nil)
		s.wait(time.Second)
		s.has("INBOX", 1, 1)
		s.has("Snoozed", 0, 0)
	}
}

// Wake can run between the steps of Snooze if the time is only moments away.
func TestWakeKeepsRecordOfMessageOnItsWay(t *testing.T) {
	s := newSnoozer(t)
	s.add("INBOX", "Subject: a")
	s.c.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		if _, isMove := cmd.(storage.Copy); isMove {
			return covey.Errorf(covey.Unknown, "delayed")
		}
		return nil
	})
	if _, err := s.open("INBOX").Snooze(t.Context(), uidRange(1, 1), s.c.Now()); err == nil {
		t.Fatal("the move was not held up")
	}
	s.c.Fail(nil)
	_, err := s.Wake(t.Context(), s.c.Now())
	s.check(err)
	_, err = s.open("INBOX").Move(t.Context(), uidRange(1, 1), "Snoozed")
	s.check(err)
	s.wait(time.Second)
	s.has("INBOX", 1, 1)
}

func TestWakeIntoInboxWithoutRoomForKeywords(t *testing.T) {
	s := newSnoozer(t)
	for i := range storage.MaxMailboxKeywords {
		s.add("INBOX", "Subject: a", fmt.Sprint("k", i))
	}
	s.snooze("INBOX", 1, 1, time.Hour)
	s.wait(2 * time.Hour)
	s.has("INBOX", storage.MaxMailboxKeywords, 1)
}

func TestSnoozeLimit(t *testing.T) {
	s := newSnoozer(t)
	for i := 0; i < storage.MaxRecords; i += 100 { // as left behind by messages that were moved
		var changes []storage.RecordChange
		for j := range 100 {
			changes = append(changes, storage.NewSnooze(fmt.Sprint("message ", i+j), s.c.Now().AddDate(0, 1, 0)))
		}
		s.check(s.ChangeRecords(t.Context(), changes...))
	}
	s.add("INBOX", "Subject: a")
	if _, err := s.open("INBOX").Snooze(t.Context(), uidRange(1, 1), s.c.Now().Add(time.Hour)); !errors.Is(err, covey.Limit) {
		t.Errorf("at the limit: %v", err)
	}
	s.has("INBOX", 1, 0)
	s.c.Advance(time.Hour)
	s.snooze("INBOX", 1, 1, time.Hour)
	s.has("Snoozed", 1, 0)
}
