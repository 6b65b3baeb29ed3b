package lifecycle

import (
	"cmp"
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// Remove removes an account. If the cluster keeps deleted mail, the account can be recovered until
// that time has passed. Otherwise it is purged.
func (s *Service) Remove(ctx context.Context, name string) (admin.Removed, error) {
	return s.removeWith(ctx, name, s.cfg.Undelete.RemoveUser)
}

// Purge removes an account, unless it is already removed, and deletes its mail. An address refers to
// its current owner if it has one. If the shard is unreachable, the mail is deleted later by Run.
func (s *Service) Purge(ctx context.Context, name string) (admin.Removed, error) {
	return s.removeWith(ctx, name, s.cfg.Undelete.PurgeUser)
}

// Retain removes an account whose mail is being copied. Unlike Remove, it never purges the account.
func (s *Service) Retain(ctx context.Context, a directory.Account) error {
	_, err := s.removeWith(ctx, naming.AccountID(a.ID), func(ctx context.Context, _ string) (admin.Removed, error) {
		return admin.Removed{}, s.retain(ctx, a)
	})
	return err
}

func (s *Service) retain(ctx context.Context, a directory.Account) error {
	r, err := s.cfg.Directory.RetainAccount(ctx, a.Address)
	if err != nil {
		return err
	}
	if r.ID != a.ID { // the command names an address, which has just changed hands
		_, err = s.cfg.Directory.ReviveAccount(ctx, r.ID, covey.Address{})
		return cmp.Or(err, covey.Errorf(covey.Unavailable, "%s has a new owner", a.Address))
	}
	s.cfg.Steps.RunRemoved(ctx, r.Account)
	return nil
}

// A removeFunc removes the account with an address or id:N, and runs Steps.Removed.
type removeFunc func(ctx context.Context, name string) (admin.Removed, error)

// removeWith runs Steps.BeforeRemove, and then remove.
func (s *Service) removeWith(ctx context.Context, name string, remove removeFunc) (admin.Removed, error) {
	a, _, _ := s.cfg.Undelete.Lookup(ctx, name) // the removal reports the error
	if a.ID == 0 {
		return remove(ctx, name)
	}
	var pending []func(*admin.Removed)
	for _, step := range s.cfg.Steps.BeforeRemove {
		finish, err := step(ctx, a)
		if err != nil {
			return admin.Removed{}, err
		}
		if finish != nil {
			pending = append(pending, finish)
		}
	}
	removed, err := remove(ctx, name)
	if err != nil {
		return removed, err
	}
	for _, finish := range pending {
		finish(&removed)
	}
	return removed, nil
}
