package webmail

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/covey-mail/covey/storage"
)

// A folder that came into the Trash after the page was made is not deleted for good with what that shows.
func TestEmptyTrashAsShown(t *testing.T) {
	s := newSite(t)
	fill := func(folder, subject string) {
		t.Helper()
		if err := s.account().Create(t.Context(), folder, storage.NoUse); err != nil {
			t.Fatal(err)
		}
		s.keep(folder, "Subject: "+subject+"\n\n")
	}
	s.keep("Trash", "Subject: Old\n\n")
	fill("Trash/Old", "Older")
	s.shows("/folders?folder=Trash", `name="below" value="1"`, "2 messages and 1 folder will be permanently deleted")
	fill("Trash/Boat", "Sails")
	f := url.Values{"folder": {"Trash"}, "upto": {"1"}, "below": {"1"}, "do": {"empty"}, "next": {"/"}}
	if w := s.do("/folders", f); w.Code != http.StatusConflict {
		t.Errorf("status %d", w.Code)
	}
	s.shows("/?folder=Trash", "Old")
	s.shows("/?folder=Trash%2FBoat", "Sails")
	f.Set("below", "2")
	for range 2 { // the answer may have been lost
		if w := s.do("/folders", f); w.Code != http.StatusSeeOther {
			t.Errorf("status %d: %s", w.Code, w.Body)
		}
	}
}
