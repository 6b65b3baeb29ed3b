package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
)

func TestReadReply(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	for _, tt := range []struct {
		in   string
		want Reply
		err  error
	}{
		{"250 2.1.5 Fine\r\n", Reply{Code: 250, Enhanced: "2.1.5", Lines: []string{"2.1.5 Fine"}}, nil},
		{"250\r\n", Reply{Code: 250, Lines: []string{""}}, nil},
		{"550-5.7.26 One\n550 two\n", Reply{Code: 550, Enhanced: "5.7.26", Lines: []string{"5.7.26 One", "two"}}, nil},
		{"250-2.0.0 One\r\n450 two\r\n", Reply{Code: 450, Lines: []string{"2.0.0 One", "two"}}, nil},
		{"450 4.2 Short\r\n", Reply{Code: 450, Lines: []string{"4.2 Short"}}, nil},
		{"450 4.2.1234 Long\r\n", Reply{Code: 450, Lines: []string{"4.2.1234 Long"}}, nil},
		{"550 gr\xfc\x07\xc2\x9b\r!\r\n", Reply{Code: 550, Lines: []string{"gr?   !"}}, nil},
		{"250 " + long + "\r\n", Reply{Code: 250, Lines: []string{long[:508]}}, nil},
		{strings.Repeat("250-a\r\n", 5000) + "250 b\r\n", Reply{Code: 250, Lines: strings.Split(strings.Repeat("a", 100), "")}, nil},
		{strings.Repeat("250-a\r\n", 10_000) + "250 b\r\n", Reply{}, errLongReply},
		{"250 " + strings.Repeat(long, 7) + "\r\n", Reply{}, errLongReply},
		{"HTTP/1.1 400 Bad Request\r\n", Reply{}, errMalformedReply},
		{"150 a\r\n", Reply{}, errMalformedReply},
		{"600 a\r\n", Reply{}, errMalformedReply},
		{"2500 a\r\n", Reply{}, errMalformedReply},
		{"\r\n", Reply{}, errMalformedReply},
		{"250-a\r\n", Reply{}, io.EOF},
		{"250 a", Reply{}, io.EOF},
	} {
		got, err := readReply(bufio.NewReader(strings.NewReader(tt.in)))
		if d := cmp.Diff(tt.want, got, cmpopts.IgnoreFields(Reply{}, "Addr")); d != "" || !errors.Is(err, tt.err) {
			t.Errorf("%.40q: %v\n%s", tt.in, err, d)
		}
	}
}

// TestRepliesOutOfPlaceEndTheConnection sends codes that make no sense where they come.
func TestRepliesOutOfPlaceEndTheConnection(t *testing.T) {
	for _, tt := range []struct {
		at, reply string
		kind      covey.Kind
	}{
		{"", "354 Go", covey.Unavailable},
		{"", strings.Repeat("220-endless\r\n", 100_000), covey.Unavailable},
		{"", strings.Repeat("220 endless", 100_000), covey.Unavailable},
		{"EHLO", "220 a\r\n250 b", covey.Unavailable},
		{"EHLO", strings.Repeat("250-X\r\n", 10_000) + "250 Y", covey.Unavailable},
		{"MAIL", "334 ", covey.Unavailable},
		{"MAIL", "+OK", covey.Unavailable},
		{"RCPT TO:<anna@", "354 Go", covey.Unavailable},
		{"DATA", "250 Fine", covey.Unavailable},
		{"DATA", "354 Go\r\n250 Have it already", covey.Unavailable},
		{".", "354 Go on", covey.Unknown},
		{".", "Fine", covey.Unknown},
	} {
		srv := mxstub.New(t, mxstub.Config{})
		srv.Script(new(wire).script(map[string]mxstub.Step{tt.at: {Reply: tt.reply}}))
		if err := try(t, srv); err == nil || covey.KindOf(err) != tt.kind {
			t.Errorf("%q, %.40q: got %v", tt.at, tt.reply, err)
		}
	}
}

func TestExtensionsListedTwice(t *testing.T) {
	srv := mxstub.New(t, mxstub.Config{Extensions: []string{"size 1000", "AUTH LOGIN", "SIZE", "DSN", "DSN", "AUTH=PLAIN LOGIN", ""}})
	c := mustReach(t, srv, Server{Login: &Login{"us", "x"}})
	if r := c.Send(t.Context(), letter("bob")); r[0].Err != nil || srv.Mails()[0].Login != "\x00us\x00x" || !c.Offers("SIZE") {
		t.Errorf("got %v, %v", r[0], c.extensions)
	}
}

