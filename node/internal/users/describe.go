package users

import (
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/transfer"
)

// UsersInShard returns a page of a shard's accounts, ordered by ID.
func (s *Service) UsersInShard(ctx context.Context, r admin.ShardPage) ([]admin.User, error) {
	const pageSize = 1000
	list, err := s.cfg.Directory.InShard(r.Shard, r.After, pageSize)
	if err != nil {
		return nil, err
	}
	return s.describeUsers(ctx, list)
}

func describeIdentities(c directory.Credentials) (list []admin.Identity) {
	for _, i := range c.Identities() {
		list = append(list, admin.Identity(i))
	}
	return list
}

// User returns one account, including its profile and authenticators.
func (s *Service) User(ctx context.Context, name string) (admin.User, error) {
	u, err := s.Details(ctx, name)
	if err == nil {
		u.Deleted = s.cfg.Undelete.Total(ctx, transfer.Account{ID: u.ID, Shard: u.Shard})
	}
	return u, err
}

// Details is User without the totals of deleted mail, which take a request on the bulk link.
func (s *Service) Details(ctx context.Context, name string) (admin.User, error) {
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
	u.Forward, err = s.cfg.Aliases.DescribeForwarding(&a)
	if err != nil {
		return admin.User{}, err
	}
	for _, use := range s.cfg.States.Uses(a.Account) {
		u.Serves = append(u.Serves, string(use))
	}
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
func (s *Service) Users(ctx context.Context, p admin.Page) ([]admin.User, error) {
	page, err := naming.DirectoryPage(s.cfg.Directory, p)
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
func (s *Service) describeUsers(ctx context.Context, accounts []directory.Account) ([]admin.User, error) {
	used, err := s.usages(ctx, accounts)
	if err != nil {
		return nil, err
	}
	names := s.cfg.Peers.Cached()
	if slices.ContainsFunc(accounts, func(a directory.Account) bool {
		leader, _ := s.cfg.Table.Known(a.Shard)
		return leader != 0 && names[leader] == ""
	}) {
		names = s.cfg.Peers.Hostnames(ctx)
	}
	list := make([]admin.User, len(accounts))
	for i, a := range accounts {
		leader, _ := s.cfg.Table.Known(a.Shard)
		list[i] = admin.User{
			Address:     a.Address.String(),
			ID:          a.ID,
			Shard:       a.Shard,
			Quota:       a.Quota,
			Disabled:    a.Disabled,
			Created:     a.Created,
			Bytes:       used[i].bytes,
			Messages:    used[i].messages,
			Nodes:       naming.Nodes(s.cfg.Directory.Voters(a.Shard)),
			Leader:      naming.Node(leader),
			Host:        names[leader],
			Origin:      naming.Origin(a.Origin),
			Migrating:   a.Migrating,
			OnOldServer: a.OnOldServer,
			Role:        naming.Role(s.cfg.Directory.Role(a.ID).Role),
			Room:        s.rooms().Has(a.ID),
			Blocked:     s.cfg.Secure.BlockOf(a.ID),

			DomainSuspended: directory.Hosting{Directory: s.cfg.Directory}.Suspension(a.Address.Domain).Active,
		}
		if err := s.describeInvitation(ctx, a, &list[i]); err != nil {
			return nil, err
		}
	}
	return list, s.addOptions(accounts, list)
}

func (s *Service) describeInvitation(ctx context.Context, a directory.Account, u *admin.User) error {
	invitation, expired, err := s.cfg.Directory.UnusedInvitation(a.ID)
	switch {
	case err != nil || invitation.Account == 0:
		return err
	case expired:
		u.InvitationExpired = invitation.Expires
	default:
		u.InvitationExpires = invitation.Expires
	}
	c, err := s.cfg.Directory.Credentials(ctx, a.Address)
	if admin.NotFound(err) { // just renamed or removed
		return nil
	}
	u.AwaitsPassword = c.Hash == "" && len(c.Identities()) == 0
	return err
}

func (s *Service) describeUser(ctx context.Context, a directory.Account) (admin.User, error) {
	list, err := s.describeUsers(ctx, []directory.Account{a})
	if err != nil {
		return admin.User{}, err
	}
	return list[0], nil
}
