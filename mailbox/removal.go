package mailbox

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// Removals removes mail from an account on behalf of an administrator, and undoes that; see
// storage.Removal. The caller must have checked feature.MailRemoval.
//
// Every method is safe to repeat after any error. Its count is valid even then, but leaves out a batch
// whose outcome is unknown.
type Removals struct{ Account *Account }

// check returns an error if r asks for a removal that can be undone, but the mail would not be kept.
func (m Removals) check(r storage.Removal) error {
	a := m.Account
	switch {
	case r == storage.Removal{}:
		return nil
	case r.ID == 0:
		return covey.Errorf(covey.Invalid, "removal without an ID")
	case a.s.cfg.KeepDeleted == nil || a.s.cfg.KeepDeleted() == 0:
		return covey.Errorf(covey.Invalid, "deleted mail is not kept, so mail can only be removed permanently")
	case a.s.cfg.Room(a.shard) != nil:
		return covey.Errorf(covey.DiskFull, "shard %d has no disk space to keep removed mail; free some space, or remove the mail permanently", a.shard)
	}
	return nil
}

// Remove expunges messages from a folder, and returns how many of them still existed. They are retained
// until r is undone or they expire. If r is zero, they are deleted permanently. Remove returns
// covey.NotFound if the folder has been deleted.
func (m Removals) Remove(ctx context.Context, folder covey.MailboxID, uids []covey.UID, r storage.Removal) (removed int, err error) {
	if err := m.check(r); err != nil || len(uids) == 0 {
		return 0, err
	}
	a := m.Account
	ranges := make([]storage.UIDRange, len(uids))
	for i, uid := range uids {
		ranges[i] = storage.UIDRange{First: uid, Last: uid}
	}
	s := bulkChange{a: a}
	err = s.forEachBatch(ctx, uidset.Normalize(ranges), removalBatchSize(), func(part []storage.UIDRange) storage.Command {
		if r.ID == 0 {
			return storage.Expunge{Account: a.id, Mailbox: folder, UIDs: part}
		}
		return storage.RemoveMessages{Account: a.id, Mailbox: folder, UIDs: part, Time: a.s.cfg.Now(), Removal: r}
	})
	return int(uidset.Count(s.total.UIDs)), err
}

// Hide takes messages out of the account's deleted mail until r is undone, and returns how many of them
// were still there. If r is zero, it purges them. The IDs are from Account.Retained.
func (m Removals) Hide(ctx context.Context, retainedIDs []uint64, r storage.Removal) (hidden int, err error) {
	if err := m.check(r); err != nil {
		return 0, err
	}
	s := bulkChange{a: m.Account}
	for part := range slices.Chunk(retainedIDs, int(removalBatchSize())) {
		res, err := s.try(ctx, storage.HideRetained{Account: s.a.id, IDs: part, Removal: r})
		if err != nil {
			return hidden, err
		}
		s.started = true
		hidden += len(res.Placed)
	}
	return hidden, nil
}

// Undo returns the messages of the removal r.ID to their folders, or to the account's deleted mail if
// Hide took them from there, and returns their number. r.ByOperator says who asks: without it, the
// messages that an operator removed stay removed. A message that its folder cannot accept is skipped,
// and reported as covey.Limit at the end.
//
// For an account without removed mail, Undo costs one index lookup and proposes nothing.
func (m Removals) Undo(ctx context.Context, r storage.Removal) (restored int, err error) {
	a := m.Account
	s := bulkChange{a: a}
	var skipped error
	err = m.each(ctx, func(list []storage.Retained) error {
		list = slices.DeleteFunc(list, func(e storage.Retained) bool { return !r.Undoes(&e) })
		for ids := storage.RetainedIDs(list); len(ids) > 0; {
			res, err := s.try(ctx, storage.UndoRemoval{Account: a.id, IDs: ids, Time: a.s.cfg.Now(), Removal: r})
			if errors.Is(err, covey.Limit) {
				skipped = err
				ids = ids[1:]
				continue
			}
			if err != nil {
				return err
			}
			s.started = true
			ids = ids[len(res.Placed):]
			for _, p := range res.Placed {
				if p.Mailbox != 0 {
					restored++
				}
			}
		}
		return nil
	})
	return restored, cmp.Or(err, skipped)
}

// each calls fn with each page of the account's removed messages.
func (m Removals) each(ctx context.Context, fn func([]storage.Retained) error) error {
	a := m.Account
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return err
	}
	q := storage.RetainedQuery{Account: a.id, Removed: true, Limit: int(removalBatchSize())}
	for {
		list, err := r.Retained(q)
		if err != nil || len(list) == 0 {
			return err
		}
		q.After = list[len(list)-1].ID
		if err := fn(list); err != nil {
			return err
		}
	}
}
