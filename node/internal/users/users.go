package users

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// AddUser creates an account, or converts one from the account database to a local account.
func (s *Service) AddUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	if len(r.Options) > 0 {
		return admin.User{}, covey.Errorf(covey.Invalid, "set the options of an account after creating it")
	}
	if err := naming.RejectNewPattern(ctx, s.cfg.Directory, addr); err != nil {
		return admin.User{}, err
	}
	secret, err := s.cfg.Logins.AllowedSecret(ctx, addr, r)
	if err != nil {
		return admin.User{}, err
	}
	quota := int64(directory.DefaultQuota)
	if r.Quota != nil && *r.Quota >= 0 {
		quota = *r.Quota
	}
	if err := s.cfg.Lifecycle.HandOverIfWithdrawn(ctx, addr); err != nil {
		return admin.User{}, err
	}
	if r.OnOldServer != nil && *r.OnOldServer {
		ctx = directory.WithOnOldServer(ctx)
	}
	existing, _ := s.cfg.Directory.Lookup(ctx, addr) // AddAccount reports a failing directory
	a, err := s.cfg.Directory.AddAccount(ctx, addr, secret, quota)
	if err != nil {
		return admin.User{}, err
	}
	if r.Disabled != nil && *r.Disabled {
		outcome := directory.Added
		if existing.ID == a.ID {
			outcome = directory.Updated
		}
		if err := s.cfg.Lifecycle.DisableAdded(ctx, addr, outcome); err != nil {
			return admin.User{}, err
		}
		a.Disabled = true
	}
	return s.describeUser(ctx, a)
}

// UpdateUser applies the fields that are set in r and returns the account. An invalid request changes
// nothing, but the changes take several commands, so a failure of the cluster can leave some of them made.
func (s *Service) UpdateUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	u, err := s.checkUpdate(ctx, addr, r)
	if err != nil {
		return admin.User{}, err
	}
	if r.Disabled != nil && !*r.Disabled {
		if err := s.cfg.Lifecycle.PrepareEnable(ctx, addr); err != nil {
			return admin.User{}, err
		}
	}
	if err := s.setLoginAndQuota(ctx, addr, r, u.secret); err != nil {
		return admin.User{}, err
	}
	if r.Migrating != nil {
		c, err := s.cfg.Directory.Credentials(ctx, addr) // also finds accounts that so far exist only in the account database
		if err == nil && (c.Migrating || *r.Migrating || feature.MigratingAccounts.On(s.cfg.Directory.Level())) {
			_, err = s.cfg.Directory.SetMigrating(ctx, directory.SetMigrating{Account: c.ID, Migrating: *r.Migrating})
		}
		if err != nil {
			return admin.User{}, err
		}
	}
	if r.OnOldServer != nil {
		c, err := s.cfg.Directory.Credentials(ctx, addr)
		if err == nil && (*r.OnOldServer || feature.Routes.On(s.cfg.Directory.Level())) {
			_, err = s.cfg.Directory.RouteEditor().SetOnOldServer(ctx, directory.SetOnOldServer{Account: c.ID, On: *r.OnOldServer})
		}
		if err != nil {
			return admin.User{}, err
		}
	}
	if r.Room != nil {
		if err := s.setRoom(ctx, addr, *r.Room); err != nil {
			return admin.User{}, err
		}
	}
	if r.Forward != nil {
		if err := s.cfg.Aliases.SetForwarding(ctx, addr, r.Forward); err != nil {
			return admin.User{}, err
		}
	}
	if len(u.options) > 0 {
		if err := s.options().ChangeAccount(ctx, u.account, u.options); err != nil {
			return admin.User{}, err
		}
	}
	if len(u.info) > 0 {
		if err := s.cfg.Directory.SetInfo(ctx, addr, u.info...); err != nil {
			return admin.User{}, err
		}
	}
	if r.NoSecondFactor || r.NoAppPasswords {
		if err := s.dropAuthenticators(ctx, addr, r); err != nil {
			return admin.User{}, err
		}
	}
	if r.NoFilters {
		if err := s.cfg.AccountData.DisableFilters(ctx, addr); err != nil {
			return admin.User{}, err
		}
	}
	return s.Details(ctx, r.Address)
}

// setLoginAndQuota changes the quota, the password and the status, as r specifies. The quota is first, because
// the domain's plan may reject it. The status is last, so that an enabled account never has its old password.
func (s *Service) setLoginAndQuota(ctx context.Context, addr covey.Address, r admin.UserRequest, secret string) error {
	var quota *int64
	if r.Quota != nil {
		quota = new(max(*r.Quota, directory.DefaultQuota))
	}
	if r.Password != nil || r.Hash != nil {
		if quota != nil {
			if err := s.cfg.Lifecycle.SetAccount(ctx, addr, quota, nil); err != nil {
				return err
			}
			quota = nil
		}
		if err := s.setPassword(ctx, addr, secret); err != nil {
			return err
		}
	}
	if quota == nil && r.Disabled == nil {
		return nil
	}
	return s.cfg.Lifecycle.SetAccount(ctx, addr, quota, r.Disabled)
}

// setPassword changes a password and deletes the account's webmail sessions. They are tied to the
// hash, and would become valid again if the old hash were restored.
func (s *Service) setPassword(ctx context.Context, addr covey.Address, secret string) error {
	before, _ := s.cfg.Directory.Credentials(ctx, addr) // SetPassword reports the error
	if err := s.cfg.Directory.SetPassword(ctx, addr, secret); err != nil || before.Hash == secret {
		return err
	}
	s.cfg.Logins.DropEndedSessions(ctx, addr)
	return nil
}

// dropAuthenticators turns off two-factor authentication and removes app passwords, as r specifies.
func (s *Service) dropAuthenticators(ctx context.Context, addr covey.Address, r admin.UserRequest) error {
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

// RenameUser changes an account's address. The old address becomes an alias.
func (s *Service) RenameUser(ctx context.Context, r admin.RenameRequest) (admin.User, error) {
	from, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	to, err := covey.ParseAddress(r.To)
	if err != nil {
		return admin.User{}, err
	}
	if err := naming.RejectNewPattern(ctx, s.cfg.Directory, to); err != nil {
		return admin.User{}, err
	}
	before, _ := s.cfg.Directory.Lookup(ctx, from) // Rename reports the error
	if before.OnOldServer {
		return admin.User{}, covey.Errorf(covey.Conflict, "%s is on the old server, which does not know the new address: rename it after it has moved", from)
	}
	shared := s.sharesWithEveryone(before.ID)
	a, err := s.cfg.Lifecycle.Rename(ctx, from, to)
	if err != nil {
		return admin.User{}, err
	}
	if shared && !s.sharesWithEveryone(a.ID) {
		notice.Add(ctx, "the calendars of "+a.Address.String()+" are no longer shared with all colleagues, because its domain has changed")
	}
	return s.describeUser(ctx, a)
}
