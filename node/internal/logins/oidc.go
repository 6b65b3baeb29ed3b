package logins

import (
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/sso"
)

// OIDC returns the settings of the OpenID Connect provider and any problem with it.
func (s *Service) OIDC(ctx context.Context, _ admin.Empty) (admin.OIDC, error) {
	settings, err := s.cfg.SSO.Settings()
	if errors.Is(err, sso.ErrNotConfigured) {
		return admin.OIDC{}, nil
	}
	status := describeOIDC(settings)
	if err := s.cfg.SSO.Check(ctx); err != nil {
		status.Problem = err.Error()
	}
	return status, err
}

func describeOIDC(s sso.Settings) admin.OIDC {
	return admin.OIDC{Issuer: s.Issuer, ClientID: s.ClientID, Name: s.Name}
}

// SetOIDC saves the provider's settings. Unless r.Untried is set, it first contacts the provider.
func (s *Service) SetOIDC(ctx context.Context, r admin.OIDCRequest) (admin.OIDC, error) {
	settings := sso.Settings{Issuer: r.Issuer, ClientID: r.ClientID, Name: r.Name, CA: r.CA}
	if !r.Untried {
		if err := s.cfg.SSO.TryClient(ctx, settings, r.ClientSecret); err != nil {
			return admin.OIDC{}, err
		}
	}
	return describeOIDC(settings), s.cfg.SSO.Set(ctx, settings, r.ClientSecret)
}

// RemoveOIDC stops using the provider. Links are kept.
func (s *Service) RemoveOIDC(ctx context.Context, _ admin.Empty) error { return s.cfg.SSO.Remove(ctx) }

// LinkUser lets a user of the configured provider log in to an account.
func (s *Service) LinkUser(ctx context.Context, r admin.LinkRequest) error {
	settings, err := s.cfg.SSO.Settings()
	if err != nil {
		return err
	}
	c, err := s.linkCredentials(ctx, r)
	if err != nil {
		return err
	}
	return s.cfg.Directory.Link(ctx, c.ID, directory.Identity{Issuer: settings.Issuer, Subject: r.Subject})
}

// UnlinkUser removes an account's links to the given subject, or all of its links, and ends its
// sessions. It returns NotFound if there is no such link.
func (s *Service) UnlinkUser(ctx context.Context, r admin.LinkRequest) error {
	c, err := s.linkCredentials(ctx, r)
	if err != nil {
		return err
	}
	links := slices.DeleteFunc(c.Identities(), func(i directory.Identity) bool {
		return r.Subject != "" && i.Subject != r.Subject
	})
	if len(links) == 0 {
		return covey.Errorf(covey.NotFound, "account %s has no such link: see `covey user show %s`", c.Address, c.Address)
	}
	for _, identity := range links {
		if err := s.cfg.Directory.Unlink(ctx, c.ID, identity); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) linkCredentials(ctx context.Context, r admin.LinkRequest) (directory.Credentials, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return directory.Credentials{}, err
	}
	if err := s.cfg.Directory.Confirm(ctx); err != nil {
		return directory.Credentials{}, err
	}
	return s.cfg.Directory.Credentials(ctx, addr)
}
