// Package quotawarn warns users whose mailboxes reach 80% and 95% of their quotas, and lists those
// accounts for administrators.
//
// It runs on each shard's leader, and has no scan of its own: package quota reports the accounts that it
// checks. What a user has been told is stored in the account (see state), so it survives restarts, moves
// and restores. The list is kept in memory, and a new leader rebuilds it during its first scan.
//
// Each table holds at most maxAccounts accounts. The next scan reports those that did not fit.
package quotawarn

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/service/walk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/quota"
)

const (
	maxAccounts   = quota.MaxAccounts
	roundInterval = time.Second
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory *directory.Service
	Mailboxes *mailbox.Service
	Shards    mailbox.Shards
	Led       func() []covey.ShardID   // the shards that this node leads
	Scanned   func(covey.ShardID) bool // see quota.Board.Scanned
	Now       func() time.Time
	Logger    *slog.Logger
}

// A table holds the last reported usage of some accounts.
type table map[walk.Key]quota.Usage

// keyOf includes the shard, because after a move the old shard still reports the account, as empty.
func keyOf(u quota.Usage) walk.Key { return walk.Key{Shard: u.Shard, Account: u.Account} }

// A Service warns and lists the accounts of the shards that this node leads. It is safe for concurrent use.
type Service struct {
	cfg                       Config
	stored, failures, skipped prometheus.Counter

	loop  *walk.Loop
	pages map[covey.ShardID]walk.Page // the accounts of due, for the current pass

	mu      sync.Mutex // guards the fields below
	near    table      // the accounts that are full enough for a warning to be in effect
	pending table      // the accounts whose state may have to change
	due     table      // the accounts whose state is outdated, until an attempt succeeds
}

// New returns a Service that knows no accounts yet.
func New(cfg Config) *Service {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	s := &Service{
		cfg:      cfg,
		stored:   counter("covey_quota_warnings_total", "Quota warnings that this node, as a shard's leader, put in an Inbox."),
		failures: counter("covey_quota_warning_failures_total", "Failed attempts to store or record a quota warning. They are retried."),
		skipped:  counter("covey_quota_warning_overflows_total", "Times that an account was left for the next scan, because too many are nearly full."),
		pages:    map[covey.ShardID]walk.Page{},
		due:      table{},
		near:     table{},
		pending:  table{},
	}
	s.loop = walk.New(walk.Config{
		Led: s.startPass, Work: s.work, Timeout: updateTimeout, Backoff: s.backoff, Now: cfg.Now,
		Find: func(id covey.ShardID, _ covey.AccountID) (walk.Page, error) { return s.pages[id], nil },
	})
	return s
}

// Collectors returns the metrics.
func (s *Service) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.stored, s.failures, s.skipped}
}

// Observe implements quota.Config.Checked. It does no I/O, and a delivery to an account with plenty of
// space causes none later.
func (s *Service) Observe(u quota.Usage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, wasNear := s.near[keyOf(u)]
	isNear := percent(u.Bytes, u.Quota) >= firstThreshold-hysteresis
	if isNear {
		s.put(s.near, u)
	} else {
		delete(s.near, keyOf(u))
	}
	// The scan finds the accounts that an earlier leader warned, and that have been cleaned up since.
	if isNear || wasNear || u.FromScan && u.Quota > 0 {
		s.put(s.pending, u)
	}
}

func (s *Service) put(t table, u quota.Usage) {
	if _, ok := t[keyOf(u)]; !ok && len(t) >= maxAccounts {
		s.skipped.Inc()
		return
	}
	t[keyOf(u)] = u
}

// Run stores warnings until ctx is done.
func (s *Service) Run(ctx context.Context) { s.loop.Run(ctx, ctxtime.Tick(ctx, roundInterval)) }

// startPass sorts the reported accounts by shard. It returns the led shards, unless there is no work.
func (s *Service) startPass() []covey.ShardID {
	s.mu.Lock()
	reported := s.pending
	s.pending = table{}
	for k, u := range reported {
		if _, isDue := s.due[k]; isDue { // an attempt may be changing its state, so check it afterwards
			s.pending[k] = u
			delete(reported, k)
		}
	}
	isIdle := len(reported)+len(s.due) == 0
	s.mu.Unlock()
	if isIdle {
		return nil
	}
	led := s.cfg.Led()
	s.evict(led)
	maps.DeleteFunc(reported, func(_ walk.Key, u quota.Usage) bool { // too many to start a goroutine for each
		outdated, err := s.isOutdated(u)
		return err == nil && !outdated
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range reported {
		s.put(s.due, u)
	}
	maps.DeleteFunc(s.due, func(k walk.Key, _ quota.Usage) bool { return !slices.Contains(led, k.Shard) })
	clear(s.pages)
	for k := range s.due {
		page := s.pages[k.Shard]
		page.Add(k.Account, 0)
		s.pages[k.Shard] = page
	}
	return led
}

func (s *Service) work(k walk.Key) walk.Attempt {
	return func(ctx context.Context) error {
		s.mu.Lock()
		u, isDue := s.due[k]
		s.mu.Unlock()
		if !isDue {
			return nil
		}
		err := s.update(ctx, u)
		s.mu.Lock()
		defer s.mu.Unlock()
		if err == nil {
			delete(s.due, k)
		}
		return err
	}
}

func (s *Service) backoff(k walk.Key, err error, attempts int) time.Duration {
	if errors.Is(err, walk.ErrPostponed) {
		return 0
	}
	s.failures.Inc()
	if attempts == 1 {
		s.cfg.Logger.Warn("cannot update a quota warning; will retry", "shard", uint32(k.Shard), "account", uint64(k.Account), "err", err)
	}
	return 0 // walk.MaxRetries limits the cost
}

// evict drops the accounts of other leaders once their space is needed. They are kept until then,
// because no scan follows a very short loss of leadership.
func (s *Service) evict(led []covey.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.near) >= maxAccounts {
		maps.DeleteFunc(s.near, func(_ walk.Key, u quota.Usage) bool { return !slices.Contains(led, u.Shard) })
	}
}
