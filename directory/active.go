package directory

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
)

// Active decides whether anything may still be done in an account's name, and if so returns its
// current credentials. Every stored session and every queue asks here before it acts. Connections,
// which are checked before each command, instead learn of the same changes through WatchEndings.
//
// For an account from an external source, Active first queries that source, as Credentials does. It
// returns NotFound if the account has been removed, and Denied if it is disabled, is blocked or has
// been deleted at its source. Any other error means that this node cannot tell.
//
// If only the suspension of its domain stops the account, Active returns its credentials and ErrSuspended.
func (s *Service) Active(ctx context.Context, id covey.AccountID) (Credentials, error) {
	const maxAttempts = 3
	for range maxAttempts {
		a, err := s.ByID(ctx, id)
		if err != nil {
			return Credentials{}, err
		}
		switch c, err := s.Credentials(ctx, a.Address); {
		case errors.Is(err, covey.NotFound), err == nil && c.ID != id: // renamed or removed between the two lookups
		case err != nil:
			return Credentials{}, err
		case c.Origin == Withdrawn:
			return Credentials{}, covey.Errorf(covey.Denied, "account %s has been deleted from the account source", c.Address)
		case c.Disabled:
			return Credentials{}, covey.Errorf(covey.Denied, "account %s is disabled", c.Address)
		case c.Blocked():
			return Credentials{}, covey.Errorf(covey.Denied, "account %s is blocked", c.Address)
		default:
			return c, Hosting{s}.CheckLogin(c.Address.Domain)
		}
	}
	return Credentials{}, covey.Errorf(covey.Unavailable, "the address of account %d keeps changing", id)
}

// ActiveSender is like Active, but also returns Denied if the account's Policy forbids sending, and
// ErrNotActivated if its domain is pending.
func (s *Service) ActiveSender(ctx context.Context, id covey.AccountID) (Credentials, error) {
	c, err := s.Active(ctx, id)
	switch {
	case err != nil && !errors.Is(err, ErrSuspended):
	case !c.maySend():
		return Credentials{}, covey.Errorf(covey.Denied, "account %s may not send mail", c.Address)
	case Hosting{s}.Pending(c.Address.Domain):
		return Credentials{}, ErrNotActivated
	}
	return c, err
}

// maySend is the rule of ActiveSender without the state of the domain, for callers that have already
// queried the external source.
func (c *Credentials) maySend() bool {
	return !c.Disabled && !c.Blocked() && c.Policy().Denied&AccessSending == 0
}
