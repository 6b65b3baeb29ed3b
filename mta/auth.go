package mta

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/emersion/go-sasl"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

const (
	maxLine = 16 << 10 // bytes; the same limit as Dovecot's
	// maxExchanges limits the logins in progress on one connection. An MTA runs only one at a time,
	// but abandoned logins accumulate, because it does not cancel them when its client disconnects.
	maxExchanges = 16
	// stepTimeout limits one step of a login. Postfix times out after 10 s.
	stepTimeout = 8 * time.Second
)

// Logon authenticates users. *logon.Service implements it.
type Logon interface {
	// Mechanisms returns the names of the SASL mechanisms for a connection.
	Mechanisms(logon.Conn) []string
	// SASL returns a server for one exchange; its errors are those of logon.Service.
	SASL(ctx context.Context, c logon.Conn, mech string, done func(directory.Account)) (sasl.Server, error)
}

// ServeAuth serves Dovecot's authentication protocol on l and takes ownership of it. It returns nil
// after Shutdown.
func (s *Server) ServeAuth(l net.Listener) error {
	if s.cfg.Logon == nil {
		return errors.Join(covey.Errorf(covey.Invalid, "serve auth: Config.Logon is required"), l.Close())
	}
	return s.serve("auth", l, func(c *serve.Conn) {
		a := authConn{srv: s, out: c, peer: c.RemoteAddr(), id: randomHex(8)}
		defer a.end()
		if err := a.run(c); !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrDeadlineExceeded) {
			s.log.Warn("authentication connection failed", "session", a.id, "remote", c.Remote(), "err", err)
		}
	})
}

