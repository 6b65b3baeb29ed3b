package pop3d

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/relay"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

const (
	maxLine           = 255      // bytes in a command line, including CRLF (RFC 2449 section 4)
	maxAuthLine       = 4096     // bytes in an AUTH line or SASL response; also the read buffer size
	maxSkip           = 64 << 10 // bytes of an overlong line that are discarded before giving up
	maxProtocolErrors = 10       // invalid commands per session
	maxFailures       = 5        // failed logins per session
	// commandTimeout bounds a command's calls to other services. Sending a message is bounded by
	// the connection's timeouts instead.
	commandTimeout = time.Minute
	// authTimeout bounds PASS and AUTH, which may wait behind thousands of logins after a failover.
	authTimeout = 3 * time.Minute
	// handshakeTimeout bounds a TLS handshake.
	handshakeTimeout = 30 * time.Second
)

// A session is one connection. It is owned by the goroutine that runs it.
type session struct {
	srv  *Server
	id   string
	raw  link     // below TLS
	conn net.Conn // raw, or TLS over it
	r    *bufio.Reader
	w    *bufio.Writer
	tls  bool

	user string    // from USER, until PASS
	drop *maildrop // nil in the AUTHORIZATION state

	account directory.Account // set at login
	ended   func()            // called when the session ends; nil unless the client logged in on this node
	resumed *relay.Login      // set if the client logged in on another node
	moved   atomic.Bool       // another node now leads the shard
	revoked atomic.Bool       // the login has been revoked

	// For limits and the session's log entry.
	started        time.Time
	reason         string // why the session ended
	commands       int
	protocolErrors int
	failures       int // failed logins
	retrieved      int
	bytesSent      int64
	removed        uint32
}

// A link is the client connection below TLS. *serve.Conn implements it.
type link interface {
	net.Conn
	Remote() netip.Addr
	Trust()
	Renew(serve.Limits)
	BeginTLS()
}

func newSession(srv *Server, c net.Conn, raw link) *session {
	id := rand.Text()[:16]
	_, isTLS := c.(*tls.Conn)
	s := &session{
		srv: srv, id: id, raw: raw, conn: c, tls: isTLS, started: time.Now(),
		r: srv.readers.Get().(*bufio.Reader), w: srv.writers.Get().(*bufio.Writer),
	}
	s.r.Reset(c)
	s.w.Reset(c)
	return s
}

// log returns a logger with the session's attributes.
func (s *session) log() *slog.Logger {
	return s.srv.cfg.Logger.With("session", s.id, "remote", s.raw.Remote())
}

// limits returns the connection's limits. Each command line also has a fixed deadline, which a
// client cannot extend by sending slowly.
func (s *session) limits(session time.Duration) serve.Limits {
	return serve.Limits{Idle: s.srv.cfg.Idle, Session: session}
}

// finish releases the session's resources without removing any messages, and logs the session.
func (s *session) finish() {
	s.closeMaildrop()
	serve.Linger(s.conn)
	_ = s.conn.Close()
	s.releaseBuffers()
	if s.ended != nil {
		s.ended()
	}
	s.srv.cfg.Logger.LogAttrs(context.Background(), slog.LevelInfo, "session",
		slog.String("session", s.id), slog.Any("remote", s.raw.Remote()), slog.String("reason", s.reason),
		slog.String("account", s.account.Address.String()), logon.DelegateAttr(s.account), slog.Bool("tls", s.tls), slog.Int("commands", s.commands),
		slog.Int("failures", s.failures), slog.Int("retrieved", s.retrieved), slog.Int64("octets", s.bytesSent),
		slog.Uint64("removed", uint64(s.removed)), slog.Duration("took", time.Since(s.started).Round(time.Millisecond)))
}

// closeMaildrop closes the maildrop, if one is open.
func (s *session) closeMaildrop() {
	if s.drop != nil {
		s.drop.close()
		s.drop = nil
	}
}

// serve runs the session and returns why it ended.
func (s *session) serve(ctx context.Context) string {
	if s.resumed != nil {
		if reason := s.resume(ctx); reason != "" {
			return reason
		}
		return s.commandLoop(ctx)
	}
	s.raw.Renew(s.limits(s.srv.cfg.LoginTime))
	if tc, ok := s.conn.(*tls.Conn); ok {
		if err := handshake(ctx, tc); err != nil {
			return serve.HandshakeFailure(err)
		}
	}
	s.ok("%s POP3 ready", s.srv.cfg.Hostname)
	return s.commandLoop(ctx)
}

// commandLoop handles commands until the session ends, and returns the reason.
func (s *session) commandLoop(ctx context.Context) string {
	for {
		line, err := s.readLine()
		verb := "other"
		if err == nil {
			verb, err = s.command(ctx, line)
		}
		if reason := s.complete(verb, err); reason != "" {
			return reason
		}
	}
}

