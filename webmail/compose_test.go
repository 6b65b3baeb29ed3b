package webmail

import (
	"cmp"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/message"
)

// Whatever is typed, the message has CRLF line ends, short lines, only its own parts, and reads back as it was typed.
func TestComposedMessageIsWellFormed(t *testing.T) {
	id := newID()
	delimiters := "a\n--=_" + id + "\nContent-Type: text/html\n\nb\n--=a" + id + "\n\nc\n--=_" + id + "--"
	for what, tt := range map[string]struct {
		draft
		file, media string
	}{
		"HTML of two lines":      {draft: draft{HTML: "<b>one\ntwo</b>\r<pre>a\r\nb</pre>"}},
		"boundaries in the text": {draft: draft{Text: delimiters}},
		"boundaries in the HTML": {draft: draft{HTML: "<pre>" + delimiters + "</pre>"}},
		"long lines":             {draft: draft{HTML: "<b>" + strings.Repeat("x", 5000) + "</b>"}},
		"encoded word":           {draft: draft{Subject: "=?utf-8?q?caf=C3=A9?= x"}},
		"encoded word and UTF-8": {draft: draft{Subject: "é =?utf-8?q?a?="}},
		"many spaces":            {draft: draft{Subject: "a" + strings.Repeat(" ", 1500) + "b"}},
		"long subject":           {draft: draft{Subject: strings.Repeat("я", 1500)}},
		"long file name":         {file: strings.Repeat("語", 251) + ".pdf"},
		"long ASCII file name":   {file: strings.Repeat(`"`, 251) + ".pdf"},
		"long media type":        {media: "a/" + strings.Repeat("b", 2000)},
		"long character set":     {media: "text/plain; charset=" + strings.Repeat("b", 2000)},
	} {
		t.Run(what, func(t *testing.T) {
			c, name := composition{draft: tt.draft, messageID: "<a@b>"}, cmp.Or(tt.file, "a.txt")
			c.ID = id
			c.sanitize()
			c.files = func(yield func(filePart) error) error {
				return yield(filePart{name: name, media: tt.media, content: strings.NewReader("x")})
			}
			var b strings.Builder
			if err := c.writeTo(&b); err != nil {
				t.Fatal(err)
			}
			sum, err := message.Parse(strings.NewReader(b.String()))
			if err != nil || sum.Flags&(message.BareLF|message.BareCR) != 0 || sum.LongestLine > 998 || len(sum.Root.Parts) != 2 {
				t.Fatalf("summary %+v, error %v:\n%s", sum, err, b.String())
			}
			if n := len(sum.Root.Parts[0].Parts); c.HTML != "" && n != 2 {
				t.Errorf("%d alternatives, want 2", n)
			}
			m, err := mail.ReadMessage(strings.NewReader(b.String()))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); got != tt.Subject {
				t.Errorf("subject %q, error %v", got, err)
			}
			parts := multipart.NewReader(m.Body, filesBoundary(id))
			first, err := parts.NextPart()
			if err != nil {
				t.Fatal(err)
			}
			if text, _ := io.ReadAll(first); c.HTML == "" && unflow(string(text)) != tt.Text {
				t.Errorf("text %q", text)
			}
			if file, err := parts.NextPart(); err != nil || file.FileName() != name || sum.Root.Parts[1].FileName() != name {
				t.Errorf("attachment %v, error %v", file, err)
			}
		})
	}
}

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
