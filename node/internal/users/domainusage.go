package users

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// catchUpTimeout limits the wait for a shard's latest changes. It outlasts an election.
const catchUpTimeout = 5 * time.Second

// A Meter adds up the storage of domains.
type Meter struct {
	Users *Service

	// ReadIndex waits until the local replica of a shard has all committed changes.
	ReadIndex func(context.Context, covey.ShardID) error
}

// Measure sets the Usage of each domain. It reads all their accounts, one batch at a time, and small
// domains share a batch.
func (m Meter) Measure(ctx context.Context, domains []*admin.Domain) error {
	r := measurement{Meter: m, unreachable: make(map[covey.ShardID]bool)}
	r.catchUp(ctx, covey.DirectoryShard)
	for _, d := range domains {
		if err := r.addDomain(ctx, d); err != nil {
			return err
		}
	}
	return r.flush(ctx)
}

type domainTotal struct {
	admin.DomainUsage
	name    string
	version uint64 // of the domain, before its accounts were listed
}

// A measurement is the state of one call of Measure.
type measurement struct {
	Meter
	unreachable map[covey.ShardID]bool // later batches do not wait for these again
	batch       []meteredAccount
}

type meteredAccount struct {
	directory.Account
	total *domainTotal
}

// addDomain adds a domain's accounts to the batch, and flushes it whenever it is full.
func (r *measurement) addDomain(ctx context.Context, d *admin.Domain) error {
	dir := r.Users.cfg.Directory
	total := &domainTotal{name: d.Name, version: directory.DomainIndex{Directory: dir}.Version(d.Name)}
	u, err := directory.Hosting{Directory: dir}.Usage(d.Name)
	if err != nil {
		return err
	}
	total.DomainUsage = admin.DomainUsage{
		Accounts: u.Accounts, Aliases: u.Aliases, AssignedBytes: u.AssignedBytes, UnlimitedAccounts: u.UnlimitedAccounts,
		Incomplete: r.unreachable[covey.DirectoryShard],
	}
	d.Usage = &total.DomainUsage
	size := pagesize.Of(maxUsageAccounts)
	page := directory.Page{Domain: d.Name}
	for {
		page.Limit = size - len(r.batch)
		accounts, err := dir.Accounts(page)
		if err != nil && !errors.Is(err, covey.NotFound) { // otherwise the domain has just been removed
			return err
		}
		for _, a := range accounts {
			r.batch = append(r.batch, meteredAccount{a, total})
			page.After = a.Address
		}
		if len(r.batch) < size {
			return nil
		}
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
}

// flush adds the usage of the batch's accounts to their totals, and empties it. An account that has moved
// since it was listed is read again, because its former shard may already have dropped its mail.
func (r *measurement) flush(ctx context.Context) error {
	for len(r.batch) > 0 && ctx.Err() == nil {
		batch := r.takeReachable(ctx)
		accounts := make([]directory.Account, len(batch))
		for i, a := range batch {
			accounts[i] = a.Account
		}
		used, err := r.Users.usages(ctx, accounts)
		if err != nil {
			return err
		}
		r.catchUp(ctx, covey.DirectoryShard)
		for i, a := range batch {
			switch shard := r.currentShard(ctx, a); {
			case shard != a.Shard:
				a.Shard = shard
				r.batch = append(r.batch, a)
			case used[i] == unknownUsage:
				r.unreachable[shard] = true
				a.total.Incomplete = true
			default:
				a.total.UsedBytes += used[i].bytes
				a.total.Incomplete = a.total.Incomplete || r.unreachable[covey.DirectoryShard]
			}
		}
	}
	return ctx.Err()
}

// takeReachable empties the batch, and returns the accounts whose shards can be read. A local replica
// that is cut off or being rebuilt could be read too, but would silently report too little.
func (r *measurement) takeReachable(ctx context.Context) []meteredAccount {
	batch := r.batch
	r.batch = nil
	local := make(map[covey.ShardID]bool)
	for _, a := range batch {
		if _, ok := r.Users.cfg.Replicas.Reader(a.Shard); ok {
			local[a.Shard] = true
		}
	}
	r.catchUp(ctx, slices.Collect(maps.Keys(local))...)
	return slices.DeleteFunc(batch, func(a meteredAccount) bool {
		a.total.Incomplete = a.total.Incomplete || r.unreachable[a.Shard]
		return r.unreachable[a.Shard]
	})
}

// catchUp updates local replicas, and records those that it could not update as unreachable.
func (r *measurement) catchUp(ctx context.Context, shards ...covey.ShardID) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	errs := make([]error, len(shards))
	var wg sync.WaitGroup
	for i, id := range shards {
		if !r.unreachable[id] {
			wg.Go(func() { errs[i] = r.ReadIndex(ctx, id) })
		}
	}
	wg.Wait()
	for i, id := range shards {
		if errs[i] != nil {
			r.unreachable[id] = true
		}
	}
}

// currentShard returns the shard that an account is in now. A removed account stays where it was listed.
func (r *measurement) currentShard(ctx context.Context, a meteredAccount) covey.ShardID {
	dir := r.Users.cfg.Directory
	if (directory.DomainIndex{Directory: dir}).Version(a.total.name) == a.total.version {
		return a.Shard
	}
	if current, err := dir.ByID(ctx, a.ID); err == nil {
		return current.Shard
	}
	return a.Shard
}