func handshake(ctx context.Context, c *tls.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	return c.HandshakeContext(ctx)
}

// complete counts a command and sends its error reply, if any. It returns the reason for ending the
// session, or "" to continue.
func (s *session) complete(verb string, err error) string {
	if err == nil {
		s.srv.cfg.Metrics.countSuccess(verb)
		return ""
	}
	if end, ok := errors.AsType[disconnect](err); ok {
		s.srv.cfg.Metrics.countSuccess(verb)
		_ = s.w.Flush() // the connection is closed either way
		return string(end)
	}
	r := replyFor(err)
	s.srv.cfg.Metrics.Commands.WithLabelValues(verb, result(r)).Inc()
	if r.code == "SYS/TEMP" || r.code == "SYS/PERM" {
		s.log().Warn("command failed", "command", verb, "err", err)
	}
	s.writeErr(r)
	if r.violation {
		s.protocolErrors++
	}
	if r.end || s.protocolErrors >= maxProtocolErrors || s.failures >= maxFailures {
		_ = s.w.Flush()
		return "refused: " + r.text
	}
	return ""
}

// result returns the metric label for an error reply.
func result(r *errReply) string {
	switch {
	case r.code != "":
		return r.code
	case r.violation:
		return "fault"
	default:
		return "refused"
	}
}

// readLine returns the next line without its CRLF. The line is valid until the next call. The error
// is an errReply for a malformed line, or a disconnect at the end of input.
func (s *session) readLine() ([]byte, error) {
	if err := s.beforeRead(); err != nil {
		return nil, err
	}
	line, err := s.r.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return nil, s.skipLine()
	case err != nil:
		return nil, s.readError(err)
	case !bytes.HasSuffix(line, []byte("\r\n")):
		return nil, protocolError("line must end with CRLF")
	case bytes.IndexByte(line, 0) >= 0:
		return nil, protocolError("NUL in line")
	}
	return line[:len(line)-2], nil
}

// skipLine discards a line that is longer than the buffer, so that the session stays in sync. A
// line longer than maxSkip ends the session.
func (s *session) skipLine() error {
	for range maxSkip / maxAuthLine {
		_, err := s.r.ReadSlice('\n')
		if err == nil {
			return protocolError("line too long (limit " + strconv.Itoa(maxAuthLine) + " bytes)")
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return s.readError(err)
		}
	}
	return &errReply{text: "line too long (limit " + strconv.Itoa(maxAuthLine) + " bytes)", violation: true, end: true}
}

// beforeRead flushes pending replies and sets the read deadline, unless a pipelined command is
// already buffered.
func (s *session) beforeRead() error {
	if err := s.stopped(); err != nil {
		return err
	}
	buffered, _ := s.r.Peek(s.r.Buffered())
	if bytes.IndexByte(buffered, '\n') >= 0 {
		return nil
	}
	if err := s.w.Flush(); err != nil {
		return disconnect("connection lost")
	}
	if err := s.conn.SetReadDeadline(time.Now().Add(s.srv.cfg.Idle)); err != nil {
		return disconnect("connection lost")
	}
	// Check again, because our deadline may have overwritten the one that Server.halt sets to wake
	// the session. Server.halt closes srv.stop first, so this check detects that case.
	return s.stopped()
}

// stopped returns the reply that ends the session if the server is stopping, the maildrop has moved
// or the login was revoked.
func (s *session) stopped() error {
	select {
	case <-s.srv.stop:
		return &errReply{code: "SYS/TEMP", text: "shutting down", end: true}
	default:
	}
	if s.revoked.Load() {
		return s.srv.revokedReply(s.account)
	}
	if s.moved.Load() {
		return &errReply{code: "SYS/TEMP", text: "maildrop moved to another node, please reconnect", end: true}
	}
	return nil
}

// readError maps a read error to the way the session ends. An idle timeout closes the connection
// without a reply (RFC 1939 section 3).
func (s *session) readError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		if stop := s.stopped(); stop != nil {
			return stop
		}
		return disconnect("timeout")
	}
	if errors.Is(err, io.EOF) {
		return disconnect("closed by client")
	}
	return disconnect("connection lost")
}

// command executes a command line and returns the command's name for metrics.
func (s *session) command(ctx context.Context, line []byte) (string, error) {
	verb, arg, _ := strings.Cut(string(line), " ")
	verb = strings.ToUpper(verb)
	if len(line)+2 > maxLine && verb != "AUTH" {
		return "other", protocolError("line too long (limit " + strconv.Itoa(maxLine) + " bytes)")
	}
	s.commands++
	if s.drop != nil && s.srv.revoked(ctx, s.account) {
		return "other", s.srv.revokedReply(s.account)
	}
	err := s.dispatch(ctx, verb, arg)
	if errors.Is(err, errUnknown) {
		verb, err = "other", protocolError("unknown command")
	}
	return verb, err
}

