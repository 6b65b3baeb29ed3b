package smtpd

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/mailbox"
)

const (
	maxCommand  = 2048
	maxSASL     = 12288 // RFC 4954 section 4
	inputBuffer = 16 << 10
	// maxSkip is how much of a bad line is read in search of its end.
	maxSkip = 16 << 20
	// recordHandshake is the first octet of TLS (RFC 8446 section 5.1).
	recordHandshake = 22
)

// A conn is the guard: the net.Conn that go-smtp talks to, between it and the
// connection. go-smtp reads only when it has answered what it read before, so a
// Read is where the next command is due, and replies are collected until then:
// pipelined commands are answered in one write.
//
// One goroutine uses a conn at a time, go-smtp's; drain and abort may be called
// by others.
type conn struct {
	srv  *Server
	kind Kind
	id   string
	born time.Time
	raw  *serve.Conn
	net  net.Conn // raw, or TLS above it
	in   *bufio.Reader
	out  *bufio.Writer
	s    *session

	ctx    context.Context // ends with the connection
	cancel context.CancelFunc

	started bool
	closed  bool
	secure  bool   // TLS is on
	known   bool   // the peer may send mail here: with LMTP not everybody may
	next    []byte // input that go-smtp has not read yet
	again   string // a command line to be taken once more
	mute    bool   // go-smtp's replies go nowhere, until it reads a command
	midline bool   // go-smtp's last write did not end a line
	sasl    bool   // the next line belongs to AUTH
	dead    bool   // nothing is read any more
	linger  bool
	reason  string // why the session ended; "" for QUIT or the peer's close
	errors  int    // since the last message taken
	idle    int    // likewise
	refused int    // in all

	connectedFunc func() bool // the method connected

	admission      *mailbox.Admission // of the message being received; nil: none
	deferred       *transaction       // the last one whose message was not admitted
	deferredChunks *smtp.SMTPError    // the reply to its remaining BDAT commands; nil: it began none

	suspect atomic.Bool // the user is to be looked at again; set by others

	// unconfirmed are receipts whose positive reply was written, or is about to be. It is
	// not known yet whether it reached the peer.
	unconfirmed []delivery.Receipt
	answered    atomic.Bool // it was written
	reset       bool        // the peer cut the connection
	hushed      bool        // quiet waits
}

