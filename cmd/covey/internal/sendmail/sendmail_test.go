package sendmail

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/rawheader"
)

const sizeLimit = 1 << 20

type result struct {
	code      int
	out, err  string
	envelopes []drop.Envelope
	messages  []string
}

// invoke runs the command with a new drop directory, and returns what it stored.
func invoke(t *testing.T, in io.Reader, args ...string) (r result) {
	t.Helper()
	dir := t.TempDir()
	if err := drop.Publish(dir, drop.Settings{Address: "host@example.org", MaxBytes: sizeLimit}); err != nil {
		t.Fatal(err)
	}
	var out, stderr strings.Builder
	denied := func() error { return fs.ErrPermission }
	r.code = Run(Invocation{Args: args, Dir: dir, UserName: "Ann", ListQueue: denied, In: in, Out: &out, Err: &stderr})
	r.out, r.err = out.String(), stderr.String()
	names, _ := filepath.Glob(filepath.Join(dir, "*.*"))
	for _, name := range names {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		e, offset, err := drop.Parse(bytes.NewReader(data))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		r.envelopes = append(r.envelopes, e)
		r.messages = append(r.messages, string(data[offset:]))
	}
	return r
}

func envelope(sender string, to ...string) drop.Envelope {
	e := drop.Envelope{Sender: sender}
	for _, address := range to {
		e.Recipients = append(e.Recipients, drop.Recipient{Address: address})
	}
	return e
}

func TestEnvelope(t *testing.T) {
	dsn := drop.Envelope{Return: "HDRS", EnvelopeID: "id", Recipients: []drop.Recipient{{Address: "a", Notify: drop.NotifyFailure | drop.NotifyDelay}}}
	for _, c := range []struct {
		args, header string
		want         drop.Envelope
	}{
		{"-FCronDaemon -i -B8BITMIME -oem a,b@x", "To: c", envelope("", "a", "b@x")},
		{"-FCronDaemon -i -odi -oem -oi -t -f root", "To: a", envelope("root", "a")},
		{"-i -m -f s@x -- -a@x", "", envelope("s@x", "-a@x")},
		{"-oem -oi -N failure,delay -R hdrs -Vid -- a", "", dsn},
		{"-c -x -p UUCP:host a", "", envelope("", "a")},
		{"-t", "To: bob carol\nCc: root d@x", envelope("", "bob", "carol", "root", "d@x")},
		{"-fWeb\tShop a\tb", "", envelope("Web Shop", "a", "b")},
		{"-A m -G -e m -h 9 -L tag -n -O x=y -U -qI1 -qSs a", "", envelope("", "a")},
		{"-NSuccess a", "", drop.Envelope{Recipients: []drop.Recipient{{Address: "a", Notify: drop.NotifySuccess}}}},
		{"-t", "Received: x\nResent-Date: d\nResent-To: a\nTo: d\nResent-To: b\nResent-Date: d\nResent-To: c", envelope("", "a", "b")},
		{"-q a", "", envelope("", "a")},
		{"-q30m -t", "To: a", envelope("", "a")},
		{"-f  a", "", envelope("<>", "a")},
		{"-bm a -r<>", "", envelope("<>", "a")},
		{"-tifs@x a d", "To: a\ncc: b,\n\tc\nBCC : e", envelope("s@x", "a", "d", "b", "c", "e")},
		{"-t", `To: team: "Lee, A" <a@x>, b@x (B, (c));, none:;`, envelope("", "a@x", "b@x")},
		{"-t", `To: a@x b@x; <"c>,"@x>, <@r,@s:d@x>, e@[IPv6:::1], bad@@x`, envelope("", "a@x", "b@x", `"c>,"@x`, "d@x", "e@[IPv6:::1]", "bad@@x")},
		{"-t", "To: J\xfcrg <j@x>\nSubject: s\rBcc: b", envelope("", "j@x")},
		{"-t", "Resent-To: a\nResent-Bcc: b\nReceived: x\nResent-To: c\nTo: d", envelope("", "a", "b")},
		{"-t", "Resent-From: s\nResent-To: a\nResent-From: s\nResent-To: c", envelope("", "a")},
	} {
		r := invoke(t, strings.NewReader(c.header+"\n\nTo: body\n"), strings.Split(c.args, " ")...)
		if d := cmp.Diff([]drop.Envelope{c.want}, r.envelopes); d != "" || r.code != 0 || r.out+r.err != "" {
			t.Errorf("%s with %q: exit %d, output %q (-want +got):\n%s", c.args, c.header, r.code, r.out+r.err, d)
		}
	}
}

