// Package quota tells every node which accounts are over quota, so that any node can reject mail
// for them.
//
// An account's usage is stored only in its shard. The shard's leader checks accounts soon after
// they change, and also scans all accounts slowly. It publishes a short list of the over-quota
// accounts and their usage. Because the list contains usage, a change to a listed account's quota
// takes effect immediately. Other nodes fetch the list by long polling (Watch, Serve).
//
// Delivery never waits for this information, and mail is accepted until the account is known to be
// over quota. An account may therefore exceed its quota by the mail that arrives within a second or
// two.
//
// A node lists at most MaxAccounts accounts, keeping those it found first.
package quota

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/recent"
)

// MaxAccounts limits the number of over-quota accounts that one node publishes.
const MaxAccounts = 65_536

const (
	// roundInterval is the interval between checks of changed accounts, and between steps of the
	// full scan.
	roundInterval = time.Second
	// scanBatch is the number of accounts checked in one step of the full scan.
	scanBatch = 1000
	// scanInterval is the pause between full scans.
	scanInterval = 10 * time.Minute
	// quotaTTL is how long an account's quota is cached.
	quotaTTL = time.Minute
	// maxTouched limits the changed accounts per shard that are waiting for a check. If there are
	// more, the full scan restarts to cover them.
	maxTouched = 65_536
)

// Config configures a Board. All fields but Checked are required.
type Config struct {
	Self     covey.NodeID
	Accounts interface {
		ByID(ctx context.Context, id covey.AccountID) (directory.Account, error)
		InShard(shard covey.ShardID, after covey.AccountID, limit int) ([]directory.Account, error)
	}

	// Led returns the shards that this node leads.
	Led func() []covey.ShardID

	// Leader returns a shard's leader, or 0 if it is unknown.
	Leader func(covey.ShardID) covey.NodeID

	// Used returns an account's usage in bytes, from this node's replica of its shard.
	Used func(covey.ShardID, covey.AccountID) (int64, error)

	// Checked receives the result of each check of an account. It must not block.
	Checked func(Usage)
}

// A Usage is the result of checking an account.
type Usage struct {
	Shard    covey.ShardID
	Account  covey.AccountID
	Bytes    int64 // 0 if the account has no quota
	Quota    int64
	FromScan bool // it was checked by the full scan, and may not have changed
}

// A Board tracks the over-quota accounts that this node publishes and those that it has received
// from other nodes. It is safe for concurrent use.
type Board struct {
	cfg    Config
	quotas *recent.Map[covey.AccountID, cachedQuota] // used only by Run

	mu      sync.Mutex    // guards the fields below
	version version       // of the published list
	dirty   bool          // the list has changed since version was last incremented
	changed chan struct{} // closed when version changes
	led     map[covey.ShardID]*shard
	numOver int // number of over-quota accounts in the shards that this node leads
	remote  map[covey.NodeID]overList
}

// A version identifies one state of a node's list, even across restarts. The zero version means
// that no list has been received.
type version struct{ run, count uint64 }

// An overList is one node's list of over-quota accounts and their usage, by shard.
type overList map[covey.ShardID]map[covey.AccountID]int64

type cachedQuota struct {
	quota int64
	at    time.Time
}

// A shard is the quota state of a shard that this node leads.
type shard struct {
	touched      map[covey.AccountID]bool
	quotaChanges map[covey.AccountID]int64 // accounts whose quota changed, with the new quota
	over         map[covey.AccountID]int64
	scanned      bool // a full scan has finished

	// State of the full scan. Except for rescan, it is used only by Run.
	after  covey.AccountID
	next   time.Time // earliest time of the next step
	rescan bool      // too many accounts changed; restart the scan
}

// New returns an empty Board. It does no I/O.
func New(cfg Config) *Board {
	var run [8]byte
	_, _ = rand.Read(run[:]) // never fails (crypto/rand)
	return &Board{
		cfg: cfg, quotas: recent.New[covey.AccountID, cachedQuota](MaxAccounts),
		version: version{run: binary.LittleEndian.Uint64(run[:]) | 1}, changed: make(chan struct{}),
		led: make(map[covey.ShardID]*shard), remote: make(map[covey.NodeID]overList),
	}
}

// Touch records that an account has changed. It must be cheap, because every replica calls it for
// every applied command.
func (b *Board) Touch(id covey.ShardID, account covey.AccountID) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.led[id]
	switch {
	case s == nil:
	case len(s.touched) < maxTouched:
		s.touched[account] = true
	case !s.touched[account]:
		s.rescan = true
	}
}

// Requote records that an account's quota has changed.
func (b *Board) Requote(a directory.Account) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.led[a.Shard]
	switch {
	case s == nil:
	case len(s.quotaChanges) < maxTouched:
		s.quotaChanges[a.ID] = a.Quota
	default:
		s.rescan = true
	}
}

// Used returns an account's usage if its shard's leader has listed it as over quota, and otherwise
// 0. It only reads memory.
func (b *Board) Used(id covey.ShardID, account covey.AccountID) int64 {
	leader := b.cfg.Leader(id)
	b.mu.Lock()
	defer b.mu.Unlock()
	if leader == b.cfg.Self {
		if s := b.led[id]; s != nil {
			return s.over[account]
		}
		return 0
	}
	return b.remote[leader][id][account]
}

