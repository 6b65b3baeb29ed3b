package message

import (
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/emersion/go-imap/v2"
)

// TestUnpack: a message within a message may have a transfer encoding if it is message/global.
func TestUnpack(t *testing.T) {
	const inner = "Subject: Äpfel\r\nContent-Type: multipart/mixed; boundary=i\r\n\r\n--i\r\n\r\neins\r\n--i\r\nContent-Type: text/html\r\n\r\nzwei\r\n--i--\r\n"
	coded := base64.StdEncoding.EncodeToString([]byte(inner))
	quoted := strings.NewReplacer("=", "=3D", "Ä", "=C3=84").Replace(inner)
	msg := "Content-Type: multipart/mixed; boundary=o\r\n\r\n" +
		"--o\r\nContent-Type: message/global\r\nContent-Transfer-Encoding: base64\r\n\r\n" + coded[:60] + "\r\n" + coded[60:] + "\r\n" +
		"--o\r\nContent-Type: message/rfc822\r\n\r\nContent-Type: message/global\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n" + quoted + "\r\n" +
		"--o\r\nContent-Type: message/global\r\n\r\nSubject: plain\r\n\r\n\r\n--o--\r\n"
	s := stored(t, msg)
	before := fetchWire(s)
	if got, want := s.Root.Parts[0].BodySize, int64(len(coded)+2); got != want { // the line end before the delimiter is not of it
		t.Errorf("%d octets, want %d", got, want)
	}
	src, _ := source(msg)
	all, err := s.Unpack(src)
	if err != nil {
		t.Fatal(err)
	}
	got := string(all.AppendBody(nil, UTF8|Global))
	for _, part := range all.Root.Parts[:2] {
		for part.Media != "message/global" {
			part = part.Message.Root
		}
		if part.Message.Header.Subject != "Äpfel" || outline(part.Message.Root) != "mixed(text/plain text/html)" {
			t.Errorf("subject %q, %s", part.Message.Header.Subject, outline(part.Message.Root))
		}
	}
	if strings.Count(got, `"Äpfel"`) != 2 || !strings.Contains(got, `"plain"`) {
		t.Errorf("BODY %s", got)
	}
	if fetchWire(s) != before {
		t.Error("the Summary has changed")
	}

	src.Open = func() (io.ReaderAt, error) { return nil, errors.New("opened") }
	if _, err := s.Unpack(src); err == nil {
		t.Error("no error of the source")
	}
	plain := stored(t, "Content-Type: message/global\r\n\r\nSubject: x\r\n\r\n")
	if same, err := plain.Unpack(src); err != nil || same != plain {
		t.Errorf("a message that needs nothing was read, error %v", err)
	}
}

// TestPackedSection: what is asked for within a message in a transfer encoding comes decoded,
// as its structure has it; the message itself does not.
func TestPackedSection(t *testing.T) {
	const inner = "Subject: zebra\r\nX-A: b\r\nContent-Type: multipart/mixed; boundary=i\r\n\r\n--i\r\n\r\none\r\n--i\r\nContent-Transfer-Encoding: base64\r\n\r\ndHdv\r\n--i--\r\n"
	coded := base64.StdEncoding.EncodeToString([]byte(inner))
	for _, media := range []string{"message/global", "message/rfc822"} {
		msg := "Content-Type: multipart/mixed; boundary=o\r\n\r\n--o\r\n\r\ntext\r\n" +
			"--o\r\nContent-Type: " + media + "\r\nContent-Transfer-Encoding: base64\r\n\r\n" + coded + "\r\n--o--\r\n"
		s := stored(t, msg)
		r := strings.NewReader(prefix + msg)
		header, text, _ := strings.Cut(inner, "\r\n\r\n")
		for _, tt := range []struct {
			item imap.FetchItemBodySection
			want string
		}{
			{imap.FetchItemBodySection{Part: []int{2}}, coded},
			{imap.FetchItemBodySection{Part: []int{2}, Specifier: "MIME"}, "Content-Type: " + media + "\r\nContent-Transfer-Encoding: base64\r\n\r\n"},
			{imap.FetchItemBodySection{Part: []int{2}, Specifier: "HEADER"}, header + "\r\n\r\n"},
			{imap.FetchItemBodySection{Part: []int{2}, Specifier: "HEADER", HeaderFields: []string{"x-a"}}, "X-A: b\r\n\r\n"},
			{imap.FetchItemBodySection{Part: []int{2}, Specifier: "TEXT"}, text},
			{imap.FetchItemBodySection{Part: []int{2}, Specifier: "TEXT", Partial: &imap.SectionPartial{Offset: 3, Size: 2}}, text[3:5]},
			{imap.FetchItemBodySection{Part: []int{2, 1}}, "one"},
			{imap.FetchItemBodySection{Part: []int{2, 2}, Specifier: "MIME"}, "Content-Transfer-Encoding: base64\r\n\r\n"},
			{imap.FetchItemBodySection{Part: []int{2, 2}}, "dHdv"},
			{imap.FetchItemBodySection{Part: []int{2, 3}}, ""},
		} {
			if got := readSection(t, s, r, len(prefix), &tt.item); got != tt.want {
				t.Errorf("%s: %v %s = %q, want %q", media, tt.item.Part, tt.item.Specifier, got, tt.want)
			}
		}
		for _, tt := range []struct {
			part []int
			want string
		}{{[]int{2}, inner}, {[]int{2, 2}, "two"}} {
			body, size, err := s.Binary(r, len(prefix), &imap.FetchItemBinarySection{Part: tt.part})
			if err != nil {
				t.Fatal(err)
			}
			if got := readExactly(t, body, size); got != tt.want {
				t.Errorf("%s: BINARY%v = %q, want %q", media, tt.part, got, tt.want)
			}
		}
		src, _ := source(msg)
		for _, text := range []string{"subject: zebra", "two"} {
			if found, err := s.MatchBody(src, needle(t, text)); err != nil || !found {
				t.Errorf("%s: BODY %q = %t, %v", media, text, found, err)
			}
		}
	}
}

// TestPackedInPacked: the work for a message does not grow with its levels of encoding.
func TestPackedInPacked(t *testing.T) {
	const header = "Content-Type: message/global\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n"
	msg := strings.Repeat(strings.ReplaceAll(header, "=", "=3D"), 500) + "Subject: x\r\n\r\nzebra\r\n"
	s := stored(t, msg)
	src, _ := source(msg)
	if found, err := s.MatchBody(src, needle(t, "zebra")); err != nil || !found {
		t.Errorf("BODY zebra = %t, %v", found, err)
	}
	if got := readSection(t, s, strings.NewReader(prefix+msg), len(prefix), &imap.FetchItemBodySection{Part: bytes500()}); got != "" {
		t.Errorf("a part that is not there: %q", got)
	}
}