// FuzzReplies lets a server say anything, and checks what holds all the same: an end, a
// result for each recipient, bounds, and no success without the message.
func FuzzReplies(f *testing.F) {
	f.Add([]byte("220 a\r\n250-b\r\n250-PIPELINING\r\n250 DSN\r\n250 c\r\n250 d\r\n550 e\r\n354 f\r\n250 g\r\n"))
	f.Add([]byte("220 a\r\n500 b\r\n250 b\r\n250 c\r\n250 d\r\n452 4.5.3 e\r\n354 f\r\n250 g\r\n"))
	f.Add([]byte("220 a\r\n250 AUTH PLAIN\r\n250 c\r\n421 d\r\n"))
	f.Add([]byte("220-a\n220\n250 b\n250 c\n250 d\n250 e\n354\n451 \xff\x00\n"))
	f.Add([]byte("554 no\r\n"))
	f.Fuzz(func(t *testing.T, said []byte) {
		here, there := net.Pipe()
		got := make(chan []byte)
		go func() {
			all, _ := io.ReadAll(there)
			got <- all
		}()
		lines := make(chan struct{})
		go func() {
			defer close(lines)
			for line := range bytes.Lines(said) { // one at a time, as a server does
				if _, err := there.Write(line); err != nil {
					return
				}
			}
			_ = there.Close()
		}()
		cl, err := New(Config{Dial: func(context.Context, string, string) (net.Conn, error) { return here, nil }})
		if err != nil {
			t.Fatal(err)
		}
		var results []Result
		c, err := cl.Connect(t.Context(), Server{Addr: loopback})
		if err == nil {
			results = c.Send(t.Context(), letter("anna", "bob"))
			c.Close()
		} else {
			results = []Result{{Reply: failure(t, err).Reply, Err: err}}
		}
		_ = here.Close()
		<-lines
		data := <-got
		sent := bytes.Contains(data, []byte("Hello.\r\n.\r\n"))
		for _, r := range results {
			checkResult(t, r, sent)
		}
	})
}

func checkResult(t *testing.T, r Result, sent bool) {
	t.Helper()
	if r.Err == nil && (r.Reply.Code/100 != 2 || r.Reply.Stage != AtEnd || !sent) {
		t.Errorf("success with %+v; the message was sent: %v", r.Reply, sent)
	}
	if errors.Is(r.Err, covey.Unknown) && !sent {
		t.Errorf("%v, and the message was not sent", r.Err)
	}
	if len(r.Reply.Lines) > maxLines {
		t.Errorf("%d lines", len(r.Reply.Lines))
	}
	for _, l := range r.Reply.Lines {
		if len(l) > maxLineBytes || strings.ContainsAny(l, "\r\n\x00") {
			t.Errorf("line %q", l)
		}
	}
}

// FuzzData checks that the message comes out with CRLF line ends, and ends once, for strict
// servers and for those to which a bare CR or LF ends a line.
func FuzzData(f *testing.F) {
	f.Add([]byte(".\r\n.a\r\n"), 1)
	f.Add([]byte("a\n.b\r.c\r\n"), 3)
	f.Add([]byte("a\n.\r\n"), 2)
	f.Fuzz(func(t *testing.T, data []byte, cut int) {
		var out bytes.Buffer
		w := &dotStuffer{w: bufio.NewWriter(&out)}
		cut = min(max(cut, 0), len(data))
		_, err := w.Write(data[:cut])
		if err == nil {
			_, err = w.Write(data[cut:])
		}
		if err == nil {
			err = w.endLine()
		}
		if err != nil {
			t.Fatalf("%q: %v", data, err)
		}
		_ = w.w.Flush()
		if hasLoneDot(out.Bytes()) {
			t.Errorf("%q ends early: %q", data, out.Bytes())
		}
		want := withCRLF(data)
		plain := bytes.ReplaceAll(append([]byte("\r\n"), out.Bytes()...), []byte("\r\n."), []byte("\r\n"))[2:]
		if !bytes.Equal(plain, want) {
			t.Errorf("%q came out as %q", data, out.Bytes())
		}
	})
}

// withCRLF returns data with every line ending in CRLF.
func withCRLF(data []byte) []byte {
	s := strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n").Replace(string(data))
	if s != "" && !strings.HasSuffix(s, "\n") {
		s += "\r\n"
	}
	return []byte(s)
}

// hasLoneDot reports whether a dot stands alone on a line, however the line ends.
func hasLoneDot(b []byte) bool {
	lines := bytes.FieldsFunc(b, func(r rune) bool { return r == '\r' || r == '\n' })
	return slices.ContainsFunc(lines, func(l []byte) bool { return string(l) == "." })
}
