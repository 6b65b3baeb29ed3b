package logon

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/logon/history"
)

// Reasons for rejecting a delegated login.
const (
	noDelegation = "not allowed to log in as another user"
	notShared    = "the mailbox is not shared with this account"
)

// parseLogin is like parseName, but also accepts MAILBOX*USER if the connection allows delegation.
func (s *Service) parseLogin(ctx context.Context, c Conn, user string) loginName {
	whole := s.parseName(user)
	mailbox, person, ok := cutMailbox(user)
	if !ok || !c.Delegation || s.isAccount(ctx, whole.addr) {
		return whole
	}
	owner := s.parseName(mailbox)
	if !whole.addr.IsZero() && s.dir.OutsideInUse() && !s.isAccount(ctx, owner.addr) {
		return whole // possibly an account that has not been read from the external source yet
	}
	n := s.parseName(person)
	n.quoted = whole.quoted
	if owner.key != n.key {
		n.mailbox = &owner
	}
	return n
}

// cutMailbox splits MAILBOX*USER. Local parts can contain an asterisk but domains cannot, so the
// separator is the first one after an @, if there is one.
func cutMailbox(name string) (mailbox, user string, ok bool) {
	at := strings.IndexByte(name, '@') + 1
	if domain, user, ok := strings.Cut(name[at:], "*"); ok {
		return name[:at] + domain, user, true
	}
	return strings.Cut(name, "*")
}

func (s *Service) isAccount(ctx context.Context, addr covey.Address) bool {
	if addr.IsZero() {
		return false
	}
	_, err := s.dir.Lookup(ctx, addr)
	return !errors.Is(err, covey.NotFound)
}

// authorize adds a SASL authorization identity to a name. It returns false if the connection does not
// allow delegation, or if the name already selects a different mailbox.
func (s *Service) authorize(ctx context.Context, c Conn, n loginName, authzid string) (loginName, bool) {
	if authzid == "" {
		return n, true
	}
	z := s.parseLogin(ctx, c, authzid)
	switch {
	case z.key == n.key && z.target() == n.target(): // some clients repeat the user name
		return n, true
	case z.mailbox != nil || !c.Delegation:
		return n, false
	case n.mailbox != nil:
		return n, z.key == n.mailbox.key
	}
	n.mailbox = &z
	return n, true
}

// target returns the key of the account whose mail the login is for.
func (n loginName) target() string {
	if n.mailbox != nil {
		return n.mailbox.key
	}
	return n.key
}

// openMailbox returns the shared mailbox that an authenticated person asked for, or the reason for a
// rejection. The owner's password and second factor play no part, but a protocol that is switched off
// for the owner is off for delegates too.
func (s *Service) openMailbox(ctx context.Context, c Conn, person directory.Account, mailbox loginName) (directory.Account, string, error) {
	if err := checkSuspended(s.dir, person); err != nil {
		return directory.Account{}, "", err
	}
	owner, err := s.find(ctx, mailbox)
	if err != nil {
		return directory.Account{}, "", err
	}
	a, err := s.dir.OpenShared(ctx, person, owner.ID)
	if errors.Is(err, directory.ErrNotShared) && s.catchUp(ctx) == nil { // another node may just have shared it
		a, err = s.dir.OpenShared(ctx, person, owner.ID)
	}
	switch {
	case errors.Is(err, directory.ErrNotShared):
		return directory.Account{}, notShared, nil
	case err != nil:
		return directory.Account{}, "", err
	case owner.denies(c.Protocol):
		return directory.Account{}, owner.denial(c.Protocol), nil
	}
	return a, "", person.CheckMigrating()
}

// OpenShared is directory.Service.OpenShared for a person who is already logged in and switches to a
// shared mailbox. It applies the owner's login policy and records the login in both histories.
func (s *Service) OpenShared(ctx context.Context, c Conn, person directory.Account, owner covey.AccountID) (directory.Account, error) {
	a, err := s.dir.OpenShared(ctx, person, owner)
	if err != nil {
		return directory.Account{}, err
	}
	a, reason, err := s.openMailbox(ctx, c, person, loginName{addr: a.Address})
	if err == nil && reason != "" {
		err = directory.ErrNotShared
	} else if err == nil {
		err = a.CheckMigrating()
	}
	if err != nil {
		return directory.Account{}, err
	}
	s.recordLogin(c, a)
	return a, nil
}

// delegateAllowed is the part of Allowed that concerns the delegate of a shared mailbox.
func (s *Service) delegateAllowed(ctx context.Context, a directory.Account) error {
	if s.dir.Applied() < a.AsOf { // the node that authenticated the session is ahead of this one
		return nil
	}
	if !s.dir.StillShared(a) {
		return directory.ErrNotShared
	}
	return s.Allowed(ctx, a.Delegate.Account)
}

// DelegateAttr names the delegate of a session in a log line. For the account's owner it returns the
// empty attribute, which is not logged.
func DelegateAttr(a directory.Account) slog.Attr {
	if a.Delegate == nil {
		return slog.Attr{}
	}
	return slog.String("delegate", a.Delegate.Address.String())
}

// recordLogin adds a successful login to the history of the account, and of its delegate.
func (s *Service) recordLogin(c Conn, a directory.Account) {
	if c.Protocol == ProtocolDAV && !s.devices.claim(device{a.ID, c.client(a)}, s.cfg.Now()) {
		return
	}
	s.cfg.History.LoggedIn(a.ID, c.client(a))
	if a.Delegate != nil {
		s.cfg.History.LoggedIn(a.Delegate.ID, c.delegateClient(a))
	}
}

// delegateClient describes a login to a shared mailbox for the delegate's own history.
func (c Conn) delegateClient(a directory.Account) history.Client {
	client := c.client(a.Delegate.Account)
	client.Mailbox = a.Address.String()
	return client
}
