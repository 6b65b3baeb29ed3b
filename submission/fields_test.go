package submission

import (
	"bytes"
	stdcmp "cmp"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/webmail/display"
)

func TestAddresses(t *testing.T) {
	for _, tt := range []struct {
		typed string
		want  []string // in header form; nil means rejected
	}{
		{"ann@example.org", []string{"ann@example.org"}},
		{"Ann <ann@example.org>; bob@example.org,", []string{"Ann <ann@example.org>", "bob@example.org"}},
		{`"Smith, Ann" <ann@example.org>`, []string{`"Smith, Ann" <ann@example.org>`}},
		{"Zoë <zoe@bücher.example>", []string{"=?utf-8?b?Wm/Dqw==?= <zoe@xn--bcher-kva.example>"}},
		{`"a b"@example.org`, []string{`"a b"@example.org`}},
		{"Ann [Sales] <ann@example.org>; bob@example.org <Bob@example.org>", []string{`"Ann [Sales]" <ann@example.org>`, `"bob@example.org" <Bob@example.org>`}},
		{"Lee, Ann <a@b.example>; Roe, Jr., Bob <c@d.example>, e@f.example", []string{`"Lee, Ann" <a@b.example>`, `"Roe, Jr., Bob" <c@d.example>`, "e@f.example"}},
		{"x@y.example, Müller, Zoë (Sales) <a@b.example>", []string{"x@y.example", "=?utf-8?b?TcO8bGxlciwgWm/DqyAoU2FsZXMp?= <a@b.example>"}},
		{"ann, bob@example.org", nil}, {"ann; Bob <bob@example.org>", nil},
		{"ann@example.org Bob <bob@example.org>", nil},
		{"δοκιμή@παράδειγμα.example", []string{"<δοκιμή@παράδειγμα.example>"}},
		{strings.Repeat("a", 80) + "@example.org", []string{strings.Repeat("a", 80) + "@example.org"}},
		{strings.Repeat("a", addrlist.MaxAddress) + "@example.org", nil},
		{"ann", nil}, {"ann@", nil}, {"ann@exa mple.org", nil}, {"a@b.example, <x", nil},
		{"a@b.example\r\nBcc: c@d.example", nil},
	} {
		list, err := addrlist.Parse(tt.typed)
		var got []string
		for _, r := range list {
			text, _ := headerAddress(r)
			got = append(got, text)
		}
		if (err == nil) != (tt.want != nil) || err == nil && !cmp.Equal(got, tt.want) {
			t.Errorf("%q: %q, error %v, want %q", tt.typed, got, err, tt.want)
		}
	}
}

// A truncated address list is rejected, so mail cannot go to a partial address.
func TestTooManyAddresses(t *testing.T) {
	one := "bob@site.example, "
	l := Fields{To: strings.Repeat(one, MaxAddressField/len(one)), Cc: strings.Repeat(one, MaxAddressField/len(one)+1)}
	for range 2 { // a stored draft is sanitized again
		l.Sanitize()
		if list, err := addrlist.Parse(l.To); err != nil || len(list) != MaxAddressField/len(one) {
			t.Errorf("%d recipients, error %v", len(list), err)
		}
		if _, err := addrlist.Parse(l.Cc); !errors.Is(err, covey.Limit) {
			t.Errorf("error %v, want that there are too many", err)
		}
	}
}

func FuzzPeople(f *testing.F) {
	f.Add(`"a\"b" <c@d>, e@f;g`)
	f.Fuzz(func(t *testing.T, text string) {
		list, err := addrlist.Parse(textclean.Line(text, MaxAddressField))
		for _, r := range list {
			if head, _ := headerAddress(r); err == nil && strings.ContainsAny(head, "\r\n") {
				t.Errorf("%q becomes %q", text, head)
			}
		}
	})
}