func randomHex(size int) string {
	b := make([]byte, size)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// An authConn is a connection on which an MTA authenticates its users. Requests are handled in
// order.
type authConn struct {
	srv  *Server
	out  io.Writer
	peer net.Addr
	id   string
	open []*exchange // oldest first
}

// An exchange is one login in progress.
type exchange struct {
	id        string
	service   string
	mech      string
	sasl      sasl.Server
	responded bool   // the client has sent its first response
	givenName string // the user name from the client, if it is safe to log
	user      string // the account's address, after a successful login
	domain    string // of user
	cancel    context.CancelFunc
}

// errTempFail closes the connection instead of sending a reply. See the package comment.
var errTempFail = covey.Errorf(covey.Unavailable, "login cannot be verified at the moment")

// run sends the greeting and handles requests until the connection ends. It returns the cause,
// which is io.EOF if the MTA closed the connection.
func (a *authConn) run(in io.Reader) error {
	if _, err := io.WriteString(a.out, a.greeting()); err != nil {
		return err
	}
	r := bufio.NewReaderSize(in, maxLine)
	for {
		line, err := r.ReadSlice('\n')
		if err == bufio.ErrBufferFull {
			return covey.Errorf(covey.Invalid, "line longer than %d bytes", maxLine)
		}
		if err != nil {
			return err
		}
		q, err := parseRequest(strings.TrimSuffix(string(line), "\n"))
		if err != nil {
			return err
		}
		if err := a.handle(q); err != nil {
			return err
		}
	}
}

// greeting returns the server's handshake. The mechanisms must precede SPID, because MTAs use that
// order to distinguish a client socket from a master socket.
func (a *authConn) greeting() string {
	var b strings.Builder
	b.WriteString("VERSION\t1\t2\n")
	for _, mech := range a.srv.cfg.Logon.Mechanisms(logon.Conn{Protocol: "submission", Secure: true}) {
		property := "plaintext"
		if strings.HasPrefix(mech, "SCRAM-") {
			property = "mutual-auth"
		}
		fmt.Fprintf(&b, "MECH\t%s\t%s\n", mech, property)
	}
	fmt.Fprintf(&b, "SPID\t%d\nCUID\t%d\nCOOKIE\t%s\nDONE\n", os.Getpid(), a.srv.served.Add(1), randomHex(16))
	return b.String()
}

// handle executes one request. An error closes the connection.
func (a *authConn) handle(q request) error {
	if q.badBase64 {
		a.drop(q.id)
		return a.fail(&exchange{id: q.id}, covey.Errorf(covey.Invalid, "response is not base64"))
	}
	switch q.verb {
	case "AUTH":
		a.drop(q.id)
		return a.begin(q)
	case "CONT":
		for _, x := range a.open {
			if x.id == q.id {
				return a.step(x, q.response)
			}
		}
		return a.fail(&exchange{id: q.id}, covey.Errorf(covey.Invalid, "no such exchange"))
	case "CANCEL":
		a.drop(q.id)
	}
	return nil
}

func (a *authConn) begin(q request) error {
	x := &exchange{id: q.id, service: q.service, mech: q.mech}
	from := a.peer
	if q.remote.IsValid() {
		from = &net.TCPAddr{IP: q.remote.AsSlice()}
	}
	conn := logon.Conn{
		Remote: q.remote, Protocol: "submission", Session: a.id + "-" + q.id,
		TLS: q.secured, Secure: q.secured || a.srv.cfg.ClearText.Allows(from),
	}
	if !conn.Secure {
		return a.reply("FAIL", x.id, "reason=Encryption required")
	}
	ctx, cancel := context.WithCancel(a.srv.ctx)
	x.cancel = cancel
	var err error
	x.sasl, err = a.srv.cfg.Logon.SASL(ctx, conn, q.mech, func(acct directory.Account) {
		x.user, x.domain = acct.Address.String(), acct.Address.Domain
		a.srv.cfg.Register.Begin(conn, acct)() // the session ends immediately, because the MTA does not report logouts
	})
	if err != nil {
		cancel()
		return a.fail(x, err)
	}
	if len(a.open) >= maxExchanges {
		a.drop(a.open[0].id)
	}
	a.open = append(a.open, x)
	return a.step(x, q.response)
}

// step passes a client response to the SASL server and sends the result. The response is nil if the
// client has not sent one yet.
func (a *authConn) step(x *exchange, response []byte) error {
	if response != nil && !x.responded { // later responses contain the password
		x.responded, x.givenName = true, userFromResponse(x.mech, response)
	}
	timer := time.AfterFunc(stepTimeout, x.cancel)
	challenge, done, err := x.sasl.Next(response)
	timer.Stop()
	if err == nil && done { // the MTA may not ask again before it sends
		err = directory.Hosting{Directory: a.srv.cfg.Directory}.CheckSending(x.domain)
	}
	switch {
	case err != nil:
		a.drop(x.id)
		return a.fail(x, err)
	case done:
		a.drop(x.id)
		return a.reply("OK", x.id, "user="+x.user)
	}
	return a.reply("CONT", x.id, base64.StdEncoding.EncodeToString(challenge))
}

// userFromResponse extracts the user name from a mechanism's first response. It returns "" if there
// is no name or the name is not safe to include in a protocol line.
func userFromResponse(mech string, response []byte) string {
	switch strings.ToUpper(mech) {
	case "PLAIN":
		parts := bytes.Split(response, []byte{0})
		if len(parts) != 3 {
			return ""
		}
		response = parts[1]
	case "LOGIN":
	default:
		return ""
	}
	const maxLen = covey.MaxLocalPart + 1 + covey.MaxDomain
	if len(response) > maxLen || !utf8.Valid(response) || bytes.ContainsFunc(response, unicode.IsControl) {
		return ""
	}
	return string(response)
}

// fail reports a failed login. The reply depends on the error's kind and never includes its text.
// It includes the user name for the MTA's log.
func (a *authConn) fail(x *exchange, err error) error {
	failed := []string{"FAIL", x.id}
	if x.givenName != "" {
		failed = append(failed, "user="+x.givenName)
	}
	reason := ""
	switch covey.KindOf(err) {
	case covey.Denied:
		reason = "Incorrect user name or password"
		if errors.Is(err, directory.ErrSuspended) || errors.Is(err, directory.ErrNotActivated) {
			reason = covey.BoundOf(err, reason)
		}
	case covey.Limit:
		reason = "Too many failed logins"
	case covey.NotFound:
		reason = "Mechanism not offered"
	case covey.Invalid:
		reason = "Malformed response"
	default:
		if errors.Is(err, sasl.ErrUnexpectedClientResponse) {
			reason = "Malformed response"
			break
		}
		if x.service == "smtp" {
			return errTempFail
		}
		return a.reply(append(failed, "temp", "code=temp_fail", "reason=Temporary authentication failure")...)
	}
	return a.reply(append(failed, "reason="+reason)...)
}

func (a *authConn) reply(fields ...string) error {
	_, err := io.WriteString(a.out, strings.Join(fields, "\t")+"\n")
	return err
}

// drop cancels and removes an exchange if it exists.
func (a *authConn) drop(id string) {
	for i, x := range a.open {
		if x.id == id {
			x.cancel()
			a.open = append(a.open[:i], a.open[i+1:]...)
			return
		}
	}
}

func (a *authConn) end() {
	for _, x := range a.open {
		x.cancel()
	}
}
