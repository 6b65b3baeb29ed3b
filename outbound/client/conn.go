package client

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// closingTimeout is the timeout for a reply that should already have been sent, such as a server's
// explanation before it disconnected.
const closingTimeout = time.Second

// A Conn is a connection that is ready for transactions. It is not safe for concurrent use, and
// must be closed.
type Conn struct {
	cfg        Config
	server     Server
	raw        net.Conn // closed when ctx is done
	conn       net.Conn // raw, or the TLS connection over it
	in         *bufio.Reader
	out        *bufio.Writer     // write errors are sticky
	name       string            // from the reply to EHLO
	extensions map[string]string // EHLO keywords in upper case, with their parameters
	ctx        context.Context   // context of the current call
	err        *Error            // why the connection is unusable; nil while it is usable
	encrypted  bool              // the TLS handshake has succeeded
	unfinished bool              // a transaction is incomplete, so the next one starts with RSET
}

// Offers reports whether the server supports the extension with the given upper-case keyword. A
// server without DSN sends no success reports, so the caller must send them.
func (c *Conn) Offers(extension string) bool {
	_, ok := c.extensions[extension]
	return ok
}

// ServerName returns the host name in the server's reply to EHLO, or "".
func (c *Conn) ServerName() string { return c.name }

// Limit returns a value from the server's LIMITS extension (RFC 9422), such as MAILMAX, or 0 if it is
// missing or invalid.
func (c *Conn) Limit(name string) int {
	for limit := range strings.FieldsSeq(c.extensions["LIMITS"]) {
		key, value, _ := strings.Cut(limit, "=")
		n, err := strconv.Atoi(value)
		if strings.EqualFold(key, name) && err == nil && n > 0 {
			return n
		}
	}
	return 0
}

// TLS returns the TLS connection state; ok is false on a plaintext connection.
func (c *Conn) TLS() (state tls.ConnectionState, ok bool) {
	t, ok := c.conn.(*tls.Conn)
	if !ok {
		return state, false
	}
	return t.ConnectionState(), true
}

// Usable reports whether Send may be called again. The server may nevertheless have disconnected,
// as servers do after a few idle minutes. The next Send then fails at AtMail and leaves the
// connection unusable; the caller should not count that as a delivery attempt.
func (c *Conn) Usable() bool { return c.err == nil }

// Close sends QUIT if the connection is still usable, waits up to a second for the reply, ignores
// it, and closes the connection.
func (c *Conn) Close() {
	if c.err != nil {
		return // already closed
	}
	_ = c.conn.SetWriteDeadline(time.Now().Add(closingTimeout))
	_, _ = io.WriteString(c.conn, "QUIT\r\n")
	if _, err := c.read(AtMail, closingTimeout); err != nil {
		_ = c.raw.Close() // skip the TLS close_notify; the server is gone
	}
	_ = c.conn.Close()
	c.err = &Error{Reply: c.noReply(AtMail), Err: covey.Errorf(covey.Unavailable, "the connection was closed")}
}

// setConn switches reading and writing to conn. It discards any buffered input.
func (c *Conn) setConn(conn net.Conn) {
	c.conn = conn
	c.in = bufio.NewReaderSize(conn, 4<<10)
	c.out = bufio.NewWriterSize(blockWriter{conn, c.cfg.BlockTimeout}, maxBlock)
}

const maxBlock = 16 << 10

// A blockWriter writes in blocks, each with its own deadline.
type blockWriter struct {
	net.Conn
	timeout time.Duration
}

func (b blockWriter) Write(p []byte) (n int, err error) {
	for err == nil && n < len(p) {
		if err = b.SetWriteDeadline(time.Now().Add(b.timeout)); err != nil {
			return n, err
		}
		var m int
		m, err = b.Conn.Write(p[n:min(len(p), n+maxBlock)])
		n += m
	}
	return n, err
}

// watch closes the connection if ctx is done before the returned function is called.
func (c *Conn) watch(ctx context.Context) (stop func()) {
	c.ctx = ctx
	unwatch := context.AfterFunc(ctx, func() { _ = c.raw.Close() })
	return func() {
		if !unwatch() && c.err == nil {
			c.fail(c.noReply(AtMail), covey.Unavailable, context.Cause(ctx))
		}
	}
}

