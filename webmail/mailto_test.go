package webmail

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/submission"
)

// A mailto link in a message opens the compose page.
func TestMailto(t *testing.T) {
	for link, want := range map[string]submission.Fields{
		"mailto:ann@example.org": {To: "ann@example.org"},
		"MAILTO:ann@example.org,bob@example.org?Subject=a%20plan%20a+b&body=two%0D%0Alines&cc=carol@example.org": {
			To: "ann@example.org,bob@example.org", Cc: "carol@example.org", Subject: "a plan a+b", Text: "two\nlines",
		},
		"mailto:?to=ann@example.org&bcc=bob@example.org&attach=/etc/passwd": {To: "ann@example.org", Bcc: "bob@example.org"},
		"mailto:ann@example.org?subject=Re:%20one;%20two;three&in-reply-to=%3C1@example.org%3E": {
			To: "ann@example.org", Subject: "Re: one; two;three", InReplyTo: "<1@example.org>", References: "<1@example.org>",
		},
		"mailto:a%": {}, "https://example.org": {}, "": {},
	} {
		var got submission.Fields
		applyMailto(&got, link)
		if got.Sanitize(); got != want {
			t.Errorf("%s: %+v, want %+v", link, got, want)
		}
	}
	s := newSite(t)
	s.keep("INBOX", "Subject: Hello\n\nWrite to ann+x@example.org!\n")
	const link = "/write?mailto=mailto%3Aann%2Bx%40example.org"
	s.shows("/message?folder=INBOX&uid=1", `<a href="`+link+`"`)
	s.shows(link, `name="to" value="ann&#43;x@example.org"`)
	if page := s.shows("/write?mailto=mailto:ann@example.org?body=Hi"); !strings.Contains(page, "\nHi</textarea>") {
		t.Error(page)
	}
}
