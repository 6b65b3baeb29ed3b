package rules

import (
	"errors"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

var noon = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

func TestAway(t *testing.T) {
	day := 24 * time.Hour
	for name, c := range map[string]struct {
		is   Vacation
		want bool
	}{
		"off":           {Vacation{}, false},
		"for ever":      {Vacation{On: true}, true},
		"not yet":       {Vacation{On: true, From: noon.Add(time.Second)}, false},
		"just now":      {Vacation{On: true, From: noon, Until: noon.Add(day)}, true},
		"back again":    {Vacation{On: true, From: noon.Add(-day), Until: noon}, false},
		"off meanwhile": {Vacation{From: noon.Add(-day), Until: noon.Add(day)}, false},
	} {
		if got := c.is.Away(noon); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestVacationEncode(t *testing.T) {
	want := Vacation{On: true, From: noon, Until: noon.Add(time.Hour), Subject: "Away", Text: "Back soon.\nAlice"}
	b, err := want.Encode()
	if err != nil {
		t.Fatal(err)
	}
	back, err := DecodeVacation(b)
	if d := cmp.Diff(want, back); d != "" || err != nil {
		t.Errorf("decoded, error %v (-want +got):\n%s", err, d)
	}
	for i := range b {
		if _, err := DecodeVacation(b[:i]); !errors.Is(err, covey.Corrupt) {
			t.Errorf("cut at %d: %v", i, err)
		}
	}
	for name, v := range map[string]Vacation{
		"no text":        {On: true, Text: " \n"},
		"a long text":    {Text: strings.Repeat("x", MaxReplyText+1)},
		"a long subject": {Subject: strings.Repeat("x", MaxReplySubject+1)},
		"days":           {From: noon, Until: noon},
	} {
		if _, err := v.Encode(); covey.BoundOf(err, "") == "" {
			t.Errorf("%s: %v, want a sentence for the user", name, err)
		}
	}
}

func letter(t testing.TB, sender, text string) *Letter {
	t.Helper()
	l := &Letter{Summary: parse(t, text), Raw: []byte(text)}
	l.Heading = &l.Summary.Heading
	if sender != "" {
		var err error
		if l.Sender, err = covey.ParseSender(sender); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// Nobody waits for an answer to what a program sent (RFC 3834 section 2).
func TestAutomatic(t *testing.T) {
	for _, c := range []struct {
		sender, field string
		want          bool
	}{
		{"bob@example.net", "Subject: hello", false},
		{"bob@example.net", "Auto-Submitted: no", false},
		{"bob@example.net", "auto-submitted: No (a person)", false},
		{"bob@example.net", "Precedence: first-class", false},
		{"bob@example.net", "X-Spam-Flag: NO", false},
		{"", "Subject: hello", true},
		{"bob@example.net", "Auto-Submitted: auto-replied", true},
		{"bob@example.net", "Auto-Submitted: auto-generated; owner-email=\"x@y\"", true},
		{"bob@example.net", "List-Id: <go.lists.example>", true},
		{"bob@example.net", "List-Unsubscribe: <mailto:off@lists.example>", true},
		{"bob@example.net", "List-Help: <mailto:help@lists.example>", true},
		{"bob@example.net", "Precedence:\r\n bulk", true},
		{"bob@example.net", "Precedence: List", true},
		{"bob@example.net", "X-Auto-Response-Suppress: DR, OOF", true},
		{"bob@example.net", "X-Spam-Flag: YES", true},
		{"bob@example.net", "X-Spam: Yes", true},
		{"bob@example.net", "X-Spam: true", true},
		{"bob@example.net", "X-Spam-Status: Yes, score=12", true},
		{"bob@example.net", "X-Spam-Status:\r\n yes,score=12", true},
		{"bob@example.net", "X-Rspamd-Action: add header", true},
		{"bob@example.net", "X-Spam-Action: rewrite subject", true},
		{"bob@example.net", "X-Spamd-Result: default: True [16.10 / 15.00];", true},
		{"bob@example.net", "X-Bogosity: Spam, tests=bogofilter", true},
		{"bob@example.net", "X-DSPAM-Result: Spam", true},
		{"bob@example.net", "X-CRM114-Status: SPAM ( -12.1 )", true},
		{"bob@example.net", "X-MS-Exchange-Organization-SCL: 5", true},
		{"bob@example.net", "X-Forefront-Antispam-Report: CIP:192.0.2.1;SCL:9;SFV:SPM;", true},
		{"bob@example.net", "X-Example-MailScanner-SpamCheck: spam, SpamAssassin (score=9)", true},
		{"bob@example.net", "X-Barracuda-Spam-Status: Yes, SCORE=7", true},
		{"bob@example.net", "X-Spam-Result: Spam", true},
		{"bob@example.net", "X-Proofpoint-Spam-Details: rule=spam policy=default score=100", true},
		{"bob@example.net", "Subject: ***SPAM*** cheap", true},
		{"bob@example.net", "Subject: [SPAM] cheap", true},
		{"bob@example.net", "X-Spam: No", false},
		{"bob@example.net", "X-Spam-Status: No, score=-1 tests=BAYES_00,YES_MAN", false},
		{"bob@example.net", "X-Rspamd-Action: no action", false},
		{"bob@example.net", "X-Spamd-Result: default: False [1.10 / 15.00];", false},
		{"bob@example.net", "X-Bogosity: Ham, spamicity=0.0", false},
		{"bob@example.net", "X-MS-Exchange-Organization-SCL: -1", false},
		{"bob@example.net", "X-Forefront-Antispam-Report: SCL:1;SFV:NSPM;", false},
		{"bob@example.net", "X-Example-MailScanner-SpamCheck: not spam", false},
		{"bob@example.net", "X-Spam-Checked: yes", false},
		{"bob@example.net", "X-Spam-Score: 1", false},
		{"bob@example.net", "X-Spam-Checker-Version: SpamAssassin 4.0", false},
		{"bob@example.net", "X-Proofpoint-Spam-Details: rule=notspam", false},
		{"bob@example.net", "Subject: spam filter question", false},
		{"bob@example.net", "Content-Type: multipart/report; boundary=x", true},
		{"MAILER-DAEMON@example.net", "Subject: hello", true},
		{"owner-go@lists.example", "Subject: hello", true},
		{"go-request@lists.example", "Subject: hello", true},
		{"go-bounces+alice=example.org@lists.example", "Subject: hello", true},
		{"no-reply@shop.example", "Subject: hello", true},
		{"orders-noreply@shop.example", "Subject: your order", true},
		{"bounces+123-4f-alice=example.org@mail.shop.example", "Subject: your order", true},
		{"bounce-md_5.ab@mail.shop.example", "Subject: your order", true},
	} {
		l := letter(t, c.sender, "From: x@y\r\n"+c.field+"\r\n\r\nPrecedence: bulk\r\n")
		if got := l.Automatic(); got != c.want {
			t.Errorf("from <%s> with %q: %v, want %v", c.sender, c.field, got, c.want)
		}
	}
}

func TestAddressed(t *testing.T) {
	owns := func(a covey.Address) (bool, error) {
		if a.Domain == "broken.example" {
			return false, covey.Errorf(covey.Unavailable, "not now")
		}
		return a.Domain == "example.org" && strings.HasPrefix(strings.ToLower(a.Local), "alice"), nil
	}
	for _, c := range []struct {
		sender, field, want string
	}{
		{"bob@example.net", "To: Bob <bob@example.org>, Alice <Alice@Example.org>", "Alice@example.org"},
		{"bob@example.net", "Cc: alice+shop@example.org", "alice+shop@example.org"},
		{"bob@example.net", "Bcc: alice@example.org", ""},
		{"bob@example.net", "To: undisclosed-recipients:;", ""},
		{"bob@example.net", "To: team@example.org", ""},
		{"alice@example.org", "To: alice@example.org", ""},
	} {
		got, err := letter(t, c.sender, c.field+"\r\n\r\n").Addressed(owns)
		if got.String() != c.want || err != nil {
			t.Errorf("from %s with %q: %q, %v; want %q", c.sender, c.field, got, err, c.want)
		}
	}
	if _, err := letter(t, "bob@example.net", "To: x@broken.example\r\n\r\n").Addressed(owns); !errors.Is(err, covey.Unavailable) {
		t.Errorf("when it cannot be told: %v", err)
	}
}

func TestCompose(t *testing.T) {
	l := letter(t, "bob@example.net", "Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\nMessage-ID: <3@x>\r\nReferences: <1@x>\r\n <2@x> junk\r\n\r\n")
	v := Vacation{On: true, Text: "Ich bin weg – " + strings.Repeat("lang ", 300) + "\n.\n\n"}
	r := Reply{From: covey.Address{Local: "alice", Domain: "example.org"}, Name: "Alice Müller", ID: "id@mail.example.org", Date: noon}
	text := string(v.Compose(l, r))
	for line := range strings.SplitSeq(strings.TrimSuffix(text, "\r\n"), "\r\n") {
		if len(line) > 900 || strings.ContainsAny(line, "\r\n") || strings.ContainsFunc(line, func(c rune) bool { return c > '~' }) {
			t.Errorf("line %q", line)
		}
	}
	m, err := mail.ReadMessage(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]string)
	for name := range m.Header {
		if got[name], err = new(mime.WordDecoder).DecodeHeader(m.Header.Get(name)); err != nil {
			t.Error(err)
		}
	}
	want := map[string]string{
		"From": "Alice Müller <alice@example.org>", "To": "<bob@example.net>", "Subject": "Auto: Grüße", "Date": "Wed, 01 Jul 2026 12:00:00 +0000",
		"Message-Id": "<id@mail.example.org>", "In-Reply-To": "<3@x>", "References": "<1@x> <2@x> <3@x>", "Auto-Submitted": "auto-replied",
		"Mime-Version": "1.0", "Content-Type": "text/plain; charset=utf-8", "Content-Transfer-Encoding": "quoted-printable",
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("header (-want +got):\n%s", d)
	}
	body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
	if want := strings.ReplaceAll(strings.TrimRight(v.Text, "\n"), "\n", "\r\n") + "\r\n"; string(body) != want || err != nil {
		t.Errorf("body %q, %v; want %q", body, err, want)
	}
	if !letter(t, "alice@example.org", text).Automatic() {
		t.Error("a reply gets a reply")
	}
	v.Subject = "Weg"
	if text := string(v.Compose(l, r)); !strings.Contains(text, "\r\nSubject: Weg\r\n") {
		t.Errorf("with a subject of its own:\n%s", text)
	}
}

func FuzzDecodeVacation(f *testing.F) {
	v := Vacation{On: true, From: noon, Subject: "Away", Text: "Back soon."}
	b, err := v.Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		v, err := DecodeVacation(b)
		if err != nil {
			return
		}
		again, err := v.Encode()
		if err != nil {
			t.Fatal(err)
		}
		back, err := DecodeVacation(again)
		if d := cmp.Diff(v, back); d != "" || err != nil {
			t.Errorf("encoded and decoded again, error %v (-want +got):\n%s", err, d)
		}
	})
}

// Whatever a message says, the reply has the header that it should have, and no field more.
func FuzzCompose(f *testing.F) {
	f.Add("Subject: x\r\nMessage-ID: <3@x>\r\nReferences: <1@x>\r\n <2@x>\r\n\r\nbody", "Alice", "hello\n")
	f.Add("Subject: =?utf-8?q?a=0D=0ABcc:_x@y?=\r\n\r\n", "a\r\nBcc: x@y", ".\n")
	f.Fuzz(func(t *testing.T, text, name, says string) {
		l := letter(t, "bob@example.net", text)
		l.Automatic()
		v := Vacation{Text: says}
		out := v.Compose(l, Reply{From: covey.Address{Local: "alice", Domain: "example.org"}, Name: name, ID: "id@x", Date: noon})
		m, err := mail.ReadMessage(strings.NewReader(string(out)))
		if err != nil {
			t.Fatalf("%v:\n%q", err, out)
		}
		for field := range m.Header {
			switch field {
			case "From", "To", "Subject", "Date", "Message-Id", "In-Reply-To", "References", "Auto-Submitted", "Mime-Version", "Content-Type", "Content-Transfer-Encoding":
			default:
				t.Errorf("field %q in\n%q", field, out)
			}
		}
	})
}