func TestMessageText(t *testing.T) {
	const added = "From: \"Ann\" <host@example.org>\nGENERATED\n\n"
	generated := regexp.MustCompile(`Date: .* [-+]\d{4}\r\nMessage-ID: <\w{26}@example.org>`)
	long := strings.Repeat("x", 2*maxHeaderBytes)
	for name, c := range map[string]struct{ option, in, want string }{
		"empty":          {"-i", "", added},
		"no header":      {"-i", " hello", added + " hello\n"},
		"empty header":   {"-i", "\nhello\n", added + "hello\n"},
		"program output": {"-i", "tar: error\n", added + "tar: error\n"},
		"no blank line":  {"-i", "To: a\nhello\n", "To: a\n" + added + "hello\n"},
		"long line":      {"-i", "To: a\n" + long, "To: a\n" + added + long + "\n"},
		"mixed ends":     {"-i", "To: a\r\r\nCc: b\n\r\n1\n2\r\n", "To: a\nCc: b\n" + added + "1\n2\n"},
		"bare CR":        {"-i", "To: a\rFrom: b\n", "To: a From: b\n" + added},
		"mbox":           {"-i", "From a Mon Sep 17 00:00:00 2001\nTo: a\n", "To: a\n" + added},
		"not mbox":       {"-i", "From now on\nrest\n", added + "From now on\nrest\n"},
		"dot":            {"-bm", "./a\n..b\n.\nc\n", added + "./a\n.b\n"},
		"dot ignored":    {"-oi", "..b\n.\nc\n", added + "..b\n.\nc\n"},
		"IgnoreDots":     {"-OIgnoreDots=True", ".\n", added + ".\n"},
		"dot with -i":    {"-i", ".\n", added + ".\n"},
		"dot with -oem":  {"-oem", ".\n", added},
		"Return-Path":    {"-i", "Return-Path: <a>\nDate:\nMessage-ID:\n", added},
		"removed fields": {"-i", "\ufeffBcc: a,\n b\nResent-Bcc: c\nFrom: \n\nBcc: d\n", added + "Bcc: d\n"},
		"complete":       {"-Fx", "from: root (Cron Daemon)\ndate: d\nMessage-Id: i\n", "from: root (Cron Daemon)\ndate: d\nMessage-Id: i\n\n"},
		"encoded name":   {"-FZoë", "", "From: =?utf-8?q?Zo=C3=AB?= <host@example.org>\nGENERATED\n\n"},
		"name with LF":   {"-Fa\nCc: b", "", "From: \"a Cc: b\" <host@example.org>\nGENERATED\n\n"},
	} {
		r := invoke(t, strings.NewReader(c.in), c.option, "root")
		got := generated.ReplaceAllString(strings.Join(r.messages, ""), "GENERATED")
		if want := strings.ReplaceAll(c.want, "\n", "\r\n"); got != want {
			t.Errorf("%s: got %.300q, error %q; want %.300q", name, got, r.err, want)
		}
	}
}

func TestExitCodes(t *testing.T) {
	for _, c := range []struct {
		args, in string
		code     int
		text     string
	}{
		{"-bi", "", 0, "covey alias import"},
		{"-I", "", 0, "covey alias import"},
		{"-Z a", "", 64, "unsupported option"},
		{"-bs a", "", 64, "takes no recipients"},
		{"<a", "", 64, "unbalanced"},
		{"-f<a b", "", 64, "unbalanced"},
		{"-bp", "", 77, "only root"},
		{"-i", "", 64, "specify recipients"},
		{"a -f", "", 64, "needs a value"},
		{"-Xlog a", "", 64, "unsupported option"},
		{"-q", "To: a\n", 0, ""},
		{"-v -q1h", "", 0, ""},
		{"-qRexample.org", "", 0, ""},
		{"-qt", "To: a\n", 64, "expected an interval"},
		{"-bv a", "", 64, "covey route test"},
		{"-XV a", "", 64, "its own -f"},
		{"-fa@x,b@x a", "", 64, "expected one address"},
		{"-bd", "", 64, "supported modes"},
		{"-Nnever,delay a", "", 64, "expected never"},
		{"-Rall a", "", 64, "full or hdrs"},
		{"-t", "Subject: s\n", 65, "no recipients"},
		{"-t", "To: \"a, b@x\n", 65, "unbalanced"},
		{"a", strings.Repeat("x", sizeLimit), 65, "too large"},
		{"a", strings.Repeat("Bcc: a\n", maxHeaderBytes/4), 65, "header exceeds"},
		{"-bs", "MAIL FROM:<>\nRCPT TO:a\nDATA\ncut off\n", 74, "unexpected EOF"},
		{"-bs", strings.Repeat("x", 5000), 65, "too long"},
	} {
		r := invoke(t, strings.NewReader(c.in), strings.Fields(c.args)...)
		if r.code != c.code || !strings.Contains(r.out+r.err, c.text) || len(r.messages) > 0 {
			t.Errorf("%s: got %d, %q and %d messages; want %d, %q and none", c.args, r.code, r.out+r.err, len(r.messages), c.code, c.text)
		}
	}
}

