package report

import (
	"bufio"
	"bytes"
	"errors"
	"flag"
	"io"
	"mime"
	"mime/multipart"
	"net/mail"
	"net/textproto"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/outbound/sign"
)

var rewrite = flag.Bool("rewrite", false, "write golden files anew")

const sample = "Received: from laptop by mx.covey.example; Mon, 21 Dec 2026 09:00:00 +0000\r\n" +
	"From: Jo <jo@covey.example>\r\nSubject: =?utf-8?q?Caf=C3=A9?= on Friday\r\nMessage-ID: <1@laptop>\r\n\r\nAt noon?\r\n"

// example returns a report about one recipient.
func example(r Recipient) Message {
	if r.Address.IsZero() {
		r.Address = covey.Address{Local: "bob", Domain: "b.example"}
	}
	return Message{
		Host: "mx.covey.example", Domain: "covey.example", Date: time.Date(2026, 12, 22, 10, 0, 0, 0, time.UTC),
		Sender: covey.Address{Local: "jo", Domain: "covey.example"}, Arrived: time.Date(2026, 12, 21, 9, 0, 0, 0, time.UTC),
		Recipients: []Recipient{r}, Original: strings.NewReader(sample),
	}
}

func mustCompose(t testing.TB, m Message) string {
	t.Helper()
	b, err := Compose(m)
	if err != nil {
		t.Fatalf("Compose: %v", err)
	}
	return string(b)
}

// TestCompose compares whole reports with the files of testdata.
func TestCompose(t *testing.T) {
	last := time.Date(2026, 12, 22, 9, 59, 0, 0, time.UTC)
	failed := example(Recipient{Original: "rfc822;Bob@b.example", Status: "5.1.1", Remote: "mx.b.example", Reply: "550 5.1.1 <bob@b.example>: Recipient address rejected: User unknown in virtual mailbox table", LastAttempt: last})
	failed.EnvelopeID = "order 17"
	mixed := example(Recipient{Status: "5.2.2", Remote: "mx.b.example", Reply: "552 5.2.2 Over quota", LastAttempt: last})
	mixed.Full = true
	mixed.Recipients = append(mixed.Recipients,
		Recipient{Address: covey.Address{Local: "a b", Domain: "c.example"}, Action: Relayed, LastAttempt: last, Remote: "mx.c.example"},
		Recipient{Address: covey.Address{Local: "eve", Domain: "nowhere.example"}, Status: "5.1.2", Reply: "no such domain"})
	delayed := example(Recipient{Action: Delayed, Status: "4.4.1", Remote: "mx.b.example", Reply: "connection refused", LastAttempt: last, RetryUntil: last.Add(96 * time.Hour)})
	global := example(Recipient{Address: covey.Address{Local: "jörg", Domain: "b.example"}, Original: "utf-8;jörg@b.example", Status: "5.7.1", Remote: "mx.b.example", Reply: "554 5.7.1 Später"})
	global.UTF8 = true
	escaped := global
	escaped.UTF8 = false
	escaped.Recipients = slices.Clone(global.Recipients)
	escaped.Recipients[0].Remote = ""
	escaped.Original = strings.NewReader(sample)
	for name, m := range map[string]Message{"failed": failed, "mixed": mixed, "delayed": delayed, "global": global, "escaped": escaped} {
		t.Run(name, func(t *testing.T) {
			got := mustCompose(t, m)
			file := filepath.Join("testdata", name+".eml")
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o666); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
			checkReport(t, got, len(m.Recipients))
		})
	}
}

// TestComposeAgain: a report made a second time, later and by another server, has the
// same Message-ID; one of something else has another one.
func TestComposeAgain(t *testing.T) {
	id := func(change func(*Message)) string {
		m := example(Recipient{Status: "5.1.1"})
		change(&m)
		return checkReport(t, mustCompose(t, m), 1).Header.Get("Message-ID")
	}
	first := id(func(*Message) {})
	if tryLater := id(func(m *Message) {
		m.Host, m.Date, m.Recipients[0].Reply = "mx2.covey.example", m.Date.Add(time.Hour), "550 no"
	}); tryLater != first {
		t.Errorf("%s became %s", first, tryLater)
	}
	for name, change := range map[string]func(*Message){
		"recipient": func(m *Message) { m.Recipients[0].Address.Local = "eve" },
		"action":    func(m *Message) { m.Recipients[0].Action = Delayed },
		"message":   func(m *Message) { m.Original = strings.NewReader("Message-ID: <2@laptop>\r\n\r\n") },
	} {
		if other := id(change); other == first {
			t.Errorf("another %s, and the same Message-ID", name)
		}
	}
}