var errUnknown = errors.New("unknown command")

// dispatch calls the handler for a command, if the session's state allows it.
func (s *session) dispatch(ctx context.Context, verb, arg string) error {
	switch verb {
	case "CAPA":
		return s.capa(arg)
	case "QUIT":
		return s.quit(ctx, arg)
	case "USER", "PASS", "AUTH", "STLS":
		if s.drop != nil {
			return protocolError("already logged in")
		}
		return s.authorization(ctx, verb, arg)
	case "STAT", "LIST", "UIDL", "RETR", "TOP", "DELE", "RSET", "NOOP":
		if s.drop == nil {
			return protocolError("log in first")
		}
		return s.transaction(ctx, verb, strings.TrimRight(arg, " "))
	}
	return errUnknown
}

// capa lists the capabilities for the current state (RFC 2449 section 5).
func (s *session) capa(arg string) error {
	if arg != "" {
		return protocolError("CAPA takes no argument")
	}
	s.ok("capabilities follow")
	// EXPIRE NEVER: the server never deletes mail on its own.
	_, _ = s.w.WriteString("TOP\r\nUIDL\r\nRESP-CODES\r\nAUTH-RESP-CODE\r\nPIPELINING\r\nEXPIRE NEVER\r\nIMPLEMENTATION Covey\r\n")
	if s.drop == nil {
		if s.canSTLS() {
			_, _ = s.w.WriteString("STLS\r\n")
		}
		if s.secure() {
			_, _ = s.w.WriteString("USER\r\n")
			if m := s.srv.cfg.Logon.Mechanisms(s.peer()); len(m) > 0 {
				_, _ = s.w.WriteString("SASL " + strings.Join(m, " ") + "\r\n")
			}
		}
	}
	s.dot()
	return nil
}

// secure reports whether a password may be sent over the connection.
func (s *session) secure() bool { return s.tls || s.srv.cfg.ClearText.Allows(s.raw.RemoteAddr()) }

// peer describes the connection for package logon.
func (s *session) peer() logon.Conn {
	return logon.Conn{Remote: s.raw.Remote(), Protocol: "pop3", Session: s.id, Secure: s.secure(), TLS: s.tls, Delegation: true}
}

// An errReply is a -ERR reply chosen by a handler.
type errReply struct {
	code      string // optional response code, without brackets (RFC 2449 section 8, RFC 3206)
	text      string
	violation bool // a protocol violation, counted toward maxProtocolErrors
	end       bool // close the connection after this reply
}

func (r *errReply) Error() string { return r.text }

// protocolError returns the reply to a command that violates the protocol.
func protocolError(text string) error { return &errReply{text: text, violation: true} }

// A disconnect is an error that ends the session without a further reply. Its text is logged as the
// reason.
type disconnect string

func (e disconnect) Error() string { return string(e) }

// replyFor maps an error to a reply. The text of an internal error is never sent to the client.
func replyFor(err error) *errReply {
	if r, ok := errors.AsType[*errReply](err); ok {
		return r
	}
	if errors.Is(err, directory.ErrSuspended) { // AUTH would make clients ask for another password (RFC 3206)
		return &errReply{code: "SYS/PERM", text: "the account's domain is suspended"}
	}
	switch covey.KindOf(err) {
	case covey.Denied:
		return &errReply{code: "AUTH", text: "authentication failed"}
	case covey.Limit:
		return &errReply{code: "LOGIN-DELAY", text: "too many failed logins, try again later", end: true}
	case covey.InUse:
		return &errReply{code: "IN-USE", text: "maildrop is locked by another session"}
	case covey.NotFound:
		return &errReply{text: "no such message"}
	case covey.Invalid:
		return &errReply{text: "malformed request", violation: true}
	case covey.Corrupt:
		if damage.Is(err) {
			return &errReply{code: "SYS/TEMP", text: "mailbox is damaged, try again later"}
		}
		return &errReply{code: "SYS/PERM", text: "message is corrupt"}
	default:
		return &errReply{code: "SYS/TEMP", text: "temporary failure, try again later"}
	}
}

// ok writes a +OK line, which may start a multi-line reply.
func (s *session) ok(format string, args ...any) {
	// Write errors are sticky in bufio and are reported by the next flush.
	_, _ = s.w.WriteString("+OK ")
	_, _ = fmt.Fprintf(s.w, format, args...)
	_, _ = s.w.WriteString("\r\n")
}

// dot ends a multi-line reply.
func (s *session) dot() { _, _ = s.w.WriteString(".\r\n") }

func (s *session) writeErr(r *errReply) {
	_, _ = s.w.WriteString("-ERR ")
	if r.code != "" {
		_, _ = s.w.WriteString("[" + r.code + "] ")
	}
	_, _ = s.w.WriteString(r.text + "\r\n")
}
