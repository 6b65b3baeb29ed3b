package transfer

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

// Retained returns a page of an account's deleted messages and folders, in order of deletion. The
// page starts after the entry with the given ID, and is empty at the end.
func (c *Client) Retained(ctx context.Context, a Account, after uint64) ([]storage.Retained, error) {
	return retainedPage(ctx, c, a, storage.RetainedQuery{After: after, Limit: pagesize.Of(storage.MaxRetainedIDs)})
}

func retainedPage(ctx context.Context, c *Client, a Account, q storage.RetainedQuery) ([]storage.Retained, error) {
	q.Account = a.ID
	p, _, err := query[page[storage.Retained]](ctx, c, a.Shard, opRetained, q)
	return p.Items, err
}

// EachRetained calls fn with each batch of the entries that the filter selects. Entries that are
// deleted during the call are left out, so it ends even if a client deletes whatever fn recovers.
func (c *Client) EachRetained(ctx context.Context, a Account, f storage.RetainedFilter, fn func([]storage.Retained) error) error {
	// An older node ignores Removed, and returns deleted mail that the filter then rejects.
	newest, err := retainedPage(ctx, c, a, storage.RetainedQuery{Newest: true, Limit: 1, Removed: f.Removed})
	if err != nil || len(newest) == 0 {
		return err
	}
	for after, last := uint64(0), newest[0].ID; after < last; {
		list, err := retainedPage(ctx, c, a, storage.RetainedQuery{After: after, Limit: pagesize.Of(storage.MaxRetainedIDs), Removed: f.Removed})
		if err != nil || len(list) == 0 {
			return err
		}
		after = list[len(list)-1].ID
		if list = slices.DeleteFunc(list, func(e storage.Retained) bool { return e.ID > last || !f.Matches(&e) }); len(list) == 0 {
			continue
		}
		if err := fn(list); err != nil {
			return err
		}
	}
	return nil
}

func (h handler) retained(_ context.Context, q storage.RetainedQuery) (page[storage.Retained], error) {
	q.Limit = min(max(q.Limit, 1), pagesize.Of(storage.MaxRetainedIDs))
	list, err := h.r.Retained(q)
	return page[storage.Retained]{list, len(list) > 0}, err
}

// A RetainingAccount is an account that has deleted messages or folders that can be recovered.
type RetainingAccount struct {
	ID    covey.AccountID
	Total storage.RetainedTotal
}

type retainingRequest struct {
	After covey.AccountID
	Limit int
}

// RetainingAccounts returns a page of the shard's accounts that retain something, in ascending
// order and starting after the given ID. The page is empty at the end.
func (c *Client) RetainingAccounts(ctx context.Context, shard covey.ShardID, after covey.AccountID, limit int) ([]RetainingAccount, error) {
	p, _, err := query[page[RetainingAccount]](ctx, c, shard, opRetaining, retainingRequest{after, limit})
	return p.Items, err
}

// RetainedTotal returns the totals of what an account retains.
func (c *Client) RetainedTotal(ctx context.Context, a Account) (storage.RetainedTotal, error) {
	list, err := c.RetainingAccounts(ctx, a.Shard, a.ID-1, 1)
	if err != nil || len(list) == 0 || list[0].ID != a.ID {
		return storage.RetainedTotal{}, err
	}
	return list[0].Total, nil
}

func (h handler) retaining(_ context.Context, req retainingRequest) (p page[RetainingAccount], err error) {
	ids, err := h.r.RetainingAccounts(req.After, min(max(req.Limit, 1), pagesize.Of(pageMessages)))
	for _, id := range ids {
		total, err := h.r.RetainedTotal(id)
		if err != nil {
			return p, err
		}
		p.Items, p.More = append(p.Items, RetainingAccount{id, total}), true
	}
	return p, err
}
