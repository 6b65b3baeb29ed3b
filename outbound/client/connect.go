package client

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// Connect opens a connection and prepares it for Send: greeting, EHLO, and then TLS and
// authentication as the Server specifies. ctx can cancel any of these steps, but does not affect
// the connection afterwards.
//
// The error is an *Error, or covey.Invalid for an invalid Server. In either case no mail was sent.
func (cl *Client) Connect(ctx context.Context, to Server) (*Conn, error) {
	if err := to.validate(); err != nil {
		return nil, err
	}
	c := &Conn{cfg: cl.cfg, server: to, ctx: ctx}
	dialCtx, cancel := context.WithTimeout(ctx, cl.cfg.ConnectTimeout)
	defer cancel()
	raw, err := cl.cfg.Dial(dialCtx, "tcp", to.Addr.String())
	if err != nil {
		return nil, c.fail(c.noReply(AtConnect), covey.Unavailable, err)
	}
	c.raw = raw
	c.setConn(raw)
	stop := c.watch(ctx)
	failure := c.open()
	stop()
	if failure == nil {
		failure = c.err
	}
	if failure != nil {
		c.Close() // sends QUIT if the server merely rejected a command
		return nil, failure
	}
	return c, nil
}

// open performs the steps before the first transaction.
func (c *Conn) open() *Error {
	if c.server.FromStart {
		if err := c.encrypt(); err != nil {
			return err
		}
	}
	if _, err := c.reply(AtGreeting, c.cfg.CommandTimeout, 2); err != nil {
		return err
	}
	if err := c.hello(AtHello); err != nil {
		return err
	}
	if c.server.TLS != Clear && !c.server.FromStart {
		if err := c.startTLS(); err != nil {
			return err
		}
	}
	if c.server.Login != nil {
		return c.login()
	}
	return nil
}

// hello sends EHLO, and falls back to HELO if the server rejects it. LMTP has only LHLO.
func (c *Conn) hello(s Stage) *Error {
	c.extensions = map[string]string{}
	verb := "EHLO "
	if c.server.LMTP {
		verb = "LHLO "
	}
	r, err := c.command(s, verb+c.cfg.Hostname, 2)
	if err != nil {
		if c.err == nil && r.Code >= 500 && !c.server.LMTP {
			_, err = c.command(s, "HELO "+c.cfg.Hostname, 2)
		}
		return err
	}
	c.name, _, _ = strings.Cut(r.Lines[0], " ")
	for _, line := range r.Lines[1:] {
		// Servers that predate RFC 2554 advertise AUTH=LOGIN, often in addition to the standard
		// form.
		keyword, params, _ := strings.Cut(strings.Replace(strings.ToUpper(line), "AUTH=", "AUTH ", 1), " ")
		c.extensions[keyword] += " " + params
	}
	return nil
}

// startTLS upgrades the connection to TLS (RFC 3207). If the server does not allow that, it
// continues in plaintext where the policy permits.
func (c *Conn) startTLS() *Error {
	failure := &Error{Reply: c.noReply(AtTLS), Err: covey.Errorf(covey.Unavailable, "%w", ErrNoTLS)}
	if c.Offers("STARTTLS") {
		r, err := c.command(AtTLS, "STARTTLS", 2)
		switch {
		case err == nil:
			return c.handshake()
		case c.err != nil && r.Code == 0:
			return c.failHandshake(err)
		case c.err != nil:
			return err
		}
		failure.Reply = r
	}
	switch c.server.TLS {
	case Opportunistic:
		return nil
	case DANE, Encrypted:
		failure.Err = covey.Errorf(covey.Unavailable, "DANE: %w", ErrNoTLS)
	}
	return failure
}

// Security describes how the connection is protected: "dane", "verified" (by a certificate
// authority), "unverified" or "none".
func (c *Conn) Security() string {
	switch {
	case !c.encrypted:
		return "none"
	case c.server.TLS == DANE:
		return "dane"
	case c.server.TLS == Verified:
		return "verified"
	}
	return "unverified"
}

// handshake negotiates TLS after the reply to STARTTLS, and repeats EHLO.
func (c *Conn) handshake() *Error {
	if err := c.encrypt(); err != nil {
		return err
	}
	err := c.hello(AtTLS)
	if err != nil && err.Reply.Code == 0 { // in TLS 1.3 the server's alert arrives after our handshake ends
		return c.failHandshake(err.Err)
	}
	return err
}

// encrypt performs the TLS handshake.
func (c *Conn) encrypt() *Error {
	conn := tls.Client(c.raw, c.cfg.tlsConfig(c.server))
	if err := conn.SetDeadline(time.Now().Add(c.cfg.TLSTimeout)); err != nil {
		return c.failHandshake(err)
	}
	if err := conn.HandshakeContext(c.ctx); err != nil {
		return c.failHandshake(err)
	}
	// Discard any plaintext that followed the reply to STARTTLS. An attacker may have injected it
	// to be read as a reply inside TLS.
	c.setConn(conn)
	c.encrypted = true
	return nil
}

// failHandshake closes the connection with ErrHandshake, unless ctx caused the failure.
func (c *Conn) failHandshake(cause error) *Error {
	return c.fail(c.noReply(AtTLS), covey.Unavailable, fmt.Errorf("%w: %w", ErrHandshake, cause))
}

// login authenticates (RFC 4954) with PLAIN if the server offers it, and with LOGIN otherwise.
func (c *Conn) login() *Error {
	l := c.server.Login
	offered := strings.Fields(c.extensions["AUTH"])
	mechanism, responses := "PLAIN", []string{"\x00" + l.User + "\x00" + l.Password}
	switch {
	case slices.Contains(offered, "PLAIN"):
	case slices.Contains(offered, "LOGIN"):
		mechanism, responses = "LOGIN", []string{l.User, l.Password}
	default:
		return &Error{Reply: c.noReply(AtLogin), Err: covey.Errorf(covey.Unavailable, "the server offers neither PLAIN nor LOGIN")}
	}
	_, err := c.command(AtLogin, "AUTH "+mechanism, 3)
	for i, response := range responses {
		if err != nil {
			return err
		}
		class := 3
		if i == len(responses)-1 {
			class = 2
		}
		secret := base64.StdEncoding.EncodeToString([]byte(response))
		if _, err = c.command(AtLogin, secret, class); err != nil {
			err.redact(secret)
		}
	}
	return err
}

// redact removes reply lines that echo a secret. Some servers quote input that they do not
// understand.
func (e *Error) redact(secret string) {
	secret = secret[:min(len(secret), 8)]
	for i, line := range e.Reply.Lines {
		if strings.Contains(line, secret) {
			e.Reply.Lines[i] = "(redacted: contains credentials)"
		}
	}
	if errors.Is(e.Err, errMalformedReply) { // that error quotes the line
		e.Err = covey.Errorf(covey.Unavailable, "%w", errMalformedReply)
	}
}
