package smtpd

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/logon"
)

// A session holds the protocol state of a connection: the client's identity and the current
// transaction, which go-smtp never sees. It is also go-smtp's backend session for the commands that
// go-smtp handles.
type session struct {
	c              *conn
	lines          int
	verb           string // the last command
	helo           string // empty before EHLO, and again after STARTTLS
	extended       bool   // the client used EHLO or LHLO
	user           *directory.Account
	device         *device      // set if the user is the account of a device
	onEnd          func()       // called when the session ends; nil unless authenticated
	tx             *transaction // nil outside a transaction
	serial         int          // number of the last transaction
	desynced       bool         // further input may be message data, so no more mail is accepted
	loggedRefusals int          // rejected addresses logged so far
}

var _ smtp.AuthSession = (*session)(nil)

// Reset implements smtp.Session: it ends the transaction.
func (s *session) Reset() { s.endTransaction() }

// errMisrouted is returned to go-smtp if it gets a command that conn should have answered.
var errMisrouted = errors.New("smtpd: a transaction command reached go-smtp")

// Mail implements smtp.Session. It is never called.
func (s *session) Mail(string, *smtp.MailOptions) error { return errMisrouted }

// Rcpt implements smtp.Session. It is never called.
func (s *session) Rcpt(string, *smtp.RcptOptions) error { return errMisrouted }

// Data implements smtp.Session. It is never called.
func (s *session) Data(io.Reader) error { return errMisrouted }

func (s *session) Logout() error { return nil }

// refuse returns the 4xx or 5xx reply for an error, and logs details that the client does not see.
func (s *session) refuse(st stage, err error) *smtp.SMTPError {
	s.logError(err)
	s.c.countDeferral(st, err)
	return replyTo(st, s.c.kind, err)
}

// logError logs the errors that need the operator's attention.
func (s *session) logError(err error) {
	if over := (*delivery.AllowanceError)(nil); errors.As(err, &over) {
		s.logRateLimit(over)
	}
	if full := (*delivery.QuotaError)(nil); errors.As(err, &full) {
		s.c.srv.notices.Exceeded(s.c.srv.log, "covey user set --quota", full.Most, "account", full.Account.String(), "remote", remote(s.c.raw.Remote()))
	}
	if covey.KindOf(err) == covey.Internal && !errors.As(err, new(*smtp.SMTPError)) && s.c.ctx.Err() == nil {
		s.c.srv.log.Error("internal error", "session", s.c.id, "verb", s.verb, "err", err)
	}
}

// mayAuth reports whether the connection is secure enough for credentials.
func (s *session) mayAuth() bool {
	return s.c.kind.isSubmission() && (s.c.secure || s.c.srv.cfg.ClearText.Allows(s.c.raw.RemoteAddr()))
}

func (s *session) logonConn() logon.Conn {
	return logon.Conn{Remote: s.c.raw.Remote(), Protocol: "submission", Session: s.c.id, Secure: s.mayAuth(), TLS: s.c.secure, Delegation: true}
}

// sender returns the account that submits the session's mail, or nil if no one has logged in. A
// delegate who may not send as the shared mailbox sends as if they had logged in to their own
// account, and so does not get the mailbox's list memberships or change its spam filter.
func (s *session) sender() *directory.Account {
	if s.user != nil && s.user.Delegate != nil && !s.user.Delegate.SendAs {
		return &s.user.Delegate.Account
	}
	return s.user
}

func (s *session) AuthMechanisms() []string {
	if !s.mayAuth() {
		return nil
	}
	return s.c.srv.svc.Logon.Mechanisms(s.logonConn())
}

// offers reports whether a client may request a mechanism. SCRAM can be available without being
// advertised, so Logon.SASL decides about it.
func (s *session) offers(mech string) bool {
	return mech == "SCRAM-SHA-256" || slices.Contains(s.AuthMechanisms(), mech)
}

func (s *session) Auth(mech string) (sasl.Server, error) {
	exchange := &authExchange{s: s}
	done := func(a directory.Account) { exchange.refusal = s.logIn(a) }
	srv, err := s.c.srv.svc.Logon.SASL(s.c.ctx, s.logonConn(), mech, done)
	if errors.Is(err, covey.NotFound) {
		return nil, replyNoMechanism
	}
	if err != nil {
		return nil, s.refuse(atAuth, err)
	}
	exchange.srv = srv
	return exchange, nil
}

// logIn starts an authenticated user's session, or returns the reply if the account has too many.
func (s *session) logIn(a directory.Account) error {
	srv := s.c.srv
	limit := srv.cfg.PerUser
	release := func() {}
	if !serve.IsTrusted(nil, s.c.raw.Remote()) { // this limit replaces the one per address, which exempts the local host
		release = srv.perUser.Acquire(serve.SessionKey{Mailbox: a.ID, Person: a.Actor().ID}, limit)
	}
	if release == nil {
		srv.notices.Exceeded(srv.log, "[limits] sessions_per_user", int64(limit), "account_id", a.ID, logon.DelegateAttr(a))
		return newReply(421, 4, 7, 0, fmt.Sprintf("Too many sessions, at most %d; try again later", limit))
	}
	end := srv.svc.Register.Begin(s.logonConn(), a)
	s.user = &a
	s.onEnd = func() {
		release()
		end()
	}
	s.c.raw.Trust()
	return nil
}

// An authExchange turns the errors of a SASL exchange into replies.
type authExchange struct {
	s       *session
	srv     sasl.Server
	refusal error // from logIn
}

func (a *authExchange) Next(response []byte) (challenge []byte, done bool, err error) {
	challenge, done, err = a.srv.Next(response)
	switch {
	case a.refusal != nil:
		return nil, false, a.refusal
	case err == nil:
		return challenge, done, nil
	case errors.Is(err, sasl.ErrUnexpectedClientResponse):
		return nil, false, replyBadBase64
	}
	return nil, false, a.s.refuse(atAuth, err)
}
