package console

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/control"
)

const (
	sessionCookie = "covey_console"
	sessionTTL    = 12 * time.Hour // from the login, whether or not the session is used

	// How long a request waits for this node's copy of the directory to be up to date.
	viewTimeout   = 500 * time.Millisecond
	changeTimeout = 10 * time.Second // long enough for an election
)

var errNoSession = errors.New("not logged in")

// A session is a logged-in administrator. Sessions are stored in the directory, so they do not
// depend on any one node or on the administrator's mailbox.
type session struct {
	token      token
	account    directory.Account
	mustEnroll bool // two-factor authentication is required, but not set up yet
}

// authenticate verifies the session cookie and the account's current role.
func (v *request) authenticate() error {
	t, ok := v.cookieToken()
	if !ok {
		return errNoSession
	}
	if err := v.catchUp(); err != nil {
		return err
	}
	account, err := v.sessionAccount(t)
	if err != nil {
		return err
	}
	caller, mustEnroll, err := v.callerOf(account)
	if errors.Is(err, covey.Denied) {
		return errNoSession
	} else if err != nil {
		return err
	}
	// callerOf has queried the account source, where a new password ends the session.
	if account, err = v.sessionAccount(t); err != nil {
		return err
	}
	v.session, v.caller = &session{token: t, account: account, mustEnroll: mustEnroll}, caller
	v.ctx = control.WithCaller(v.ctx, caller)
	v.ctx = notice.With(v.ctx, func(text string) { v.notes += " Note: " + text + "." })
	return nil
}

func (v *request) sessionAccount(t token) (directory.Account, error) {
	account, err := v.s.cfg.Directory.ConsoleSession(v.ctx, t.key(), v.s.cfg.Now())
	if errors.Is(err, covey.NotFound) {
		err = errNoSession
	}
	return account, err
}

func (v *request) cookieToken() (token, bool) {
	c, err := v.r.Cookie(sessionCookie)
	if err != nil {
		return token{}, false
	}
	return parseToken(c.Value)
}

// catchUp waits until this node knows of all logins, logouts and role changes on other nodes. Without
// a quorum, changes are rejected. Pages are still shown, because that is when they are needed most.
func (v *request) catchUp() error {
	timeout := viewTimeout
	if v.r.Method == http.MethodPost {
		timeout = changeTimeout
	}
	ctx, cancel := context.WithTimeout(v.ctx, timeout)
	defer cancel()
	if err := v.s.cfg.Directory.CatchUp(ctx); err != nil && v.r.Method == http.MethodPost {
		return userError{http.StatusServiceUnavailable, "This node cannot reach a majority of the cluster, so nothing was changed. Try again shortly, or use another node."}
	}
	return nil
}

var errNotAdministrator = userError{http.StatusForbidden, "This account is not an administrator."}

// startSession starts a session for an account whose user has just authenticated, records the login
// in the audit log, and sets the cookie. It ends the browser's previous session.
func (v *request) startSession(a directory.Account) error {
	caller, mustEnroll, err := v.callerOf(a)
	if errors.Is(err, directory.ErrSuspended) {
		return err
	}
	if errors.Is(err, covey.Denied) || a.AppPassword != "" {
		return errNotAdministrator
	} else if err != nil {
		return err
	}
	dir, t, now := v.s.cfg.Directory, newToken(), v.s.cfg.Now()
	err = v.s.cfg.Control.AuditOwn(v.ctx, caller, control.ConsoleLogin, func(ctx context.Context) error {
		if err := dir.StartConsoleSession(ctx, directory.StartConsoleSession{Account: a.ID, Key: t.key(), Time: now, Expires: now.Add(sessionTTL)}); err != nil {
			return err
		}
		return v.s.cfg.Logon.Allowed(v.ctx, a) // the password may have changed after it was verified
	})
	if err != nil {
		return err // nobody learns the token
	}
	if old, ok := v.cookieToken(); ok {
		_ = dir.EndConsoleSession(v.ctx, old.key()) // on error, it expires eventually
	}
	v.session, v.caller = &session{token: t, account: a, mustEnroll: mustEnroll}, caller
	v.setCookie(sessionCookie, t.cookieValue(), int(sessionTTL/time.Second))
	return nil
}

func (v *request) logOut() error {
	if err := v.s.cfg.Directory.EndConsoleSession(v.ctx, v.session.token.key()); err != nil {
		return err
	}
	v.setCookie(sessionCookie, "", -1)
	v.redirect("/login")
	return nil
}
