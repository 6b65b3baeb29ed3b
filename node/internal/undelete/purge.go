package undelete

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// RemoveUser removes an account, and purges it if the cluster does not keep deleted mail.
func (s *Service) RemoveUser(ctx context.Context, name string) (admin.Removed, error) {
	a, retained, err := s.Lookup(ctx, name)
	switch {
	case err != nil:
		return admin.Removed{}, err
	case a.ID == 0:
		return admin.Removed{}, covey.Errorf(covey.NotFound, "account %s has already been removed; to delete its mail now, run `covey user remove --purge %s`", retained[0].Address, name)
	case s.cfg.Directory.Settings().KeepDeleted == 0:
		return s.purgeCurrent(ctx, name, a)
	}
	if err := s.checkCopies(a.ID); err != nil {
		return admin.Removed{}, err
	}
	r, err := s.cfg.Directory.RetainAccount(ctx, a.Address)
	if err != nil {
		return admin.Removed{}, err
	}
	s.cfg.Removed(ctx, r.Account)
	return admin.Removed{ID: r.ID, KeptUntil: s.DescribeRetained(r).KeptUntil, Outside: s.cfg.IsExternal(ctx, a.Address)}, nil
}

// PurgeUser removes an account, unless it is already removed, and deletes its mail.
func (s *Service) PurgeUser(ctx context.Context, name string) (admin.Removed, error) {
	a, retained, err := s.Lookup(ctx, name)
	switch {
	case err != nil:
		return admin.Removed{}, err
	case a.ID != 0:
		return s.purgeCurrent(ctx, name, a)
	case len(retained) > 1:
		return admin.Removed{}, covey.Errorf(covey.Invalid, "%d removed accounts had the address %s; find the ID with `covey user list --removed %s` and specify it as id:N", len(retained), name, name)
	}
	if err := s.checkSpelling(name, retained[0].Account, 1); err != nil {
		return admin.Removed{}, err
	}
	return admin.Removed{ID: retained[0].ID}, s.PurgeRetained(ctx, retained[0])
}

func (s *Service) purgeCurrent(ctx context.Context, name string, a directory.Account) (admin.Removed, error) {
	if err := cmp.Or(s.checkSpelling(name, a, 0), s.checkCopies(a.ID)); err != nil {
		return admin.Removed{}, err
	}
	d, err := s.cfg.Directory.RemoveAccount(ctx, a.Address)
	if err != nil {
		return admin.Removed{}, err
	}
	// First, because the purge would leave the messages that were held past their time.
	s.cfg.Removed(ctx, directory.Account{ID: d.Account, Shard: d.Shard, Address: d.Address, Created: a.Created})
	s.dropOrDefer(ctx, d)
	return admin.Removed{ID: d.Account, Outside: s.cfg.IsExternal(ctx, a.Address)}, nil
}

func (s *Service) checkCopies(id covey.AccountID) error {
	return cmp.Or(s.cfg.Directory.CheckNotCopying(id), s.cfg.Directory.CheckNotReceiving(id))
}

// PurgeRetained ends the retention of a removed account and deletes its mail.
func (s *Service) PurgeRetained(ctx context.Context, r directory.Retained) error {
	d, err := s.cfg.Directory.PurgeAccount(ctx, r)
	if err == nil {
		s.dropOrDefer(ctx, d)
	}
	return err
}

func (s *Service) dropOrDefer(ctx context.Context, d directory.Drop) {
	if err := s.drop(ctx, d); err != nil {
		s.cfg.Logger.Warn("account removed; its mail will be deleted when its shard is reachable", "address", d.Address.String(), "err", err)
	}
}

// dropBatch is the number of accounts that one call of Sweep purges.
const dropBatch = 100

// Sweep purges the removed accounts whose time has passed, and retries unfinished deletions.
func (s *Service) Sweep(ctx context.Context) error {
	return errors.Join(s.expireRetained(ctx, time.Now()), s.dropOnce(ctx))
}

// expireRetained ends the retention of the oldest removed accounts whose time has passed.
func (s *Service) expireRetained(ctx context.Context, now time.Time) error {
	list, err := s.cfg.Directory.RetainedAccounts(directory.Retained{}, pagesize.Of(dropBatch))
	if err != nil {
		return err
	}
	for _, r := range list {
		if now.Before(s.DescribeRetained(r).KeptUntil) {
			break
		}
		if s.cfg.Directory.CopyUnfinished(r.ID) {
			continue
		}
		if _, err := s.cfg.Directory.PurgeAccount(ctx, r); errors.Is(err, covey.NotFound) {
			continue // revived or purged meanwhile
		} else if err != nil {
			return err
		}
		s.cfg.Logger.Info("purging a removed account", "address", r.Address.String(), "id", uint64(r.ID), "removed", r.Removed)
	}
	return nil
}

func (s *Service) dropOnce(ctx context.Context) error {
	drops, err := s.cfg.Directory.Drops(pagesize.Of(dropBatch))
	if err != nil {
		return err
	}
	for _, d := range drops {
		if err := s.drop(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) drop(ctx context.Context, d directory.Drop) error {
	if err := s.cfg.DropMail(ctx, d); err != nil {
		return err
	}
	return s.cfg.Directory.Dropped(ctx, d.Account)
}