// TestReturned: what comes back of the message.
func TestReturned(t *testing.T) {
	long := strings.Repeat("0123456789\r\n", maxFull/12)
	header, _, _ := strings.Cut(sample, "\r\n\r\n")
	header += "\r\n"
	for name, tt := range map[string]struct {
		full       bool
		action     Action
		msg        string
		kind, want string
	}{
		"header":          {false, Failed, sample, "text/rfc822-headers", header},
		"all":             {true, Failed, sample, "message/rfc822", sample},
		"all of a delay":  {true, Delayed, sample, "text/rfc822-headers", header},
		"too long":        {true, Failed, sample + long, "text/rfc822-headers", header},
		"bare LF":         {true, Failed, strings.ReplaceAll(sample, "\r\n", "\n"), "message/rfc822", sample},
		"one long line":   {true, Failed, "X: y\r\n\r\n" + strings.Repeat("x", 4095) + "\r\nz", "message/rfc822", "X: y\r\n\r\n" + strings.Repeat("x", 4095) + "\r\nz\r\n"},
		"long header":     {true, Failed, strings.Repeat("X: 78\r\n", maxHeader), "text/rfc822-headers", strings.Repeat("X: 78\r\n", maxHeader/7+1)},
		"nothing but one": {true, Failed, "Subject: x", "message/rfc822", "Subject: x\r\n\r\n"},
	} {
		m := example(Recipient{Action: tt.action})
		m.Full, m.Original = tt.full, strings.NewReader(tt.msg)
		parts := readParts(t, checkReport(t, mustCompose(t, m), 1))
		if got := parts[2]; got.kind != tt.kind || got.body != tt.want {
			t.Errorf("%s: %s of %d octets, want %s of %d", name, got.kind, len(got.body), tt.kind, len(tt.want))
		}
	}
}

func TestComposeFails(t *testing.T) {
	m := example(Recipient{})
	m.Original = iotest.ErrReader(io.ErrClosedPipe)
	if _, err := Compose(m); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("unreadable message: %v", err)
	}
	m = example(Recipient{})
	m.Sender = covey.Address{}
	if _, err := Compose(m); !errors.Is(err, covey.Invalid) {
		t.Errorf("no sender: %v", err)
	}
}

// TestExplain: each of the usual refusals is told in words of its own.
func TestExplain(t *testing.T) {
	seen := map[string]string{}
	for _, status := range []string{"5.1.1", "5.1.2", "5.1.10", "5.2.1", "5.2.2", "5.3.4", "5.3.0", "4.4.1", "5.4.6", "5.6.7", "5.7.26", "5.7.1", "5.0.0"} {
		what, advice := explain(status)
		if what == "" || advice == "" || seen[what] != "" {
			t.Errorf("%s: %q and %q, as for %s", status, what, advice, seen[what])
		}
		seen[what] = status
	}
}

