package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
)

func TestDataArrivesAsItIs(t *testing.T) {
	srv := mxstub.New(t, mxstub.Config{})
	c := mustReach(t, srv, Server{})
	for _, tt := range []struct{ data, want string }{
		{hello, hello},
		{".\r\n..\r\n.a\r\n\r\n.\r\n", ".\r\n..\r\n.a\r\n\r\n.\r\n"},
		{"a\nb\rc\r\r\n.\r\nd\n.e\x00\xff\r\n", "a\r\nb\r\nc\r\n\r\n.\r\nd\r\n.e\x00\xff\r\n"},
		{"a\r", "a\r\n"},
		{"no end", "no end\r\n"},
		{".", ".\r\n"},
		{"", ""},
		{strings.Repeat(".", 100_000) + "\r\n" + strings.Repeat(".\r\n", 50_000), strings.Repeat(".", 100_000) + "\r\n" + strings.Repeat(".\r\n", 50_000)},
	} {
		for name, reader := range map[string]io.Reader{"whole": strings.NewReader(tt.data), "bit by bit": iotest.OneByteReader(strings.NewReader(tt.data))} {
			m := letter("bob")
			m.Data = reader
			if r := c.Send(t.Context(), m); r[0].Err != nil {
				t.Fatalf("%.20q, %s: %v", tt.data, name, r[0].Err)
			}
			mails := srv.Mails()
			if got := string(mails[len(mails)-1].Data); got != tt.want {
				t.Errorf("%.20q, %s: got %.60q", tt.data, name, got)
			}
		}
	}
	if n := srv.Connections(); n != 1 {
		t.Errorf("%d connections, want 1 for all", n)
	}
}

func TestADotBetweenBareLineEndsDoesNotEndTheData(t *testing.T) {
	for _, data := range []string{"a\n.\nMAIL", "a\n.\r\nMAIL", "a\r.\r\nMAIL", "a\r.\rMAIL", "a\n."} {
		srv := mxstub.New(t, mxstub.Config{})
		m := letter("bob")
		m.Data = strings.NewReader(data)
		r := mustReach(t, srv, Server{}).Send(t.Context(), m)
		if got := srv.Mails(); r[0].Err != nil || len(got) != 1 || !bytes.Equal(got[0].Data, withCRLF([]byte(data))) {
			t.Errorf("%q: got %v, %+v", data, r[0].Err, got)
		}
	}
}

func TestEachRecipientGetsItsReply(t *testing.T) {
	for _, extensions := range [][]string{{"PIPELINING"}, {}} {
		srv := mxstub.New(t, mxstub.Config{Extensions: extensions})
		srv.Script(new(wire).script(map[string]mxstub.Step{
			"RCPT TO:<bob@":  {Reply: "550-5.1.1 No bob\r\n550 5.1.1 here"},
			"RCPT TO:<carl@": {Reply: "251 2.1.5 Forwarded"},
			"RCPT TO:<dora@": {Reply: "452 4.2.2 Full"},
		}))
		c := mustReach(t, srv, Server{})
		results := c.Send(t.Context(), letter("anna", "bob", "carl", "dora"))
		var got []string
		for _, r := range results {
			got = append(got, fmt.Sprint(r.Reply.Stage, " ", r.Reply.Enhanced, " ", r.Reply, " ", r.Err != nil, " ", r.Full))
		}
		want := []string{
			"end of data 2.0.0 250 2.0.0 Queued false false",
			"RCPT 5.1.1 550 5.1.1 No bob 5.1.1 here true false",
			"end of data 2.0.0 250 2.0.0 Queued false false",
			"RCPT 4.2.2 452 4.2.2 Full true false",
		}
		if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%v: %s", extensions, d)
		}
		if !errors.Is(results[1].Err, covey.Denied) || !errors.Is(results[3].Err, covey.Unavailable) {
			t.Errorf("kinds: %v, %v", results[1].Err, results[3].Err)
		}
		if to := srv.Mails()[0].To; !slices.Equal(to, []string{"<anna@example.org>", "<carl@example.org>"}) {
			t.Errorf("envelope %q", to)
		}
	}
}

func TestARefusedMessageIsRefusedForAll(t *testing.T) {
	for _, at := range []string{"MAIL", "DATA", "."} {
		srv := mxstub.New(t, mxstub.Config{})
		w := new(wire)
		srv.Script(w.script(map[string]mxstub.Step{at: {Reply: "554 5.7.1 No"}}))
		c := mustReach(t, srv, Server{})
		for _, r := range c.Send(t.Context(), letter("anna", "bob")) {
			if r.Reply.Code != 554 || !errors.Is(r.Err, covey.Denied) {
				t.Errorf("%s: got %v, %v", at, r.Reply, r.Err)
			}
		}
		srv.Script(w.script(nil))
		if r := c.Send(t.Context(), letter("anna")); r[0].Err != nil {
			t.Errorf("after a refusal at %s: %v", at, r[0].Err)
		}
		if reset := strings.Contains(w.all(), "RSET"); reset != (at != ".") {
			t.Errorf("%s: RSET is %v in\n%s", at, reset, w.all())
		}
	}
}

