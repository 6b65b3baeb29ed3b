package webmail

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/mailbox"
)

func TestEventRightsInSharedCalendar(t *testing.T) {
	for _, c := range []struct {
		share, class   string
		sees, canWrite bool
	}{
		{"none", "PUBLIC", false, false},
		{"read", "PUBLIC", true, false},
		{"read", "PRIVATE", false, false},
		{"edit", "PRIVATE", false, false},
		{"edit", "PUBLIC", true, true},
	} {
		t.Run(c.share+" "+c.class, func(t *testing.T) {
			s, ctx := newEditSite(t, ""), t.Context()
			bob := directorytest.Add(t, s.cfg.Directory, "bob@example.org", secretHash)
			store := s.cfg.Collections.Open(mailbox.Objects{Account: s.mail.Service.Account(bob.ID, bob.Shard, 0)})
			key := collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}
			data := fmt.Appendf(nil, "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:b\nSUMMARY:Dentist\nCLASS:%s\nDTSTART:21000301T100000Z\nEND:VEVENT\nEND:VCALENDAR\n", c.class)
			_, err := store.Put(ctx, collection.Put{Key: key, Name: "b.ics", Data: data})
			if err == nil && c.share != "none" {
				err = directory.CalendarsOf(s.cfg.Directory).SetShare(ctx, directory.CalendarShare{Owner: bob.ID, Delegate: s.alice.ID, Edit: c.share == "edit"})
			}
			if err != nil {
				t.Fatal(err)
			}
			form := url.Values{"calendar": {collection.SharedName(bob.ID, key.Name)}, "name": {"b.ics"}}
			for _, page := range []string{"?view=day&date=2100-03-01", "/search?q=dent", "/event?" + form.Encode()} {
				if strings.Contains(s.do("/calendar"+page, nil).Body.String(), "Dentist") != c.sees {
					t.Errorf("%s: want the title shown: %v", page, c.sees)
				}
			}
			form.Set("start", "2100-03-02T10:00")
			form.Set("end", "2100-03-02T11:00")
			for _, action := range []string{"move", "delete"} {
				before, err := store.Get(ctx, key, "b.ics")
				if err != nil {
					t.Fatal(err)
				}
				form.Set("etag", eventTag(before.Entry))
				s.do("/calendar/"+action, form)
				after, _ := store.Get(ctx, key, "b.ics")
				if changed := string(after.Data) != string(before.Data); changed != c.canWrite {
					t.Errorf("%s changed the event: %v", action, changed)
				}
			}
		})
	}
}
