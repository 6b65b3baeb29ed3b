package upkeep

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/textclean"
)

const (
	// surveyInterval is how often the job looks for databases without checksums, which a snapshot can
	// bring at any time.
	surveyInterval = time.Second

	// The bounds of the backoff after a conversion that failed in or after its checks.
	minBackoff = 2 * time.Second
	maxBackoff = 6 * time.Hour
)

// A Converter adds checksums to the databases of one node, one at a time. It is safe for concurrent use.
type Converter struct {
	s    *Service
	turn chan struct{} // full during a conversion or a pause

	claim     atomic.Pointer[covey.ShardID] // nil between conversions
	unready   atomic.Bool
	claimants sync.Map // the time of each claimant's latest request

	mu      sync.Mutex // guards pending
	pending map[covey.ShardID]attempt
}

// A claimant is a replica on another node that may be converting.
type claimant struct {
	node  covey.NodeID
	shard covey.ShardID
}

// An attempt is the latest failure to convert a database. The zero value means none.
type attempt struct {
	err     error
	backoff time.Duration
	retryAt time.Time
}

func newConverter(s *Service) *Converter { return &Converter{s: s, turn: make(chan struct{}, 1)} }

// Claimed reports whether this node is converting a shard, and so should not lead it. It does not block.
func (c *Converter) Claimed(id covey.ShardID) bool {
	claim := c.claim.Load()
	return claim != nil && *claim == id
}

// ClaimedBy is Claimed for another node. It queries only a node that has announced a conversion.
func (c *Converter) ClaimedBy(ctx context.Context, node covey.NodeID, id covey.ShardID) bool {
	announced, ok := c.claimants.Load(claimant{node, id})
	if !ok {
		return false
	}
	r, err := c.s.send(ctx, node, actionShow, id)
	if err != nil || r.Claimed {
		return true
	}
	c.claimants.CompareAndDelete(claimant{node, id}, announced)
	return false
}

// Ready returns an error while a conversion blocks logins and the lookup of recipients.
func (c *Converter) Ready() error {
	if c.unready.Load() {
		return covey.Errorf(covey.Unavailable, "adding checksums to the directory")
	}
	return nil
}

// Run converts in the background until ctx is canceled.
func (c *Converter) Run(ctx context.Context) {
	for range job.Every(ctx, surveyInterval) {
		ids := c.survey()
		if !c.enabled() || len(ids) == 0 || c.s.cfg.Ready() != nil {
			continue
		}
		// Otherwise the nodes, whose tickers fire together, would keep claiming the same shard.
		ctxtime.Sleep(ctx, rand.N(surveyInterval/2))
		for _, id := range ids {
			if c.due(id) {
				began := time.Now()
				_ = c.convert(ctx, &conversion{Service: c.s, id: id}) // status shows the error
				ctxtime.Sleep(ctx, time.Since(began))
			}
		}
	}
}

// ConvertNow converts the databases of which this node is the sole voter, however long that pauses their
// shards. It reports its progress in databases, and returns a sentence for each that Run will not retry.
func (c *Converter) ConvertNow(ctx context.Context, progress func(done, total int)) (skipped []string) {
	if !c.enabled() {
		return nil
	}
	ids := slices.DeleteFunc(c.survey(), func(id covey.ShardID) bool {
		g, err := c.s.group(id)
		return err != nil || len(c.s.others(g.Voters)) > 0
	})
	for i, id := range ids {
		progress(i, len(ids))
		v := &conversion{Service: c.s, id: id, manual: true}
		err := c.convert(ctx, v)
		// Compaction is the remedy for a full disk, so it must not fail for that reason.
		if err != nil && v.size > maxSmall && !errors.Is(err, covey.DiskFull) {
			skipped = append(skipped, fmt.Sprintf("%s: checksums were not added: %v", name(id), err))
		}
	}
	return skipped
}

// Pause waits for the running conversion, and allows no other until resume is called.
func (c *Converter) Pause(ctx context.Context) (resume func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	select {
	case c.turn <- struct{}{}:
		return func() { <-c.turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *Converter) enabled() bool { return feature.PageChecksums.On(c.s.cfg.Directory.Level()) }

func (c *Converter) convert(ctx context.Context, v *conversion) error {
	resume, err := c.Pause(ctx)
	if err != nil {
		return err
	}
	defer resume()
	began := time.Now()
	err = v.run(ctx)

	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		delete(c.pending, v.id)
		return nil
	}
	a := attempt{err: err, backoff: c.pending[v.id].backoff}
	if v.checked && ctx.Err() == nil { // until then, an attempt costs next to nothing
		a.backoff = min(max(2*a.backoff, minBackoff, time.Since(began)), maxBackoff)
		a.retryAt = time.Now().Add(a.backoff)
		c.s.cfg.Logger.Info("checksums were not added to a database; will retry", "shard", uint32(v.id), "err", err)
	}
	c.pending[v.id] = a
	return err
}

func (c *Converter) due(id covey.ShardID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !time.Now().Before(c.pending[id].retryAt)
}

// survey returns the databases that lack checksums, and records them for status.
func (c *Converter) survey() (ids []covey.ShardID) {
	for _, g := range c.s.cfg.Host.Status() {
		checksummed, err := c.s.cfg.Databases.Checksummed(g.Group)
		if err == nil && !checksummed { // status reports a failed replica separately
			ids = append(ids, g.Group)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	previous := c.pending
	c.pending = make(map[covey.ShardID]attempt)
	for _, id := range ids {
		c.pending[id] = previous[id]
	}
	return ids
}

// progress counts the databases that lack checksums, and says what they are waiting for.
func (c *Converter) progress() (count int, detail string) {
	c.mu.Lock()
	pending := maps.Clone(c.pending)
	c.mu.Unlock()
	if len(pending) == 0 {
		return 0, ""
	}
	if id := c.claim.Load(); id != nil {
		return len(pending), name(*id) + ": adding them now"
	}
	if !c.enabled() {
		return len(pending), "they are added once the upgrade is finalized"
	}
	for _, id := range slices.Sorted(maps.Keys(pending)) {
		if err := pending[id].err; err != nil {
			return len(pending), name(id) + ": " + textclean.Line(err.Error(), maxText)
		}
	}
	return len(pending), ""
}