func TestReadErrorStoresNothing(t *testing.T) {
	in := io.MultiReader(strings.NewReader(strings.Repeat("x\n", maxHeaderBytes)), iotest.ErrReader(syscall.EIO))
	if r := invoke(t, in, "a"); r.code != 74 || len(r.messages) > 0 {
		t.Errorf("got %d and %d messages, want 74 and none", r.code, len(r.messages))
	}
}

func TestNotEnabled(t *testing.T) {
	for _, arg := range []string{"root", "-bs"} {
		var out strings.Builder
		code := Run(Invocation{Args: []string{arg}, Dir: t.TempDir(), Out: &out, Err: &out})
		if code != 78 || !strings.Contains(out.String(), "covey hostmail enable") {
			t.Errorf("%s: got %d, %q; want 78 and advice", arg, code, &out)
		}
	}
}

func TestSMTP(t *testing.T) {
	script, want := "", []string{"220 "}
	for _, step := range [][2]string{
		{"EHLO [127.0.0.1]", "250"},
		{"RCPT TO:<a>", "503"},
		{"MAIL FROM:<> SIZE=9999999", "552"},
		{"MAIL FROM:<> REQUIRETLS", "555"},
		{"mail from: s", "250"},
		{"DATA", "503"},
		{"RCPT TO:<big>", "250"},
		{"DATA", "354"},
		{strings.Repeat("NOOP\r\n", sizeLimit/4) + ".", "552"},
		{"MAIL FROM:<> RET=full ENVID=a+2B%", "250"},
		{"RCPT TO:<a> ORCPT=rfc822;+0A", "501"},
		{"RCPT TO:<root> NOTIFY=NEVER ORCPT=rfc822;r@x", "250"},
		{"DATA", "354"},
		{"Bcc: b\r\n\r\n..\r\na\n.\r\nRSET\r\n.", "250"},
		{"QUIT\r\nNOOP", "221"},
	} {
		script += step[0] + "\r\n"
		want = append(want, step[1]+" ")
	}
	r := invoke(t, strings.NewReader(script), "-bs")
	if d := cmp.Diff(want, regexp.MustCompile(`(?m)^\d+ `).FindAllString(r.out, -1)); d != "" || r.code != 0 {
		t.Fatalf("exit %d, replies (-want +got):\n%s", r.code, d)
	}
	to := []drop.Recipient{{Address: "root", Notify: drop.NotifyNever, Original: "rfc822;r@x"}}
	if d := cmp.Diff([]drop.Envelope{{Sender: "<>", Return: "FULL", EnvelopeID: "a+%", Recipients: to}}, r.envelopes); d != "" {
		t.Fatalf("envelopes (-want +got):\n%s", d)
	}
	if got := r.messages[0]; !strings.HasPrefix(got, "From: ") || !strings.HasSuffix(got, "\r\n\r\n.\r\na\r\n.\r\nRSET\r\n") {
		t.Errorf("got message %q", got)
	}
}

func FuzzMessage(f *testing.F) {
	f.Add("From a\nTo: g: \"a\" <b@c> (d);\nBcc: e\n\n.\n")
	f.Add("123456789012345\r\n1234567890123456")
	f.Fuzz(func(t *testing.T, in string) {
		text, _ := io.ReadAll(newTextReader(bufio.NewReaderSize(strings.NewReader(in), 16), atEOF))
		if plain := strings.ReplaceAll(in, "\r\n", "\n"); plain != "" && !strings.Contains(plain, "\r") {
			want := strings.ReplaceAll(strings.TrimSuffix(plain, "\n")+"\n", "\n", "\r\n")
			if string(text) != want {
				t.Fatalf("got %q, want %q", text, want)
			}
		}
		m, err := readMessage(bytes.NewReader(text))
		if errors.Is(err, drop.ErrTooLarge) {
			return
		}
		_, _ = m.recipients()
		out, _ := io.ReadAll(m.complete(in, "host@example.org"))
		if rawheader.Get(out, "Bcc") != "" || rawheader.Get(out, "From") == "" {
			t.Errorf("got %q, want From and no Bcc", out)
		}
	})
}

func FuzzCommand(f *testing.F) {
	f.Add("-bs", "EHLO x\nMAIL FROM:<a> ENVID=+41\nRCPT TO:<b> NOTIFY=DELAY\nDATA\nx\n.\n")
	f.Add("-ti -f a -- b", "To: c\n")
	f.Fuzz(func(t *testing.T, args, in string) {
		invoke(t, strings.NewReader(in), strings.Split(args, " ")...)
	})
}
