package webmail

import (
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/addrlist"
)

// What cannot be stored is shown again as it was typed, with the reason.
func TestWrongTimeZoneIsSaidInPlace(t *testing.T) {
	s := newSite(t)
	w := s.do("/settings/mail", url.Values{"zone": {"Nowhere"}, "signature": {"Alice in the garden"}, "undo": {"10"}})
	for _, want := range []string{"Unknown time zone Nowhere.", `value="Nowhere"`, "Alice in the garden", ">Save<"} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("status %d, and want %q in\n%s", w.Code, want, w.Body)
		}
	}
}

func TestPreferencesCountCharacters(t *testing.T) {
	const maxSignature = 4000
	s := newSite(t)
	name := strings.Repeat("я", addrlist.MaxName)
	for _, signature := range []string{strings.Repeat("я", 2100), strings.Repeat("語", maxSignature), strings.Repeat("<", maxSignature)} {
		if w := s.do("/settings/mail", url.Values{"undo": {"0"}, "name": {name}, "signature": {signature}}); w.Code != 303 {
			t.Errorf("%.3s…: status %d", signature, w.Code)
		}
	}
	s.shows("/write", name)
	if w := s.do("/settings/mail", url.Values{"undo": {"0"}, "signature": {strings.Repeat("я", maxSignature+1)}}); w.Code != 413 {
		t.Errorf("one character too many: status %d", w.Code)
	}
}
