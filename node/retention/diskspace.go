package retention

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/storage"
)

const (
	// maxStep caps the growth of the rounds. Compaction cannot free more than this in one interval, so
	// larger rounds would purge mail whose space is not needed.
	maxStep = 1 << 30

	// entryOverhead is the database space of an entry, in bytes. Counting it bounds the entries in a
	// round, however small they are.
	entryOverhead = 256

	// candidatePage is the number of candidates read at a time from a shard or the directory.
	candidatePage = 256
)

// A candidate is a retained entry or a removed account that could be purged to free disk space.
type candidate struct {
	shard   covey.ShardID
	deleted time.Time
	size    int64
	entry   storage.Retained
	account *directory.Retained // nil for an entry
	last    bool                // the last of a full page; older candidates than the next may follow it
}

// freeSpace purges the oldest deleted mail of the given shards, if a round is due. A purge frees
// space only after compaction, on other nodes too, so the amount needed is found by trial.
func (p *Purger) freeSpace(ctx context.Context, low []covey.ShardID) error {
	if len(low) == 0 {
		p.step = 0
		return nil
	}
	if p.cfg.Now().Before(p.nextStep) {
		return nil
	}
	step := max(min(2*p.step, maxStep), p.cfg.Step)
	var purged int64
	var errs []error
	var upto time.Time
	for purged < step && len(low) > 0 && ctx.Err() == nil {
		list, err := p.oldest(low, step-purged)
		if errs = append(errs, err); len(list) == 0 {
			break
		}
		byShard := map[covey.ShardID][]candidate{}
		for _, c := range list {
			byShard[c.shard] = append(byShard[c.shard], c)
		}
		for _, id := range slices.Sorted(maps.Keys(byShard)) {
			n, err := p.purgeCandidates(ctx, id, byShard[id])
			if purged += n; err != nil {
				errs, low = append(errs, err), slices.DeleteFunc(low, func(s covey.ShardID) bool { return s == id })
			}
		}
		upto = list[len(list)-1].deleted
	}
	if p.step = 0; purged > 0 {
		p.step, p.nextStep = step, p.cfg.Now().Add(p.cfg.StepInterval)
		p.log.Warn("disk space is low: purged the oldest deleted mail before its time", "bytes", purged, "deleted_by", upto)
	}
	return errors.Join(errs...)
}

// oldest returns the oldest candidates in the given shards, until they add up to the given size. It
// may return fewer although there are more.
func (p *Purger) oldest(shards []covey.ShardID, size int64) ([]candidate, error) {
	all, err := p.removedAccounts(shards)
	errs := []error{err}
	for _, id := range shards {
		r, err := p.cfg.Shards.Local(id)
		if err != nil {
			continue // the replica has moved to another node
		}
		list, err := r.OldestRetained(pagesize.Of(candidatePage))
		errs = append(errs, err)
		for i, e := range list {
			all = append(all, candidate{shard: id, deleted: e.Deleted, size: e.Message.Size + entryOverhead, entry: e, last: i == pagesize.Of(candidatePage)-1})
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int { return a.deleted.Compare(b.deleted) })
	for i, c := range all {
		if size -= c.size; size <= 0 || c.last {
			all = all[:i+1]
			break
		}
	}
	return all, errors.Join(errs...)
}

// removedAccounts returns a page of the oldest removed accounts in the given shards.
func (p *Purger) removedAccounts(shards []covey.ShardID) (list []candidate, err error) {
	for after := (directory.Retained{}); ; {
		page, err := p.cfg.Directory.RetainedAccounts(after, 0)
		if err != nil || len(page) == 0 {
			return list, err
		}
		for _, a := range page {
			if after = a; !slices.Contains(shards, a.Shard) || p.cfg.Keep != nil && p.cfg.Keep(a.ID) {
				continue
			}
			c := candidate{shard: a.Shard, deleted: a.Removed, size: p.accountSize(a.Account) + entryOverhead, account: &a, last: len(list) == pagesize.Of(candidatePage)-1}
			if list = append(list, c); c.last {
				return list, nil
			}
		}
	}
}

// accountSize returns the size of an account's mail, or 0 if it is unknown.
func (p *Purger) accountSize(a directory.Account) int64 {
	r, err := p.cfg.Shards.Local(a.Shard)
	if err != nil {
		return 0
	}
	used, _ := r.Account(a.ID)
	return used.Bytes
}

// purgeCandidates purges candidates of one shard and returns the size of those that it purged.
func (p *Purger) purgeCandidates(ctx context.Context, id covey.ShardID, list []candidate) (size int64, err error) {
	var entries []storage.Retained
	for _, c := range list {
		if c.account == nil {
			entries, size = append(entries, c.entry), size+c.size
		}
	}
	if len(entries) > 0 {
		if err := p.purge(ctx, id, entries, reasonDisk); err != nil {
			return 0, err
		}
	}
	for _, c := range list {
		if c.account == nil {
			p.noteLoss(c)
		}
	}
	for _, c := range list {
		if c.account == nil {
			continue
		}
		if err := p.purgeAccount(ctx, c); err != nil {
			return size, err
		}
		p.noteLoss(c)
		size += c.size
	}
	return size, nil
}

// purgeAccount ends the grace period of a removed account. The directory's leader then deletes its
// mail.
func (p *Purger) purgeAccount(ctx context.Context, c candidate) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if _, err := p.cfg.Directory.PurgeAccount(ctx, *c.account); err != nil {
		return err
	}
	p.purged.WithLabelValues(reasonDisk).Add(float64(c.size - entryOverhead))
	p.log.Warn("disk space is low: purged a removed account before its time", "account", c.account.Address.String(), "id", uint64(c.account.ID))
	return nil
}