// TestReportLeaves: a report to a sender elsewhere needs neither 8BITMIME nor SMTPUTF8.
func TestReportLeaves(t *testing.T) {
	m := example(Recipient{Address: covey.Address{Local: "jörg", Domain: "b.example"}, Reply: "550 Später"})
	m.UTF8, m.Full = true, true
	m.Original = strings.NewReader(strings.Replace(sample, "noon", "zwölf", 1))
	b := []byte(mustCompose(t, m))
	summary, err := message.Parse(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	mail, err := sign.Prepare(bytes.NewReader(b), summary)
	if err != nil || mail.EightBitHeader || mail.EightBitBody {
		t.Fatalf("octets above 127 in header %t, in body %t, error %v", mail.EightBitHeader, mail.EightBitBody, err)
	}
	out, err := io.ReadAll(mail.Open())
	if err != nil || !charset.IsASCII(string(out)) {
		t.Errorf("%v: %q", err, out)
	}
}

type part struct{ kind, body string }

// readParts returns the parts of a report.
func readParts(t testing.TB, msg *mail.Message) []part {
	t.Helper()
	kind, params, err := mime.ParseMediaType(msg.Header.Get("Content-Type"))
	if err != nil || kind != "multipart/report" {
		t.Fatalf("%s, %v", kind, err)
	}
	var parts []part
	for r := multipart.NewReader(msg.Body, params["boundary"]); ; {
		p, err := r.NextRawPart()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(p)
		if err != nil {
			t.Fatal(err)
		}
		kind, _, _ := mime.ParseMediaType(p.Header.Get("Content-Type"))
		parts = append(parts, part{kind, string(b)})
	}
	if len(parts) != 3 || parts[0].kind != "text/plain" || parts[1].kind != "message/"+params["report-type"] {
		t.Fatalf("report of type %s with %d parts", params["report-type"], len(parts))
	}
	return parts
}

// checkReport fails unless s is a report about so many recipients in which nothing that
// was foreign became a field, a part or a control character.
func checkReport(t testing.TB, s string, recipients int) *mail.Message {
	t.Helper()
	read := func() *mail.Message {
		msg, err := mail.ReadMessage(strings.NewReader(s))
		if err != nil {
			t.Fatalf("%v in %q", err, s)
		}
		return msg
	}
	msg := read()
	for name, values := range msg.Header {
		if len(values) != 1 || !strings.Contains(" From To Subject Date Message-Id In-Reply-To References Auto-Submitted Mime-Version Content-Type Content-Transfer-Encoding ", " "+name+" ") {
			t.Errorf("%s: %q", name, values)
		}
	}
	parts := readParts(t, read())
	checkText(t, s[:strings.Index(s, "\r\n\r\n")]+parts[0].body+parts[1].body)
	in := textproto.NewReader(bufio.NewReader(strings.NewReader(parts[1].body + "\r\n")))
	for i := range recipients + 1 {
		group, err := in.ReadMIMEHeader()
		if err != nil {
			t.Fatalf("group %d: %v in %q", i, err, parts[1].body)
		}
		want := []string{"Final-Recipient", "Action", "Status"}
		if i == 0 {
			want = []string{"Reporting-Mta"}
		}
		for _, name := range want {
			if len(group[name]) != 1 {
				t.Errorf("group %d: %s: %q", i, name, group[name])
			}
		}
	}
	if rest, err := io.ReadAll(in.R); err != nil || len(bytes.TrimSpace(rest)) > 0 {
		t.Errorf("after the last recipient: %q, %v", rest, err)
	}
	return msg
}

func checkText(t testing.TB, s string) {
	t.Helper()
	for line := range strings.SplitSeq(s, "\r\n") {
		if len(line) > 998 {
			t.Errorf("line of %d octets: %.100q", len(line), line)
		}
		if strings.ContainsFunc(line, unicode.IsControl) {
			t.Errorf("control character in %q", line)
		}
	}
}

func FuzzCompose(f *testing.F) {
	f.Add("mx", "550 no\r\nBcc: x", "5.1.1", "rfc822;a\x00b", sample, uint8(0))
	f.Add("\u202e[1]\n.", strings.Repeat("\u00e9", 3000), "5.1.1111", "utf-8;"+strings.Repeat("\u043f", 900), "Subject:\r\n =?utf-8?q?=0D=0ABcc:_x?=\r\nMessage-ID: <a b>\r\n\r\n--", uint8(13))
	f.Fuzz(func(t *testing.T, host, reply, status, address, msg string, bits uint8) {
		m := example(Recipient{
			Address: covey.Address{Local: address, Domain: host}, Original: address, Action: Action(bits & 3), Status: status,
			Remote: host, Reply: reply, RetryUntil: time.Unix(int64(len(msg))*1e6, 0),
		})
		m.EnvelopeID, m.Host, m.UTF8, m.Full = reply, host, bits&4 != 0, bits&8 != 0
		m.Original = bytes.NewReader([]byte(msg))
		checkReport(t, mustCompose(t, m), 1)
	})
}
