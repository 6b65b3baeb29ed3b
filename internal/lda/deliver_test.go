package lda

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
)

const mail = "Subject: x\n\nhello\n"

func TestExitCodes(t *testing.T) {
	full, down, unknown := "452 4.2.2 Mailbox is full", "451 4.3.0 Try again later", "550 5.1.1 No such user here"
	for _, tt := range []struct {
		name        string
		rcpt, final string // replies for bob
		args        string
		code        int
		err         string
		got         int // messages at the node
	}{
		{"taken", "", "", "bob@example.org", 0, "", 1},
		{"unknown", unknown, "", "bob@example.org", 67, "5.1.1 <bob@example.org>: No such user here\n", 0},
		{"unknown at the end", "", unknown, "bob@example.org", 67, "5.1.1 <bob@example.org>: No such user here\n", 1},
		{"too big", "", "552 5.3.4 Message too big", "bob@example.org", 65, "5.3.4 <bob@example.org>: Message too big\n", 1},
		{"bad message", "", "554 5.6.0 NUL octet", "bob@example.org", 65, "5.6.0 <bob@example.org>: NUL octet\n", 1},
		{"bare newline", "", "550 5.5.2 Bare CR or LF", "bob@example.org", 65, "5.5.2 <bob@example.org>: Bare CR or LF\n", 1},
		{"not understood", "503 5.5.1 MAIL first", "", "bob@example.org", 75, "4.5.1 <bob@example.org>: MAIL first\n", 0},
		{"loop", "", "554 5.4.6 Loop", "bob@example.org", 69, "5.4.6 <bob@example.org>: Loop\n", 1},
		{"disabled", "550 5.2.1 Disabled", "", "bob@example.org", 73, "5.2.1 <bob@example.org>: Disabled\n", 0},
		{"other domain", "550 5.7.1 Relaying denied", "", "bob@example.org", 77, "5.7.1 <bob@example.org>: Relaying denied\n", 0},
		{"not set up", "554 5.3.5 Configuration", "", "bob@example.org", 78, "5.3.5 <bob@example.org>: Configuration\n", 0},
		{"down", down, "", "bob@example.org", 75, "4.3.0 <bob@example.org>: Try again later\n", 0},
		{"down at the end", "", down, "bob@example.org", 75, "4.3.0 <bob@example.org>: Try again later\n", 1},
		{"full", full, "", "bob@example.org", 75, "4.2.2 <bob@example.org>: Mailbox is full\n", 0},
		{"full for good", full, "", "-b bob@example.org", 73, "5.2.2 <bob@example.org>: Mailbox is full\n", 0},
		{"soft", unknown, "", "-t bob@example.org", 75, "4.1.1 <bob@example.org>: No such user here\n", 0},
		{"one of two unknown", unknown, "", "bob@example.org ann@example.org", 67, "5.1.1 <bob@example.org>: No such user here\n", 1},
		{"one of two down", down, "", "ann@example.org bob@example.org", 75, "4.3.0 <bob@example.org>: Try again later\n", 0},
		{"one of two down at the end", "", down, "ann@example.org bob@example.org", 75, "4.3.0 <bob@example.org>: Try again later\n", 1},
		{"no address", "", "", "bob@-example.org", 67, "5.1.3 <bob@-example.org>: invalid address\n", 0},
		{"no domain", "", "", "bob", 64, "4.3.5 recipient \"bob\" has no domain: use --domain\n", 0},
		{"nobody", "", "", "-f ann@example.org", 64, "4.3.5 covey-deliver: specify either recipients or -l; see covey-deliver --help\n", 0},
		{"LMTP and a recipient", "", "", "-l bob@example.org", 64, "4.3.5 covey-deliver: specify either recipients or -l; see covey-deliver --help\n", 0},
		{"unknown flag", "", "", "--bob bob@example.org", 64, "4.3.5 covey-deliver: unknown flag --bob; see covey-deliver --help\n", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t)
			n.rcpt["bob"], n.final["bob"] = tt.rcpt, tt.final
			in := strings.NewReader(mail)
			r := run(t, n.addr, in, strings.Fields(tt.args)...)
			if diff := cmp.Diff(result{tt.code, "", tt.err}, r, cmp.AllowUnexported(result{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			if got := len(n.messages()); got != tt.got {
				t.Errorf("the node has %d messages, want %d", got, tt.got)
			}
			if r.code != 64 && !strings.HasPrefix(tt.err, "5.1.3") && in.Len() > 0 {
				t.Error("the MTA could not write the whole message")
			}
		})
	}
}

// OpenSMTPD writes colons into the environment for characters that a shell would understand.
func TestMaskedEnvelope(t *testing.T) {
	for _, tt := range []struct{ lead, from, to string }{
		{"Return-Path: a&b@x.example\nDelivered-To: o'brien@example.org\n", "a&b@x.example", "o'brien@example.org"},
		{"Delivered-To: o'brien@example.org\n", "a:b@x.example", "o'brien@example.org"},
		{"Delivered-To: another@example.org\n", "a:b@x.example", "o:brien@example.org"},
	} {
		n := newNode(t)
		env := map[string]string{"COVEY_LISTEN_LMTP": n.addr, "SENDER": "a:b@x.example", "RECIPIENT": "o:brien@example.org"}
		if r := runWith(t, Invocation{In: strings.NewReader(tt.lead + mail)}, env); r.code != 0 {
			t.Errorf("%q: %+v", tt.lead, r)
		}
		if got := n.messages(); len(got) != 1 || got[0].from != tt.from || got[0].to[0] != tt.to {
			t.Errorf("%q: %+v, want from %s to %s", tt.lead, got, tt.from, tt.to)
		}
	}
}

func TestInput(t *testing.T) {
	for _, tt := range []struct{ name, in, from, data string }{
		{"LF", "A: b\n\n.c\n..\n", "", "A: b\r\n\r\n.c\r\n..\r\n"},
		{"CR LF", "A: b\r\n\r\nc\r\n", "", "A: b\r\n\r\nc\r\n"},
		{"both", "A: b\r\n\nc\r\r\nd\n", "", "A: b\r\n\r\nc\r\nd\r\n"},
		{"lone CR", "A: b\rc\n\nd\re\n", "", "A: b c\r\n\r\nd\r\ne\r\n"},
		{"no last line end", "A: b\n\nc", "", "A: b\r\n\r\nc\r\n"},
		{"NUL", "A: b\n\nc\x00d\n", "", "A: b\r\n\r\ncd\r\n"},
		{"mbox", "From ann@x.example Wed Dec 23 12:00:00 2026\nA: b\n\nFrom c\n", "ann@x.example", "A: b\r\n\r\nFrom c\r\n"},
		{"Postfix", "From ann@x.example Wed\nReturn-Path: <ann@x.example>\nX-Original-To: b\n\n", "ann@x.example", "X-Original-To: b\r\n\r\n"},
		{"return path", "Return-Path: <ann@x.example>\r\nA: b\r\n\r\n", "ann@x.example", "A: b\r\n\r\n"},
		{"bounce", "Return-Path: <>\nA: b\n\n", "", "A: b\r\n\r\n"},
		{"MAILER-DAEMON", "From MAILER-DAEMON Wed\nA: b\n\n", "", "A: b\r\n\r\n"},
		{"folded", "Return-Path: <a@x.example>\n b\n\n", "", "Return-Path: <a@x.example>\r\n b\r\n\r\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t)
			if r := run(t, n.addr, iotest.OneByteReader(strings.NewReader(tt.in)), "bob@example.org"); r.code != 0 {
				t.Fatalf("%+v", r)
			}
			want := []message{{tt.from, []string{"bob@example.org"}, tt.data}}
			if diff := cmp.Diff(want, n.messages(), cmp.AllowUnexported(message{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// TestCutShort: a message that did not come to its end is no message.
func TestCutShort(t *testing.T) {
	for _, tt := range []struct {
		name string
		in   io.Reader
	}{
		{"read error", io.MultiReader(strings.NewReader(mail), iotest.ErrReader(errors.New("broken")))},
		{"read error in a long one", io.MultiReader(strings.NewReader(mail+strings.Repeat("line\n", 50000)), iotest.ErrReader(errors.New("broken")))},
		{"nothing at all", strings.NewReader("")},
		{"only the mbox line", strings.NewReader("From ann@x.example Wed\n")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t)
			if r := run(t, n.addr, tt.in, "bob@example.org"); r.code != 75 || !strings.HasPrefix(r.err, "4.3.0 ") {
				t.Errorf("got %+v", r)
			}
			if got := n.messages(); len(got) > 0 {
				t.Errorf("the node has %q", got)
			}
		})
	}
}

func TestSilentInput(t *testing.T) {
	n := newNode(t)
	in, out := io.Pipe()
	defer out.Close()
	go func() { _, _ = io.WriteString(out, mail) }() // read to its end before there is silence
	w := defaultTimeouts
	w.input = quick.input
	r := runWith(t, Invocation{In: in, Args: []string{"bob@example.org"}, timeouts: w}, map[string]string{"COVEY_LISTEN_LMTP": n.addr})
	if r.code != 75 || !strings.Contains(r.err, errInputTimeout.Error()) || len(n.messages()) > 0 {
		t.Errorf("got %+v and %q", r, n.messages())
	}
}

// TestToldToStop: a signal while the message comes in.
func TestToldToStop(t *testing.T) {
	n := newNode(t)
	in, out := io.Pipe()
	defer out.Close()
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		_, _ = io.WriteString(out, mail)
		cancel()
	}()
	r := runIn(ctx, Invocation{In: in, Args: []string{"bob@example.org"}}, map[string]string{"COVEY_LISTEN_LMTP": n.addr})
	if r.code != 75 || !strings.Contains(r.err, errStopped.Error()) || len(n.messages()) > 0 {
		t.Errorf("got %+v and %q", r, n.messages())
	}
}

// TestNextNode: of several addresses the first that answers gets the message.
func TestNextNode(t *testing.T) {
	n := newNode(t)
	if r := run(t, "unix:/nowhere/lmtp.sock,"+n.addr, strings.NewReader(mail), "bob@example.org"); r.code != 0 || len(n.messages()) != 1 {
		t.Errorf("got %+v and %q", r, n.messages())
	}
	r := run(t, "unix:/nowhere/a.sock,unix:/nowhere/b.sock", strings.NewReader(mail), "bob@example.org")
	if r.code != 75 || !strings.Contains(r.err, "a.sock") || !strings.Contains(r.err, "b.sock") || strings.Count(r.err, "\n") != 1 {
		t.Errorf("got %+v", r)
	}
	if r := run(t, "", strings.NewReader(mail), "bob@example.org"); r.code != 75 || !strings.HasPrefix(r.err, "4.3.5 ") {
		t.Errorf("a node without LMTP: got %+v", r)
	}
}

// TestGuessedSocket: where nobody said where the node listens, the error says who could.
func TestGuessedSocket(t *testing.T) {
	for _, guess := range []bool{false, true} {
		r := router{local: eps("unix:" + t.TempDir() + "/lmtp.sock"), guess: guess, timeouts: defaultTimeouts}
		if _, err := r.connect(t.Context(), endpoint{}); err == nil || strings.Contains(err.Error(), "--config") != guess {
			t.Errorf("guessed %v: %v", guess, err)
		}
	}
}