// A draft becomes a message with the typed content, and with the same bytes each time.
func TestComposition(t *testing.T) {
	l := Fields{
		ID: NewID(), From: "Alice <alice@example.org>", To: "bob@example.org, nonsense", Bcc: "carol@example.org", Subject: strings.Repeat("Grüße an alle ", 12),
		Text: "Hällo\n" + strings.Repeat("word ", 300), InReplyTo: "<a@b>", References: "<x@y> <a@b>",
	}
	l.Sanitize()
	write := func() string {
		c := composition{Fields: l, messageID: "<" + l.ID + "@mail.example.org>", date: time.Unix(1_767_225_600, 0).UTC()}
		c.files = func(yield func(File) error) error {
			return yield(File{Name: "Bericht „neu“.pdf", Media: "application/pdf", Content: strings.NewReader(strings.Repeat("%PDF", 1000))})
		}
		var b bytes.Buffer
		if err := c.writeTo(&b); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	text := write()
	if text != write() {
		t.Error("the output is not deterministic")
	}
	for line := range strings.SplitSeq(text, "\r\n") {
		if len(line) > 998 || strings.ContainsAny(line, "\r\n") {
			t.Errorf("line %q", line)
		}
	}
	sum, err := message.Parse(strings.NewReader(text))
	if err != nil || len(sum.Root.Parts) != 2 {
		t.Fatalf("%+v, error %v", sum, err)
	}
	if got := sum.Header.SubjectText(); got != l.Subject {
		t.Errorf("subject %q", got)
	}
	if len(sum.Header.To) != 1 || sum.Header.To[0].Mailbox != "bob" || sum.Header.InReplyTo != "<a@b>" {
		t.Errorf("header %+v", sum.Header)
	}
	file := sum.Root.Parts[1]
	r, _ := message.NewTransferReader(io.NewSectionReader(strings.NewReader(text), file.BodyOffset(), file.BodySize), file.Encoding)
	if b, err := io.ReadAll(r); len(b) != 4000 || err != nil || file.Media != "application/pdf" || file.FileName() != "Bericht „neu“.pdf" {
		t.Errorf("file %q of type %s with %d bytes, error %v", file.FileName(), file.Media, len(b), err)
	}
	if name := (&message.Part{Params: file.Params}).FileName(); name != "Bericht „neu“.pdf" { // some clients read only this name
		t.Errorf("the type has the name %q", name)
	}
	back, ok := parseDraftHeader([]byte(text)[:sum.HeaderSize()])
	if back.Bcc != "" {
		t.Error("Bcc is in more than its own field")
	}
	back.ID, back.Text, back.Bcc = l.ID, l.Text, l.Bcc
	if d := cmp.Diff(l, back); d != "" || !ok {
		t.Errorf("stored fields (-want +got), %v:\n%s", ok, d)
	}
}

// Inline images go in multipart/related, so clients show them in the text rather than as attachments.
func TestCompositionWithPictures(t *testing.T) {
	l := Fields{ID: NewID(), HTML: `<b>See</b> <img src="cid:logo%25@x" alt="">`}
	l.Sanitize()
	if got := imageIDs(l.HTML); !cmp.Equal(got, []string{"logo%@x"}) {
		t.Fatalf("pictures %q", got)
	}
	c := composition{Fields: l, messageID: "<a@b>", images: []File{{Name: "logo.png", Media: "image/png", ContentID: "logo%@x", Content: strings.NewReader("\x89PNG\r\n\x1a\n0123456789")}}}
	c.files = func(yield func(File) error) error {
		return yield(File{Name: "plan.txt", Media: "text/plain; charset=iso-8859-2", Content: strings.NewReader("the plan")})
	}
	var b strings.Builder
	if err := c.writeTo(&b); err != nil {
		t.Fatal(err)
	}
	sum, err := message.Parse(strings.NewReader(b.String()))
	if err != nil {
		t.Fatal(err)
	}
	shown := display.Choose(sum, display.Want{})
	if len(shown.Files) != 1 || shown.Files[0].Name != "plan.txt" || shown.Files[0].Part.Param("charset") != "iso-8859-2" || !shown.Both {
		t.Errorf("files %+v, text and HTML: %v", shown.Files, shown.Both)
	}
	var page strings.Builder
	src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(b.String()), nil }}
	if _, err := display.Frame(&page, shown, src, display.Options{}); err != nil || !strings.Contains(page.String(), `<b>See</b> <img src="data:image/png;base64,iVBORw0KGgowMTIzNDU2Nzg5"`) {
		t.Errorf("error %v, it is shown as %s", err, page.String())
	}
}

