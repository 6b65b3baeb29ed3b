package message

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/emersion/go-imap/v2"
)

// stored returns a message's Summary as it comes out of the store.
func stored(t testing.TB, msg string) *Summary {
	t.Helper()
	s, err := Decode(mustParse(t, msg).Encode())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// people returns a list of n addresses with names.
func people(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "Somebody with a rather long name %d <p%d@example.org>,\r\n ", i, i)
	}
	return b.String()
}

// TestComplete: what a stored Summary has no room for is read from the message.
func TestComplete(t *testing.T) {
	var files, forwarded strings.Builder
	for i := range 300 {
		fmt.Fprintf(&files, "--b\r\nContent-Type: a/b\r\nContent-Disposition: attachment; filename=%q\r\n\r\n\r\n", fmt.Sprint(strings.Repeat("x", 400), i))
	}
	for i := range 25 {
		fmt.Fprintf(&forwarded, "--b\r\nContent-Type: message/rfc822\r\n\r\nFrom: last%d@example.org\r\nTo: %s\r\n\r\n\r\n", i, people(60))
	}
	const multi = "Content-Type: multipart/mixed; boundary=b\r\n\r\n"
	for _, tt := range []struct{ what, msg, last string }{
		{"recipients", "To: " + people(5000) + "last@example.org\r\n\r\n", `"last" "example.org"`},
		{"long subject", "Subject: " + strings.Repeat("s", 100_000) + "last\r\n\r\n", `slast`},
		{"header", strings.Repeat("X: "+strings.Repeat("x", 1000)+"\r\n", 2000) + "Subject: last\r\n\r\n", `"last"`},
		{"file names", multi + files.String() + "--b--\r\n", `x299"`},
		{"forwarded messages", multi + forwarded.String() + "--b--\r\n", `"last24" "example.org"`},
	} {
		s := stored(t, tt.msg)
		if strings.Contains(fetchWire(s), tt.last) {
			t.Fatalf("%s: a Summary of %d octets has all", tt.what, len(s.Encode()))
		}
		src, _ := source(tt.msg)
		all, err := s.Complete(src)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(fetchWire(all), tt.last) {
			t.Errorf("%s: the last is missing", tt.what)
		}
		checkTree(t, all)
		checkIMAP(t, all)
		got, err := AppendCompleteEnvelope(nil, s.Encode(), src, 0)
		if want := all.Header.AppendIMAP(nil, 0); err != nil || string(got) != string(want) {
			t.Errorf("%s: envelope of %d octets, want %d, error %v", tt.what, len(got), len(want), err)
		}
	}
}

// TestCompleteDelimiter: earlier versions found no parts where the delimiter was
// written with %XX.
func TestCompleteDelimiter(t *testing.T) {
	const msg = "Content-Type: multipart/mixed; boundary*=us-ascii''a%2Db\r\n\r\n--a-b\r\n\r\n1\r\n--a-b\r\nContent-Type: text/html\r\n\r\n2\r\n--a-b--\r\n"
	s := stored(t, msg)
	body := s.Root
	s.Root.Parts = []*Part{{Media: "text/plain", HeaderOffset: body.BodyOffset(), BodySize: body.BodySize, Lines: body.Lines}}
	src, _ := source(msg)
	all, err := s.Complete(src)
	if err != nil || outline(all.Root) != "mixed(text/plain text/html)" {
		t.Errorf("%s, error %v", outline(all.Root), err)
	}
	if got, err := s.MatchBody(src, needle(t, "text/html")); err != nil || !got {
		t.Errorf("search for the header of a part: %t, error %v", got, err)
	}
}

// TestSourceRoute is the at-domain-list of RFC 3501 section 7.4.2. A stored Summary
// has no place for one.
func TestSourceRoute(t *testing.T) {
	const msg = "To: <@a.example,@b.example:joe@c.example>\r\n\r\n"
	src, _ := source(msg)
	got, err := AppendCompleteEnvelope(nil, mustParse(t, msg).Encode(), src, 0)
	const want = `(NIL NIL NIL NIL NIL ((NIL "@a.example,@b.example" "joe" "c.example")) NIL NIL NIL NIL)`
	if err != nil || string(got) != want {
		t.Errorf("envelope %s, error %v, want %s", got, err, want)
	}
}

// TestLongHeader: what stands far down in a header is found and shown.
func TestLongHeader(t *testing.T) {
	msg := "To: " + people(30_000) + "last@example.org\r\nX-Far: down\r\n\r\n"
	s := stored(t, msg)
	src, _ := source(msg)
	for field, text := range map[string]string{"To": "last@example.org", "X-Far": "down"} {
		if got, err := s.MatchHeader(src, field, needle(t, text)); err != nil || !got {
			t.Errorf("HEADER %s %q = %t, %v", field, text, got, err)
		}
	}
	item := &imap.FetchItemBodySection{Specifier: imap.PartSpecifierHeader, HeaderFields: []string{"X-Far"}}
	if got := readSection(t, s, strings.NewReader(msg), 0, item); got != "X-Far: down\r\n\r\n" {
		t.Errorf("fields %q", got)
	}
}

// TestCompleteReads: the message is read only if need be, and what goes wrong then
// is told.
func TestCompleteReads(t *testing.T) {
	const msg = "To: a@b.c\r\nSubject: x\r\n\r\n"
	s := stored(t, msg)
	src, opened := source(msg)
	if all, err := s.Complete(src); all != s || err != nil || *opened != 0 {
		t.Errorf("Complete of what lacks nothing: a new one %t, error %v, opened %d times", all != s, err, *opened)
	}
	if _, err := AppendCompleteEnvelope(nil, s.Encode(), src, 0); err != nil || *opened != 0 {
		t.Errorf("envelope: error %v, opened %d times", err, *opened)
	}
	s.Flags |= Truncated
	lost := errors.New("lost")
	for _, src := range []Source{
		{Open: func() (io.ReaderAt, error) { return nil, lost }},
		{Open: func() (io.ReaderAt, error) { return failingReaderAt{lost}, nil }},
	} {
		if _, err := s.Complete(src); !errors.Is(err, lost) {
			t.Errorf("Complete: %v, want %v", err, lost)
		}
		if _, err := AppendCompleteEnvelope(nil, s.Encode(), src, 0); !errors.Is(err, lost) {
			t.Errorf("envelope: %v, want %v", err, lost)
		}
	}
}

type failingReaderAt struct{ err error }

func (f failingReaderAt) ReadAt([]byte, int64) (int, error) { return iotest.ErrReader(f.err).Read(nil) }

// TestCompleteHostile: memory has limits there too, and time is linear.
func TestCompleteHostile(t *testing.T) {
	for _, m := range hostile() {
		s, err := parseFull(strings.NewReader(string(m.data)))
		if err != nil {
			t.Fatalf("%s: %v", m.name, err)
		}
		checkTree(t, s)
	}
}
