package lda

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Limits on a server's reply.
const (
	maxReplyLine  = 2048 // bytes
	maxReplyLines = 100
)

// timeouts holds the agent's timeouts. They are chosen so that the agent gives up before Postfix
// kills it, after 1,000 s, and bounces the message.
type timeouts struct {
	locate  time.Duration // for the mailbox location lookup
	connect time.Duration // to connect, including the greeting and LHLO
	command time.Duration // for the reply to a command, and for each write of data
	final   time.Duration // for the reply to the final dot
	input   time.Duration // for more input from the MTA
	grace   time.Duration // replaces final once the agent has received a signal
}

var defaultTimeouts = timeouts{locate: 2 * time.Second, connect: 10 * time.Second, command: time.Minute, final: 10 * time.Minute, input: 5 * time.Minute, grace: 5 * time.Second}

// A reply is an LMTP reply.
type reply struct {
	code  int
	lines []string // without the code
}

func newReply(code int, text string) reply { return reply{code, []string{text}} }

func (r reply) first() string {
	if len(r.lines) == 0 {
		return ""
	}
	return r.lines[0]
}

func (r reply) ok() bool { return r.code/100 == 2 }

// A conn is a connection to an LMTP server.
type conn struct {
	net.Conn
	in       *bufio.Reader
	out      *bufio.Writer
	timeouts timeouts
}

// dial connects to e and sends LHLO. A failure here is never a reason to bounce a message.
func dial(ctx context.Context, e endpoint, hello string, w timeouts) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, w.connect)
	defer cancel()
	nc, err := new(net.Dialer).DialContext(ctx, e.network, e.addr)
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: nc, in: bufio.NewReaderSize(nc, maxReplyLine), out: bufio.NewWriterSize(nc, 64<<10), timeouts: w}
	stop := context.AfterFunc(ctx, func() { nc.Close() })
	r, err := c.readReply(w.connect)
	if err == nil && r.ok() {
		r, err = c.command("LHLO " + hello)
	}
	if err == nil && !r.ok() {
		err = &refusedError{r}
	}
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		nc.Close()
		return nil, fmt.Errorf("%s: %w", e, err)
	}
	return c, nil
}

// A refusedError is a negative reply to the connection or to LHLO.
type refusedError struct{ reply }

func (e *refusedError) Error() string { return fmt.Sprintf("%d %s", e.code, e.first()) }

func (c *conn) send(line string) error {
	_ = c.SetWriteDeadline(time.Now().Add(c.timeouts.command))
	if _, err := c.out.WriteString(line + "\r\n"); err != nil {
		return err
	}
	return c.out.Flush()
}

// command sends a command and returns its reply.
func (c *conn) command(line string) (reply, error) {
	if err := c.send(line); err != nil {
		return reply{}, err
	}
	return c.readReply(c.timeouts.command)
}

func (c *conn) readReply(d time.Duration) (reply, error) {
	_ = c.SetReadDeadline(time.Now().Add(d))
	return c.reply()
}

var errReply = errors.New("the server's reply is malformed")

// reply reads a reply (RFC 5321 section 4.2).
func (c *conn) reply() (r reply, _ error) {
	for range maxReplyLines {
		b, err := c.in.ReadSlice('\n')
		if errors.Is(err, bufio.ErrBufferFull) {
			return r, errReply
		}
		if err != nil {
			return r, err
		}
		line := strings.TrimRight(string(b), "\r\n")
		if len(line) < 3 {
			return r, errReply
		}
		code := 0
		for _, d := range []byte(line[:3]) {
			if d < '0' || d > '9' {
				return r, errReply
			}
			code = 10*code + int(d-'0')
		}
		if code < 200 || code > 599 || r.code != 0 && code != r.code || len(line) > 3 && line[3] != ' ' && line[3] != '-' {
			return r, errReply
		}
		r.code = code
		r.lines = append(r.lines, line[min(4, len(line)):])
		if len(line) == 3 || line[3] == ' ' {
			return r, nil
		}
	}
	return r, errReply
}

// Write implements io.Writer for message data, with the command timeout.
func (c *conn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(c.timeouts.command))
	return c.out.Write(p)
}

// quit ends the session without waiting for a reply.
func (c *conn) quit() {
	_ = c.send("QUIT")
	c.Close()
}

// A bodyWriter writes a message in LMTP form: it normalizes line endings to CRLF and doubles
// leading dots. It drops NUL bytes, which no message may contain (RFC 5322 section 4). A bare CR
// becomes a space in the header, where a new line would create a new field, and a line ending in
// the body. CRs before an LF are part of the line ending.
type bodyWriter struct {
	w      io.Writer
	buf    []byte
	cr     int  // pending CRs
	inLine bool // the current line is not empty
	inBody bool // the header has ended
}

func newBodyWriter(w io.Writer) *bodyWriter {
	return &bodyWriter{w: w, buf: make([]byte, 0, readSize+readSize/8)}
}

func (b *bodyWriter) Write(p []byte) (int, error) {
	n := len(p)
	b.buf = b.buf[:0]
	for len(p) > 0 {
		i := bytes.IndexAny(p, "\r\n\x00")
		if i < 0 {
			i = len(p)
		}
		if i > 0 {
			b.put(p[:i])
			p = p[i:]
			continue
		}
		switch p[0] {
		case '\r':
			b.cr++
		case '\n':
			b.newline()
		}
		p = p[1:]
	}
	if _, err := b.w.Write(b.buf); err != nil {
		return 0, err
	}
	return n, nil
}

// put appends part of a line.
func (b *bodyWriter) put(p []byte) {
	switch {
	case b.cr > 0 && b.inBody:
		b.newline()
	case b.cr > 0:
		b.buf = append(b.buf, ' ')
		b.cr, b.inLine = 0, true
	}
	if !b.inLine && p[0] == '.' {
		b.buf = append(b.buf, '.')
	}
	b.buf = append(b.buf, p...)
	b.inLine = true
}

func (b *bodyWriter) newline() {
	b.buf = append(b.buf, '\r', '\n')
	b.inBody = b.inBody || !b.inLine
	b.cr, b.inLine = 0, false
}

// Close terminates the last line if necessary. It does not write the final dot.
func (b *bodyWriter) Close() error {
	if !b.inLine && b.cr == 0 {
		return nil
	}
	b.buf = b.buf[:0]
	b.newline()
	_, err := b.w.Write(b.buf)
	return err
}
