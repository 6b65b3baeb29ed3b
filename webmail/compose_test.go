package webmail

import (
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestReplyRecipients(t *testing.T) {
	s := newSite(t)
	for _, tt := range []struct{ header, how, to string }{
		{"From: Lee, Ann <a@x.example>", "reply", `&#34;Lee, Ann&#34; &lt;a@x.example&gt;`},
		{"From: a@x.example\nTo: Me, Alice <alice@example.org>, Roe, Bob <b@x.example>", "all", `a@x.example, &#34;Roe, Bob&#34; &lt;b@x.example&gt;`},
		{"From: a@x.example\nReply-To: <>", "reply", "a@x.example"},
		{"From: a@x.example\nReply-To: undisclosed-recipients:;", "all", "a@x.example"},
		{"From: a@x.example\nReply-To: No Reply", "reply", "a@x.example"},
		{"From: a@x.example\nReply-To: <>, Desk, Help <h@x.example>", "reply", `&#34;Desk, Help&#34; &lt;h@x.example&gt;`},
	} {
		uid := s.keep("INBOX", tt.header+"\n\ntext\n")
		s.shows("/write?folder=INBOX&answer="+tt.how+"&uid="+decimal(uid), `name="to" value="`+tt.to+`"`)
	}
}

// Webmail creates only folders that IMAP can open.
func TestFolderNamesSuitIMAP(t *testing.T) {
	s := newSite(t)
	names := func() (list []string) {
		all, err := s.account().List(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range all {
			list = append(list, f.Name)
		}
		return list
	}
	for typed, want := range map[string]string{
		"../../x": "", "a/./b": "", ".\u200b.": "", "\u200b": "", strings.Repeat("я", 128): "",
		"a\u200bb\ufeff": "ab", "Cafe\u0301": "Café", " c \u2060/\u200ed": "c/d", "e\u200cf": "e\u200cf",
	} {
		for _, form := range []url.Values{{"do": {"make"}, "name": {typed}}, {"do": {"make"}, "in": {typed}, "name": {"z"}}, {"do": {"rename"}, "folder": {"Old"}, "to": {typed + "/y"}}} {
			s.do("/folders", url.Values{"do": {"make"}, "name": {"Old"}})
			before := names()
			s.do("/folders", form)
			created := want + map[bool]string{true: "/z"}[form.Has("in")] + map[bool]string{true: "/y"}[form.Has("to")]
			if after := names(); want == "" && !slices.Equal(before, after) || want != "" && !slices.Contains(after, created) {
				t.Errorf("%q: the folders are %q", form, after)
			}
		}
	}
}
