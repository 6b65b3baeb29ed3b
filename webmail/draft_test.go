package webmail

import (
	"html"
	"strings"
	"testing"
)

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
