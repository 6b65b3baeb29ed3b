package imapd

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

// A login is the result of successful authentication. It holds everything that a session needs, on
// whichever node it runs.
type login struct {
	Account   directory.Account
	Remote    string // client address, for logs
	Session   string // session ID, for logs
	TLS       bool
	Mechanism string // SASL mechanism, or LOGIN
	Leftover  []byte // data that the client pipelined after logging in

	upstream net.Conn // connection to the node that runs the session; nil for this node
	ended    func()   // called when the session ends; nil if the client logged in on another node
}

// Limits before login.
const (
	preauthBuffer    = 4 << 10
	maxSASL          = 8 << 10 // bytes in one SASL response
	maxPreauthErrors = 10      // total rejected commands
)

// preauthLimits returns the command limits before login. An unauthenticated client costs only its
// buffers, about 16 KiB.
func preauthLimits() limits {
	return limits{line: 8 << 10, literal: 1 << 10, literals: 2, total: 2 << 10, depth: 2}
}

// A preauth serves a client that has not logged in. Such a client can reach no other code.
type preauth struct {
	s          *Server
	raw        net.Conn // as accepted
	conn       net.Conn // raw, or its TLS wrapper after STARTTLS
	ctx        context.Context
	cancel     context.CancelFunc
	in         scanner
	id         string
	tls        bool
	errorCount int
	login      *login // set once the client has logged in
	closing    bool   // close the connection after this command

	account atomic.Uint64 // the authenticated account's ID, for Server.Probe
}

func newPreauth(s *Server, conn net.Conn) *preauth {
	f := &preauth{s: s, raw: conn, conn: conn, id: fmt.Sprintf("%011x", rand.Uint64()>>20)}
	f.ctx, f.cancel = context.WithTimeout(context.Background(), s.cfg.LoginTime)
	_, f.tls = conn.(*tls.Conn)
	f.resetScanner()
	return f
}

// resetScanner starts reading commands from conn and discards any buffered input.
func (f *preauth) resetScanner() {
	f.in = scanner{
		br:               bufio.NewReaderSize(f.conn, preauthBuffer),
		max:              preauthLimits(),
		sendContinuation: func() error { return f.write("+ go ahead\r\n") },
	}
}

// run serves commands until the client logs in. It returns nil if the connection should be closed
// instead.
func (f *preauth) run() *login {
	greeting := "* OK [CAPABILITY " + f.capabilities() + "] "
	if f.s.cfg.Hostname != "" {
		greeting += f.s.cfg.Hostname + " "
	}
	err := f.write(greeting + "Covey ready\r\n")
	for err == nil && f.login == nil && !f.closing {
		err = f.command()
	}
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		text := "Autologout; login timed out"
		if f.s.isStopping() {
			text = "[UNAVAILABLE] Server shutting down"
		}
		_ = f.write("* BYE " + text + "\r\n")
	}
	return f.login
}

func (f *preauth) write(lines string) error {
	if err := f.conn.SetWriteDeadline(time.Now().Add(f.s.cfg.ReadTime)); err != nil {
		return err
	}
	_, err := io.WriteString(f.conn, lines)
	return err
}

func (f *preauth) reply(tag string, e *imap.Error) error {
	return f.write(string(appendStatus(nil, tag, e)))
}

// command reads and executes one command. It returns an error only if the connection fails.
func (f *preauth) command() error {
	fr, err := f.in.next()
	if err != nil {
		return err
	}
	cmd := parseCommand(bytes.TrimRight(fr.text, " "))
	if fr.err != nil {
		cmd.err = fr.err
	}
	rejection := cmd.err
	if rejection == nil {
		rejection, err = f.dispatch(cmd)
	}
	if err != nil || rejection == nil {
		return err
	}
	f.errorCount++
	if err := f.reply(cmd.tag, rejection); err != nil {
		return err
	}
	if fr.fatal || f.errorCount >= maxPreauthErrors {
		f.closing = true
		return f.reply("", bye(rejection.Code, fmt.Sprintf("Too many errors (limit %d)", maxPreauthErrors)))
	}
	return nil
}

// dispatch executes a command and sends its response, or returns the response that rejects it.
func (f *preauth) dispatch(cmd *command) (*imap.Error, error) {
	switch cmd.name {
	case "CAPABILITY":
		return f.simple(cmd, "* CAPABILITY "+f.capabilities()+"\r\n")
	case "NOOP":
		return f.simple(cmd, "")
	case "ID":
		cmd.id()
		return f.simple(cmd, serverID+"\r\n")
	case "LOGOUT":
		f.closing = true
		return f.simple(cmd, "* BYE Logging out\r\n")
	case "STARTTLS":
		return f.startTLS(cmd)
	case "LOGIN":
		return f.loginCommand(cmd)
	case "AUTHENTICATE":
		return f.authenticate(cmd)
	}
	return bad("Unknown command or login required"), nil
}

// simple sends the given lines and a tagged OK for a command whose arguments have been parsed.
func (f *preauth) simple(cmd *command, lines string) (*imap.Error, error) {
	if cmd.end() != nil {
		f.closing = false
		return cmd.err, nil
	}
	return nil, f.write(lines + string(appendStatus(nil, cmd.tag, okay(cmd.name+" completed"))))
}

// capabilities returns the capabilities advertised before login.
func (f *preauth) capabilities() string {
	caps := "IMAP4rev1 LITERAL+ SASL-IR ID ENABLE"
	if f.s.cfg.Latest() {
		caps += " IMAP4rev2"
	}
	if f.s.cfg.TLS != nil && !f.tls {
		caps += " STARTTLS"
	}
	peer := f.peer()
	if !peer.Secure {
		return caps + " LOGINDISABLED"
	}
	for _, m := range f.s.cfg.Logons.Mechanisms(peer) {
		caps += " AUTH=" + m
	}
	return caps
}

