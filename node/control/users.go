package control

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) domainAdd(ctx context.Context, r admin.Name) (admin.Done, error) {
	return admin.Done{}, s.cfg.Directory.AddDomain(ctx, r.Name)
}

func (s *Server) domainRemove(ctx context.Context, r admin.Name) (admin.Done, error) {
	err := s.cfg.Directory.RemoveDomain(ctx, r.Name)
	if errors.Is(err, covey.NotFound) {
		err = noDomain(r.Name)
	}
	return admin.Done{}, err
}

func (s *Server) domainList(context.Context, admin.Empty) ([]admin.Domain, error) {
	list := []admin.Domain{}
	for _, d := range s.cfg.Directory.Domains() {
		list = append(list, admin.Domain{Name: d.Name, Accounts: int(d.Accounts), Aliases: int(d.Aliases)})
	}
	return list, nil
}

func (s *Server) userAdd(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	secret, err := r.Secret()
	if err != nil {
		return admin.User{}, err
	}
	quota := int64(directory.DefaultQuota)
	if r.Quota != nil && *r.Quota >= 0 {
		quota = *r.Quota
	}
	a, err := s.cfg.Directory.AddAccount(ctx, addr, secret, quota)
	if err != nil {
		return admin.User{}, err
	}
	if r.Disabled != nil {
		if err := s.cfg.Directory.SetAccount(ctx, addr, nil, r.Disabled); err != nil {
			return admin.User{}, err
		}
		a.Disabled = *r.Disabled
	}
	return s.user(ctx, a)
}

func (s *Server) userSet(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	if err := s.keepSessionsEnded(ctx, addr, r); err != nil {
		return admin.User{}, err
	}
	if r.Password != nil || r.Hash != nil {
		secret, err := r.Secret()
		if err != nil {
			return admin.User{}, err
		}
		if err := s.setPassword(ctx, addr, secret); err != nil {
			return admin.User{}, err
		}
	}
	if r.Quota != nil || r.Disabled != nil {
		quota := r.Quota
		if quota != nil && *quota < 0 {
			d := int64(directory.DefaultQuota)
			quota = &d
		}
		if err := s.cfg.Directory.SetAccount(ctx, addr, quota, r.Disabled); err != nil {
			return admin.User{}, err
		}
		if r.Disabled != nil && *r.Disabled {
			if err := s.endBrowsers(ctx, addr); err != nil { // they count again only once it is enabled
				s.log.Warn("sessions of a disabled account are kept", "account", addr.String(), "err", err)
			}
		}
	}
	if len(r.Info) > 0 {
		var fields []directory.Field
		for _, key := range slices.Sorted(maps.Keys(r.Info)) {
			fields = append(fields, directory.Field{Key: key, Value: r.Info[key]})
		}
		if err := s.cfg.Directory.SetInfo(ctx, addr, fields...); err != nil {
			return admin.User{}, err
		}
	}
	if r.NoSecondFactor || r.NoAppPasswords {
		if err := s.dropAuthenticators(ctx, addr, r); err != nil {
			return admin.User{}, err
		}
	}
	return s.userShow(ctx, admin.Name{Name: r.Address})
}

// setPassword also deletes the browser sessions that the change ends: they are tied to the
// hash, and would be valid again if the old hash were restored.
func (s *Server) setPassword(ctx context.Context, addr covey.Address, secret string) error {
	before, _ := s.cfg.Directory.Credentials(ctx, addr) // SetPassword reports the error
	if err := s.cfg.Directory.SetPassword(ctx, addr, secret); err != nil || before.Hash == secret {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, sessionsTime)
	defer cancel()
	if err := s.endBrowsers(ctx, addr); err != nil {
		s.log.Warn("could not delete ended browser sessions", "account", addr.String(), "err", err)
	}
	return nil
}

// keepSessionsEnded deletes the browser sessions of a disabled account before r enables it. They
// are still stored if the account's shard was unreachable when it was disabled.
func (s *Server) keepSessionsEnded(ctx context.Context, addr covey.Address, r admin.UserRequest) error {
	if r.Disabled == nil || *r.Disabled {
		return nil
	}
	if a, err := s.cfg.Directory.Lookup(ctx, addr); err != nil || !a.Disabled {
		return nil // SetAccount reports the error
	}
	return s.endBrowsers(ctx, addr)
}

// dropAuthenticators removes what else than its password an account is logged in to by, as r says.
func (s *Server) dropAuthenticators(ctx context.Context, addr covey.Address, r admin.UserRequest) error {
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err == nil && r.NoSecondFactor {
		err = s.cfg.Logon.RemoveSecondFactor(ctx, a)
	}
	if err != nil || !r.NoAppPasswords {
		return err
	}
	list, err := s.cfg.Logon.AppPasswords(ctx, a)
	for _, p := range list {
		if err := s.cfg.Logon.RemoveAppPassword(ctx, a, p.Name); err != nil {
			return err
		}
	}
	return err
}

func (s *Server) userRemove(ctx context.Context, r admin.Name) (admin.Removed, error) {
	addr, err := covey.ParseAddress(r.Name)
	if err != nil {
		return admin.Removed{}, err
	}
	d, err := s.cfg.Directory.RemoveAccount(ctx, addr)
	if err != nil {
		return admin.Removed{}, err
	}
	if err := s.drop(ctx, d); err != nil {
		s.log.Warn("account removed; its mail goes when its shard can be reached", "address", r.Name, "err", err)
	}
	is := s.outside(ctx, addr) // an alias of that address has waited for this
	return admin.Removed{Outside: is.There && len(is.Targets) == 0}, nil
}

func (s *Server) userShow(ctx context.Context, r admin.Name) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Name)
	if err != nil {
		return admin.User{}, err
	}
	a, err := s.cfg.Directory.Credentials(ctx, addr) // which also finds who is known outside only
	if err != nil {
		return admin.User{}, err
	}
	u, err := s.user(ctx, a.Account)
	if err != nil {
		return admin.User{}, err
	}
	fields, err := s.cfg.Directory.Info(a.ID)
	if len(fields) > 0 {
		u.Info = make(map[string]string, len(fields))
	}
	for _, f := range fields {
		u.Info[f.Key] = f.Value
	}
	for _, other := range a.Authenticators {
		switch other.Kind {
		case directory.SecondFactor:
			u.SecondFactor = true
		case directory.AppPassword:
			u.AppPasswords = append(u.AppPasswords, other.Name)
		}
	}
	return u, err
}

func (s *Server) userList(ctx context.Context, p admin.Page) ([]admin.User, error) {
	page, err := s.directoryPage(p)
	if err != nil {
		return nil, err
	}
	accounts, err := s.cfg.Directory.Accounts(page)
	if err != nil {
		return nil, err
	}
	return s.users(ctx, accounts)
}

// directoryPage reads a page whose names are addresses. A prefix with an @ names the domain
// too, and one that is a domain of ours means that.
func (s *Server) directoryPage(p admin.Page) (directory.Page, error) {
	const most = 1000
	local, domain, _ := cutAddress(p.Prefix)
	if domain == "" && s.cfg.Directory.Local(local) {
		local, domain = "", local
	}
	page := directory.Page{Domain: domain, Prefix: local, Limit: most}
	if p.Limit > 0 {
		page.Limit = min(p.Limit, most)
	}
	if p.After != "" {
		local, domain, ok := cutAddress(p.After)
		if !ok {
			return page, covey.Errorf(covey.Invalid, "page after %q: want an address", p.After)
		}
		page.After = covey.Address{Local: local, Domain: domain}
	}
	return page, nil
}