// noReply returns the Reply for a stage at which the server sent nothing.
func (c *Conn) noReply(s Stage) Reply {
	return Reply{Stage: s, Host: c.server.Name, Addr: c.server.Addr}
}

// fail closes the connection and records the cause.
func (c *Conn) fail(r Reply, kind covey.Kind, cause error) *Error {
	if r.Code == 0 && c.ctx.Err() != nil {
		cause = context.Cause(c.ctx)
	}
	if kind != covey.Unknown && errors.Is(cause, covey.Unknown) {
		cause = errors.New(cause.Error()) // Unknown from Dial or Data would be mistaken for "maybe delivered"
	}
	c.err = &Error{Reply: r, Err: covey.Errorf(kind, "%w", cause)}
	if c.raw != nil {
		_ = c.raw.Close() // the cause is already recorded
	}
	return c.err
}

func (c *Conn) writeCommand(line string) {
	_, _ = c.out.WriteString(line) // Conn.reply reports any write error
	_, _ = c.out.WriteString("\r\n")
}

// command sends one command and reads its reply.
func (c *Conn) command(s Stage, line string, class int) (Reply, *Error) {
	if err := c.checkUnsolicited(s); err != nil {
		return err.Reply, err
	}
	c.writeCommand(line)
	timeout := c.cfg.CommandTimeout
	if s == AtData {
		timeout = c.cfg.DataTimeout
	}
	return c.reply(s, timeout, class)
}

// checkUnsolicited returns an error if the server has sent something that no command asked for:
// either a notice that it is disconnecting, or data that would be mistaken for the next reply.
func (c *Conn) checkUnsolicited(s Stage) *Error {
	if c.err != nil || c.in.Buffered() == 0 {
		return c.err
	}
	return c.abort(s, errUnexpectedReply)
}

// abort closes a connection that cannot continue. It returns the server's pending negative reply if
// there is one, and otherwise the given error.
func (c *Conn) abort(s Stage, cause error) *Error {
	r, err := c.read(s, closingTimeout)
	switch {
	case err != nil || r.Code < 400:
		return c.fail(c.noReply(s), covey.Unavailable, cause)
	default:
		return c.fail(r, replyKind(r), cause)
	}
}

// read reads one reply, which must arrive completely within timeout.
func (c *Conn) read(s Stage, timeout time.Duration) (Reply, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(timeout)) // may fail on a closed connection; a reply may still be buffered
	r, err := readReply(c.in)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("no reply within %v: %w", timeout, err)
	case errors.Is(err, io.EOF):
		err = fmt.Errorf("the server closed the connection: %w", err)
	}
	r.Stage, r.Host, r.Addr = s, c.server.Name, c.server.Addr
	return r, err
}

// reply flushes the buffer and reads the reply to one command. The class argument is the expected
// first digit; any other is an error. After an ordinary 4xx or 5xx reply the connection stays
// usable. After a 421, an unexpected reply or no reply, it is closed and later calls fail.
func (c *Conn) reply(s Stage, timeout time.Duration, class int) (Reply, *Error) {
	if c.err != nil {
		return c.err.Reply, c.err
	}
	flushErr := c.out.Flush()
	if flushErr != nil {
		timeout = closingTimeout
	}
	r, err := c.read(s, timeout)
	kind := covey.Unavailable
	if s == AtEnd { // the server has the whole message and may have accepted it
		kind = covey.Unknown
	}
	switch {
	case err != nil:
		return r, c.fail(r, kind, errors.Join(flushErr, err))
	case r.Code == 421: // RFC 5321 section 3.8: the server disconnects without further replies
		return r, c.fail(r, covey.Unavailable, errServerClosing)
	case r.Code >= 400:
		return r, &Error{Reply: r, Err: replyKind(r)}
	case r.Code/100 != class:
		return r, c.fail(r, kind, errUnexpectedReply)
	}
	return r, nil
}

var errServerClosing = errors.New("the server is closing the connection")

// replyKind returns the error kind for a negative reply.
func replyKind(r Reply) covey.Kind {
	if r.Code >= 500 {
		return covey.Denied
	}
	return covey.Unavailable
}