// TestAFullTransactionLeavesTheRestForTheNext sends to more recipients than the server
// takes at once, and than go out in one group.
func TestAFullTransactionLeavesTheRestForTheNext(t *testing.T) {
	srv := mxstub.New(t, mxstub.Config{MaxRecipients: 110})
	c := mustReach(t, srv, Server{})
	var left []string
	for i := range 250 {
		left = append(left, fmt.Sprintf("user%d", i))
	}
	for _, want := range []int{140, 30, 0} {
		var full []string
		for i, r := range c.Send(t.Context(), letter(left...)) {
			if r.Full {
				full = append(full, left[i])
			} else if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		if left = full; len(left) != want {
			t.Fatalf("%d left, want %d", len(left), want)
		}
	}
	if n := len(srv.Mails()); n != 3 || srv.Connections() != 1 {
		t.Errorf("%d messages, %d connections", n, srv.Connections())
	}
}

// TestAFullTransactionNeedsAnotherRecipient keeps a caller from going round for ever.
func TestAFullTransactionNeedsAnotherRecipient(t *testing.T) {
	for _, steps := range []map[string]mxstub.Step{
		{"RCPT": {Reply: "452 4.5.3 Too many recipients"}},
		{"RCPT TO:<bob@": {Reply: "421 4.5.3 Too many recipients"}}, // nobody gets the message
	} {
		srv := mxstub.New(t, mxstub.Config{})
		srv.Script(new(wire).script(steps))
		for _, r := range mustReach(t, srv, Server{}).Send(t.Context(), letter("anna", "bob")) {
			if r.Full || r.Err == nil {
				t.Errorf("%v: got %+v", steps, r)
			}
		}
	}
}

// TestPipelining looks at what comes in one piece.
func TestPipelining(t *testing.T) {
	const mail, anna, bob = "MAIL FROM:<me@example.com>\r\n", "RCPT TO:<anna@example.org>\r\n", "RCPT TO:<bob@example.org>\r\n"
	for _, tt := range []struct {
		extension string
		want      []string
	}{
		{"PIPELINING", []string{mail + anna + bob, "DATA\r\n", hello + ".\r\n"}},
		{"X-NONE", []string{mail, anna, bob, "DATA\r\n", hello + ".\r\n"}},
	} {
		here, there := net.Pipe()
		var got []string
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer there.Close()
			reply, b := "220 a\r\n", make([]byte, 1000)
			for {
				if _, err := io.WriteString(there, reply); err != nil {
					return
				}
				n, err := there.Read(b)
				if err != nil {
					return
				}
				switch piece := string(b[:n]); {
				case strings.HasPrefix(piece, "EHLO"):
					reply = "250-b\r\n250 " + tt.extension + "\r\n"
				case strings.HasPrefix(piece, "QUIT"):
					return
				default:
					got = append(got, piece)
					reply = strings.Repeat("250 c\r\n", strings.Count(piece, "<"))
					if piece == "DATA\r\n" {
						reply = "354 d\r\n"
					} else if strings.HasSuffix(piece, "\r\n.\r\n") {
						reply = "250 e\r\n"
					}
				}
			}
		}()
		c, err := reach(t, mxstub.New(t, mxstub.Config{}), Server{}, func(cfg *Config) {
			cfg.Dial = func(context.Context, string, string) (net.Conn, error) { return here, nil }
		})
		if err != nil {
			t.Fatal(err)
		}
		if r := c.Send(t.Context(), letter("anna", "bob")); r[1].Err != nil {
			t.Error(r[1].Err)
		}
		c.Close()
		<-done
		if d := cmp.Diff(tt.want, got); d != "" {
			t.Errorf("%s: %s", tt.extension, d)
		}
	}
}

