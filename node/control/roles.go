package control

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

func parseGrant(role admin.Role, domains []string) (directory.Grant, error) {
	r, err := naming.ParseRole(role)
	return directory.Grant{Role: r, Domains: domains}, err
}

// AccountCaller returns the Caller for an account that has logged in to the console. Call it for each
// request. It returns Denied if the account has no role or is not directory.Service.Active, and
// directory.ErrSuspended if its own domain is suspended, or all those that it administers.
func (s *Server) AccountCaller(ctx context.Context, id covey.AccountID, remote netip.Addr) (Caller, error) {
	return s.refresh(ctx, Caller{Via: ViaConsole, Account: id, Remote: remote})
}

// accountRole is like AccountCaller, but ignores suspensions.
func (s *Server) accountRole(ctx context.Context, id covey.AccountID, remote netip.Addr) (Caller, error) {
	a, err := s.cfg.Directory.Active(ctx, id)
	if errors.Is(err, directory.ErrSuspended) {
		err = nil
	}
	if err != nil && !errors.Is(err, covey.NotFound) && !errors.Is(err, covey.Denied) {
		return Caller{}, err
	}
	g := s.cfg.Directory.Role(id)
	if err != nil || g.Role == directory.NoRole {
		return Caller{}, covey.Errorf(covey.Denied, "%w", covey.Bound("this account is not an admin"))
	}
	return Caller{
		Name:    a.Address.String(),
		Role:    naming.Role(g.Role),
		Domains: g.Domains,
		Via:     ViaConsole,
		Remote:  remote,
		Account: id,
	}, nil
}

// TokenCaller authenticates an API token. It has the rate limits and errors of
// logon.Service.Password: Denied for a wrong, expired or revoked token, and Limit after too many. It
// returns directory.ErrSuspended for a domain admin's token if all of its domains are suspended.
func (s *Server) TokenCaller(ctx context.Context, c logon.Conn, token string) (Caller, error) {
	t, err := s.cfg.Logon.Token(ctx, c, token)
	if err != nil {
		return Caller{}, err
	}
	return s.withoutSuspended(Caller{
		Name:      t.Name,
		Role:      naming.Role(t.Role),
		Domains:   t.Domains,
		Via:       ViaAPI,
		Remote:    c.Remote,
		tokenHash: string(t.Hash),
	})
}

// withoutSuspended removes the suspended domains from those that c administers. It returns
// directory.ErrSuspended if none remains, or if c's own account is suspended, whatever its role.
func (s *Server) withoutSuspended(c Caller) (Caller, error) {
	hosting := directory.Hosting{Directory: s.cfg.Directory}
	suspended := func(domain string) bool { return hosting.Suspension(domain).Active }
	if c.Via == ViaConsole && suspended(naming.DomainOf(c.Name)) {
		return Caller{}, directory.ErrSuspended
	}
	if c.Role != admin.DomainAdmin || !slices.ContainsFunc(c.Domains, suspended) {
		return c, nil
	}
	c.Domains = slices.DeleteFunc(slices.Clone(c.Domains), suspended)
	if len(c.Domains) == 0 {
		return Caller{}, directory.ErrSuspended
	}
	return c, nil
}

// refresh returns c with its current role, which may have changed since c was authenticated.
func (s *Server) refresh(ctx context.Context, c Caller) (Caller, error) {
	c, err := s.currentRole(ctx, c)
	if err != nil {
		return c, err
	}
	return s.withoutSuspended(c)
}

// currentRole is like refresh, but ignores suspensions, which must not cancel what an admin has started.
func (s *Server) currentRole(ctx context.Context, c Caller) (Caller, error) {
	switch c.Via {
	case ViaCLI:
		return c, nil
	case ViaConsole:
		return s.accountRole(ctx, c.Account, c.Remote)
	case ViaAPI:
		if t, ok := s.cfg.Directory.Token(c.Name); ok && string(t.Hash) == c.tokenHash && !t.Expired(time.Now()) {
			c.Domains = t.Domains
			return c, nil
		}
	}
	return Caller{}, errNotAllowed
}

// SetRole gives an account a role.
func (s *Server) SetRole(ctx context.Context, r admin.RoleRequest) (admin.Admin, error) {
	g, err := parseGrant(r.Role, r.Domains)
	if err != nil {
		return admin.Admin{}, err
	}
	c, err := s.changeRole(ctx, r.Address, g)
	return s.describeAdmin(&c), err
}

// RemoveRole removes an account's role.
func (s *Server) RemoveRole(ctx context.Context, name string) error {
	_, err := s.changeRole(ctx, name, directory.Grant{})
	return err
}

