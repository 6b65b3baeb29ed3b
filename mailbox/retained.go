package mailbox

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey/storage"
)

// KeepDeleted returns how long deleted mail can be recovered, or 0 if deletion is permanent. It is
// permanent while the shard has no disk space, so that deleting mail frees some.
func (a *Account) KeepDeleted() time.Duration {
	if a.s.cfg.KeepDeleted == nil || a.s.cfg.Room(a.shard) != nil {
		return 0
	}
	return a.s.cfg.KeepDeleted()
}

// retention returns the Retention for a deletion that the user has requested.
func (a *Account) retention() storage.Retention {
	if a.KeepDeleted() == 0 {
		return storage.Retention{}
	}
	limit := a.quota
	if a.s.cfg.RetainLimit != nil {
		limit = a.s.cfg.RetainLimit(a.id, a.quota)
	}
	return storage.Retention{Time: a.s.cfg.Now(), Limit: limit}
}

// Discard is like Remove, but the messages cannot be recovered. It is for messages that the user
// did not delete, such as the previous version of a draft.
func (v *View) Discard(ctx context.Context, uids []storage.UIDRange) (*storage.Result, error) {
	return v.expunge(ctx, storage.Expunge{UIDs: uids})
}

// Retained returns a page of the account's deleted messages and folders, most recently deleted
// first, with the messages' summaries. The page continues after the entry with the given ID, or is
// the first if that is 0. Messages that an administrator removed are left out.
func (a *Account) Retained(ctx context.Context, after uint64, limit int) ([]storage.Retained, error) {
	r, err := a.s.cfg.Shards.Read(ctx, a.shard)
	if err != nil {
		return nil, err
	}
	q := storage.RetainedQuery{Account: a.id, After: after, Newest: true}
	var list []storage.Retained
	for len(list) < limit {
		q.Limit = limit - len(list)
		page, err := r.Retained(q)
		if err != nil || len(page) == 0 {
			return list, err
		}
		list, q.After = append(list, page...), page[len(page)-1].ID
	}
	return list, nil
}

// RetainedSummary returns the encoded summary of a retained message. It returns covey.NotFound if
// the message has been purged since it was listed.
func (a *Account) RetainedSummary(e *storage.Retained) ([]byte, error) {
	r, err := a.s.cfg.Shards.Local(a.shard)
	if err != nil {
		return nil, err
	}
	return r.Summary(e.Message.Body)
}

// Recovered describes what Undelete brought back.
type Recovered struct {
	storage.RetainedTotal
	Places  []string // the folders that received messages
	Present int      // messages that were skipped because the account already has them
}

// Undelete recovers the retained entries that the predicate selects, in order of deletion; see
// storage.Undelete. It stops at the first that cannot be recovered, for example with
// covey.OverQuota. The result is valid even after an error.
func (a *Account) Undelete(ctx context.Context, selected func(*storage.Retained) bool) (Recovered, error) {
	return a.undelete(ctx, storage.Undelete{KeepIdentical: a.s.cfg.KeepIdentical == nil || a.s.cfg.KeepIdentical()}, selected)
}

// UndeleteToInbox is like Undelete, but puts the messages in the Inbox and recovers no folders. It needs
// directory.LevelPeople.
func (a *Account) UndeleteToInbox(ctx context.Context, selected func(*storage.Retained) bool) (Recovered, error) {
	done, err := a.undelete(ctx, storage.Undelete{ToInbox: true}, func(e *storage.Retained) bool { return !e.IsFolder() && selected(e) })
	if done.Messages > 0 {
		done.Places = []string{storage.Inbox}
	}
	return done, err
}

// undelete takes its options from cmd.
func (a *Account) undelete(ctx context.Context, cmd storage.Undelete, selected func(*storage.Retained) bool) (Recovered, error) {
	cmd.Account, cmd.Quota, cmd.MaxMailboxes = a.id, a.quota, a.s.cfg.MaxMailboxes
	var done Recovered
	s := bulkChange{a: a}
	err := a.eachRetained(ctx, func(list []storage.Retained) error {
		list = slices.DeleteFunc(list, func(e storage.Retained) bool { return !selected(&e) })
		for len(list) > 0 {
			cmd.IDs, cmd.Time = storage.RetainedIDs(list), a.s.cfg.Now()
			res, err := s.tryWithCopyLock(ctx, cmd)
			if err != nil {
				return err
			}
			for i, p := range res.Placed {
				done.add(&list[i], p)
			}
			s.started, list = true, list[len(res.Placed):]
		}
		return nil
	})
	return done, err
}

func (r *Recovered) add(e *storage.Retained, p storage.Placed) {
	if p.Repeat && !e.IsFolder() {
		r.Present++
	}
	if p.Repeat || p.Mailbox == 0 && !e.IsFolder() { // a folder comes back with its first message
		return
	}
	if r.Add(e); !e.IsFolder() && !slices.Contains(r.Places, e.Folder) {
		r.Places = append(r.Places, e.Folder)
	}
}

// eachRetained calls fn with each page of the entries that the account retained when it was called.
func (a *Account) eachRetained(ctx context.Context, fn func([]storage.Retained) error) error {
	newest, err := a.Retained(ctx, 0, 1)
	if err != nil || len(newest) == 0 {
		return err
	}
	r, err := a.s.cfg.Shards.Local(a.shard)
	for q := (storage.RetainedQuery{Account: a.id, Limit: int(removalBatchSize())}); err == nil && q.After < newest[0].ID; {
		var list []storage.Retained
		if list, err = r.Retained(q); err != nil || len(list) == 0 {
			break
		}
		q.After = list[len(list)-1].ID
		err = fn(slices.DeleteFunc(list, func(e storage.Retained) bool { return e.ID > newest[0].ID }))
	}
	return err
}

// purgeRetained permanently deletes everything that the account retains, in batches.
func (s *bulkChange) purgeRetained(ctx context.Context) error {
	purge := func(list []storage.Retained) error {
		return s.do(ctx, storage.Purge{IDs: storage.RetainedIDs(list)})
	}
	if err := s.a.eachRetained(ctx, purge); err != nil {
		return err
	}
	return Removals{s.a}.each(ctx, purge)
}
