package webmail

import (
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/message"
)

const (
	rewrittenFrom = "From: \"Doe, Pat via Growers\" <growers@lists.example>\n"
	growersPost   = "To: growers@lists.example\nSubject: Re: Frost\nList-Id: <growers.lists.example>\nList-Post: <mailto:growers@lists.example>\n\nAny fleece will do.\n"
)

func TestIsListAddress(t *testing.T) {
	for value, want := range map[string]bool{
		"<mailto:growers@lists.example>":                                   true,
		"<MAILTO:Growers@Lists.Example?subject=post> (Postings welcome)":   true,
		"<https://lists.example/post>,\r\n <mailto:growers@lists.example>": true,
		"<mailto:growers%40lists.example>":                                 true,
		"<mailto:all-growers@lists.example>":                               false,
		"<mailto:growers@lists.example.net>":                               false,
		"NO (posting is not allowed)":                                      false,
	} {
		if got := isListAddress("growers@lists.example", []byte("List-Post: "+value+"\r\n\r\n")); got != want {
			t.Errorf("%q: got %t", value, got)
		}
	}
}

func TestContactOfListPost(t *testing.T) {
	const pat = "/contacts?address=pat%40farm.example&name=Doe%2C+Pat#contact"
	s := newSite(t)
	for _, c := range []struct{ fields, want string }{
		{`Reply-To: "Doe, Pat" <pat@farm.example>`, pat},
		{`Reply-To: Growers <growers@lists.example>, "Doe, Pat" <pat@farm.example>`, pat},
		{"Reply-To: pat@farm.example", "/contacts?address=pat%40farm.example#contact"},
		{"Reply-To: growers@lists.example\n" + `X-Original-From: "Doe, Pat" <pat@farm.example>`, pat},
		{"Reply-To: growers@lists.example\n" + `Cc: Sam <sam@orchard.example>, "Doe, Pat" <pat@farm.example>`, pat},
		{"Reply-To: Buyers <buyers@lists.example>\n" + `Cc: "Doe, Pat" <pat@farm.example>`, pat},
		{`Reply-To: "Doe, Pat" <GROWERS@lists.example>`, ""},
		{"Cc: Sam <sam@orchard.example>", ""},
	} {
		uid := s.keep("INBOX", rewrittenFrom+c.fields+"\n"+growersPost)
		page := s.shows("/message?folder=INBOX&uid="+decimal(uid), "Block the mailing list growers@lists.example", "-Block sender")
		if got := strings.Join(firstGroups(`href="([^"]*)">Add to contacts`, page), " "); got != c.want {
			t.Errorf("%s: the link is %q, want %q", c.fields, got, c.want)
		}
		s.do("/act", url.Values{"folder": {"INBOX"}, "uid": {decimal(uid)}, "do": {"trash"}})
	}
	uid := s.keep("INBOX", "From: Sam <sam@orchard.example>\nReply-To: growers@lists.example\n"+growersPost)
	s.shows("/message?folder=INBOX&uid="+decimal(uid), "Block sender", "-Block the mailing list", "address=sam%40orchard.example&amp;name=Sam#contact")
}

func TestNoticesNameTheList(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "From: Sam <sam@orchard.example>\n"+growersPost)
	s.keep("INBOX", "From: Sam <sam@orchard.example>\n"+growersPost)
	s.keep("INBOX", rewrittenFrom+growersPost)
	s.keep("INBOX", rewrittenFrom+growersPost)
	for _, c := range []struct {
		do, uids string
		want     bool
	}{{"junk", "1", false}, {"junk", "2-3", true}, {"archive", "4", false}} {
		page := s.followPost("/act", url.Values{"folder": {"INBOX"}, "uid": {c.uids}, "do": {c.do}})
		if got := strings.Contains(page, "from the mailing list growers@lists.example may also go to Spam"); got != c.want {
			t.Errorf("%s %s: the notice names the list: %t", c.do, c.uids, got)
		}
	}
	page := s.followPost("/settings/spam", url.Values{"do": {"block"}, "sender": {"growers@lists.example"}, "is-list": {"1"}, "next": {"/"}})
	if !strings.Contains(page, "Blocked the mailing list growers@lists.example.") {
		t.Error(page)
	}
}

func FuzzListAuthor(f *testing.F) {
	f.Add(rewrittenFrom + "Reply-To: Pat <pat@farm.example>\nX-Original-From: growers@lists.example\n" + growersPost)
	f.Fuzz(func(t *testing.T, header string) {
		sum, err := message.Parse(strings.NewReader(header))
		if err != nil {
			return
		}
		for _, from := range people(sum.Header.From) {
			if isListAddress(from.Address, []byte(header)) && strings.EqualFold(listAuthor(from, &sum.Header, []byte(header)).Address, from.Address) {
				t.Errorf("the author is the list %s", from.Address)
			}
		}
	})
}
