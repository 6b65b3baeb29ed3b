// Package undelete lists, recovers and purges deleted mail and removed accounts while the cluster
// keeps them. It checks no permissions, which is the job of package control, and reads no backups.
package undelete

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/node/admin"
)

// A Config holds the dependencies of a Service. All fields but Memory, IsDomainAdmin and InheritHold are required.
type Config struct {
	Directory *directory.Service
	Memory    meeting.Budget                                               // unlimited if zero
	Transfer  func(context.Context, covey.ShardID, []byte) ([]byte, error) // sends a request of package transfer

	DropMail   func(context.Context, directory.Drop) error // deletes the mail of a purged account
	Removed    func(context.Context, directory.Account)    // called after a removal; cancels scheduled mail
	Recovered  func(context.Context, directory.Account)    // called after a removed account has returned
	IsExternal func(context.Context, covey.Address) bool   // whether the account database has the account

	// IsDomainAdmin reports whether an address must not refer to the accounts of its domain's former owners,
	// and whether a purge must leave the mail that an administrator has removed.
	IsDomainAdmin func(context.Context) bool

	// InheritHold passes an operator's hold on an address to the account that Undelete has revived there.
	InheritHold func(context.Context, covey.Address) error

	Logger *slog.Logger
}

// A Service removes and recovers accounts and mail. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service.
func New(cfg Config) *Service { return &Service{cfg} }

// DescribeAccount converts a current account.
func DescribeAccount(a directory.Account) admin.Account {
	return admin.Account{
		Address: a.Address.String(), ID: a.ID, Shard: a.Shard, Created: a.Created, Quota: a.Quota,
		Migrating: a.Migrating, OnOldServer: a.OnOldServer,
	}
}

// DescribeRetained converts a removed account.
func (s *Service) DescribeRetained(r directory.Retained) admin.Account {
	a := DescribeAccount(r.Account)
	a.Removed, a.KeptUntil = r.Removed, r.Removed.Add(s.cfg.Directory.Settings().KeepDeleted)
	return a
}

// FindAccount returns the accounts that an address or "id:N" refers to.
func (s *Service) FindAccount(ctx context.Context, name string) (admin.Found, error) {
	current, retained, err := s.Lookup(ctx, name)
	var found admin.Found
	if current.ID != 0 {
		found.Current = new(DescribeAccount(current))
	}
	for _, r := range retained {
		found.Removed = append(found.Removed, s.DescribeRetained(r))
	}
	return found, err
}

// Lookup is like FindAccount, but returns the directory's records.
// The ID of current is 0 if there is no current account.
func (s *Service) Lookup(ctx context.Context, name string) (current directory.Account, retained []directory.Retained, err error) {
	dir := s.cfg.Directory
	if digits, ok := strings.CutPrefix(name, "id:"); ok {
		id, err := strconv.ParseUint(digits, 10, 63)
		if err != nil {
			return current, nil, covey.Errorf(covey.Invalid, "invalid account ID %.64q: expected id: and a number, such as id:42", name)
		}
		if current, err = dir.ByID(ctx, covey.AccountID(id)); !errors.Is(err, covey.NotFound) {
			return current, nil, err
		}
		r, err := dir.RetainedByID(covey.AccountID(id))
		if err != nil {
			return current, nil, err
		}
		return current, []directory.Retained{r}, nil
	}
	addr, err := covey.ParseAddress(name)
	if err != nil {
		return current, nil, err
	}
	if retained, err = dir.RetainedAt(addr); err != nil {
		return current, nil, err
	}
	retained = slices.DeleteFunc(retained, func(r directory.Retained) bool { return s.isHidden(ctx, r) })
	if len(retained) == 0 { // the account may so far exist only in the account database
		c, err := dir.Credentials(ctx, addr)
		return c.Account, nil, err
	}
	// Do not query the account database, which would give the address of a removed account to a new one.
	if current, err = dir.Lookup(ctx, addr); errors.Is(err, covey.NotFound) {
		err = nil
	}
	if MeansRemoved(addr, current, retained) {
		current = directory.Account{}
	}
	return current, retained, err
}

// Revive brings back a removed account, at its old address if addr is zero.
func (s *Service) Revive(ctx context.Context, id covey.AccountID, addr covey.Address) (admin.Account, error) {
	a, err := s.cfg.Directory.ReviveAccount(ctx, id, addr)
	if err != nil {
		return admin.Account{}, err
	}
	s.cfg.Recovered(ctx, a)
	return DescribeAccount(a), nil
}
