package webmail

import (
	"fmt"
	"testing"
)

func TestAuthorsOfAConversation(t *testing.T) {
	const list = " <growers@lists.example>"
	for _, c := range []struct{ from, want string }{
		{"Pat Doe via Growers" + list, "Ann, Pat"},
		{`"Pat via Growers"` + list, "Ann, Pat"},
		{`"'Pat Doe' via Garden Growers"` + list, "Ann, Pat"},
		{`"'Pat O'Neil' über Garden Growers"` + list, "Ann, Pat"},
		{`"pat--- via Growers"` + list, "Ann, pat"},
		{`"\"Pat Doe\" (via growers Mailing List)"` + list, "Ann, Pat"},
		{"Pat Doe a través de Growers" + list, "Ann, Pat"},
		{`"Doe, Pat via Growers"` + list, "Ann, Pat"},
		{"Ann Bell via Growers" + list, "Ann Bell via Growers"},
		{`"Doe, Jo" <jo@example.net>`, "Ann, Jo"},
		{`"DOE, JO" <jo@example.net>`, "Ann, JO"},
		{`"van Dijk, Zoe M (Sales, North)" <zoe@example.net>`, "Ann, Zoe"},
		{`"Pat Doe, PhD" <pat@example.net>`, "Ann, Pat"},
		{`"Pat Doe, Garden Shop" <pat@example.net>`, "Ann, Pat"},
		{`"Acme, Inc." <info@example.net>`, "Ann, Acme"},
		{"Ask the Team <team@example.net>", "Ann, Ask the Team"},
		{"<pat@example.net>", "Ann, pat@example.net"},
	} {
		s := newSite(t)
		for i, from := range []string{"Ann Bell <ann@example.net>", c.from} {
			s.keep("INBOX", fmt.Sprintf("From: %s\nTo:%s\nSubject: Seeds\nMessage-ID: <%d@x>\nReferences: <root@x>\n\nWho has some?\n", from, list, i))
		}
		if got := s.inboxRows()[0].Names; got != c.want {
			t.Errorf("%s: got %q, want %q", c.from, got, c.want)
		}
	}
}

// visit returns a request of alice.
func (s *site) visit() *request {
	s.t.Helper()
	v := visitOf(s.t, s.mail, "/")
	v.s, v.mail, v.account = s.Server, s.account(), s.alice
	return v
}

func (s *site) inboxRows() []row {
	s.t.Helper()
	return shelved(s.t, s.visit(), "INBOX", 0, 0).Rows
}
