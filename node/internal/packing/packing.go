// Package packing decides when a node converts its shards to the clustered layout, and when it packs
// their old messages. Package storage does the work, in small steps that commit by themselves.
//
// Neither changes the result of any command, so each replica works on its own. The package stores
// nothing: after a restart, the databases show what remains to be done.
package packing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Level      func() uint32                              // the cluster level
	Shards     func() map[covey.ShardID]storage.State     // the node's replicas
	Checkpoint func(context.Context, covey.ShardID) error // see replica.Host.Checkpoint
	NearlyFull func() bool                                // whether work must pause for lack of disk space
	PackAfter  time.Duration                              // the age at which a message is packed
	Logger     *slog.Logger

	// Damaged reports whether the background job must leave a shard alone, because a write that met its
	// damage would stop it. It may be nil.
	Damaged func(covey.ShardID) bool
}

// A Service converts and packs the shards of one node. It is safe for concurrent use.
type Service struct {
	cfg     Config
	shards  func() map[covey.ShardID]shard
	metrics metrics

	levelSynced atomic.Bool
	progress    atomic.Pointer[admin.Packing]
}

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, shards: cfg.storedShards, metrics: newMetrics()}
}

// enabled reports whether shards may be converted. The directory shows a new level before it is on
// disk, and after a power failure only the stored level keeps an older version from starting.
func (s *Service) enabled(ctx context.Context) (bool, error) {
	if !feature.Packing.On(s.cfg.Level()) {
		return false, nil
	}
	if !s.levelSynced.Load() {
		if err := s.cfg.Checkpoint(ctx, covey.DirectoryShard); err != nil {
			return false, fmt.Errorf("store the cluster level: %w", err)
		}
		s.levelSynced.Store(true)
	}
	return true, nil
}

// A stepFunc does a small part of a conversion or of a packing pass.
type stepFunc func() (done bool, err error)

func (s *Service) runStep(ctx context.Context, id covey.ShardID, step stepFunc) (done bool, err error) {
	start := time.Now()
	done, err = step()
	s.metrics.seconds.Add(time.Since(start).Seconds())
	if errors.Is(err, covey.DiskFull) {
		// The state may reject reads until the Raft host recovers it, which the host does when its own
		// checkpoint fails.
		_ = s.cfg.Checkpoint(ctx, id)
	}
	return done, WithRepair(err)
}
