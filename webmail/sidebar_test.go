package webmail

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/storage"
)

// Who has thousands of folders sees some of them beside a page, and reaches the others without a script.
func TestManyFolders(t *testing.T) {
	s := newSite(t)
	for i := range 1000 {
		if err := s.account().Create(t.Context(), fmt.Sprintf("Client %04d", i), storage.NoUse); err != nil {
			t.Fatal(err)
		}
	}
	s.keep("Client 0700", "Subject: News\n\nx\n")
	s.keep("INBOX", "Subject: Hello\n\nx\n")
	page := s.shows("/?folder=Client+0900", "Client 0001", "Client 0700", "Client 0900", "-Client 0500", "All 1006 folders", "Find a folder")
	if n := strings.Count(page, "<li class="); n > 110 {
		t.Errorf("%d folders stand beside the page", n)
	}

	page = s.shows("/folders", "Client 0001", "-Client 0500", "More folders")
	for n := 1; n < 9; n++ {
		_, next, more := strings.Cut(page, `<p class="foot"><a class="button quiet" href="`)
		if !more {
			if n != 4 {
				t.Errorf("%d pages with folders", n)
			}
			break
		}
		next, _, _ = strings.Cut(next, `"`)
		page = s.shows(html.UnescapeString(next))
	}
	if !strings.Contains(page, "Client 0999") {
		t.Errorf("the last page has no last folder:\n%s", page)
	}
	s.shows("/folders?find=client+05", "Client 0500", "Client 0599", "-More folders")
	s.shows("/folders?folder=Client+0950", "Client 0950", "Delete folder")
	s.shows("/folders?find=nobody", "No matching folders.")

	// A message goes to a folder that no list has room for.
	f := url.Values{"folder": {"INBOX"}, "uid": {"1"}, "do": {"move"}, "to": {""}, "next": {"/?folder=INBOX"}, "find": {"0555"}}
	choice := s.do("/act", f).Body.String()
	for _, text := range []string{`name="uid" value="1"`, `<button name="to" value="Client 0555">`, `name="next" value="/?folder=INBOX"`} {
		if !strings.Contains(choice, text) {
			t.Errorf("want %s in\n%s", text, choice)
		}
	}
	if strings.Contains(choice, `value="Client 0554"`) {
		t.Errorf("others are offered:\n%s", choice)
	}
	f.Set("to", "Client 0555")
	if w := s.do("/act", f); w.Code != http.StatusSeeOther {
		t.Errorf("status %d, %s", w.Code, w.Body)
	}
	s.shows("/?folder=Client+0555", "Hello")
}

// Two folders with the same last part of their names are told apart where they stand alone.
func TestTargets(t *testing.T) {
	s := newSite(t)
	for _, name := range []string{"Work/2026", "Home/2026"} {
		if err := s.account().Create(t.Context(), name, storage.NoUse); err != nil {
			t.Fatal(err)
		}
	}
	s.keep("INBOX", "Subject: Hello\n\nx\n")
	s.shows("/", `<option value="Work/2026">Work/2026</option>`, `<option value="Junk">Spam</option>`, "-Other folder")
}