func TestEnvelopeHasWhatTheServerKnows(t *testing.T) {
	m := letter("bob")
	m.Size, m.EightBit, m.EnvelopeID, m.Return = 27, true, "a+b=c d", ReturnHeaders
	m.To[0].Notify, m.To[0].Original = NotifySuccess|NotifyDelay, "rfc822;b+o=b@example.org"
	never := letter("bob")
	never.From, never.Return, never.To[0].Notify, never.To[0].Original = covey.Address{}, ReturnFull, NotifyNever|NotifyDelay, `utf-8;bø\b@example.org`
	long := letter("bob smith")
	long.EnvelopeID, long.To[0].Original = strings.Repeat("=", 34), "rfc822;"+strings.Repeat("x", 500)
	wide := letter("bøb")
	for _, tt := range []struct {
		m          Message
		extensions string
		from, to   string
	}{
		{m, "", "<me@example.com>", "<bob@example.org>"},
		{m, "SIZE 10,8BITMIME,DSN,SMTPUTF8", "<me@example.com> SIZE=27 BODY=8BITMIME RET=HDRS ENVID=a+2Bb+3Dc+20d",
			"<bob@example.org> NOTIFY=SUCCESS,DELAY ORCPT=rfc822;b+2Bo+3Db@example.org"},
		{never, "dsn", "<> RET=FULL", `<bob@example.org> NOTIFY=NEVER ORCPT=utf-8;b\x{F8}\x{5C}b@example.org`},
		{long, "DSN", "<me@example.com>", `<"bob smith"@example.org>`},
		{wide, "SMTPUTF8", "<me@example.com> SMTPUTF8", "<bøb@example.org>"},
	} {
		srv := mxstub.New(t, mxstub.Config{Extensions: strings.FieldsFunc(tt.extensions, func(r rune) bool { return r == ',' })})
		tt.m.Data = strings.NewReader(hello)
		if r := mustReach(t, srv, Server{}).Send(t.Context(), tt.m); r[0].Err != nil {
			t.Errorf("%s: %v", tt.extensions, r[0].Err)
			continue
		}
		if got := srv.Mails()[0]; got.From != tt.from || got.To[0] != tt.to {
			t.Errorf("%s: got\n%s\n%s", tt.extensions, got.From, got.To[0])
		}
	}
}

func TestMailThatNeedsUTF8(t *testing.T) {
	srv := mxstub.New(t, mxstub.Config{Extensions: []string{"PIPELINING"}})
	c := mustReach(t, srv, Server{})
	m := letter("anna")
	m.UTF8 = true
	if r := c.Send(t.Context(), m); !errors.Is(r[0].Err, ErrNoUTF8) || covey.KindOf(r[0].Err).Temporary() {
		t.Errorf("header: got %v", r[0].Err)
	}
	r := c.Send(t.Context(), letter("bøb", "anna"))
	if !errors.Is(r[0].Err, ErrNoUTF8) || r[1].Err != nil {
		t.Errorf("one recipient of two: got %v, %v", r[0].Err, r[1].Err)
	}
	if n := len(srv.Mails()); n != 1 {
		t.Errorf("%d messages, want 1", n)
	}
}

func TestNoAddressEndsItsLine(t *testing.T) {
	srv := mxstub.New(t, mxstub.Config{})
	w := new(wire)
	srv.Script(w.script(nil))
	c := mustReach(t, srv, Server{})
	for _, a := range []covey.Address{
		{Local: "a\r\nDATA", Domain: "example.org"}, {Local: "a", Domain: "example.org>\r\nDATA"}, {Local: "a"}, {Domain: "example.org"}, {},
	} {
		m := letter("bob")
		m.To[0].Address = a
		if r := c.Send(t.Context(), m); !errors.Is(r[0].Err, covey.Invalid) {
			t.Errorf("%q: got %v", a, r[0].Err)
		}
	}
	m := letter("bob")
	m.From.Local = "a\nb"
	if r := c.Send(t.Context(), m); !errors.Is(r[0].Err, covey.Invalid) {
		t.Errorf("sender: got %v", r[0].Err)
	}
	if strings.Contains(w.all(), "MAIL") {
		t.Errorf("the server got\n%s", w.all())
	}
}

func TestAMessageThatCannotBeReadIsNotTaken(t *testing.T) {
	srv := mxstub.New(t, mxstub.Config{})
	c := mustReach(t, srv, Server{})
	for _, kind := range []covey.Kind{covey.Corrupt, covey.Unknown} {
		m := letter("bob")
		m.Data = io.MultiReader(bytes.NewReader(make([]byte, 40_000)), iotest.ErrReader(covey.Errorf(kind, "a disk")))
		r := c.Send(t.Context(), m)
		if r[0].Err == nil || errors.Is(r[0].Err, covey.Unknown) || c.Usable() {
			t.Errorf("%v: got %v", kind, r[0].Err)
		}
		c = mustReach(t, srv, Server{})
	}
	if n := len(srv.Mails()); n != 0 {
		t.Errorf("%d messages taken", n)
	}
}

// TestContextEndsASend ends it while the server is silent after one of the commands.
func TestContextEndsASend(t *testing.T) {
	for _, at := range []string{"MAIL", "RCPT", "DATA", "."} {
		srv := mxstub.New(t, mxstub.Config{})
		ctx, cancel := context.WithCancel(t.Context())
		srv.Script(func(line string) mxstub.Step {
			if !strings.HasPrefix(line, at) {
				return mxstub.Step{}
			}
			cancel()
			return mxstub.Step{Then: mxstub.Silence}
		})
		c := mustReach(t, srv, Server{})
		r := c.Send(ctx, letter("bob"))
		if !errors.Is(r[0].Err, context.Canceled) || errors.Is(r[0].Err, covey.Unknown) != (at == ".") || c.Usable() {
			t.Errorf("%s: got %v", at, r[0].Err)
		}
		if r := c.Send(t.Context(), letter("bob")); r[0].Err == nil || errors.Is(r[0].Err, covey.Unknown) {
			t.Errorf("on a connection that has ended: got %v", r[0].Err)
		}
	}
}
