// Package retention purges deleted mail: when its grace period ends, when an account retains more
// than its quota, and when full disks keep new mail out. Each node purges the shards that it leads. The shards
// store what is retained (see storage.Retention), but all decisions that depend on a clock, a
// setting or a disk are made here.
package retention

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/internal/autosave"
	"github.com/covey-mail/covey/storage"
)

// Directory is the part of *directory.Service that a Purger uses.
type Directory interface {
	Settings() directory.Settings
	ByID(context.Context, covey.AccountID) (directory.Account, error)
	RetainedAccounts(after directory.Retained, limit int) ([]directory.Retained, error)
	PurgeAccount(context.Context, directory.Retained) (directory.Drop, error)
}

// Config configures a Purger. Fields are required unless noted otherwise.
type Config struct {
	Shards    mailbox.Shards
	Directory Directory

	// Keep reports whether a removed account must be kept even if a disk runs low. It may be nil.
	Keep func(covey.AccountID) bool

	// Limit returns how many bytes an account with a quota may retain, or 0 for no limit. If it is nil,
	// the limit is the quota.
	Limit func(id covey.AccountID, quota int64) int64

	// SyncDirectory waits until Directory reflects every change committed before the call.
	SyncDirectory func(context.Context) error

	Led func() []covey.ShardID   // the shards that this node leads
	Low func(covey.ShardID) bool // whether the shard defers new mail for lack of disk space

	// While disk space is low, the first round purges Step bytes, and each further round twice as
	// many. StepInterval is the time between rounds, in which compaction frees the space.
	Step         int64
	StepInterval time.Duration

	// Journal, which is optional, records the purges for disk space under this node's Hostname.
	Journal  Journal
	Hostname string

	Now    func() time.Time
	Logger *slog.Logger
}

// A Purger purges deleted mail. Only Collectors may be called concurrently with other methods.
type Purger struct {
	cfg    Config
	log    *slog.Logger
	purged *prometheus.CounterVec

	checked  map[covey.ShardID]covey.AccountID // the last account whose quota was checked
	step     int64                             // bytes purged by the last round for disk space; 0 if space is not low
	nextStep time.Time

	unreported *loss
}

// Values of the reason label.
const (
	reasonExpired = "expired"
	reasonQuota   = "quota"
	reasonDisk    = "disk"
)

// commandTimeout limits each request, so that a shard without a quorum does not delay the others.
const commandTimeout = 5 * time.Second

// New returns a Purger. It does no I/O.
func New(cfg Config) *Purger {
	p := &Purger{cfg: cfg, log: cfg.Logger.With("component", "retention"), checked: map[covey.ShardID]covey.AccountID{}}
	p.purged = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "covey_retained_purged_bytes_total", Help: "Bytes of deleted mail that this node purged in the background, by reason: expired, quota or disk.",
	}, []string{"reason"})
	for _, reason := range []string{reasonExpired, reasonQuota, reasonDisk} {
		p.purged.WithLabelValues(reason)
	}
	return p
}

// Collectors returns the metrics.
func (p *Purger) Collectors() []prometheus.Collector {
	return []prometheus.Collector{p.purged, p.earlyPurgeGauge(), prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_retained_bytes", Help: "Size of the deleted messages that can still be recovered, in the shards that this node leads.",
	}, p.retainedBytes)}
}

func (p *Purger) retainedBytes() (bytes float64) {
	for _, id := range p.cfg.Led() {
		if r, err := p.cfg.Shards.Local(id); err == nil {
			total, _ := r.RetainedTotal(0) // a failed shard is reported elsewhere
			bytes += float64(total.Bytes)
		}
	}
	return bytes
}

// Run makes a pass on every tick until ctx is done.
func (p *Purger) Run(ctx context.Context, tick <-chan time.Time) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if err := job.Try(ctx, p.Pass); err != nil && ctx.Err() == nil {
			p.log.Warn("cannot purge deleted mail; will retry", "err", err)
		}
	}
}

// Pass purges what is due in the shards that this node leads. It proposes nothing if nothing is.
func (p *Purger) Pass(ctx context.Context) error {
	led := p.cfg.Led()
	errs := []error{p.freeSpace(ctx, slices.DeleteFunc(slices.Clone(led), func(id covey.ShardID) bool { return !p.cfg.Low(id) }))}
	errs = append(errs, p.report(ctx))
	for _, id := range led {
		if r, err := p.cfg.Shards.Local(id); err == nil {
			errs = append(errs, p.expire(ctx, id, r), p.checkQuotas(ctx, id, r))
		}
	}
	return errors.Join(errs...)
}

