package rejoin

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// noteRemovals reports that an administrator removed mail of an account only on the old node, because
// the cluster may still have it. The removed messages are neither merged nor set aside.
func (s *shardMerge) noteRemovals(ctx context.Context, id covey.AccountID) error {
	afterFork := func(e storage.Retained) bool { return e.Index > s.fork(s.id).High }
	account := transfer.Account{ID: id, Shard: s.id}
	return s.old.Mail.EachRetained(ctx, account, storage.RetainedFilter{Removed: true}, func(list []storage.Retained) error {
		if !slices.ContainsFunc(list, afterFork) {
			return nil
		}
		was, err := findOwner(ctx, s.old.Directory, id)
		if err == nil && was.ID != 0 {
			s.noteChange(was.Address, "removal of mail by an administrator")
		}
		return err
	})
}
