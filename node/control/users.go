package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// AddUser creates an account, or converts one from the account database to a local account.
func (s *Server) AddUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	secret, err := s.allowedSecret(ctx, addr, r)
	if err != nil {
		return admin.User{}, err
	}
	quota := int64(directory.DefaultQuota)
	if r.Quota != nil && *r.Quota >= 0 {
		quota = *r.Quota
	}
	if err := s.handOverIfWithdrawn(ctx, addr); err != nil {
		return admin.User{}, err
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
	return s.describeUser(ctx, a)
}

// UpdateUser applies the fields that are set in r and returns the account. The changes are applied
// one by one, so after an error some may have taken effect.
func (s *Server) UpdateUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	addr, err := covey.ParseAddress(r.Address)
	if err != nil {
		return admin.User{}, err
	}
	if err := s.endSessionsBeforeEnabling(ctx, addr, r); err != nil {
		return admin.User{}, err
	}
	if r.Password != nil || r.Hash != nil {
		secret, err := s.allowedSecret(ctx, addr, r)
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
			quota = new(int64(directory.DefaultQuota))
		}
		if err := s.setAccount(ctx, addr, quota, r.Disabled); err != nil {
			return admin.User{}, err
		}
	}
	if r.Migrating != nil {
		c, err := s.cfg.Directory.Credentials(ctx, addr) // also finds accounts that so far exist only in the account database
		if err == nil && (c.Migrating || *r.Migrating || s.cfg.Directory.Level() >= directory.LevelBackup) {
			_, err = s.cfg.Directory.SetMigrating(ctx, directory.SetMigrating{Account: c.ID, Migrating: *r.Migrating})
		}
		if err != nil {
			return admin.User{}, err
		}
	}
	if r.Forward != nil {
		if err := s.setForwarding(ctx, addr, r.Forward); err != nil {
			return admin.User{}, err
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
	if r.NoFilters {
		if err := s.disableFilters(ctx, addr); err != nil {
			return admin.User{}, err
		}
	}
	return s.userDetails(ctx, r.Address)
}

// setPassword changes a password and deletes the account's webmail sessions. They are tied to the
// hash, and would become valid again if the old hash were restored.
func (s *Server) setPassword(ctx context.Context, addr covey.Address, secret string) error {
	before, _ := s.cfg.Directory.Credentials(ctx, addr) // SetPassword reports the error
	if err := s.cfg.Directory.SetPassword(ctx, addr, secret); err != nil || before.Hash == secret {
		return err
	}
	s.dropEndedSessions(ctx, addr)
	return nil
}

// setAccount is directory.Service.SetAccount, followed by what disabling or enabling entails.
func (s *Server) setAccount(ctx context.Context, addr covey.Address, quota *int64, disabled *bool) error {
	before, _ := s.cfg.Directory.Lookup(ctx, addr) // SetAccount reports an unknown address
	start := time.Now()
	if err := s.cfg.Directory.SetAccount(ctx, addr, quota, disabled); err != nil || disabled == nil {
		return err
	}
	if *disabled {
		s.dropEndedSessions(ctx, addr)
	}
	a, err := s.cfg.Directory.Lookup(ctx, addr)
	if err != nil {
		return nil // removed meanwhile
	}
	if a.Disabled && before.ID == a.ID && !before.Disabled {
		s.noteDisabled(ctx, a, start)
	}
	s.reviewScheduled(ctx, a.Shard)
	return nil
}

// dropEndedSessions deletes the webmail sessions that a change has ended, so that undoing the change
// does not bring them back. A failure is not fatal, because they are invalid anyway.
func (s *Server) dropEndedSessions(ctx context.Context, addr covey.Address) {
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	if err := s.endBrowserSessions(ctx, addr); err != nil {
		s.log.Warn("could not delete ended browser sessions", "account", addr.String(), "err", err)
	}
}

// endSessionsBeforeEnabling deletes the webmail sessions of a disabled account that r is about to enable.
// They are still stored if the account's shard was unreachable when it was disabled.
func (s *Server) endSessionsBeforeEnabling(ctx context.Context, addr covey.Address, r admin.UserRequest) error {
	if r.Disabled == nil || *r.Disabled {
		return nil
	}
	if a, err := s.cfg.Directory.Lookup(ctx, addr); err != nil || !a.Disabled {
		return nil // SetAccount reports the error
	} else if err := s.endLeaving(ctx, a); err != nil {
		return err
	}
	return s.endBrowserSessions(ctx, addr)
}

// dropAuthenticators turns off two-factor authentication and removes app passwords, as r specifies.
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

// User returns one account, including its profile and authenticators.
func (s *Server) User(ctx context.Context, name string) (admin.User, error) {
	u, err := s.userDetails(ctx, name)
	if err == nil {
		u.Deleted = s.undelete.Total(ctx, transfer.Account{ID: u.ID, Shard: u.Shard})
	}
	return u, err
}

// userDetails is User without the totals of deleted mail, which take a request on the bulk link.
func (s *Server) userDetails(ctx context.Context, name string) (admin.User, error) {
	addr, err := covey.ParseAddress(name)
	if err != nil {
		return admin.User{}, err
	}
	a, err := s.cfg.Directory.Credentials(ctx, addr) // also finds accounts that so far exist only in the account database
	if err != nil {
		return admin.User{}, err
	}
	u, err := s.describeUser(ctx, a.Account)
	if err != nil {
		return admin.User{}, err
	}
	if u.Forward, err = s.describeForwarding(&a); err != nil {
		return admin.User{}, err
	}
	invitation, err := s.cfg.Directory.Invitation(a.ID)
	if err != nil {
		return admin.User{}, err
	}
	u.InvitationExpires = invitation.Expires
	if a.Migrating {
		u.MigrationID = fmt.Sprintf("%x", a.SessionEpoch())
	}
	fields, err := s.cfg.Directory.Info(a.ID)
	if len(fields) > 0 {
		u.Info = make(map[string]string, len(fields))
	}
	for _, f := range fields {
		u.Info[f.Key] = f.Value
	}
	u.Identities = describeIdentities(a)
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

// Users returns a page of accounts, sorted by address.
func (s *Server) Users(ctx context.Context, p admin.Page) ([]admin.User, error) {
	page, err := s.directoryPage(p)
	if err != nil {
		return nil, err
	}
	accounts, err := s.cfg.Directory.Accounts(page)
	if err != nil {
		return nil, err
	}
	list, err := s.describeUsers(ctx, accounts)
	if err != nil || !p.Names {
		return list, err
	}
	for i, u := range list {
		fields, err := s.cfg.Directory.Info(u.ID)
		if err != nil {
			return nil, err
		}
		if at := slices.IndexFunc(fields, func(f directory.Field) bool { return f.Key == directory.InfoName }); at >= 0 {
			list[i].Info = map[string]string{directory.InfoName: fields[at].Value}
		}
	}
	return list, nil
}

// describeUsers converts accounts to admin.Users. It queries other nodes for usage and host names
// if necessary.
func (s *Server) describeUsers(ctx context.Context, accounts []directory.Account) ([]admin.User, error) {
	used, err := s.usages(ctx, accounts)
	if err != nil {
		return nil, err
	}
	names := s.peers.Cached()
	if slices.ContainsFunc(accounts, func(a directory.Account) bool {
		leader, _ := s.cfg.Table.Known(a.Shard)
		return leader != 0 && names[leader] == ""
	}) {
		names = s.peers.Hostnames(ctx)
	}
	list := make([]admin.User, len(accounts))
	for i, a := range accounts {
		leader, _ := s.cfg.Table.Known(a.Shard)
		list[i] = admin.User{
			Address: a.Address.String(), ID: a.ID, Shard: a.Shard, Quota: a.Quota, Disabled: a.Disabled, Created: a.Created,
			Bytes: used[i].bytes, Messages: used[i].messages,
			Nodes: nodeNames(s.cfg.Directory.Voters(a.Shard)), Leader: nodeName(leader), Host: names[leader],
			Origin: originName(a.Origin), Migrating: a.Migrating, Role: roleNames[s.cfg.Directory.Role(a.ID).Role],
			Blocked: s.secure.BlockOf(a.ID),
		}
	}
	return list, nil
}

func (s *Server) describeUser(ctx context.Context, a directory.Account) (admin.User, error) {
	list, err := s.describeUsers(ctx, []directory.Account{a})
	if err != nil {
		return admin.User{}, err
	}
	return list[0], nil
}

// originName returns the origin of an account or alias, or "" if it was created in Covey.
func originName(o directory.Origin) string {
	if o == directory.FromCovey {
		return ""
	}
	return o.String()
}
