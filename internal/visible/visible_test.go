package visible_test

import (
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/samplemail"
	"github.com/covey-mail/covey/internal/visible"
)

func parse(t testing.TB, text string) (*message.Summary, message.Source) {
	t.Helper()
	sum, err := message.Parse(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return sum, message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(text), nil }}
}

func needle(t testing.TB, text string) *message.Needle {
	t.Helper()
	n, err := message.NewUnaccentedNeedle(text)
	if err != nil {
		t.Fatal(err)
	}
	return n.Within(message.WordStart)
}

func multipart(subtype string, parts ...string) string {
	delimiter := "--" + subtype + "\n"
	return "Content-Type: multipart/" + subtype + "; boundary=" + subtype + "\n\n" + delimiter + strings.Join(parts, "\n"+delimiter) + "\n--" + subtype + "--\n"
}

const (
	plainPart = "Content-Type: text/plain\n\nsealed words"
	htmlPart  = "Content-Type: text/html\n\n<p>Hello <img src=\"cid:logo\">"
	pdfPart   = "Content-Type: application/pdf; name=budget.pdf\n\nx"
	eventPart = "Content-Type: text/calendar; method=REQUEST\n\nBEGIN:VCALENDAR\nPRODID:Kalendo\nBEGIN:VEVENT\nUID:zyx\nSUMMARY:Tasting\n" +
		"LOCATION:Cellar\\, second\n  floor\nATTENDEE;CN=Ines Roth;PARTSTAT=ACCEPTED:mailto:ines@example.net\n" +
		"BEGIN:VALARM\nDESCRIPTION:Reminder\nEND:VALARM\nEND:VEVENT\nEND:VCALENDAR"
)

var longStyle = "<style>" + strings.Repeat("p{color:red}\n", 1000) + "</style>"

var texts = map[string]struct {
	message               string
	labels, text, unshown []string
}{
	"list reply": {
		message: samplemail.Message{
			From: "=?utf-8?q?J=C3=BCrgen?= <jm@example.net>", Subject: "Überweisung", Text: "See you at noon",
			Fields: "Reply-To: Desk <help@example.com>\n", Files: []samplemail.File{{Name: "Größen.txt", Type: "text/plain", Content: "enclosed"}},
		}.String(),
		labels:  []string{"jurgen", "jm@example.net", "uberweisung", "desk", "grossen.txt"},
		text:    []string{"see you at noon", "young orchids", "mailing list"},
		unshown: append([]string{"enclosed", "attachment", "base64"}, samplemail.TechnicalWords...),
	},
	"wrapped quote": {
		message: "Subject: a\n\nYes.\n> > the annual\n> > general\n> meeting, if x > y\n",
		text:    []string{"annual general meeting", "x > y"},
	},
	"HTML": {
		message: "Content-Type: text/html\n\n<title>Template</title><noscript>Enable</noscript><!-- comment --><td>one</td><td>two</td>" +
			"<a href='https://tracker.example/'>Sch<b>lu</b>s<o:p></o:p>s</a>",
		text:    []string{"one two", "schluss"},
		unshown: []string{"template", "enable", "comment", "tracker", "onetwo"},
	},
	"buttons": {
		message: "Content-Type: text/html\n\n<a style=display:block><b>Shop</b></a><a style=display:block>Zebra</a> un<a>done</a>",
		text:    []string{"shop zebra", "undone"},
	},
	"charset after a style sheet":    {message: "Content-Type: text/html\n\n<meta charset=windows-1251>" + longStyle + "\xcf\xf0\xe8\xe2\xe5\xf2", text: []string{"привет"}},
	"mislabeled after a style sheet": {message: "Content-Type: text/html; charset=iso-8859-1\n\n" + longStyle + "Herr Müller", text: []string{"herr muller"}},
	"Japanese after a style sheet":   {message: "Content-Type: text/html; charset=iso-2022-jp\n\n" + longStyle + "\x1b$BJs9p\x1b(B", text: []string{"報告"}},
	"UTF-7 after a style sheet":      {message: "Content-Type: text/html; charset=utf-7\n\n" + longStyle + "Herr M+APw-ller", text: []string{"herr muller"}},
	"unlabeled after a style sheet":  {message: "Content-Type: text/html\n\n" + longStyle + "\x1b$BJs9p\x1b(B", text: []string{"報告"}},
	"unlabeled Japanese":             {message: "Subject: a\n\n\x1b$BJs9p\x1b(B\n", text: []string{"報告"}},
	"UTF-16":                         {message: "Content-Transfer-Encoding: base64\n\n//5oAGUAbABsAG8A\n", text: []string{"hello"}},
	"attached message": {
		message: multipart("mixed", plainPart, "Content-Type: message/rfc822\n\n"+samplemail.Message{Subject: "Ferry", Text: "Tickets"}.String()),
		labels:  []string{"ferry", "quill"},
		text:    []string{"sealed", "tickets"},
		unshown: samplemail.TechnicalWords,
	},
	"signature": {
		message: multipart("signed", plainPart, "Content-Type: application/pkcs7-signature; name=smime.p7s\n\nx"),
		text:    []string{"sealed"},
		unshown: []string{"smime", "signature"},
	},
	"opaque signature": {
		message: samplemail.Opaque(multipart("mixed", plainPart, pdfPart)),
		labels:  []string{"budget"},
		text:    []string{"sealed words"},
		unshown: []string{"smime"},
	},
	"invitation": {
		message: multipart("alternative", plainPart, eventPart),
		labels:  []string{"ines roth"},
		text:    []string{"tasting", "cellar, second floor"},
		unshown: []string{"kalendo", "zyx", "reminder", "accepted", "vevent", "mailto"},
	},
	"missing domain": {message: "From: cron\nTo: undisclosed-recipients:;\n\n", labels: []string{"cron"}, unshown: []string{"missing"}},
}

