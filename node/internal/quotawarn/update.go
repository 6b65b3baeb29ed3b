package quotawarn

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/node/quota"
	"github.com/covey-mail/covey/storage"
)

const (
	updateTimeout  = 5 * time.Second  // per account
	maxCopyLockAge = 15 * time.Second // a running copy renews its lock every second
)

var errGone = errors.New("the account has been removed or moved")

// update brings an account's state in line with its usage, and stores a warning if one is due.
func (s *Service) update(ctx context.Context, u quota.Usage) error {
	outdated, err := s.isOutdated(u)
	if outdated {
		err = s.change(ctx, u)
	}
	if errors.Is(err, storage.ErrMoved) {
		if _, err = s.owner(ctx, u); err == nil {
			return walk.ErrPostponed // the move may still be canceled
		}
	}
	if errors.Is(err, errGone) {
		return nil
	}
	return err
}

// isOutdated reads only the local replica, because nearly all accounts need no change.
func (s *Service) isOutdated(u quota.Usage) (bool, error) {
	r, err := s.cfg.Shards.Local(u.Shard)
	if err != nil {
		return false, err
	}
	old, _, err := readState(r, u.Account)
	return err == nil && old.next(u.Bytes, u.Quota) != old, err
}

// change decides again from current data, because u may be seconds old.
func (s *Service) change(ctx context.Context, u quota.Usage) error {
	if _, err := s.owner(ctx, u); err != nil { // a long migration must not cost requests to other nodes
		return err
	}
	r, err := s.cfg.Shards.Read(ctx, u.Shard)
	if err != nil {
		return err
	}
	if err := s.checkNoCopy(r, u.Account); err != nil {
		return err
	}
	if move, err := r.MoveState(u.Account); err != nil || move.Phase != storage.Settled {
		return cmp.Or(err, walk.ErrPostponed) // the new shard would filter a warning that is passed on to it
	}
	// An import marks the account as migrating before it releases the lock, so this order misses none.
	if err := s.cfg.Directory.CatchUp(ctx); err != nil {
		return err
	}
	a, err := s.owner(ctx, u)
	if err != nil {
		return err
	}
	stored, err := r.Account(a.ID)
	if err != nil {
		return err
	}
	old, version, err := readState(r, a.ID)
	if err != nil {
		return err
	}
	next := old.next(stored.Bytes, a.Quota)
	if next == old {
		return nil
	}
	if next.Warnings > old.Warnings {
		if err := s.store(ctx, warning{to: a, used: stored.Bytes, state: next}); err != nil {
			return err
		}
	}
	return s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).ChangeRecords(ctx, next.replacing(version))
}

// owner returns the account if the directory allows a warning to be stored now.
func (s *Service) owner(ctx context.Context, u quota.Usage) (directory.Account, error) {
	a, err := s.cfg.Directory.ByID(ctx, u.Account)
	switch {
	case errors.Is(err, covey.NotFound), err == nil && a.Shard != u.Shard:
		return a, errGone
	case a.Migrating: // its UIDs are still assigned by the old server
		return a, walk.ErrPostponed
	case !feature.QuotaWarnings.On(s.cfg.Directory.Level()): // an older leader would not maintain the state
		return a, walk.ErrPostponed
	}
	return a, err
}

// checkNoCopy returns walk.ErrPostponed during a restore, undelete, import or copy into the account, which
// may have planned its UIDs. It does not take their lock, because that could make one of them fail.
func (s *Service) checkNoCopy(r storage.Reader, id covey.AccountID) error {
	lock, err := r.Record(id, storage.ImportRecord, fixedtext.CopyLockKey)
	if errors.Is(err, covey.NotFound) {
		return nil
	}
	if err == nil && s.cfg.Now().Sub(lock.Time).Abs() < maxCopyLockAge {
		return walk.ErrPostponed
	}
	return err
}
