package lda

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/socketmap"
)

// play plays an LMTP session and returns the replies, without those to the greeting and
// LHLO.
func play(t *testing.T, env map[string]string, args []string, lines ...string) (replies []string, r result) {
	t.Helper()
	in := "LHLO mta.example\r\n" + strings.Join(lines, "\r\n") + "\r\n"
	r = runWith(t, Invocation{In: strings.NewReader(in), Args: append([]string{"-l"}, args...)}, env)
	all := strings.Split(strings.TrimSuffix(r.out, "\r\n"), "\r\n")
	for i, l := range all {
		if l == "250 SIZE" {
			return all[i+1:], r
		}
	}
	t.Fatalf("no reply to LHLO in %q", r.out)
	return nil, r
}

func TestSession(t *testing.T) {
	const from, to, unknown = "MAIL FROM:<ann@x.example>", "RCPT TO:<bob@example.org>", "RCPT TO:<nobody@example.org>"
	for _, tt := range []struct {
		name  string
		lines []string
		want  []string // how the replies begin
		got   []message
	}{
		{"message", []string{from + " SIZE=10 BODY=8BITMIME", to, "DATA", "A: b", "", "..c", "...", ".", "QUIT"},
			[]string{"250 2.1.0", "250", "354", "250 2.0.0 <bob@", "221"},
			[]message{{"ann@x.example", []string{"bob@example.org"}, "A: b\r\n\r\n.c\r\n..\r\n"}}},
		{"replies for each", []string{"MAIL FROM:<>", to, unknown, "RCPT TO:<full@example.org>", "DATA", "A: b", ".", "QUIT"},
			[]string{"250", "250", "550 5.1.1", "250", "354", "250 2.0.0 <bob@", "452 4.2.2 <full@", "221"},
			[]message{{"", []string{"bob@example.org", "full@example.org"}, "A: b\r\n"}}},
		{"two messages", []string{from, to, "DATA", "1", ".", from, to, "DATA", "2", ".", "QUIT"},
			[]string{"250", "250", "354", "250", "250", "250", "354", "250", "221"},
			[]message{{"ann@x.example", []string{"bob@example.org"}, "1\r\n"}, {"ann@x.example", []string{"bob@example.org"}, "2\r\n"}}},
		{"nobody as sendmail has it", []string{"MAIL From:<MAILER-DAEMON> SIZE=9", to, "DATA", "1", ".", "QUIT"},
			[]string{"250", "250", "354", "250", "221"}, []message{{"", []string{"bob@example.org"}, "1\r\n"}}},
		{"a sender from this host", []string{"MAIL FROM:<root>", to, "DATA", "1", ".", "QUIT"},
			[]string{"250", "250", "354", "250", "221"}, []message{{"root@example.org", []string{"bob@example.org"}, "1\r\n"}}},
		{"no domain", []string{"MAIL FROM:<>", "RCPT TO:<bob>", "DATA", "1", ".", "QUIT"},
			[]string{"250", "250", "354", "250", "221"}, []message{{"", []string{"bob@example.org"}, "1\r\n"}}},
		{"a message that seems to end", []string{from, to, "DATA", "1\n.\nRSET", ".", "QUIT"},
			[]string{"250", "250", "354", "250", "221"}, []message{{"ann@x.example", []string{"bob@example.org"}, "1\r\n.\r\nRSET\r\n"}}},
		{"reset", []string{from, to, "RSET", "DATA", "QUIT"}, []string{"250", "250", "250", "503", "221"}, nil},
		{"nobody", []string{from, unknown, "DATA", "QUIT"}, []string{"250", "550", "503", "221"}, nil},
		{"order", []string{to, "DATA", from, from, "EHLO x", "VRFY x", "NOOP", "MAIL", "RCPT bob", "QUIT"},
			[]string{"503", "503", "250", "503", "500", "252", "250", "503", "501", "221"}, nil},
		{"long line", []string{"NOOP " + strings.Repeat("x", 10000), "NOOP", "QUIT"}, []string{"500 5.5.2", "250", "221"}, nil},
		{"leaves", []string{"NOOP"}, []string{"250"}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			n := newNode(t)
			n.rcpt["nobody"], n.final["full"] = "550 5.1.1 No such user here", "452 4.2.2 Full"
			replies, r := play(t, map[string]string{"COVEY_LISTEN_LMTP": n.addr}, []string{"--domain=example.org"}, tt.lines...)
			if r.code != 0 {
				t.Errorf("exit code %d, %s", r.code, r.err)
			}
			begins(t, replies, tt.want)
			if diff := cmp.Diff(tt.got, n.messages(), cmp.AllowUnexported(message{})); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

func begins(t *testing.T, replies, want []string) {
	t.Helper()
	for i, r := range replies {
		if i >= len(want) || !strings.HasPrefix(r, want[i]) {
			t.Errorf("reply %d of %q, want %q", i, replies, want)
			return
		}
	}
	if len(replies) != len(want) {
		t.Errorf("got %q, want %q", replies, want)
	}
}

// TestBareLF: an MTA whose lines have no CR.
func TestBareLF(t *testing.T) {
	n := newNode(t)
	r := run(t, n.addr, strings.NewReader("LHLO x\nMAIL FROM:<>\nRCPT TO:<bob@example.org>\nDATA\nA: b\n\n..c\n.\nQUIT\n"), "-l")
	want := []message{{"", []string{"bob@example.org"}, "A: b\r\n\r\n.c\r\n"}}
	if diff := cmp.Diff(want, n.messages(), cmp.AllowUnexported(message{})); diff != "" || r.code != 0 {
		t.Errorf("%+v (-want +got)\n%s", r, diff)
	}
}

// TestSessionCutShort: the MTA dies within a message.
func TestSessionCutShort(t *testing.T) {
	n := newNode(t)
	r := run(t, n.addr, strings.NewReader("LHLO x\r\nMAIL FROM:<>\r\nRCPT TO:<bob@example.org>\r\nDATA\r\nA: b\r\n"), "-l")
	if r.code != 75 || len(n.messages()) > 0 || !strings.HasSuffix(r.out, "354 Go ahead\r\n") {
		t.Errorf("got %+v and %q", r, n.messages())
	}
}

// asked runs a socketmap listener, where users are at the nodes of the map.
func asked(t *testing.T, where map[string]string) string {
	t.Helper()
	return listen(t, func(c net.Conn) {
		_ = socketmap.Serve(t.Context(), c, func(_ context.Context, name, key string) (string, error) {
			local, _, _ := strings.Cut(key, "@")
			if at, ok := where[local]; ok && name == "transport" {
				return "lmtp:" + at, nil
			}
			return "", covey.Errorf(covey.NotFound, "nobody")
		})
	})
}

// TestOneNodeStops: a node that ends its sessions does not end that of the MTA, which has mail
// for others.
func TestOneNodeStops(t *testing.T) {
	here := newNode(t)
	stops := func(replies ...string) string {
		return listen(t, func(c net.Conn) { talk(c, bufio.NewReader(c), append(replies, "421 4.3.2 Shutting down")...) })
	}
	env := map[string]string{
		"COVEY_LISTEN_LMTP": here.addr,
		"COVEY_LISTEN_SOCKETMAP": asked(t, map[string]string{
			"ann": here.addr, "early": stops("220 x", "250 x", "250 x"), "late": stops("220 x", "250 x", "250 x", "250 x", "354 x"),
		}),
	}
	replies, _ := play(t, env, []string{"--via=owner"}, "MAIL FROM:<>", "RCPT TO:<early@example.org>", "RCPT TO:<late@example.org>", "RCPT TO:<ann@example.org>", "DATA", "1", ".", "QUIT")
	begins(t, replies, []string{"250", "451 4.3.2", "250", "250", "354", "451 4.3.2", "250 2.0.0 <ann@", "221"})
}

// TestOwner: mail goes straight to the node of each mailbox.
func TestOwner(t *testing.T) {
	here, there, refusing := newNode(t), newNode(t), listen(t, func(c net.Conn) { _, _ = io.WriteString(c, "554 5.7.1 LMTP is not for you\r\n") })
	certain := listen(t, func(c net.Conn) {
		talk(c, bufio.NewReader(c), "220 x", "250 x", "450 4.7.1 LMTP is not for you without a certificate")
	})
	here.rcpt["nobody"] = "550 5.1.1 No such user here"
	env := map[string]string{
		"COVEY_LISTEN_LMTP": here.addr,
		"COVEY_LISTEN_SOCKETMAP": asked(t, map[string]string{
			"ann": here.addr, "bob": there.addr, "dead": "unix:/nowhere/lmtp.sock", "closed": refusing, "certain": certain, "odd": "somewhere",
		}),
	}
	replies, _ := play(t, env, []string{"--via=owner"}, "MAIL FROM:<>", "RCPT TO:<ann@example.org>", "RCPT TO:<bob@example.org>",
		"RCPT TO:<dead@example.org>", "RCPT TO:<closed@example.org>", "RCPT TO:<odd@example.org>", "RCPT TO:<certain@example.org>", "RCPT TO:<nobody@example.org>", "DATA", "1", ".", "QUIT")
	begins(t, replies, []string{"250", "250", "250", "451 4.4.1", "250", "250", "250", "550 5.1.1", "354",
		"250 2.0.0 <ann@", "250 2.0.0 <bob@", "250 2.0.0 <closed@", "250 2.0.0 <odd@", "250 2.0.0 <certain@", "221"})
	to := func(n *node) (all []string) {
		for _, m := range n.messages() {
			all = append(all, strings.Join(m.to, " "))
		}
		return all
	}
	if diff := cmp.Diff([]string{"bob@example.org"}, to(there)); diff != "" {
		t.Errorf("the other node (-want +got)\n%s", diff)
	}
	if got := strings.Join(to(here), " "); strings.Count(got, "@") != 4 {
		t.Errorf("this node has mail for %q", got)
	}
	for _, tt := range []struct {
		to, socketmap string
		code          int
	}{{"bob", env["COVEY_LISTEN_SOCKETMAP"], 0}, {"dead", env["COVEY_LISTEN_SOCKETMAP"], 75}, {"dead", "unix:/nowhere", 0}, {"dead", "", 0}} {
		env["COVEY_LISTEN_SOCKETMAP"] = tt.socketmap
		if r := runWith(t, Invocation{In: strings.NewReader(mail), Args: []string{"--via", "owner", tt.to + "@example.org"}}, env); r.code != tt.code {
			t.Errorf("%+v: got %+v", tt, r)
		}
	}
}
