package lifecycle

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// Rename changes an account's address.
func (s *Service) Rename(ctx context.Context, from, to covey.Address) (directory.Account, error) {
	a, err := s.cfg.Directory.RenameAccount(ctx, from, to)
	if err != nil {
		return a, err
	}
	cleanUp(ctx, s.cfg.Steps.Renamed, a)
	return a, nil
}

// PrepareEnable must succeed before SetAccount enables an account. It is separate so that a request
// with several changes can fail before it makes any of them.
func (s *Service) PrepareEnable(ctx context.Context, addr covey.Address) error {
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err != nil || !a.Disabled {
		return nil // SetAccount reports the error
	}
	return runSteps(ctx, s.cfg.Steps.BeforeEnable, a)
}

// SetAccount is directory.Service.SetAccount, followed by what disabling or enabling entails.
func (s *Service) SetAccount(ctx context.Context, addr covey.Address, quota *int64, disabled *bool) error {
	before, _ := s.cfg.Directory.Lookup(ctx, addr) // SetAccount reports an unknown address
	start := time.Now()
	err := s.cfg.Directory.SetAccount(ctx, addr, quota, disabled)
	if err != nil || disabled == nil {
		return err
	}
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err != nil {
		return nil // removed meanwhile
	}
	if !*disabled {
		cleanUp(ctx, s.cfg.Steps.Enabled, a)
		return nil
	}
	wasEnabled := before.ID == a.ID && !before.Disabled
	if a.Disabled && wasEnabled {
		for _, step := range s.cfg.Steps.NewlyDisabled {
			step(ctx, a, start)
		}
	}
	cleanUp(ctx, s.cfg.Steps.Disabled, a)
	return nil
}

// DisableAdded disables an account that has just been created, or taken over from SQL or LDAP. The
// latter does not count as newly disabled, because it may have been enabled only by taking it over.
func (s *Service) DisableAdded(ctx context.Context, addr covey.Address, outcome directory.Outcome) error {
	err := s.cfg.Directory.SetAccount(ctx, addr, nil, new(true))
	if err != nil || outcome == directory.Added {
		return err
	}
	if a, err := s.cfg.Directory.Lookup(ctx, addr); err == nil { // otherwise removed meanwhile
		cleanUp(ctx, s.cfg.Steps.Disabled, a)
	}
	return nil
}

// HandOver prepares an account that was deleted at its source for the next user of its address. The
// account must not return unless HandOver has succeeded.
func (s *Service) HandOver(ctx context.Context, a directory.Account) error {
	return runSteps(ctx, s.cfg.Steps.HandOver, a)
}

// HandOverIfWithdrawn calls HandOver before an admin takes over an account that was deleted at its source.
func (s *Service) HandOverIfWithdrawn(ctx context.Context, addr covey.Address) error {
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err == nil && a.Origin == directory.FromOutside { // the deletion may not have been noticed yet
		var c directory.Credentials
		c, err = s.cfg.Directory.Credentials(ctx, addr)
		a = c.Account
	}
	if err != nil || a.Origin != directory.Withdrawn {
		return nil // the command that follows reports a failing directory
	}
	return s.HandOver(ctx, a)
}
