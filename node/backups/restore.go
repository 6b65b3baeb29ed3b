package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/backup/restore"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// withRepository calls fn with the repository of the setting.
func (s *Service) withRepository(ctx context.Context, fn func(*backup.Repository) error) error {
	setting := s.Status().Setting
	if setting == nil {
		return covey.Errorf(covey.NotFound, "backups are not set up")
	}
	secrets, err := s.Secrets()
	if err != nil {
		return err
	}
	repo, store, err := s.openStored(ctx, setting.BackupTarget, secrets, nil)
	defer CloseStore(store)
	if err != nil {
		return err
	}
	return fn(repo)
}

// Runs lists the backups that the given clusters made in the repository of the setting, newest first.
func (s *Service) Runs(ctx context.Context, clusters []string) ([]admin.BackupRun, error) {
	list := []admin.BackupRun{}
	if s.Status().Setting == nil {
		return list, nil
	}
	err := s.withRepository(ctx, func(repo *backup.Repository) error {
		runs, err := repo.Runs(ctx)
		var damaged map[string]bool
		if v := s.Status().Verification; err == nil && v != nil && v.Damaged > 0 { // finding them may read every list
			damaged, err = repo.DamagedRuns(ctx)
		}
		for _, r := range runs {
			if r.Err != nil || slices.Contains(clusters, r.Cluster.String()) {
				list = append(list, admin.BackupRun{
					ID: r.ID, Started: r.Started, Accounts: r.Accounts, Messages: r.Messages, Bytes: r.Bytes, Written: r.Written,
					Corrupt: r.Err != nil && !r.TooNew(), TooNew: r.TooNew(), Damaged: damaged[r.ID],
				})
			}
		}
		return err
	})
	slices.SortStableFunc(list, func(a, b admin.BackupRun) int { return b.Started.Compare(a.Started) })
	return list, err
}

// Restore adds to an account the mail that the same account had in a backup. It never restores the
// mail of an earlier owner of the address.
func (s *Service) Restore(ctx context.Context, to admin.Account, r admin.BackupRestoreRequest) (res admin.BackupRestored, err error) {
	if s.cfg.Reserve != nil {
		reserved, err := s.cfg.Reserve(ctx)
		if err != nil {
			return res, fmt.Errorf("reserve memory: %w", err)
		}
		defer reserved.Release()
	}
	err = s.withRepository(ctx, func(repo *backup.Repository) error {
		src, err := repo.OpenRunID(ctx, r.Run)
		if err != nil {
			return err
		}
		if !r.DryRun {
			release, err := src.Protect(ctx)
			defer release()
			if errors.Is(err, covey.NotFound) {
				return err
			} else if err != nil {
				s.log.Warn("restoring from a run that is not protected from pruning", "run", r.Run, "err", err)
			}
		}
		owners, err := src.FindAccounts(ctx, fmt.Sprintf("id:%d", to.ID))
		if errors.Is(err, covey.NotFound) || err == nil && !owners[0].Created.Equal(to.Created) {
			return covey.Errorf(covey.NotFound, "this backup does not include the account that now has the address %s", to.Address)
		} else if err != nil {
			return err
		}
		selection, err := restore.Select(ctx, src, owners[0].Account, restore.Filter{Folder: r.Folder})
		if err != nil {
			return err
		}
		report, err := selection.Merge(ctx, restore.MergeOptions{
			Mail: transfer.NewClient(s.cfg.Transfer), To: transfer.Account{ID: to.ID, Shard: to.Shard}, SameOwner: true, DryRun: r.DryRun,
			Directory: s.cfg.Dump,
		})
		res = admin.BackupRestored{Restored: report.Restored, Bytes: report.Bytes, Present: report.Present, Failed: report.Failed, Outbound: report.Outbound, Complete: report.Complete()}
		res.Objects = report.Objects.Restored + report.Objects.Collections
		res.DifferentObjects = report.Objects.Different
		return err
	})
	return res, err
}
