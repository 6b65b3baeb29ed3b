package imapd

import (
	"bufio"
	"bytes"
	"compress/flate"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey/internal/relay"
)

// A deflated connection compresses what is written, as clients do: with one window.
type deflated struct {
	net.Conn
	w *flate.Writer
}

func (d deflated) Write(p []byte) (int, error) {
	n, err := d.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, d.w.Flush()
}

// compress has the rest of the session compressed.
func (c *client) compress() {
	c.t.Helper()
	c.ok("COMPRESS DEFLATE")
	w, err := flate.NewWriter(c.conn, flate.DefaultCompression)
	if err != nil {
		c.t.Fatal(err)
	}
	c.conn, c.br = deflated{c.conn, w}, bufio.NewReader(flate.NewReader(c.br))
}

func TestCompressedSession(t *testing.T) {
	r := start(t, nil)
	c := r.dial(t)
	c.startTLS()
	c.ok("LOGIN alice secret")
	if got := c.ok("CAPABILITY"); !contained(got, " COMPRESS=DEFLATE ") {
		t.Errorf("capabilities %q", got)
	}
	c.want("BAD", "COMPRESS LZMA")
	c.want("BAD", "COMPRESS")
	c.compress()
	c.want("BAD [COMPRESSIONACTIVE]", "COMPRESS DEFLATE")
	c.ok("SELECT INBOX")
	large := "Subject: large\r\n\r\n" + repeat("0123456789 and so on\r\n", 20_000)
	for range 3 { // its matches reach across commands
		c.append("INBOX", large)
	}
	c.send("x1 NOOP\r\nx2 APPEND INBOX {5}\r\n")
	c.until("x1")
	if got := c.line(); !strings.HasPrefix(got, "+") {
		t.Fatalf("got %q", got)
	}
	c.send("short\r\n")
	c.until("x2")
	got := c.ok("FETCH 3:4 BODY.PEEK[]")
	if len(got) != 2 || !strings.Contains(got[0], large) || !strings.Contains(got[1], "{5}\r\nshort") {
		t.Errorf("got %.200q", got)
	}
	c.send("x3 IDLE\r\n")
	c.line()
	r.deliver(t, "alice", "INBOX", testMessage)
	if got := c.line(); got != "* 5 EXISTS" {
		t.Errorf("in IDLE: %q", got)
	}
	c.send("DONE\r\n")
	c.until("x3")
	c.ok("LOGOUT")
	c.closed()
}

// A relay looks for the answer as it is, whatever else the client is told.
func TestCompressWithNews(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	c, other := r.login(t, "alice"), r.selected(t, "alice")
	c.ok("ENABLE QRESYNC")
	c.ok("SELECT INBOX")
	other.ok("STORE 1 +FLAGS \\Deleted")
	other.ok("EXPUNGE")
	if got := c.want("OK "+relay.CompressionActive, "COMPRESS DEFLATE"); !contained(got, "* OK [HIGHESTMODSEQ ") {
		t.Errorf("got %q", got)
	}
}

// All sessions compress with what they share.
func TestCompressedSessionsAtOnce(t *testing.T) {
	r := start(t, nil)
	r.deliver(t, "alice", "INBOX", testMessage)
	var running sync.WaitGroup
	for range 8 {
		c := r.selected(t, "alice")
		c.compress()
		running.Go(func() {
			for range 50 {
				if got, tagged := c.cmd("FETCH 1 BODY.PEEK[]"); len(got) != 1 || !strings.Contains(got[0], testMessage) {
					t.Errorf("got %q, %s", got, tagged)
					return
				}
			}
		})
	}
	running.Wait()
}

// What comes with COMPRESS may be compressed or not: nobody can tell.
func TestNothingFollowsCompress(t *testing.T) {
	r := start(t, nil)
	c := r.selected(t, "alice")
	c.send("x1 COMPRESS DEFLATE\r\nx2 NOOP\r\n")
	if _, got := c.until("x1"); !strings.HasPrefix(got, "BAD") {
		t.Errorf("got %q", got)
	}
	c.until("x2")
	c.compress()
	c.ok("NOOP")
}

// packed returns s compressed as well as can be.
func packed(t *testing.T, s string) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := flate.NewWriter(&b, flate.BestCompression)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, s); err != nil {
		t.Fatal(err)
	}
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// Few octets must not keep the server busy, nor take much memory.
func TestCompressedTooFar(t *testing.T) {
	r := start(t, nil)
	for name, tt := range map[string]struct {
		in   []byte
		want string
	}{
		"not compressed": {[]byte("a NOOP\r\n"), "* BYE Invalid compressed data"},
		"a long line":    {packed(t, repeat("x", 10<<20)), "* BYE Command line too long"},
		"many commands":  {packed(t, repeat("a NOOP\r\n", 1<<20)), "* BYE Too many commands in compressed data"},
	} {
		t.Run(name, func(t *testing.T) {
			c := r.selected(t, "alice")
			plain := c.conn
			c.compress()
			if len(tt.in) > 20_000 {
				t.Fatalf("%d octets are not few", len(tt.in))
			}
			go func() { _, _ = plain.Write(tt.in) }() // the server may close it
			for answers := 0; ; answers++ {
				got, err := c.read()
				if answers > 50_000 {
					t.Fatalf("%d answers to %d octets", answers, len(tt.in))
				}
				if strings.HasPrefix(got, "* BYE") && !strings.HasPrefix(got, tt.want) {
					t.Errorf("got %q, want %q", got, tt.want)
				}
				if err != nil {
					return // what was not read may have swallowed the last word
				}
			}
		})
	}
}

// The node that has the mailboxes compresses, and takes leave when the front stops, which
// could only do so in clear.
func TestCompressedSessionOfAnotherNode(t *testing.T) {
	front, home, _ := twoNodes(t, nil)
	home.deliver(t, "alice", "INBOX", testMessage)
	c := front.selected(t, "alice")
	c.compress()
	if got := c.ok("FETCH 1 BODY.PEEK[]"); len(got) != 1 || !strings.Contains(got[0], testMessage) {
		t.Errorf("got %q", got)
	}
	done := make(chan error, 1)
	go func() { done <- front.server.Shutdown(context.Background()) }()
	c.bye("* BYE [UNAVAILABLE]")
	if err := <-done; err != nil {
		t.Error(err)
	}
}