// peer describes the connection for package logon.
func (f *preauth) peer() logon.Conn {
	c := logon.Conn{
		Protocol: "imap", Session: f.id,
		Secure: f.tls || f.s.cfg.ClearText.Allows(f.conn.RemoteAddr()), TLS: f.tls, Delegation: true,
	}
	if a, ok := f.conn.RemoteAddr().(*net.TCPAddr); ok {
		c.Remote = a.AddrPort().Addr().Unmap()
	}
	return c
}

// startTLS handles STARTTLS (RFC 3501 section 6.2.1).
func (f *preauth) startTLS(cmd *command) (*imap.Error, error) {
	switch {
	case cmd.end() != nil:
		return cmd.err, nil
	case f.tls:
		return bad("TLS is already active"), nil
	case f.s.cfg.TLS == nil:
		return bad("TLS is not available"), nil
	case f.in.br.Buffered() > 0:
		// This plaintext may have been injected by an attacker, and must not be processed as if it
		// came after the handshake (RFC 3501 section 6.2.1; CVE-2011-0411).
		f.closing = true
		return nil, f.reply("", bye("", "Data after STARTTLS"))
	}
	if err := f.reply(cmd.tag, okay("Begin TLS")); err != nil {
		return nil, err
	}
	if sc := serve.From(f.conn); sc != nil {
		sc.BeginTLS()
	}
	conn := tls.Server(f.conn, f.s.cfg.TLS)
	f.conn, f.tls = conn, true
	if !f.handshake(conn) {
		f.closing = true // without sending any more plaintext
		return nil, nil
	}
	f.resetScanner()
	return nil, nil
}

// handshake reports whether the TLS handshake succeeds, and logs the cause if it does not.
func (f *preauth) handshake(conn *tls.Conn) bool {
	err := conn.HandshakeContext(f.ctx)
	closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
	isHealthCheck := conn == f.raw && closed // load balancers connect and send nothing
	if err != nil && !isHealthCheck {
		f.s.cfg.Logger.Info("imap handshake failed", "session", f.id, "remote", serve.RemoteIP(conn), "reason", serve.HandshakeFailure(err))
	}
	return err == nil
}

// loginCommand handles LOGIN (RFC 3501 section 6.2.3).
func (f *preauth) loginCommand(cmd *command) (*imap.Error, error) {
	cmd.sp()
	user := cmd.astring()
	cmd.sp()
	password := cmd.astring()
	if cmd.end() != nil {
		return cmd.err, nil
	}
	peer := f.peer()
	if !peer.Secure {
		return privacyRequired(), nil
	}
	acct, err := f.s.cfg.Logons.Password(f.ctx, peer, user, password)
	return f.finish(cmd, "LOGIN", acct, err)
}

func privacyRequired() *imap.Error {
	return no(imap.ResponseCodePrivacyRequired, "TLS is required to log in")
}

// finish completes a login attempt and sends the response.
func (f *preauth) finish(cmd *command, mech string, acct directory.Account, err error) (*imap.Error, error) {
	if err != nil {
		return f.failed(cmd.tag, err)
	}
	leftover, _ := f.in.br.Peek(f.in.br.Buffered())
	l := &login{
		Account: acct, Remote: f.conn.RemoteAddr().String(), Session: f.id,
		TLS: f.tls, Mechanism: mech, Leftover: bytes.Clone(leftover),
	}
	f.account.Store(uint64(acct.ID))
	if err := f.s.admit(f.ctx, l); err != nil {
		return f.failed(cmd.tag, err)
	}
	f.login = l
	f.s.cfg.Metrics.Logins.WithLabelValues("ok").Inc()
	e := okay("Logged in")
	if l.upstream == nil || f.s.cfg.Alike() { // otherwise the session's node may have other capabilities
		if caps, err := f.s.capabilities(f.ctx, acct); err == nil {
			e.Code = imap.ResponseCode("CAPABILITY " + caps)
		}
	}
	if err := f.reply(cmd.tag, e); err != nil {
		f.s.undoAdmit(l)
		f.login = nil
		return nil, err
	}
	return nil, nil
}

// failed returns the response to a failed login. Wrong passwords, unknown users and disabled
// accounts all get the same response.
func (f *preauth) failed(tag string, err error) (*imap.Error, error) {
	kind := covey.KindOf(err)
	f.s.cfg.Metrics.Logins.WithLabelValues(kind.String()).Inc()
	if errors.Is(err, directory.ErrSuspended) { // AUTHENTICATIONFAILED would make clients ask for another password
		return no(imap.ResponseCodeContactAdmin, "The account's domain is suspended"), nil
	}
	switch kind {
	case covey.Denied, covey.NotFound:
		return no(imap.ResponseCodeAuthenticationFailed, "Authentication failed"), nil
	case covey.Invalid:
		return bad("Malformed response"), nil
	case covey.InUse: // too many sessions
		return overLimit("Too many sessions", int64(f.s.cfg.PerUser)), nil
	case covey.Limit:
		f.closing = true
		if err := f.reply(tag, no(imap.ResponseCodeLimit, "Too many failures")); err != nil {
			return nil, err
		}
		return nil, f.reply("", bye("", "Try again later"))
	}
	f.s.cfg.Logger.Warn("login failed with a temporary error", "session", f.id, "err", err)
	return reply(err), nil
}

// mechanism returns the server's own spelling of an offered mechanism, so that raw client input is
// never passed on or logged.
func (f *preauth) mechanism(name string, peer logon.Conn) (string, bool) {
	for _, m := range f.s.cfg.Logons.Mechanisms(peer) {
		if strings.EqualFold(m, name) {
			return m, true
		}
	}
	return "", false
}
