package undelete

import (
	"context"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/autosave"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

func mailOf(a admin.Account) transfer.Account { return transfer.Account{ID: a.ID, Shard: a.Shard} }

func deletedFilter(r admin.DeletedRequest) (f storage.RetainedFilter, err error) {
	if f.Since = r.Since; r.Folder != "" {
		f.Folder, err = storage.CleanName(r.Folder)
	}
	return f, err
}

// selectDeleted returns the account and the filter of a request. An address refers to its current
// owner, or else to the last one.
func (s *Service) selectDeleted(ctx context.Context, r admin.DeletedRequest) (transfer.Account, storage.RetainedFilter, error) {
	f, err := deletedFilter(r)
	if err != nil {
		return transfer.Account{}, f, err
	}
	found, err := s.FindAccount(ctx, r.Name)
	switch {
	case err != nil:
		return transfer.Account{}, f, err
	case found.Current != nil:
		return mailOf(*found.Current), f, nil
	}
	return mailOf(found.Removed[0]), f, nil
}

// Deleted returns a page of an account's deleted messages, folders and objects.
func (s *Service) Deleted(ctx context.Context, r admin.DeletedRequest) (admin.DeletedPage, error) {
	page := admin.DeletedPage{Items: []admin.DeletedItem{}}
	a, filter, err := s.selectDeleted(ctx, r)
	if err != nil {
		return page, err
	}
	list, err := transfer.Objects{Client: transfer.NewClient(s.cfg.Transfer), Account: a}.RetainedWithMail(ctx, r.After)
	for _, e := range list {
		if page.Next = e.ID; !filter.Matches(&e) {
			continue
		}
		item := admin.DeletedItem{ID: e.ID, Kind: "message", Deleted: e.Deleted, Folder: e.Folder, Received: e.Message.Date, Bytes: e.Message.Size}
		if e.IsFolder() {
			item.Kind = "folder"
		} else if e.IsObject() {
			d, err := collection.DecodeDeleted(&e)
			if err != nil {
				return page, err
			}
			item.Kind = d.Noun()
		}
		page.Items = append(page.Items, item)
	}
	return page, err
}

// DeletedAccounts returns a page of the accounts that have deleted mail, ordered by shard and ID.
func (s *Service) DeletedAccounts(ctx context.Context, r admin.DeletedAccountsRequest) ([]admin.DeletedAccount, error) {
	const pageSize = 1000
	client, list := transfer.NewClient(s.cfg.Transfer), []admin.DeletedAccount{}
	_, shards := s.cfg.Directory.Cluster()
	for shard, after := max(r.Shard, 1), r.After; len(list) == 0 && uint32(shard) <= shards; {
		page, err := client.RetainingAccounts(ctx, shard, after, pagesize.Of(pageSize))
		if err != nil {
			return nil, err
		}
		if len(page) == 0 {
			shard, after = shard+1, 0
		}
		for _, a := range page {
			after = a.ID
			found, err := s.FindAccount(ctx, fmt.Sprintf("id:%d", a.ID))
			if errors.Is(err, covey.NotFound) { // it is being purged
				continue
			}
			if err != nil {
				return nil, err
			}
			owner := found.Current
			if owner == nil {
				owner = &found.Removed[0]
			}
			// A move leaves a copy behind for a while. Listing it would send the caller's cursor to another shard.
			if owner.Shard != shard {
				continue
			}
			total, err := splitTotal(ctx, transfer.Objects{Client: client, Account: mailOf(*owner)}, a.Total)
			if err != nil && !errors.Is(err, storage.ErrMoved) {
				return nil, err
			}
			list = append(list, admin.DeletedAccount{Account: *owner, DeletedTotal: total, ObjectBytes: a.Total.Bytes - total.Bytes})
		}
	}
	return list, nil
}

// PurgeDeleted permanently deletes an account's deleted mail. For an operator, that includes the mail that
// an administrator has removed, because this is how an account's data is erased.
func (s *Service) PurgeDeleted(ctx context.Context, r admin.DeletedRequest) (admin.DeletedTotal, error) {
	a, filter, err := s.selectDeleted(ctx, r)
	if err != nil {
		return admin.DeletedTotal{}, err
	}
	var total storage.RetainedTotal
	client := transfer.NewClient(s.cfg.Transfer)
	purge := func(list []storage.Retained) error {
		if err := autosave.Drop(ctx, client, a, list); err != nil {
			return err
		}
		for i := range list {
			total.Add(&list[i])
		}
		_, err := applyOne(ctx, client, a.Shard, storage.Purge{IDs: storage.RetainedIDs(list)})
		return err
	}
	err = client.EachRetained(ctx, a, filter, purge)
	byDomainAdmin := s.cfg.IsDomainAdmin != nil && s.cfg.IsDomainAdmin(ctx)
	if err == nil && !byDomainAdmin {
		removed := filter
		removed.Removed = true
		err = client.EachRetained(ctx, a, removed, purge)
	}
	purged := describeTotal(total)
	if err == nil && filter.Folder == "" {
		purged.Objects, err = purgeObjects(ctx, transfer.Objects{Client: client, Account: a}, filter)
	}
	return purged, err
}

// applyOne applies an idempotent command. If the shard rejects it, applyOne returns both the result
// and its error.
func applyOne(ctx context.Context, c *transfer.Client, shard covey.ShardID, cmd storage.Command) (*storage.Result, error) {
	results, err := c.ApplyIdempotent(ctx, shard, cmd)
	if err != nil {
		return nil, err
	}
	return results[0], results[0].Err
}

// Total returns the totals of an account's deleted mail. It returns nil if there is none, or
// if the shard does not answer promptly.
func (s *Service) Total(ctx context.Context, a transfer.Account) *admin.DeletedTotal {
	ctx, cancel := context.WithTimeout(ctx, peers.Timeout)
	defer cancel()
	client := transfer.NewClient(s.cfg.Transfer)
	client.RetryTimeout = 0
	total, err := client.RetainedTotal(ctx, a)
	if err != nil || total == (storage.RetainedTotal{}) {
		return nil
	}
	split, _ := splitTotal(ctx, transfer.Objects{Client: client, Account: a}, total) // after a timeout, the sum is still right
	return &split
}