// A forwarded text file keeps its charset.
func TestKeptFilesHaveTheirCharacterSet(t *testing.T) {
	const text = "Content-Type: text/csv; charset=windows-1252; name=a.csv\r\nContent-Disposition: attachment\r\n\r\n\x80 5\r\n"
	sum, err := message.Parse(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	o := &storedMessage{Opened: &mailbox.Opened{Summary: sum, Source: message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(text), nil }}}}
	var got []string
	err = o.eachKeptFile(&Draft{Fields: Fields{ID: NewID()}, Keep: []string{"a.csv"}}, func(e File) error {
		got = append(got, e.Media)
		return nil
	})
	if want := []string{"text/csv; charset=windows-1252"}; !cmp.Equal(got, want) || err != nil {
		t.Errorf("%q, error %v, want %q", got, err, want)
	}
}

func FuzzKept(f *testing.F) {
	f.Add([]byte((&Fields{To: "a@b", Subject: "s"}).draftHeader() + "\r\n"))
	f.Add([]byte("Covey-Draft: e30=\r\n : x\r\n\r\nbody"))
	f.Fuzz(func(t *testing.T, header []byte) {
		l, ok := parseDraftHeader(header)
		if !ok {
			return
		}
		again, ok := parseDraftHeader([]byte(l.draftHeader()))
		if _, err := addrlist.Parse(l.Bcc); err == nil {
			l.Bcc = "" // stored in the Bcc field
		}
		if d := cmp.Diff(l, again); d != "" || !ok {
			t.Errorf("(-want +got), %v:\n%s", ok, d)
		}
	})
}