func TestVisibleText(t *testing.T) {
	for name, tt := range texts {
		sum, src := parse(t, tt.message)
		indexed := make(map[message.Region]string)
		err := visible.Texts(sum, src, func(at message.Region, piece []byte) bool {
			indexed[at] += string(piece) + "\x00"
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
		check := func(words []string, wantLabel, wantText bool) {
			for _, word := range words {
				n := needle(t, word)
				anywhere, err1 := visible.Match(sum, src, n)
				inText, err2 := visible.MatchText(sum, src, n)
				if err := errors.Join(err1, err2); err != nil {
					t.Fatal(err)
				}
				if anywhere != (wantLabel || wantText) || inText != wantText {
					t.Errorf("%s: %q is visible %t, and in the text %t", name, word, anywhere, inText)
				}
				if n.In(indexed[message.InVisibleLabel]) != wantLabel || n.In(indexed[message.InVisibleText]) != wantText {
					t.Errorf("%s: %q in the texts for the index: %v", name, word, indexed)
				}
			}
		}
		check(tt.labels, true, false)
		check(tt.text, false, true)
		check(tt.unshown, false, false)
	}
}

func TestListsFiles(t *testing.T) {
	const (
		signature = "Content-Type: application/pkcs7-signature; name=smime.p7s\nContent-Disposition: attachment; filename=smime.p7s\n\nx"
		logo      = "Content-Type: image/png; name=logo.png\nContent-ID: <logo>\n\nx"
	)
	for name, tt := range map[string]struct {
		message string
		want    bool
	}{
		"list reply":             {samplemail.Unrelated(), false},
		"text file":              {samplemail.Message{Files: []samplemail.File{{Name: "a.txt", Type: "text/plain"}}}.String(), true},
		"file without a mark":    {multipart("mixed", htmlPart, pdfPart), true},
		"inline file":            {multipart("mixed", htmlPart, "Content-Type: application/pdf\nContent-ID: <a>\nContent-Disposition: inline\n\nx"), true},
		"photo":                  {multipart("mixed", plainPart, "Content-Type: image/png\n\nx"), true},
		"image in HTML":          {multipart("related", htmlPart, logo), false},
		"image by location":      {multipart("related", htmlPart, "Content-Type: image/png\nContent-Location: logo.png\n\nx"), false},
		"signature":              {multipart("signed", plainPart, signature), false},
		"signature, list footer": {multipart("mixed", multipart("signed", plainPart, signature), plainPart), false},
		"signature and file":     {multipart("signed", multipart("mixed", plainPart, pdfPart), signature), true},
		"opaque signature":       {samplemail.Opaque(plainPart), false},
		"opaque with file":       {samplemail.Opaque(multipart("mixed", plainPart, pdfPart)), true},
		"invitation":             {multipart("alternative", plainPart, eventPart), false},
	} {
		sum, src := parse(t, tt.message)
		got, err := visible.ListsFiles(sum, src)
		if got != tt.want || err != nil {
			t.Errorf("%s: got %t, error %v", name, got, err)
		}
		if !visible.HidesFiles(sum.Root) && visible.HasFiles(sum.Root) != tt.want {
			t.Errorf("%s: the structure alone gives %t", name, !tt.want)
		}
	}
}

// A summary omits the names of the last of many files. Finding them must not change it.
func TestTruncatedSummary(t *testing.T) {
	files := make([]samplemail.File, 400)
	for i := range files {
		files[i].Name = strings.Repeat("x", 200)
	}
	text := samplemail.Message{Files: append(files, samplemail.File{Name: "budget.pdf"})}.String()
	sum, src := parse(t, text)
	if sum.Flags&message.Truncated == 0 {
		t.Fatal("the summary is complete")
	}
	if found, err := visible.MatchFileName(sum, src, needle(t, "budget")); !found || err != nil {
		t.Errorf("found %t, error %v", found, err)
	}
	original, _ := parse(t, text)
	if d := cmp.Diff(original.Root, sum.Root); d != "" {
		t.Errorf("the summary has changed:\n%s", d)
	}
}

// Reading the parts of an encoded message in another order than they are stored would exceed the limit of package unwrap.
func TestContainerIsReadInOrder(t *testing.T) {
	parts := []string{"Content-Type: application/pdf\n\n" + strings.Repeat("xxxxxxxxxxxxxxx\n", 100_000)}
	for range 800 {
		parts = append(parts, "Content-Type: message/rfc822\n\n"+multipart("parallel", eventPart, plainPart))
	}
	inner := multipart("mixed", append(parts, "Content-Type: message/rfc822\n\n\nfinale")...)
	sum, src := parse(t, "Content-Type: message/rfc822\nContent-Transfer-Encoding: base64\n\n"+base64.StdEncoding.EncodeToString([]byte(inner)))
	if found, err := visible.Match(sum, src, needle(t, "finale")); !found || err != nil {
		t.Errorf("found %t, error %v", found, err)
	}
}

func TestReadErrorIsNotAMiss(t *testing.T) {
	sum, _ := parse(t, samplemail.Unrelated())
	broken := errors.New("the disk is broken")
	src := message.Source{Open: func() (io.ReaderAt, error) { return nil, broken }}
	if _, err := visible.Match(sum, src, needle(t, "bark")); !errors.Is(err, broken) {
		t.Errorf("error %v", err)
	}
	if found, err := visible.Match(sum, src, needle(t, "repotting")); !found || err != nil {
		t.Errorf("the subject needs no read, but got %t and error %v", found, err)
	}
}

// What the index is given, a scan must find.
func FuzzTexts(f *testing.F) {
	for _, tt := range texts {
		f.Add(tt.message)
	}
	f.Fuzz(func(t *testing.T, text string) {
		sum, src := parse(t, text)
		var words []string
		err := visible.Texts(sum, src, func(_ message.Region, piece []byte) bool {
			words = append(words, strings.FieldsFunc(string(piece), func(r rune) bool { return r < 'a' || r > 'z' })...)
			return len(words) < 20
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, word := range words[:min(len(words), 20)] {
			n := needle(t, word[:min(len(word), 100)]).Within(0)
			if found, err := visible.Match(sum, src, n); !found || err != nil {
				t.Errorf("%q: found %t, error %v", word, found, err)
			}
		}
	})
}
