package webmail

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/submission"
)

// People are found, and sorted, without regard to accents, as mail is.
func TestBookWithoutAccents(t *testing.T) {
	s := newSite(t)
	v := &request{s: s.Server, r: httptest.NewRequestWithContext(t.Context(), "GET", "/contacts", nil), mail: s.account(), account: s.alice}
	if _, err := v.user().PutContacts(t.Context(), []account.Contact{{ID: submission.NewID(), Name: "Zoe"}, {ID: submission.NewID(), Name: "Änne Müller"}}); err != nil {
		t.Fatal(err)
	}
	page := s.shows("/contacts", "Zoe", "Änne")
	if strings.Index(page, "<b>Zoe") < strings.Index(page, "<b>Änne") {
		t.Error("Zoe comes first")
	}
	s.shows("/contacts?find=muller", "<b>Änne", "-<b>Zoe")
}
