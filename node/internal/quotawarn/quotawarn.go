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
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/quota"
)

const (
	maxAccounts   = quota.MaxAccounts
	roundInterval = time.Second
	maxRetries    = 100 // per round, so that thousands of migrating accounts cost little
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
type table map[key]quota.Usage

// A key includes the shard, because after a move the old shard still reports the account, as empty.
type key struct {
	shard   covey.ShardID
	account covey.AccountID
}

func keyOf(u quota.Usage) key { return key{u.Shard, u.Account} }

// A Service warns and lists the accounts of the shards that this node leads. It is safe for concurrent use.
type Service struct {
	cfg                       Config
	stored, failures, skipped prometheus.Counter

	postponed table // used only by Run

	mu      sync.Mutex // guards the fields below
	near    table      // the accounts that are full enough for a warning to be in effect
	pending table      // the accounts whose state may have to change
}

// New returns a Service that knows no accounts yet.
func New(cfg Config) *Service {
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})
	}
	return &Service{
		cfg:       cfg,
		stored:    counter("covey_quota_warnings_total", "Quota warnings that this node, as a shard's leader, put in an Inbox."),
		failures:  counter("covey_quota_warning_failures_total", "Failed attempts to store or record a quota warning. They are retried."),
		skipped:   counter("covey_quota_warning_overflows_total", "Times that an account was left for the next scan, because too many are nearly full."),
		postponed: table{},
		near:      table{},
		pending:   table{},
	}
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
func (s *Service) Run(ctx context.Context) {
	for range ctxtime.Every(ctx, roundInterval) {
		s.round(ctx)
	}
}

func (s *Service) round(ctx context.Context) {
	due := s.takeDue()
	if len(due) == 0 {
		return
	}
	led := s.cfg.Led()
	s.evict(led)
	stalled := make(map[covey.ShardID]bool)
	for id, u := range due {
		_, isRetry := s.postponed[id]
		delete(s.postponed, id)
		if !slices.Contains(led, u.Shard) {
			continue
		}
		if stalled[u.Shard] {
			s.put(s.postponed, u)
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, updateTimeout)
		err := s.update(attempt, u)
		stalled[u.Shard] = attempt.Err() != nil // its other accounts would wait just as long
		cancel()
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			continue
		}
		s.put(s.postponed, u)
		if errors.Is(err, errPostponed) {
			continue
		}
		s.failures.Inc()
		if !isRetry {
			s.cfg.Logger.Warn("cannot update a quota warning; will retry", "shard", uint32(u.Shard), "account", uint64(u.Account), "err", err)
		}
	}
}

// takeDue returns the pending accounts, and a random selection of the postponed ones.
func (s *Service) takeDue() table {
	due := table{}
	for id, u := range s.postponed {
		if len(due) == maxRetries {
			break
		}
		due[id] = u
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(due, s.pending)
	clear(s.pending)
	return due
}

// evict drops the accounts of other leaders once their space is needed. They are kept until then,
// because no scan follows a very short loss of leadership.
func (s *Service) evict(led []covey.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.near) >= maxAccounts {
		maps.DeleteFunc(s.near, func(_ key, u quota.Usage) bool { return !slices.Contains(led, u.Shard) })
	}
}
