package webmail

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/mailbox"
)

func TestGuestSeesCurrentAnswers(t *testing.T) {
	const (
		byBob    = "ORGANIZER:mailto:bob@example.org\n"
		alice    = "ATTENDEE;PARTSTAT=TENTATIVE:mailto:alice@example.org\n"
		stale    = "ATTENDEE;PARTSTAT=ACCEPTED:mailto:carol@example.org\nATTENDEE:mailto:carl@example.org\n"
		current  = "ATTENDEE;PARTSTAT=DECLINED:mailto:carol@example.org\nATTENDEE;SCHEDULE-STATUS=3.7:mailto:carl@example.org\n"
		waiting  = "ATTENDEE:mailto:alice@example.org\n"
		override = "END:VEVENT\nBEGIN:VEVENT\nUID:e\nRECURRENCE-ID:21000303T100000Z\nDTSTART:21000303T100000Z\n" + byBob
		shown    = "Declined,not delivered,-Accepted"
		omitted  = "-Declined,-not delivered,-Accepted"
	)
	for _, tt := range []struct {
		name, organizer, bobs string
		colleagues            bool
		want                  string
	}{
		{"colleague", byBob, byBob + waiting + current, true, shown},
		{"occurrence", byBob, byBob + stale + override + waiting + current, true, shown},
		{"no colleague", byBob, byBob + waiting + current, false, omitted},
		{"removed", byBob, byBob + current, true, omitted},
		{"removed from the occurrence", byBob, byBob + waiting + override + current, true, omitted},
		{"not the organizer", byBob, "ORGANIZER:mailto:eve@far.example\n" + waiting + current, true, omitted},
		{"external", "ORGANIZER:mailto:eve@far.example\n", "", true, "Accepted"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newEditSite(t, editedSeries+tt.organizer+alice+stale)
			bob := directorytest.Add(t, s.cfg.Directory, "bob@example.org", secretHash)
			setting := directory.SetColleagues{Domain: "example.org", On: tt.colleagues}
			if err := directory.CalendarsOf(s.cfg.Directory).SetColleagues(t.Context(), setting); err != nil {
				t.Fatal(err)
			}
			store := s.cfg.Collections.Open(mailbox.Objects{Account: s.mail.Service.Account(bob.ID, bob.Shard, 0)})
			data := "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:e\nDTSTART:21000301T100000Z\n" + editedSeries + tt.bobs + "END:VEVENT\nEND:VCALENDAR\n"
			key := collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}
			if _, err := store.Put(t.Context(), collection.Put{Key: key, Name: "b", Data: []byte(data)}); err != nil {
				t.Fatal(err)
			}
			s.shows("/calendar/event"+s.query, append(strings.Split(tt.want, ","), "-No response yet", "<span>Maybe</span>")...)
		})
	}
}

func TestRecoveryOffersToNotify(t *testing.T) {
	s := newEditSite(t, editedMeeting)
	s.mail.Keep.Store(int64(time.Hour))
	store := s.cfg.Collections.Open(mailbox.Objects{Account: s.account()})
	key := collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}
	o, err := store.Get(t.Context(), key, "e.ics")
	if err != nil {
		t.Fatal(err)
	}
	meetings := meeting.New(meeting.Config{Directory: s.cfg.Directory})
	for _, data := range [][]byte{nil, o.Data, nil} {
		if _, err := meetings.Apply(t.Context(), store, meeting.Change{Owner: s.alice, Key: key, Name: o.Name, Data: data}); err != nil {
			t.Fatal(err)
		}
		s.shows(deletedObjectsPath, "-Notify participants")
	}
	post := func(form url.Values, want int) {
		t.Helper()
		s.do(deletedObjectsPath, form)
		if outbox, err := store.Announcements(t.Context()); len(outbox) != want {
			t.Errorf("after %v: got %d announcements and %v, want %d", form, len(outbox), err, want)
		}
	}
	post(url.Values{"since": {"2000-01-01T00:00"}}, 3)
	s.shows(deletedObjectsPath, "Notify participants", "2100", "-<q>")
	for range 2 {
		post(url.Values{"notify": {"1"}}, 4)
	}
	s.shows(deletedObjectsPath, "-Notify participants")
}

func TestNoAnswerIsExpectedFromAList(t *testing.T) {
	s := newEditSite(t, "")
	directorytest.Add(t, s.cfg.Directory, "bob@example.org", secretHash)
	directorytest.Alias(t, s.cfg.Directory, "all@example.org", "alice@example.org", "bob@example.org")
	directorytest.Add(t, s.cfg.Directory, "zoe@firm.test", secretHash)
	directorytest.Add(t, s.cfg.Directory, "max@firm.test", secretHash)
	directorytest.Alias(t, s.cfg.Directory, "all@firm.test", "zoe@firm.test", "max@firm.test")
	err := directory.Options{Directory: s.cfg.Directory}.ChangeDomain(t.Context(), "firm.test", map[string]string{option.Pending: option.On})
	if err != nil {
		t.Fatal(err)
	}
	directorytest.Alias(t, s.cfg.Directory, "robert@example.org", "bob@example.org")
	for guest, want := range map[string]string{
		"all@example.org":    "-No response yet",
		"robert@example.org": "No response yet",
		"bob@example.org":    "No response yet",
		"all@example.net":    "No response yet",
		"all@firm.test":      "No response yet", // a pending domain's real server may have no such list
	} {
		s.phoneSaves("ORGANIZER:mailto:alice@example.org\nATTENDEE:mailto:" + guest + "\n")
		s.shows("/calendar/event"+s.query, guest, want)
	}
}