// maxBatches limits the commands for one shard or account in a pass, so that a long backlog does not
// delay the reaction to a full disk.
const maxBatches = 320

// batchSize is the number of entries that one command purges. Each can cost several random reads while
// the shard is locked.
const batchSize = 64

// expire purges the entries whose grace period has ended.
func (p *Purger) expire(ctx context.Context, id covey.ShardID, r storage.Reader) error {
	if first, err := r.OldestRetained(1); err != nil || len(p.expired(first)) == 0 {
		return err
	}
	if err := p.syncDirectory(ctx); err != nil {
		return err
	}
	for range maxBatches {
		list, err := r.OldestRetained(pagesize.Of(batchSize))
		if list = p.expired(list); err != nil || len(list) == 0 {
			return err
		}
		if err := p.purge(ctx, id, list, reasonExpired); err != nil {
			return err
		}
	}
	return nil
}

func (p *Purger) expired(list []storage.Retained) []storage.Retained {
	keep := p.cfg.Directory.Settings().KeepDeleted
	cutoff := p.cfg.Now().Add(-keep).Unix()
	return slices.DeleteFunc(list, func(e storage.Retained) bool { return keep > 0 && e.Deleted.Unix() >= cutoff })
}

// syncDirectory must precede a purge that is based on a setting or a quota. This node's directory
// may not have the latest value yet, and a purge cannot be undone.
func (p *Purger) syncDirectory(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	return p.cfg.SyncDirectory(ctx)
}

// quotaChecks is the number of accounts per shard that one pass checks.
const quotaChecks = 32

// checkQuotas checks the next few accounts against their quotas. A deletion enforces the limit
// itself, so this matters only if the limit has fallen or the deletion had too much to purge.
func (p *Purger) checkQuotas(ctx context.Context, id covey.ShardID, r storage.Reader) error {
	accounts, err := r.RetainingAccounts(p.checked[id], pagesize.Of(quotaChecks))
	if p.checked[id] = 0; len(accounts) == pagesize.Of(quotaChecks) {
		p.checked[id] = accounts[pagesize.Of(quotaChecks)-1]
	}
	for _, a := range accounts {
		if err == nil && p.excess(ctx, r, a) > 0 {
			err = p.trim(ctx, id, r, a)
		}
	}
	return err
}

// excess returns how many bytes an account retains beyond its limit. It is 0 if that is unknown, as
// for a removed account.
func (p *Purger) excess(ctx context.Context, r storage.Reader, id covey.AccountID) int64 {
	a, err := p.cfg.Directory.ByID(ctx, id)
	if err != nil || a.Quota <= 0 {
		return 0
	}
	limit := a.Quota
	if p.cfg.Limit != nil {
		limit = p.cfg.Limit(id, a.Quota)
	}
	total, err := r.RetainedTotal(id)
	if err != nil || limit == 0 {
		return 0
	}
	return total.Bytes - limit
}

// trim purges an account's oldest entries until the rest fit in its limit.
func (p *Purger) trim(ctx context.Context, id covey.ShardID, r storage.Reader, a covey.AccountID) error {
	if err := p.syncDirectory(ctx); err != nil {
		return err
	}
	for range maxBatches {
		excess := p.excess(ctx, r, a)
		list, err := r.Retained(storage.RetainedQuery{Account: a, Kind: storage.RetainedAll, Limit: pagesize.Of(batchSize)})
		n := 0
		for ; n < len(list) && excess > 0; n++ {
			excess -= list[n].Message.Size
		}
		if err != nil || n == 0 {
			return err
		}
		if err := p.purge(ctx, id, list[:n], reasonQuota); err != nil {
			return err
		}
	}
	return nil
}

func (p *Purger) purge(ctx context.Context, id covey.ShardID, list []storage.Retained, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := autosave.DropLocal(ctx, p.cfg.Shards, id, list); err != nil { // one account must not block the shard's purges
		p.log.Warn("cannot delete the autosave of a purged draft", "err", err)
	}
	if _, err := p.cfg.Shards.Propose(ctx, id, storage.Purge{IDs: storage.RetainedIDs(list)}); err != nil {
		return err
	}
	var total storage.RetainedTotal
	for i := range list {
		total.Add(&list[i])
	}
	p.purged.WithLabelValues(reason).Add(float64(total.Bytes))
	return nil
}
