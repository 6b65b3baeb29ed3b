package display

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/message"
)

// A mail is a message under test.
type mail struct {
	sum *message.Summary
	src message.Source
}

// parse reads a message whose lines end in LF alone.
func parse(t testing.TB, text string) mail {
	t.Helper()
	text = strings.ReplaceAll(text, "\n", "\r\n")
	sum, err := message.Parse(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	const prefix = "Delivered-To: x\r\n"
	return mail{sum, message.Source{Prefix: len(prefix), Open: func() (io.ReaderAt, error) { return strings.NewReader(prefix + text), nil }}}
}

// multi writes a multipart with its parts. Each part begins with its media type, and fields behind it; its
// body comes after an empty line, or it is a multipart itself.
func multi(kind string, parts ...string) string {
	boundary := fmt.Sprintf("=_%s%d", kind, len(strings.Join(parts, "")))
	out := "multipart/" + kind + "; boundary=\"" + boundary + "\"\n\n"
	for _, p := range parts {
		out += "--" + boundary + "\nContent-Type: " + p + "\n"
	}
	return out + "--" + boundary + "--\n"
}

func (m mail) list(leaves []Leaf) string {
	var out []string
	for _, l := range leaves {
		out = append(out, fmt.Sprint(l.Part.Media, l.Number))
	}
	return strings.Join(out, " ")
}

func TestChoose(t *testing.T) {
	const (
		plain    = "text/plain\n\ntext\n"
		html     = "text/html\n\n<p>text\n"
		empty    = "text/plain\n\n"
		picture  = "image/png; name=a.png\nContent-ID: <a@x>\n\nx\n"
		photo    = "image/jpeg; name=photo.jpg\nContent-Disposition: inline\n\nx\n"
		pdf      = "application/pdf; name=a.pdf\nContent-Disposition: attachment\n\nx\n"
		calendar = "text/calendar; method=REQUEST\n\nx\n"
		ics      = "application/ics; name=invite.ics\nContent-Disposition: attachment\n\nx\n"
	)
	type result struct{ Body, Files, Invitations string }
	for _, tt := range []struct {
		what, message string
		html, text    result // as HTML and as text
		both          bool
	}{
		{what: "plain", message: plain, html: result{Body: "text/plain[1]"}, text: result{Body: "text/plain[1]"}},
		{what: "without a type", message: "\n\ntext", html: result{Body: "text/plain[1]"}, text: result{Body: "text/plain[1]"}},
		{what: "alternatives", message: multi("alternative", plain, html), both: true, html: result{Body: "text/html[2]"}, text: result{Body: "text/plain[1]"}},
		{what: "alternatives, the text empty", message: multi("alternative", empty, html), html: result{Body: "text/html[2]"}, text: result{Body: "text/html[2]"}},
		{what: "alternatives, neither", message: multi("alternative", "application/x\n\nx\n", "application/y\n\ny\n"),
			html: result{Files: "attachment"}, text: result{Files: "attachment"}},
		{what: "newsletter", message: multi("alternative", plain, multi("related", html, picture)), both: true,
			html: result{Body: "text/html[2 1] image/png[2 2]"}, text: result{Body: "text/plain[1]"}},
		{what: "newsletter, the other way round", message: multi("related", multi("alternative", plain, html), picture, pdf), both: true,
			html: result{Body: "text/html[1 2] image/png[2]", Files: "a.pdf"}, text: result{Body: "text/plain[1 1]", Files: "a.pdf"}},
		{what: "attachments", message: multi("mixed", multi("alternative", plain, html), pdf, pdf, "text/plain; name=notes.txt\n\nx\n"), both: true,
			html: result{Body: "text/html[1 2]", Files: "a.pdf|a (2).pdf|notes.txt"}, text: result{Body: "text/plain[1 1]", Files: "a.pdf|a (2).pdf|notes.txt"}},
		{what: "Apple Mail: attachment within an alternative", message: multi("alternative", plain, multi("mixed", html, pdf, html)), both: true,
			html: result{Body: "text/html[2 1] text/html[2 3]", Files: "a.pdf"}, text: result{Body: "text/plain[1]", Files: "a.pdf"}},
		{what: "Apple Mail: photos between texts", message: multi("mixed", plain, photo, plain),
			html: result{Body: "text/plain[1] image/jpeg[2] text/plain[3]", Files: "photo.jpg"},
			text: result{Body: "text/plain[1] image/jpeg[2] text/plain[3]", Files: "photo.jpg"}},
		{what: "invitation, twice", message: multi("mixed", multi("alternative", plain, html, calendar), ics), both: true,
			html: result{Body: "text/html[1 2]", Invitations: "attachment.ics"}, text: result{Body: "text/plain[1 1]", Invitations: "attachment.ics"}},
		{what: "calendars attached", message: multi("mixed", plain, ics, ics),
			html: result{Body: "text/plain[1]", Invitations: "invite.ics|invite (2).ics"}, text: result{Body: "text/plain[1]", Invitations: "invite.ics|invite (2).ics"}},
		{what: "a calendar by its name alone", message: multi("mixed", plain, "application/octet-stream; name=Termin.ICS\nContent-Disposition: attachment\n\nx\n"),
			html: result{Body: "text/plain[1]", Invitations: "Termin.ICS"}, text: result{Body: "text/plain[1]", Invitations: "Termin.ICS"}},
		{what: "signed", message: multi("signed", plain, "application/pgp-signature; name=signature.asc\n\nx\n"),
			html: result{Body: "text/plain[1]"}, text: result{Body: "text/plain[1]"}},
		{what: "HTML attached", message: multi("mixed", plain, "text/html; name=invoice.html\n\nx\n"),
			html: result{Body: "text/plain[1]", Files: "invoice.html"}, text: result{Body: "text/plain[1]", Files: "invoice.html"}},
		{what: "patch", message: multi("mixed", plain, "text/x-patch; name=a.patch\nContent-Disposition: inline\n\nx\n"),
			html: result{Body: "text/plain[1] text/x-patch[2]", Files: "a.patch"}, text: result{Body: "text/plain[1] text/x-patch[2]", Files: "a.patch"}},
		{what: "bounce", message: multi("report", plain, "message/delivery-status\n\nx\n", "message/rfc822\n\nSubject: Re: a/b\n\ntext\n"),
			html: result{Body: "text/plain[1]", Files: "delivery-report.txt|Re_ a_b.eml"}, text: result{Body: "text/plain[1]", Files: "delivery-report.txt|Re_ a_b.eml"}},
		{what: "nothing but a file", message: pdf, html: result{Files: "a.pdf"}, text: result{Files: "a.pdf"}},
	} {
		m := parse(t, "Content-Type: "+tt.message)
		for _, text := range []bool{false, true} {
			want := tt.html
			if text {
				want = tt.text
			}
			s := Choose(m.sum, Want{Text: text})
			got := result{Body: m.list(s.Body), Files: names(s.Files), Invitations: names(s.Invitations)}
			if diff := cmp.Diff(want, got); diff != "" || s.Both != tt.both || s.HTML != strings.Contains(got.Body, "html") {
				t.Errorf("%s, text %v: both %v, HTML %v\n%s", tt.what, text, s.Both, s.HTML, diff)
			}
			for _, l := range s.Body {
				if part := m.sum.Part(l.Number); part != l.Part {
					t.Errorf("%s: %v is another part", tt.what, l.Number)
				}
			}
		}
	}
}

func names(files []File) string {
	var out []string
	for _, f := range files {
		out = append(out, f.Name)
	}
	return strings.Join(out, "|")
}

// TestChooseAttached looks into messages within a message.
func TestChooseAttached(t *testing.T) {
	inner := "message/rfc822\n\nSubject: inner\nContent-Type: " + multi("mixed", "text/plain\n\nx\n", "message/rfc822\n\nSubject: innermost\n\ny\n")
	m := parse(t, "Subject: outer\nContent-Type: "+multi("mixed", "text/plain\n\nz\n", inner))
	s := Choose(m.sum, Want{})
	if names(s.Files) != "inner.eml" {
		t.Fatalf("files %q", names(s.Files))
	}
	s = Choose(m.sum, Want{In: s.Files[0].Number})
	if s.Header.Subject != "inner" || m.list(s.Body) != "text/plain[2 1]" || names(s.Files) != "innermost.eml" {
		t.Fatalf("%q, body %s, files %q", s.Header.Subject, m.list(s.Body), names(s.Files))
	}
	s = Choose(m.sum, Want{In: s.Files[0].Number})
	if s.Header.Subject != "innermost" || m.list(s.Body) != "text/plain[2 2 1]" || m.sum.Part(s.Body[0].Number) != s.Body[0].Part {
		t.Fatalf("%q, body %s", s.Header.Subject, m.list(s.Body))
	}
	for _, number := range [][]int{{1}, {9}, {2, 1}} {
		if s := Choose(m.sum, Want{In: number}); s.Header != nil || len(s.Body) > 0 {
			t.Errorf("%v: %+v", number, s)
		}
		if text, _, err := Quote(Choose(m.sum, Want{In: number}), m.src, Reply, nil); text != "" || err != nil {
			t.Errorf("%v is quoted as %q, %v", number, text, err)
		}
	}
}

// TestOpen: transfer encodings, and the lines in front of a message.
func TestOpen(t *testing.T) {
	for _, tt := range []struct{ encoding, body, want string }{
		{"base64", "aGVs\nbG8=", "hello"},
		{"quoted-printable", "h=65llo=\n!", "hello!"},
		{"8bit", "é", "é"},
		{"x-unknown", "=65", "=65"},
	} {
		m := parse(t, "Content-Transfer-Encoding: "+tt.encoding+"\n\n"+tt.body)
		r, err := Choose(m.sum, Want{}).Body[0].Open(m.src)
		if err != nil {
			t.Fatal(err)
		}
		if b, err := io.ReadAll(r); string(b) != tt.want || err != nil {
			t.Errorf("%s: %q, %v", tt.encoding, b, err)
		}
	}
}

// TestFileNames: what senders have, and what is safe.
func TestFileNames(t *testing.T) {
	for _, tt := range []struct{ header, want string }{
		{"application/pdf; name=\"=?utf-8?Q?Gr=C3=BC=C3=9Fe.pdf?=\"", "Grüße.pdf"},
		{"application/pdf\nContent-Disposition: attachment; filename*=utf-8''Gr%C3%BC%C3%9Fe.pdf", "Grüße.pdf"},
		{"application/pdf\nContent-Disposition: attachment; filename*0*=utf-8''Gr%C3%BC; filename*1=ssen.pdf", "Grüssen.pdf"},
		{"application/pdf; name=b.pdf\nContent-Disposition: attachment; filename==?utf-8?B?w6kucGRm?=", "é.pdf"},
		{"application/pdf; name=\"..\\\\../etc/passwd\"", "_.._etc_passwd.pdf"},
		{"application/pdf; name=\"C:\\\\a|b?.pdf \"", "C__a_b_.pdf"},
		{"application/pdf; name=CON", "_CON.pdf"},
		{"application/pdf; name=com1.pdf", "_com1.pdf"},
		{"application/pdf; name=\".pdf\"", "attachment.pdf"},
		{"application/pdf; name=\"...\"", "attachment.pdf"},
		{"application/pdf", "attachment.pdf"},
		{"application/x-unknown", "attachment"},
		{"application/x; name=\"a\u202egpj.exe\"", "agpj.exe"},
		{"application/x; name=\"e\u0301.txt\"", "é.txt"},
		{"application/x; name=\"" + strings.Repeat("é", 200) + ".txt\"", strings.Repeat("é", 88) + ".txt"},
	} {
		m := parse(t, "Content-Type: "+tt.header+"\n\nx\n")
		s := Choose(m.sum, Want{})
		if got := names(s.Files); got != tt.want {
			t.Errorf("%s: %q, want %q", tt.header, got, tt.want)
		}
	}
}

// TestUniqueNames: whatever names are there, no two are the same, in any case.
func TestUniqueNames(t *testing.T) {
	taken := make(map[string]int)
	var got []string
	for _, name := range []string{"a.txt", "A.TXT", "a (2).txt", "a.txt", "a (2).txt", "a", "a"} {
		got = append(got, unique(name, taken))
	}
	if want := "a.txt A (2).TXT a (2) (2).txt a (3).txt a (2) (3).txt a a (2)"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %q", strings.Join(got, " "), want)
	}
}

func FuzzFileName(f *testing.F) {
	f.Add("a/../CON .txt")
	f.Add("..\u202e\x00nul")
	f.Add("0\u0732\x1c\u0334") // in order only without what goes
	f.Fuzz(func(t *testing.T, in string) {
		name := safeName(in)
		if again := safeName(name); again != name {
			t.Fatalf("%q became %q, then %q", in, name, again)
		}
		if len(name) > maxName+1 || strings.ContainsAny(name, "/\\:\x00\n") || strings.HasPrefix(name, ".") || strings.HasSuffix(name, ".") {
			t.Fatalf("%q became %q", in, name)
		}
	})
}