// Over returns the number of over-quota accounts in the shards that this node leads.
func (b *Board) Over() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.numOver
}

// Scanned reports whether this node leads a shard, and has checked all its accounts since it took over.
func (b *Board) Scanned(id covey.ShardID) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.led[id]
	return s != nil && s.scanned
}

// Run checks the accounts of the shards that this node leads until ctx is done.
func (b *Board) Run(ctx context.Context) {
	for range job.NowAndEvery(ctx, roundInterval) {
		b.round(ctx, time.Now())
	}
}

// round handles leadership changes, checks the changed accounts, and advances the full scan. It
// publishes the results once, at the end.
func (b *Board) round(ctx context.Context, now time.Time) {
	defer b.publish()
	b.updateLed()
	left := scanBatch
	for id, s := range b.shards() {
		touched, quotaChanges := b.takeChanges(s)
		for account, quota := range quotaChanges {
			b.quotas.Store(account, cachedQuota{quota, now})
			b.check(s, Usage{Shard: id, Account: account, Quota: quota})
		}
		for account := range touched {
			if ctx.Err() != nil {
				return
			}
			b.checkChanged(ctx, id, s, account, now)
		}
		left -= b.scan(id, s, left, now)
	}
}

// updateLed updates the set of shards that this node leads. For a newly acquired shard, the
// accounts listed by its previous leader are checked first.
func (b *Board) updateLed() {
	leads := b.cfg.Led()
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, s := range b.led {
		if !slices.Contains(leads, id) {
			delete(b.led, id)
			if len(s.over) > 0 {
				b.numOver -= len(s.over)
				b.dirty = true
			}
		}
	}
	for _, id := range leads {
		if b.led[id] != nil {
			continue
		}
		s := &shard{
			touched: make(map[covey.AccountID]bool), quotaChanges: make(map[covey.AccountID]int64), over: make(map[covey.AccountID]int64),
		}
		for _, from := range b.remote {
			for account := range from[id] {
				s.touched[account] = true
			}
		}
		b.led[id] = s
	}
}

func (b *Board) shards() map[covey.ShardID]*shard {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.led)
}

// takeChanges returns and clears the changes that are waiting for a check.
func (b *Board) takeChanges(s *shard) (touched map[covey.AccountID]bool, quotaChanges map[covey.AccountID]int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(s.touched) > 0 { // an empty map is not replaced, so returning it would cause a data race
		touched, s.touched = s.touched, make(map[covey.AccountID]bool)
	}
	if len(s.quotaChanges) > 0 {
		quotaChanges, s.quotaChanges = s.quotaChanges, make(map[covey.AccountID]int64)
	}
	if s.rescan {
		s.rescan, s.after, s.next = false, 0, time.Time{}
	}
	return touched, quotaChanges
}

// scan checks up to limit more accounts of a shard and returns the number checked.
func (b *Board) scan(id covey.ShardID, s *shard, limit int, now time.Time) int {
	if limit <= 0 || now.Before(s.next) {
		return 0
	}
	list, err := b.cfg.Accounts.InShard(id, s.after, limit)
	if err != nil {
		return 0 // the directory is closed, or has already reported its failure
	}
	for _, a := range list {
		b.quotas.Store(a.ID, cachedQuota{a.Quota, now})
		b.check(s, Usage{Shard: id, Account: a.ID, Quota: a.Quota, FromScan: true})
		s.after = a.ID
	}
	if len(list) < limit {
		s.after, s.next = 0, now.Add(scanInterval)
		b.mu.Lock()
		s.scanned = true
		b.mu.Unlock()
	}
	return len(list)
}

// checkChanged checks an account that has changed.
func (b *Board) checkChanged(ctx context.Context, id covey.ShardID, s *shard, account covey.AccountID, now time.Time) {
	q, ok := b.quotas.Load(account)
	if !ok || now.Sub(q.at) >= quotaTTL {
		a, err := b.cfg.Accounts.ByID(ctx, account)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return
		}
		q = cachedQuota{a.Quota, now} // a removed account has no quota
		b.quotas.Store(account, q)
	}
	b.check(s, Usage{Shard: id, Account: account, Quota: q.quota})
}

// check fills in u.Bytes, and records whether the account is over its quota.
func (b *Board) check(s *shard, u Usage) {
	if u.Quota > 0 {
		var err error
		if u.Bytes, err = b.cfg.Used(u.Shard, u.Account); err != nil {
			return // the replica is being removed
		}
	}
	if b.cfg.Checked != nil {
		b.cfg.Checked(u)
	}
	over := u.Quota > 0 && u.Bytes >= u.Quota
	b.mu.Lock()
	defer b.mu.Unlock()
	oldUsed, listed := s.over[u.Account]
	switch {
	case b.led[u.Shard] != s: // no longer led by this node
	case over && !listed && b.numOver < MaxAccounts:
		b.numOver++
		s.over[u.Account] = u.Bytes
		b.dirty = true
	case over && listed && u.Bytes != oldUsed:
		s.over[u.Account] = u.Bytes // published only with the next change to the list
	case !over && listed:
		b.numOver--
		delete(s.over, u.Account)
		b.dirty = true
	}
}

// publish wakes waiting requests if the list has changed.
func (b *Board) publish() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.dirty {
		return
	}
	b.dirty = false
	b.version.count++
	close(b.changed)
	b.changed = make(chan struct{})
}
