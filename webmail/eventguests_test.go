package webmail

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/mailbox"
)

func TestEventSkipsNextOwnerOfAddress(t *testing.T) {
	for _, action := range []string{"split", "undo", "undo in an app", "new meeting"} {
		t.Run(action, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			ctx := t.Context()
			s := newEditSite(t, editedSeries+"ORGANIZER:mailto:alice@example.org\nATTENDEE:mailto:bob@example.org\n")
			dir := s.cfg.Directory
			bob := directorytest.Add(t, dir, "bob@example.org", secretHash)
			meetings := meeting.New(meeting.Config{Directory: dir})
			store := s.cfg.Collections.Open(mailbox.Objects{Account: s.account()})
			key := collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}
			o, err := store.Get(ctx, key, "e.ics")
			check(err)
			put := func(data []byte) {
				_, err := meetings.Apply(ctx, store, meeting.Change{Owner: s.alice, Key: key, Name: o.Name, Data: data})
				check(err)
			}
			put(o.Data)
			_, err = dir.RemoveAccount(ctx, bob.Address)
			check(err)
			directorytest.Add(t, dir, "bob@example.org", secretHash)

			switch action {
			case "split":
				s.submit("move", s.pageForm(), "start=2100-03-03T12:00&end=2100-03-03T13:00&scope=following&send=1", "Event saved.")
			case "undo":
				page := s.submit("delete", s.pageForm(), "scope=all&send=1", "Undo")
				s.submit("undo", hiddenFieldsAfter(page, "/calendar/undo"), "", "Event restored.")
			case "undo in an app":
				s.mail.Keep.Store(int64(time.Hour))
				put(nil)
				put(o.Data)
			case "new meeting":
				s.mail.Keep.Store(int64(time.Hour))
				put(nil)
				put(bytes.Replace(o.Data, []byte("UID:e"), []byte("UID:other"), 1))
			}

			outbox, err := store.Announcements(ctx)
			check(err)
			invited := false
			for _, pending := range outbox {
				a, err := meetings.Announcement(ctx, store, s.alice, pending)
				check(err)
				_, err = meetings.Destination(ctx, a, bob.Address)
				invited = invited || !errors.Is(err, meeting.ErrGone)
			}
			if len(outbox) < 2 || invited != (action == "new meeting") {
				t.Errorf("%d announcements; the new Bob is invited: %v", len(outbox), invited)
			}
		})
	}
}
