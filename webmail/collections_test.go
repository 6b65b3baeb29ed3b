package webmail

import (
	"bytes"
	"fmt"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
)

func calendarFile(events int) string {
	var b strings.Builder
	for i := range events {
		fmt.Fprintf(&b, "BEGIN:VEVENT\nUID:%d\nDTSTART:20270301T100000Z\nSUMMARY:<q>Event %[1]d.\nEND:VEVENT\n", i)
	}
	return "BEGIN:VCALENDAR\nVERSION:2.0\n" + b.String() + "END:VCALENDAR\n"
}

func (s *site) importCollection(field, value, file string, status int, texts ...string) {
	s.t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	part, _ := form.CreateFormFile("file", "<q>.ics")
	fmt.Fprint(part, file)
	_ = form.WriteField(field, value)
	form.Close()
	w := httptest.NewRecorder()
	s.serve(w, http.MethodPost, collectionsPath+"/import", form.FormDataContentType(), &body)
	for _, text := range texts {
		if page := w.Body.String(); w.Code != status || !strings.Contains(page, text) || strings.Contains(page, "<q>") {
			s.t.Fatalf("got status %d, want %d and %q in\n%s", w.Code, status, text, page)
		}
	}
}

func TestManageCollections(t *testing.T) {
	s := newSite(t)
	for range 2 {
		s.followPost(collectionsPath, url.Values{"do": {"create"}, "id": {"cwork"}, "title": {"<q>Work"}, "color": {"#ff0000"}})
	}
	s.importCollection("into", "cwork", calendarFile(2), 200, "Imported: 2.")
	s.importCollection("into", "cwork", calendarFile(3)+"BEGIN:VEVENT\nSUMMARY:<q>Cut\n", 200, "Imported: 1. Already there: 2.", "Left out", "&gt;Cut")
	s.importCollection("into", "adefault", calendarFile(1), 200, "Nothing was imported.", "need a calendar")
	s.importCollection("title", "Club", "BEGIN:VCARD\nFN:Al\nEND:VCARD\n", 200, "Club", "Imported: 1.")
	s.shows(collectionsPath, "&gt;Work", "-<q>", `fill="#ff0000"`, "Calendar · 3 items", "Address book · 1 item", "-another server")

	s.followPost(collectionsPath, url.Values{"do": {"save"}, "id": {"cwork"}, "title": {"Job"}, "color": {"#00ff00"}})
	s.shows(collectionsPath+"?edit=cwork", `value="Job"`, `value="#00ff00"`, `value="delete"`, "cannot be recovered", "organizers are not told")
	s.shows(collectionsPath+"?edit=cdefault", `-value="delete"`)
	w := s.do(collectionsPath+"/download?id=cwork", nil)
	if strings.Count(w.Body.String(), "BEGIN:VEVENT") != 3 || !strings.Contains(w.Header().Get("Content-Disposition"), `attachment; filename="Job.ics"`) {
		t.Errorf("%v\n%s", w.Header(), w.Body)
	}

	s.cfg.Clients = func() autoconfig.Settings {
		return autoconfig.Settings{DAV: autoconfig.DAV{Path: "/dav/", Contacts: true}}
	}
	s.shows(collectionsPath, "another server for calendars", "-another server for contacts")
}

func TestCollectionImportLimits(t *testing.T) {
	s := newSite(t)
	s.cfg.Memory = memory.New(64<<20, 0)
	if _, err := s.cfg.Memory.Reserve(t.Context(), 44<<20); err != nil {
		t.Fatal(err)
	}
	s.importCollection("into", "", calendarFile(1), 200, "Imported: 1.")
	s.importCollection("into", "", calendarFile(14_000), http.StatusServiceUnavailable, "busy")
	s.cfg.MaxMessageBytes = 1024
	s.importCollection("into", "", calendarFile(20), http.StatusRequestEntityTooLarge, "1 KB")
}

func TestRecoverObjects(t *testing.T) {
	s := newSite(t)
	s.mail.Keep.Store(int64(7 * 24 * time.Hour))
	s.shows("/deleted", deletedObjectsPath)
	s.shows(deletedObjectsPath, "No deleted events")
	s.followPost(collectionsPath, url.Values{"do": {"create"}, "id": {"cwork"}, "title": {"Work"}})
	s.importCollection("into", "cwork", calendarFile(1200), 200, "Imported")
	store := s.cfg.Collections.Open(mailbox.Objects{Account: s.account()})
	c, err := store.Collection(t.Context(), collection.Key{Kind: collection.Calendar, Name: "work"})
	if err != nil {
		t.Fatal(err)
	}
	entries, _ := c.Entries(t.Context())
	for i, e := range entries {
		if err := store.Delete(t.Context(), c.Key, e.Name, nil); err != nil {
			t.Fatal(err)
		}
		if i == 0 { // this one was deleted on purpose
			s.mail.Advance(time.Hour)
		}
	}
	submitFirst := func(field, want string) {
		t.Helper()
		value := regexp.MustCompile(`name="` + field + `" value="([^"]+)`).FindStringSubmatch(s.shows(deletedObjectsPath))[1]
		if page := s.followPost(deletedObjectsPath, url.Values{field: {value}}); !strings.Contains(page, want) {
			t.Fatalf("want %q in\n%s", want, page)
		}
	}
	page := s.shows(deletedObjectsPath, "Event 1150.", "-Event 1149.", "-<q>")
	s.shows(linksTo(page, "Deleted earlier")[0], "-Event 1150.", "Event 1149.")
	submitFirst("id", "Items recovered: 1.")
	submitFirst("since", "Items recovered: 1198.")

	s.followPost(collectionsPath, url.Values{"do": {"delete"}, "id": {"cwork"}})
	s.shows(collectionsPath, "-Work")
	submitFirst("id", "Items recovered: 1199.")
	s.shows(collectionsPath, "Work")
	s.shows(deletedObjectsPath, "1 item", "Event 0.")
}

func TestCollectionsAreOnlyForTheOwner(t *testing.T) {
	for route := range routes {
		if strings.Contains(route, collectionsPath) && delegateRoutes[route] != ownerOnly {
			t.Errorf("a delegate can use %s", route)
		}
	}
}

func TestCollectionsDuringUpgrade(t *testing.T) {
	s := newSite(t)
	s.cfg.Directory, _ = directorytest.AtLevel(t, feature.Collections.Level()-1)
	directorytest.Add(t, s.cfg.Directory, "alice@example.org", secretHash)
	s.shows(collectionsPath, "upgrade is complete", "-Import into")
	s.importCollection("into", "", calendarFile(1), http.StatusServiceUnavailable, "upgrade is complete")
}
