package model

import (
	"encoding/base64"
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// maxFailedLogins keeps a run below the limit on failed logins from one IP address. Each of them also
// takes a second or more.
const maxFailedLogins = 3

// A session is a connection that stays open across steps.
type session struct {
	*mailclient.Conn
	service string
}

// works reports whether the session can still be used.
func (s session) works(from string) bool {
	var err error
	if s.service == "imap" {
		_, err = s.IMAP("STATUS INBOX (MESSAGES)")
	} else {
		_, err = s.Ask("RSET", "MAIL FROM:<"+from+">")
	}
	return err == nil
}

// login opens an IMAP or submission session. The error is a *mailclient.ReplyError if the login was
// rejected.
func (w *world) login(service, user, password string) (*mailclient.Conn, error) {
	c, err := w.front().Dial(service)
	w.must(err)
	if service == "imap" {
		_, err = c.IMAP(fmt.Sprintf("LOGIN %q %s", user, password))
	} else {
		_, err = c.Ask("EHLO client.test", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+user+"\x00"+password)))
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("log in as %s: %w", user, err)
	}
	return c, nil
}

// mustLogin is like login for a person who can log in.
func (w *world) mustLogin(service string, p *person) *mailclient.Conn {
	c, err := w.login(service, p.address, p.name)
	w.must(err)
	return c
}

// checkNoLogin fails a check if a login succeeds. It reports false if the run cannot afford another
// failed login.
func (w *world) checkNoLogin(failed check, service, user string, p *person) bool {
	if w.failedLogins++; w.failedLogins > maxFailedLogins {
		return false
	}
	if c, err := w.login(service, user, p.name); err == nil {
		c.Close()
		w.failf(failed, "%s logged in to %s as %s", p.name, service, user)
	}
	return true
}

// openSession is "login PERSON imap|submission". The session stays open.
func (w *world) openSession(args []string) bool {
	p, service := w.person(args[0]), args[1]
	if p != nil && !p.readable() {
		return w.checkNoLogin(revoked, service, p.address, p)
	}
	if w.user(args[0]) == nil {
		return false
	}
	w.keepSession(session{w.mustLogin(service, p), service}, p)
	return true
}

// keepSession notes a session that must end if any of the people is disabled or removed.
func (w *world) keepSession(s session, people ...*person) {
	w.t.Cleanup(s.Close)
	for _, p := range people {
		p.sessions = append(p.sessions, s)
	}
}

func (w *world) checkSessionsEnd(p *person) {
	for _, s := range p.sessions {
		if poll(func() bool { return !s.works(p.address) }) != nil {
			w.failf(revoked, "an %s session of %s is still usable", s.service, p.name)
		}
	}
	p.sessions = nil
}

// share is "share OWNER DELEGATE".
func (w *world) share(args []string) bool {
	owner, delegate := w.activePerson(args[0]), w.activePerson(args[1])
	if owner == nil || delegate == nil || owner == delegate {
		return false
	}
	call(w, ops.UserShare, admin.Share{Address: owner.address, Delegate: delegate.address, SendAs: true})
	if !w.shares[[2]*person{owner, delegate}] {
		delegate.invitation.valid = false
	}
	w.shares[[2]*person{owner, delegate}] = true
	return true
}

// unshare is "unshare OWNER DELEGATE".
func (w *world) unshare(args []string) bool {
	pair := [2]*person{w.person(args[0]), w.person(args[1])}
	if !w.shares[pair] {
		return false
	}
	call(w, ops.UserUnshare, admin.UnshareRequest{Address: pair[0].address, Delegate: pair[1].address})
	delete(w.shares, pair)
	return true
}

// openShared is "open-shared OWNER DELEGATE". It must succeed only if the mailbox is shared.
func (w *world) openShared(args []string) bool {
	owner, delegate := w.activePerson(args[0]), w.activePerson(args[1])
	if owner == nil || delegate == nil || owner == delegate || w.degraded() || owner.address[0] == '"' || delegate.address[0] == '"' {
		return false
	}
	user := owner.address + "*" + delegate.address
	switch {
	case !w.shares[[2]*person{owner, delegate}]:
		return w.checkNoLogin(rightPerson, "imap", user, delegate)
	case owner.disabled || delegate.disabled:
		return w.checkNoLogin(revoked, "imap", user, delegate)
	}
	c, err := w.login("imap", user, delegate.name)
	w.must(err)
	w.keepSession(session{c, "imap"}, owner, delegate)
	return true
}

// setRole is "role PERSON ROLE|none".
func (w *world) setRole(args []string) bool {
	p, role := w.activePerson(args[0]), admin.Role(args[1])
	switch {
	case p == nil, role == "none" && p.role == "":
		return false
	case role == "none":
		call(w, ops.RoleRemove, admin.Name{Name: p.address})
		p.role = ""
		return true
	}
	req := admin.RoleRequest{Address: p.address, Role: role}
	if role == admin.DomainAdmin {
		req.Domains = []string{domainOf(p.address)}
	}
	call(w, ops.RoleSet, req)
	p.role, p.invitation.valid = role, false
	return true
}