func (s *Server) changeRole(ctx context.Context, name string, g directory.Grant) (directory.Credentials, error) {
	addr, err := covey.ParseAddress(name)
	if err != nil {
		return directory.Credentials{}, err
	}
	if err := s.cfg.Directory.CatchUp(ctx); err != nil { // the address may just have changed hands on another node
		return directory.Credentials{}, err
	}
	c, err := s.cfg.Directory.Credentials(ctx, addr)
	if err != nil {
		return c, err
	}
	return c, s.cfg.Directory.SetRole(ctx, c.ID, g)
}

func (s *Server) describeAdmin(c *directory.Credentials) admin.Admin {
	g := s.cfg.Directory.Role(c.ID)
	twoFactor := slices.ContainsFunc(c.Authenticators, func(a directory.Authenticator) bool {
		return a.Kind == directory.SecondFactor
	})
	return admin.Admin{
		Address:   c.Address.String(),
		ID:        c.ID,
		Role:      naming.Role(g.Role),
		Domains:   g.Domains,
		TwoFactor: twoFactor || c.Policy().TwoFactor,
	}
}

// Admins returns the accounts that have a role, sorted by address.
func (s *Server) Admins(ctx context.Context, _ admin.Empty) ([]admin.Admin, error) {
	list := []admin.Admin{}
	for _, entry := range s.cfg.Directory.Admins() {
		a, err := s.cfg.Directory.ByID(ctx, entry.Account)
		var c directory.Credentials
		if err == nil {
			c, err = s.cfg.Directory.Credentials(ctx, a.Address)
		}
		if errors.Is(err, covey.NotFound) {
			continue // removed meanwhile
		} else if err != nil {
			return nil, err
		}
		list = append(list, s.describeAdmin(&c))
	}
	slices.SortFunc(list, func(a, b admin.Admin) int { return strings.Compare(a.Address, b.Address) })
	return list, nil
}

// CreateToken creates an API token and returns its secret, which is not stored.
func (s *Server) CreateToken(ctx context.Context, r admin.TokenRequest) (admin.NewToken, error) {
	g, err := parseGrant(r.Role, r.Domains)
	if err != nil {
		return admin.NewToken{}, err
	}
	secret, hash := logon.NewToken(r.Name)
	caller := CallerOf(ctx)
	creator := directory.Creator{Who: clip(caller.Name, directory.MaxAuditField), Via: string(caller.Via)}
	t, err := s.cfg.Directory.AddToken(ctx, directory.Token{
		Name:      r.Name,
		Grant:     g,
		Hash:      hash,
		Expires:   r.Expires,
		Creator:   creator,
		CreatorID: caller.Account,
	})
	if err != nil {
		return admin.NewToken{}, err
	}
	t.Creator = creator // during an upgrade, only the audit log has it
	return admin.NewToken{Token: describeToken(t), Secret: secret}, nil
}

// Tokens returns all API tokens, sorted by name.
func (s *Server) Tokens(context.Context) []admin.Token {
	list := []admin.Token{}
	audited := sync.OnceValue(func() map[string]directory.Creator {
		creators, err := s.cfg.Directory.AuditedCreators(admin.TokenCreate)
		if err != nil {
			s.log.Warn("cannot find the creators of older tokens", "err", err)
		}
		return creators
	})
	for _, t := range s.cfg.Directory.Tokens() {
		if t.Creator == (directory.Creator{}) {
			t.Creator = audited()[t.Name]
		}
		list = append(list, describeToken(t))
	}
	return list
}

// RevokeToken deletes an API token.
func (s *Server) RevokeToken(ctx context.Context, name string) error {
	return s.cfg.Directory.RemoveToken(ctx, name)
}

func describeToken(t directory.Token) admin.Token {
	return admin.Token{
		Name:       t.Name,
		Role:       naming.Role(t.Role),
		Domains:    t.Domains,
		Created:    t.Created,
		Expires:    t.Expires,
		Expired:    t.Expired(time.Now()),
		CreatedBy:  t.Creator.Who,
		CreatedVia: t.Creator.Via,
		CreatorID:  t.CreatorID,
	}
}

// RequireTwoFactor sets whether a domain's accounts must use two-factor authentication.
func (s *Server) RequireTwoFactor(ctx context.Context, r admin.RequireRequest) error {
	if r.Domain == "" {
		return covey.Errorf(covey.Invalid, "no domain given")
	}
	return s.cfg.Directory.RequireTwoFactor(ctx, directory.RequireTwoFactor{Domain: r.Domain, Required: r.TwoFactor})
}
