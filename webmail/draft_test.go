package webmail

import (
	"html"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// A letter whose sending has begun is the same octets on a node with another time zone: else it would be sent twice.
func TestSameLetterInAnotherZone(t *testing.T) {
	s := newSite(t)
	sent := func(zone *time.Location) string {
		t.Helper()
		s.cfg.Zone = zone
		v := &request{s: s.Server, w: httptest.NewRecorder(), r: httptest.NewRequestWithContext(t.Context(), "POST", "/send", nil), mail: s.account(), account: s.alice}
		d, err := v.drafts().storeDraft(&composeForm{draft: draft{ID: strings.Repeat("1f", 16), To: "bob@example.org", Text: "Hello"}}, submitPending)
		if err != nil {
			t.Fatal(err)
		}
		defer d.view.Close()
		o, err := v.open("Drafts", d.uid)
		if err != nil {
			t.Fatal(err)
		}
		defer o.view.Close()
		r, err := o.sendable()
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	if first, again := sent(time.FixedZone("", 3600)), sent(time.UTC); first != again {
		t.Errorf("%s\nbecomes\n%s", first, again)
	}
}

// Who chooses a time, and then writes on instead, still comes back to where the letter was begun.
func TestBackFromSendLater(t *testing.T) {
	s := newSite(t)
	s.keep("Drafts", "Subject: Plan\n\n")
	s.shows("/write?draft=1&next=/scheduled", `name="next" value="/scheduled"`)
	page := s.shows("/later?draft=1&next=/scheduled", "Plan")
	_, back, _ := strings.Cut(page, `<a class="back" data-key="u" href="`)
	back, _, _ = strings.Cut(back, `"`)
	s.shows(html.UnescapeString(back), `name="next" value="/scheduled"`)
}
