package webmail

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/submission"
)

func TestParseUnsubscribe(t *testing.T) {
	letter := func(to, subject, text string) *unsubscribeLink {
		return &unsubscribeLink{To: to, Subject: subject, Text: text}
	}
	page := func(url, host string) *unsubscribeLink { return &unsubscribeLink{Page: url, Host: host} }
	for _, tt := range []struct {
		value string
		want  *unsubscribeLink
	}{
		{"", nil},
		{"no brackets@example.org", nil},
		{"<mailto:leave@lists.example>", letter("leave@lists.example", "unsubscribe", "unsubscribe")},
		{
			"<https://news.example/u?id=1>, (or) <MAILTO:a+b@lists.example?Subject=bye%20a+b&body=two%0D%0Alines&cc=boss@example.org>",
			letter("a+b@lists.example", "bye a+b", "two  lines"),
		},
		{"<mailto:a@b.example,c@d.example>, <https://news.example/u?id=1&x=y>", page("https://news.example/u?id=1&x=y", "news.example")},
		{"<https://news.\r\n example/u>", page("https://news.example/u", "news.example")},
		{"<https://bücher.example:8443/u>", page("https://xn--bcher-kva.example:8443/u", "xn--bcher-kva.example")},
		{"=?us-ascii?Q?=3Chttps=3A=2F=2Fnews=2Eexample=2Fu=3Fid?= =?us-ascii?Q?=3D1=3E?=", page("https://news.example/u?id=1", "news.example")},
		{"=?utf-8?Q?<mailto:leave=40lists.example>?=", letter("leave@lists.example", "unsubscribe", "unsubscribe")},
		{"http://news.example/u?id=1,2", page("http://news.example/u?id=1,2", "news.example")},
		{"http://news.example/u,mailto:leave@lists.example, (or call)", letter("leave@lists.example", "unsubscribe", "unsubscribe")},
		{"<http://old.example/u>, <https://news.example/u>", page("https://news.example/u", "news.example")},
		{"<ftp://news.example/u>, <javascript:alert(1)>, <https://bank.example@evil.example/>, <https:///u>, <https://news.example/u", nil},
	} {
		got := parseUnsubscribe(tt.value)
		if got != nil && got.To != "" {
			if !submission.IsID(got.ID) {
				t.Errorf("%q: ID %q", tt.value, got.ID)
			}
			got.ID = ""
		}
		if d := cmp.Diff(tt.want, got); d != "" {
			t.Errorf("%q (-want +got):\n%s", tt.value, d)
		}
	}
}

// Whatever a header says, it is a letter to one address, or a web page.
func FuzzParseUnsubscribe(f *testing.F) {
	f.Add("<mailto:a@b.example?subject=x&body=y>, <https://c.example/>")
	f.Add("<mailto:%22a%0Ab%22@c?subject=%>,<https://[::1]/>")
	f.Fuzz(func(t *testing.T, value string) {
		is := parseUnsubscribe(value)
		switch {
		case is == nil:
		case is.To != "":
			if to, err := addrlist.Parse(is.To); err != nil || len(to) != 1 || strings.ContainsAny(is.To+is.Subject+is.Text, "\r\n") || len(is.Subject)+len(is.Text) > 2*maxUnsubscribeText {
				t.Errorf("%q becomes %+v", value, is)
			}
		case !strings.HasPrefix(is.Page, "https://") && !strings.HasPrefix(is.Page, "http://") || is.Host == "":
			t.Errorf("%q becomes %+v", value, is)
		}
	})
}
