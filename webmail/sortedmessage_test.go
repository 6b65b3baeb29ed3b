package webmail

import (
	"net/url"
	"slices"
	"testing"
)

func TestMessageOpenedFromSortedList(t *testing.T) {
	s := newSite(t)
	s.keepNumbered(2*pageRows + 6)
	const path = "/message?folder=INBOX&only=unread&sort=oldest&uid="
	for range 2 { // the second time, it has been read
		page := s.shows(path + "103")
		for title, want := range map[string]string{
			"Back to the list": "/?folder=INBOX&from=50&only=unread&sort=oldest#m103",
			"Previous message": path + "101#now",
			"Next message":     path + "105#now",
		} {
			if got := s.linkTitled(page, title); got != want {
				t.Errorf("%s leads to %s, want %s", title, got, want)
			}
		}
	}

	s.do("/show", url.Values{"show": {"pane"}})
	page := s.shows(path+"101", `uid=101#now" aria-current="true"`)
	if got := listedSubjects(page); !slices.Equal(got, []string{"Note 101", "Note 105"}) {
		t.Errorf("the list next to the message has %q", got)
	}
	s.wantListed(firstGroups(`data-live="([^"]*)"`, page)[0]+"&fresh=1", "Note 101,Note 105")

	if to := s.do(path+"999", nil).Header().Get("Location"); to != "/?folder=INBOX&only=unread&sort=oldest" {
		t.Errorf("a message that is gone leads to %s", to)
	}
}
