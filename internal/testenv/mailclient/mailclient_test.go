package mailclient

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// canned is a connection on which everything that is ever said lies ready.
type canned struct {
	net.Conn
	io.Reader
	sent bytes.Buffer
}

// Read implements net.Conn.
func (c *canned) Read(b []byte) (int, error) { return c.Reader.Read(b) }

// Write implements net.Conn.
func (c *canned) Write(b []byte) (int, error) { return c.sent.Write(b) }

// SetDeadline implements net.Conn.
func (c *canned) SetDeadline(time.Time) error { return nil }

func hears(text string) *Conn { return newConn(&canned{Reader: strings.NewReader(text)}, time.Second) }

// What says no is told from what leaves open whether anything was done.
func TestAsk(t *testing.T) {
	for _, tt := range []struct{ hears, reply, code, err string }{
		{"250-a\r\n250 b\r\n", "250 b", "", ""},
		{"354 go\r\n", "354 go", "", ""},
		{"+OK 1 20\r\n", "+OK 1 20", "", ""},
		{"* 1 EXISTS\r\n+ idling\r\n", "+ idling", "", ""},
		{"451 4.3.0 later\r\n", "451 4.3.0 later", "451", "451 4.3.0 later"},
		{"-ERR [AUTH] no\r\n", "-ERR [AUTH] no", "-ERR", "-ERR [AUTH] no"},
		{"250-a\r\n", "", "", `after "X": EOF`},
		{"", "", "", `after "X": EOF`},
		{"\r\n", "", "", `after "X": unexpected line ""`},
		{"HTTP/1.1 400 no\r\n", "HTTP/1.1 400 no", "", `after "X": unexpected line "HTTP/1.1 400 no"`},
		{strings.Repeat("2", maxLine+1), "", "", `after "X": bufio: buffer full`},
	} {
		c := hears(tt.hears)
		reply, err := c.Ask("X")
		text := ""
		if err != nil {
			text = err.Error()
		}
		if reply != tt.reply || Code(err) != tt.code || text != tt.err {
			t.Errorf("%.40q: got %q, code %q, %q; want %+v", tt.hears, reply, Code(err), text, tt)
		}
	}
	c := hears("250 a\r\n550 b\r\n")
	if reply, err := c.Ask("A", "B", "C"); reply != "550 b" || Code(err) != "550" {
		t.Errorf("got %q, %v", reply, err)
	}
	if got := c.Conn.(*canned).sent.String(); got != "A\r\nB\r\n" {
		t.Errorf("after a no it sent %q", got)
	}
}

func TestDrops(t *testing.T) {
	got, err := hears("+OK\r\n1 a\r\n2 .b\r\n.\r\n").Drops()
	if d := cmp.Diff([]POP3Message{{1, "a"}, {2, ".b"}}, got); d != "" || err != nil {
		t.Errorf("%v %s", err, d)
	}
	if got, err := hears("..a\r\n\r\n.\r\n").Text(); got != ".a\r\n\r\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestIMAP(t *testing.T) {
	for text, want := range map[string]string{
		"* 2 EXISTS\r\na1 OK done\r\n":  "",
		"a1 NO [LIMIT] later\r\n":       "NO",
		"a1 BAD what\r\n":               "BAD",
		"* BYE gone\r\na1 NO never\r\n": "unknown",
		"a2 OK of another\r\n":          "unknown",
		"* x {8388609}\r\n":             "unknown",
		"* x {8}\r\nshort":              "unknown",
		"a1 WHAT\r\n":                   "unknown",
	} {
		_, err := hears(text).IMAP("NOOP")
		got := Code(err)
		if err != nil && got == "" {
			got = "unknown"
		}
		if got != want {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestView(t *testing.T) {
	const opened = "* 2 EXISTS\r\n* OK [UIDVALIDITY 7] x\r\n* OK [UIDNEXT 10] x\r\na1 OK done\r\n"
	const one = "* 1 FETCH (UID 5 FLAGS (\\Seen $X) BODY[HEADER.FIELDS (SUBJECT)] {14}\r\nSubject: a\r\n\r\n)\r\n"
	const two = "* 2 FETCH (BODY[] {2}\r\nxx UID 9)\r\n"
	want := View{Validity: 7, Next: 10, Exists: 2, Whole: true, List: []Message{
		{5, " \\Seen $X ", "Subject: a\r\n\r\n"}, {9, "", "xx"},
	}}
	for text, whole := range map[string]bool{
		opened + one + two + "a2 OK done\r\n":                 true,
		opened + one + two + "* 3 EXISTS\r\na2 OK done\r\n":   false,
		opened + one + two + "* VANISHED 5\r\na2 OK done\r\n": false,
		opened + one + two + "* 1 EXPUNGE\r\na2 OK done\r\n":  false,
	} {
		got, err := hears(text).View("SELECT", "INBOX", Subjects)
		want.Whole = whole
		if d := cmp.Diff(want, got, cmpopts.IgnoreFields(View{}, "Asked", "Told")); d != "" || err != nil {
			t.Errorf("%q: %v %s", text, err, d)
		}
	}
	if got := want.List[0].Subject(); got != "a" {
		t.Errorf("subject %q", got)
	}
	if v, err := hears(opened+one).View("SELECT", "INBOX", Subjects); err == nil || v.Next != 10 || v.Whole {
		t.Errorf("cut off: %+v, %v", v, err)
	}
	if _, err := hears("* 2 EXISTS\r\na1 OK done\r\n").View("SELECT", "INBOX", Subjects); err == nil {
		t.Error("a mailbox without UIDVALIDITY")
	}
}

func TestPlaced(t *testing.T) {
	for text, want := range map[string][2]uint32{
		"OK [APPENDUID 9 12] done":    {9, 12},
		"OK [COPYUID 9 4:5 12] done":  {9, 12},
		"OK [COPYUID 9 4 5:6] done":   {},
		"OK done":                     {},
		"OK [APPENDUID 9 9999999999]": {9, 1<<32 - 1},
	} {
		if v, uid := AssignedUID([]Response{{Text: "1 EXISTS"}, {Text: text}}); [2]uint32{v, uid} != want {
			t.Errorf("%s: got %d %d, want %v", text, v, uid, want)
		}
	}
}

func FuzzReplies(f *testing.F) {
	f.Add("* 1 FETCH (UID 1 BODY[] {3}\r\nabc)\r\n* 2 EXISTS\r\na1 OK [APPENDUID 1 2] x\r\n")
	f.Add("* OK [UIDVALIDITY 1]\r\n* OK [UIDNEXT 2]\r\n* 1 EXISTS\r\na1 OK\r\n* 1 FETCH (UID 1 BODY[] {1}\r\nx)\r\na2 OK\r\n")
	f.Add("* x {99999999999}\r\n")
	f.Add("* x\r\na1 2\r\n")
	f.Add("+OK\r\n1 a\r\n..\r\n.\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		if list, err := hears(text).IMAP("NOOP"); err == nil && !strings.HasPrefix(list[len(list)-1].Text, "OK") {
			t.Errorf("done without an OK: %q", list)
		}
		if v, err := hears(text).View("SELECT", "INBOX", Texts); v.Whole && (err != nil || len(v.List) != v.Exists) {
			t.Errorf("a whole view: %+v, %v", v, err)
		}
		if _, err := hears(text).Drops(); err == nil && !strings.Contains(text, "\n.") {
			t.Error("a reply without an end")
		}
	})
}