func TestPrefixed(t *testing.T) {
	for _, tt := range [][3]string{
		{"Re: ", "Hello", "Re: Hello"}, {"Re: ", "RE: Hello", "RE: Hello"}, {"Re: ", "Fwd: Hello", "Re: Fwd: Hello"},
		{"Fwd: ", "Fw: Hello", "Fw: Hello"}, {"Fwd: ", "Re: Hello", "Fwd: Re: Hello"}, {"Re: ", "", "Re: "},
	} {
		if got := prefixSubject(tt[0], tt[1]); got != tt[2] {
			t.Errorf("%q and %q: %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}

// Clients in different languages do not accumulate reply prefixes.
func TestStripReplyPrefixes(t *testing.T) {
	for subject, want := range map[string]string{
		"AW: Re: AW: Plan": "Plan", "Antwort: Plan": "Plan", "SV:Plan": "Plan", "Re: RE : Plan": "Plan", "回复：计划：x": "计划：x", "Re: Plan": "Re: Plan", "Plan: AW: x": "Plan: AW: x", "WG: AW: Plan": "WG: AW: Plan", "": "",
	} {
		if got := stripReplyPrefixes(subject); got != want {
			t.Errorf("%q: %q, want %q", subject, got, want)
		}
	}
}

// No line is longer than RFC 5322 allows, whatever the subject.
func TestSubjectWithoutBlanks(t *testing.T) {
	for _, subject := range []string{strings.Repeat("x", MaxSubject), "a " + strings.Repeat("y", 1000) + " b", strings.Repeat("ü", 300)} {
		c := composition{Fields: Fields{ID: NewID(), Subject: subject}, messageID: "<a@b>"}
		var b strings.Builder
		if err := c.writeTo(&b); err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(b.String(), "\r\n") {
			if len(line) > 998 {
				t.Errorf("line of %d bytes", len(line))
			}
		}
		sum, err := message.Parse(strings.NewReader(b.String()))
		if err != nil || !strings.HasPrefix(subject, sum.Header.SubjectText()) || len(sum.Header.SubjectText()) < 500 {
			t.Errorf("subject %q, error %v", sum.Header.SubjectText(), err)
		}
	}
}

// A reply goes to the actual address, even if its text looks like several.
func TestFormatAddresses(t *testing.T) {
	list := []message.Address{
		{Name: "Ann, of B", Mailbox: "ann", Host: "b.example"}, {Mailbox: "c@d.example, e", Host: "f.example"}, {Name: "G", Mailbox: "g h", Host: "i.example"},
	}
	back, err := addrlist.Parse(addrlist.FormatAll(list))
	if err != nil || len(back) != len(list) {
		t.Fatalf("%q: %v, error %v", addrlist.FormatAll(list), back, err)
	}
	for i, r := range back {
		if r.Address.Local != list[i].Mailbox || r.Address.Domain != list[i].Host {
			t.Errorf("%+v came back as %+v", list[i], r)
		}
	}
	if got := addrlist.Of(&message.Address{Mailbox: "ann\u202e", Host: "b.example"}); strings.Contains(got, "\u202e") {
		t.Errorf("%q turns what stands behind it", got)
	}
}

// Whatever is typed, the message has CRLF line ends, short lines, only its own parts, and reads back as it was typed.
func TestComposedMessageIsWellFormed(t *testing.T) {
	id := NewID()
	delimiters := "a\n--=_" + id + "\nContent-Type: text/html\n\nb\n--=a" + id + "\n\nc\n--=_" + id + "--"
	for what, tt := range map[string]struct {
		Fields
		file, media string
	}{
		"HTML of two lines":      {Fields: Fields{HTML: "<b>one\ntwo</b>\r<pre>a\r\nb</pre>"}},
		"boundaries in the text": {Fields: Fields{Text: delimiters}},
		"boundaries in the HTML": {Fields: Fields{HTML: "<pre>" + delimiters + "</pre>"}},
		"long lines":             {Fields: Fields{HTML: "<b>" + strings.Repeat("x", 5000) + "</b>"}},
		"encoded word":           {Fields: Fields{Subject: "=?utf-8?q?caf=C3=A9?= x"}},
		"encoded word and UTF-8": {Fields: Fields{Subject: "é =?utf-8?q?a?="}},
		"many spaces":            {Fields: Fields{Subject: "a" + strings.Repeat(" ", 1500) + "b"}},
		"long subject":           {Fields: Fields{Subject: strings.Repeat("я", 1500)}},
		"long file name":         {file: strings.Repeat("語", 251) + ".pdf"},
		"long ASCII file name":   {file: strings.Repeat(`"`, 251) + ".pdf"},
		"long media type":        {media: "a/" + strings.Repeat("b", 2000)},
		"long character set":     {media: "text/plain; charset=" + strings.Repeat("b", 2000)},
	} {
		t.Run(what, func(t *testing.T) {
			c, name := composition{Fields: tt.Fields, messageID: "<a@b>"}, stdcmp.Or(tt.file, "a.txt")
			c.ID = id
			c.Sanitize()
			c.files = func(yield func(File) error) error {
				return yield(File{Name: name, Media: tt.media, Content: strings.NewReader("x")})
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
			if text, _ := io.ReadAll(first); c.HTML == "" && compose.Unflow(string(text)) != tt.Text {
				t.Errorf("text %q", text)
			}
			if file, err := parts.NextPart(); err != nil || file.FileName() != name || sum.Root.Parts[1].FileName() != name {
				t.Errorf("attachment %v, error %v", file, err)
			}
		})
	}
}
