package managesieved

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/emersion/go-sasl"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

func (s *session) canStartTLS() bool { return s.srv.cfg.TLS != nil && !s.tls }

// peer describes the connection for package logon. The client must be connected to this node.
func (s *session) peer() logon.Conn {
	secure := s.tls || s.srv.cfg.ClearText.Allows(s.client.RemoteAddr())
	return logon.Conn{Remote: s.remote, Protocol: Service, Session: s.id, Secure: secure, TLS: s.tls}
}

// startTLS starts TLS and then repeats the capabilities (RFC 5804 section 2.2).
func (s *session) startTLS(ctx context.Context, _ []word) (*response, error) {
	switch {
	case !s.canStartTLS():
		return nil, protocolError("STARTTLS is not available")
	case s.r.Buffered() > 0:
		// An attacker may have injected this plaintext, so it must not be treated as coming over TLS.
		return nil, bye("", "Commands cannot be pipelined after STARTTLS")
	}
	if err := s.send(ok("Begin TLS negotiation")); err != nil {
		return nil, err
	}
	s.client.BeginTLS()
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	c := tls.Server(s.conn, s.srv.cfg.TLS)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, disconnect(serve.HandshakeFailure(err))
	}
	s.conn, s.tls = c, true
	s.r.Reset(c)
	s.w.Reset(timedWriter{c})
	s.writeCapabilities()
	return ok("TLS negotiation successful"), nil
}

// authenticate handles AUTHENTICATE (RFC 5804 section 2.1).
func (s *session) authenticate(ctx context.Context, args []word) (*response, error) {
	if !s.peer().Secure {
		return nil, &response{status: "NO", code: codeEncryptNeeded, text: "TLS is required to log in", violation: true}
	}
	var initial []byte
	if len(args) > 1 {
		var err error
		if initial, err = decodeResponse(args[1].value); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	var acct directory.Account
	server, err := s.srv.cfg.Logon.SASL(ctx, s.peer(), strings.ToUpper(string(args[0].value)), func(a directory.Account) { acct = a })
	if errors.Is(err, covey.NotFound) {
		return nil, protocolError("Unsupported authentication mechanism")
	} else if err != nil {
		return nil, err
	}
	final, err := s.exchange(ctx, server, initial)
	if err != nil {
		return nil, err
	}
	r := ok("Logged in")
	if len(final) > 0 {
		r.code = "SASL " + encodeString(base64.StdEncoding.EncodeToString(final))
	}
	return r, s.logIn(ctx, acct, r)
}

// exchange runs a SASL exchange, starting with the client's initial response, which is nil if there
// is none. It returns the data that accompanies success, if any.
func (s *session) exchange(ctx context.Context, server sasl.Server, answer []byte) ([]byte, error) {
	for {
		challenge, done, err := server.Next(answer)
		if err != nil {
			return nil, s.loginFailure(err)
		} else if done {
			return challenge, nil
		}
		if err := s.sendLine(encodeString(base64.StdEncoding.EncodeToString(challenge)) + "\r\n"); err != nil {
			return nil, err
		}
		words, err := s.readWords(ctx)
		switch {
		case err != nil:
			return nil, err
		case len(words) != 1 || !words[0].isString:
			return nil, protocolError("Expected a quoted string or a literal")
		case string(words[0].value) == "*":
			return nil, protocolError("Authentication canceled")
		}
		if answer, err = decodeResponse(words[0].value); err != nil {
			return nil, err
		}
	}
}

// decodeResponse decodes a client's SASL response. The result is never nil on success.
func decodeResponse(text []byte) ([]byte, error) {
	p, err := base64.StdEncoding.DecodeString(string(text))
	if err != nil {
		return nil, protocolError("Invalid base64")
	}
	return p, nil
}

// loginFailure counts a failed login and returns its response.
func (s *session) loginFailure(err error) error {
	if errors.Is(err, directory.ErrSuspended) {
		return no("", "The account's domain is suspended")
	}
	switch covey.KindOf(err) {
	case covey.Denied, covey.Invalid:
		s.failures++
		return no("", "Authentication failed")
	case covey.Limit:
		return bye(codeTryLater, "Too many failed logins, try again later")
	}
	return covey.Errorf(covey.Unavailable, "log in: %v", err)
}

// logIn continues the session of an authenticated user, on this node or on the shard's leader. In the
// second case it sends the success response itself, and returns only when the session is over.
func (s *session) logIn(ctx context.Context, acct directory.Account, success *response) error {
	if err := s.srv.cfg.User(acct).RequireLevel(feature.Sieve.Level()); err != nil {
		return err // the leader may not know this protocol
	}
	upstream, err := s.dialLeader(ctx, acct)
	if err == nil && upstream == nil {
		err = s.open(acct)
	}
	if errors.Is(err, covey.InUse) {
		return no(codeTryLater, fmt.Sprintf("Too many sessions, at most %d", s.srv.cfg.PerUser))
	} else if err != nil {
		return covey.Errorf(covey.Unavailable, "log in: %v", err)
	}
	s.ended = s.srv.cfg.Logon.Begin(s.peer(), acct)
	s.client.Trust()
	s.client.Renew(serve.Limits{Idle: idleTimeout + time.Minute}) // the session's own timeout comes first
	if upstream != nil {
		return s.runRelay(upstream, acct, success)
	}
	return nil
}

// open enters the authenticated state on this node.
func (s *session) open(acct directory.Account) error {
	if err := s.srv.acquire(acct.ID); err != nil {
		return err
	}
	s.user = s.srv.cfg.User(acct)
	s.mu.Lock()
	s.account = acct
	s.mu.Unlock()
	s.recheck() // Server.Recheck may have run before the account was set
	return nil
}