// Read implements net.Conn for go-smtp: it returns one command line. What go-smtp
// does not hear of, whole transactions above all, is done meanwhile.
func (c *conn) Read(p []byte) (n int, err error) {
	defer func() {
		if v := recover(); v != nil {
			c.srv.log.Error("panic", "session", c.id, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
			c.bye(replyFault, "panic")
			n, err = 0, io.EOF
		}
	}()
	if c.closed {
		return 0, net.ErrClosed
	}
	if len(c.next) == 0 {
		c.mute = false
		line := c.command()
		if line == "" {
			return 0, io.EOF
		}
		c.next = []byte(line)
	}
	n = copy(p, c.next)
	c.next = c.next[n:]
	return n, nil
}

// command returns the next line that go-smtp should see, "" when there is no
// more.
func (c *conn) command() string {
	if !c.started {
		c.started = true
		c.start()
	}
	for !c.dead {
		if c.enough() {
			return ""
		}
		line, ok := c.line()
		if !ok {
			if c.sasl && !c.dead {
				return c.cancelAuth(nil)
			}
			continue
		}
		if c.sasl {
			return c.saslLine(line)
		}
		if forward := c.s.command(line); forward != "" {
			return forward + "\r\n"
		}
	}
	return ""
}

// enough ends a session between two commands: for the server's shutdown outside
// of a transaction, or when the peer had its share of tries.
func (c *conn) enough() bool {
	switch {
	case c.expelled():
		c.bye(replyExpelled, "account may not be used any more")
	case c.srv.draining.Load() && c.s.tx == nil:
		c.bye(replyShutdown, "shutdown")
	case c.errors >= c.srv.cfg.MaxErrors:
		c.bye(manyErrors(c.srv.cfg.MaxErrors), "errors")
	case c.idle >= c.srv.cfg.MaxIdle:
		c.bye(manyIdle(c.srv.cfg.MaxIdle), "idle commands")
	}
	return c.dead
}

// start does what comes before the first command: TLS where it comes first, and
// the look at who calls.
func (c *conn) start() {
	c.known = c.kind != LMTP || serve.Trusts(c.srv.cfg.TrustedLMTP, c.raw.Remote())
	switch {
	case !c.known && !c.offersTLS():
		c.unsay()
		c.bye(replyStranger, "stranger")
	case c.kind == Submissions:
		c.handshake()
	case talksFirst(c.raw.Conn):
		c.unsay()
		c.bye(replySync, "spoke before the greeting")
		c.linger = true
	default:
		if b, err := c.in.Peek(1); err == nil && b[0] == recordHandshake {
			c.end("TLS where SMTP comes first")
		}
	}
}

// unsay drops replies not sent yet.
func (c *conn) unsay() { c.out.Reset(output{c}) }

// handshake turns the connection to TLS. What was sent in clear must have been
// flushed. After a failure nothing is written: serve's Conn sees to it that no
// plain text follows.
func (c *conn) handshake() {
	c.raw.BeginTLS()
	config := c.srv.cfg.TLS
	switch c.kind {
	case MX:
		config = c.srv.mxTLS
	case LMTP:
		config = c.srv.lmtpTLS
	}
	t := tls.Server(c.raw, config)
	if err := t.HandshakeContext(c.ctx); err != nil {
		c.unsay()
		c.end("tls: " + err.Error())
		return
	}
	c.net, c.secure = t, true
	if !c.known {
		c.known = certified(t.ConnectionState().PeerCertificates, c.srv.cfg.LMTPClients(), c.srv.cfg.Now())
	}
}

// certified reports whether a peer that showed these certificates has one of the authorities'.
func certified(shown []*x509.Certificate, by *x509.CertPool, now time.Time) bool {
	if len(shown) == 0 {
		return false
	}
	between := x509.NewCertPool()
	for _, c := range shown[1:] {
		between.AddCert(c)
	}
	_, err := shown[0].Verify(x509.VerifyOptions{
		Roots: by, Intermediates: between, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err == nil
}

// line returns the next line without its end. When it is bad it was answered and
// skipped, or the connection is dead, and ok is false.
func (c *conn) line() (line string, ok bool) {
	if line, c.again = c.again, ""; line != "" {
		return line, true
	}
	b, err := c.in.ReadSlice('\n')
	if err != nil && err != bufio.ErrBufferFull {
		return "", false // receive saw to it
	}
	ended := bytes.HasSuffix(b, []byte("\r\n"))
	if c.kind.submits() && greets(b) {
		b = bytes.ToValidUTF8(b, []byte("?"))
	}
	switch limit := c.lineLimit(b); {
	case len(b) > limit && c.sasl:
		c.reply(replyLongSASL)
	case len(b) > limit:
		c.reply(replyLongLine)
	case !ended || !printable(b[:len(b)-2]):
		c.reply(replyBadLine)
	default:
		return strings.TrimRight(string(b[:len(b)-2]), " \t"), true
	}
	if !ended {
		c.skip(b[len(b)-1])
	}
	return "", false
}

// greets reports whether a line is the greeting of a client. Users' computers have names in any
// letters and charset, and some programs say them.
func greets(b []byte) bool {
	return len(b) > 5 && (bytes.EqualFold(b[:5], []byte("EHLO ")) || bytes.EqualFold(b[:5], []byte("HELO ")))
}

func (c *conn) lineLimit(b []byte) int {
	if c.sasl || len(b) > 5 && strings.EqualFold(string(b[:5]), "AUTH ") {
		return maxSASL
	}
	return maxCommand
}

// skip reads on to the end of a bad line, which is CRLF whatever else is in it:
// what follows a bare CR or LF is not another command.
func (c *conn) skip(last byte) {
	for n := 0; n < maxSkip; {
		b, err := c.in.ReadSlice('\n')
		if err != nil && err != bufio.ErrBufferFull {
			return
		}
		n += len(b)
		if err == nil && (len(b) > 1 && b[len(b)-2] == '\r' || len(b) == 1 && last == '\r') {
			return
		}
		last = b[len(b)-1]
	}
	c.end("line without end")
	c.linger = true
}

// printable reports whether a line is UTF-8 without control characters other
// than tab.
func printable(b []byte) bool {
	for _, x := range b {
		if x < ' ' && x != '\t' || x == 0x7f {
			return false
		}
	}
	return utf8.Valid(b)
}

// receive is where all input comes from, through c.in. What was replied is sent
// before a wait, and what arrives after it shows that the peer goes on.
func (c *conn) receive(p []byte) (int, error) {
	if c.dead {
		return 0, io.EOF
	}
	if err := c.out.Flush(); err != nil {
		c.end("write: " + err.Error())
		return 0, io.EOF
	}
	if len(c.unconfirmed) > 0 {
		c.answered.Store(true)
	}
	for {
		n, err := c.net.Read(p)
		if n > 0 {
			c.confirmAcknowledged()
			return n, nil
		}
		if err == nil {
			continue
		}
		if err = c.interrupted(err); err != nil {
			return 0, err
		}
	}
}

// quietTime is how long a peer may pause in a message that had an end in doubt.
const quietTime = 300 * time.Millisecond

// errQuiet is the error of a read that quiet has cut short.
var errQuiet = errors.New("nothing came")

// quiet waits for input, a moment at most, and reports whether none came.
func (c *conn) quiet() bool {
	c.hushed = true
	_ = c.raw.SetReadDeadline(time.Now().Add(quietTime))
	_, err := c.in.Peek(1)
	c.hushed = false
	_ = c.raw.SetReadDeadline(time.Time{}) // a drain that it undoes is seen before the next command
	return errors.Is(err, errQuiet)
}

// input makes receive an io.Reader.
type input struct{ c *conn }

// Read implements io.Reader.
func (i input) Read(p []byte) (int, error) { return i.c.receive(p) }

// output writes to what the connection is at the time.
type output struct{ c *conn }

// Write implements io.Writer.
func (o output) Write(p []byte) (int, error) { return o.c.net.Write(p) }

// interrupted decides what a failed read means. nil: read on.
func (c *conn) interrupted(err error) error {
	var expired serve.Expired
	switch {
	case errors.As(err, &expired):
		c.bye(replyTimeout, "timeout: "+string(expired))
	case errors.Is(err, os.ErrDeadlineExceeded) && c.hushed:
		return errQuiet
	case errors.Is(err, os.ErrDeadlineExceeded):
		return c.woken()
	case err == io.EOF:
		c.end("")
	default:
		c.reset = errors.Is(err, syscall.ECONNRESET)
		c.end("read: " + err.Error())
	}
	return io.EOF
}

// woken decides whether to go on reading after drain or recheck. It may not miss
// another of them, so that it takes the deadline back before it looks.
func (c *conn) woken() error {
	err := c.raw.SetReadDeadline(time.Time{})
	switch {
	case c.expelled():
		c.bye(replyExpelled, "account may not be used any more")
	case c.srv.draining.Load() && c.s.tx == nil: // within a transaction the peer may go on
		c.bye(replyShutdown, "shutdown")
	default:
		return err
	}
	return io.EOF
}

// reply answers in go-smtp's place.
func (c *conn) reply(r *smtp.SMTPError) {
	c.count(r.Code)
	b := strconv.AppendInt(c.out.AvailableBuffer(), int64(r.Code), 10)
	for i, n := range r.EnhancedCode {
		b = strconv.AppendInt(append(b, " .."[i]), int64(n), 10)
	}
	b = append(append(append(b, ' '), r.Message...), "\r\n"...)
	_, _ = c.out.Write(b) // an error stays in c.out
}

// bye answers and ends the session.
func (c *conn) bye(r *smtp.SMTPError, reason string) {
	if !c.dead {
		c.reply(r)
	}
	c.end(reason)
}

// end ends the session: nothing more is read, and go-smtp will close.
func (c *conn) end(reason string) {
	if !c.dead {
		c.dead, c.reason = true, reason
	}
}

// count notes a reply. Of refused recipients a peer may have as many as of idle
// commands: a list has some that are gone.
func (c *conn) count(code int) {
	if code < 400 {
		return
	}
	c.refused++
	c.srv.cfg.Metrics.Refused.WithLabelValues(c.kind.String(), string(rune('0'+code/100))).Inc()
	switch {
	case code < 500:
	case c.s.verb == "RCPT":
		c.idle++
	default:
		c.errors++
	}
}

// Write implements net.Conn for go-smtp, which writes one line of a reply at a
// time.
func (c *conn) Write(p []byte) (int, error) {
	if c.closed {
		return 0, net.ErrClosed
	}
	silent, said := c.mute || c.dead, p
	if !c.midline {
		c.watch(p)
		said = c.corrected(p)
	}
	c.midline = !bytes.HasSuffix(p, []byte("\n"))
	if silent {
		return len(p), nil
	}
	if (c.s.verb == "EHLO" || c.s.verb == "LHLO") && bytes.HasPrefix(p, []byte("250-PIPELINING")) {
		c.offer()
	}
	if _, err := c.out.Write(said); err != nil {
		c.end("write: " + err.Error())
		return 0, err
	}
	return len(p), nil
}

// corrected returns a reply line of go-smtp as the standards have it. The one to the greeting
// begins with the server's name (RFC 5321 section 4.1.1.1) and has no enhanced code (RFC 2034
// section 4); a log-in that succeeds has one of its own (RFC 4954 section 6). In LMTP the name is
// left out: the MTA may have the same one, and Postfix takes a server with its own name for a loop.
func (c *conn) corrected(p []byte) []byte {
	switch {
	case c.kind == LMTP:
	case bytes.HasPrefix(p, []byte("250-Hello ")):
		return []byte("250-" + c.srv.cfg.Hostname + "\r\n")
	case bytes.HasPrefix(p, []byte("250 2.0.0 Hello ")):
		return []byte("250 " + c.srv.cfg.Hostname + "\r\n")
	case bytes.HasPrefix(p, []byte("235 2.0.0 ")):
		return append([]byte("235 2.7.0 "), p[len("235 2.0.0 "):]...)
	}
	return p
}

// offer adds the extensions that go-smtp cannot announce to its reply to EHLO. An error
// stays in c.out.
func (c *conn) offer() {
	if c.offersTLS() {
		_, _ = c.out.WriteString("250-STARTTLS\r\n")
	}
	if c.kind.submits() && c.srv.svc.Delivery.Holds() {
		_, _ = c.out.WriteString(offerHold(c.srv.cfg.Now()))
	}
}

// watch looks at the start of a reply line of go-smtp.
func (c *conn) watch(p []byte) {
	if len(p) < 4 || p[3] != ' ' {
		return
	}
	code := int(p[0]-'0')*100 + int(p[1]-'0')*10 + int(p[2]-'0')
	c.sasl = code == 334
	if c.mute || c.dead {
		return
	}
	c.count(code)
	if code == 421 {
		c.end("refused")
	}
}

func (c *conn) offersTLS() bool {
	return !c.secure && c.srv.cfg.TLS != nil && (c.kind != LMTP || c.srv.cfg.LMTPClients != nil)
}

// Close implements net.Conn: it sends what is left to say. Later calls do
// nothing.
func (c *conn) Close() error {
	if c.closed {
		return net.ErrClosed
	}
	c.closed = true
	c.cancel()
	flushed := c.out.Flush() == nil
	c.confirmAtEnd(flushed)
	if c.linger && flushed {
		serve.HearOut(c.net)
	}
	err := c.net.Close()
	if c.secure {
		_ = c.raw.Close() // again, in case TLS could not say its goodbye
	}
	c.srv.leave(c)
	if c.s.ended != nil {
		c.s.ended()
	}
	c.s.logEnd()
	return err
}

// drain wakes a conn that waits for its peer, for shutdown.
func (c *conn) drain() { _ = c.raw.SetReadDeadline(time.Unix(1, 0)) }

// recheck has the conn look at its user again, also while it waits for its peer.
func (c *conn) recheck() {
	if c.kind.submits() {
		c.suspect.Store(true)
		c.drain()
	}
}

// expelled reports whether recheck was called, and the user may not use the account
// any more as they logged in.
func (c *conn) expelled() bool {
	return c.suspect.Swap(false) && c.s.user != nil && errors.Is(c.srv.svc.Logon.Allowed(c.ctx, *c.s.user), covey.Denied)
}

// abort ends a conn whatever it does.
func (c *conn) abort() {
	c.cancel()
	_ = c.raw.Close()
}

// Deadlines are serve's affair.

// SetDeadline implements net.Conn and does nothing.
func (c *conn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn and does nothing.
func (c *conn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn and does nothing.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.raw.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.raw.RemoteAddr() }

// literal returns the peer's address as a greeting may have it.
func (c *conn) literal() string {
	if a := c.raw.Remote(); a.IsValid() {
		return string(appendAddr(nil, a))
	}
	return "localhost"
}

// remote returns the peer's address as a log shows it.
func remote(a netip.Addr) string {
	if !a.IsValid() {
		return "local"
	}
	return a.String()
}
