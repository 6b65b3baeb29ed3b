package topology

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/naming"
)

// RenewValidity starts the renewal of every UIDVALIDITY. The shards' leaders finish it, even across
// restarts. If a renewal is already in progress, it is not started again.
func (s *Service) RenewValidity(ctx context.Context, r admin.RenewRequest) error {
	if r.Hold {
		if err := s.cfg.Directory.HoldOutbound(ctx, restorehold.FromSnapshot); err != nil {
			return err
		}
	}
	if len(s.cfg.Directory.RenewingShards()) > 0 {
		return nil
	}
	return s.cfg.Directory.BeginRenewal(ctx)
}

// MarkRestored prepares a new cluster for mail from a backup: it holds outbound mail, and begins an
// era so that no OBJECTID of the original cluster is assigned again.
func (s *Service) MarkRestored(ctx context.Context, _ admin.Empty) error {
	if err := s.cfg.Directory.HoldOutbound(ctx, restorehold.FromBackup); err != nil {
		return err
	}
	return s.cfg.Directory.BeginEra(ctx)
}

// RecreateShard recreates, empty, a shard that had no survivor in a recovery. Its accounts are usable
// as soon as it returns, unless r.StayLost is set. It is safe to repeat after an interruption.
func (s *Service) RecreateShard(ctx context.Context, r admin.ShardRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 2*lossTimeout)
	defer cancel()
	if err := s.cfg.Directory.Confirm(ctx); err != nil {
		return err
	}
	if !s.cfg.Directory.Lost(r.Shard) {
		return covey.Errorf(covey.NotFound, "shard %d is not lost: see covey status", r.Shard)
	}
	exists := false
	for _, m := range s.cfg.Directory.Nodes() {
		shards, err := s.cfg.View.At(ctx, m.ID)
		if err != nil { // an interrupted attempt may have recreated the shard there
			return cluster.Unreached(m.ID, err)
		}
		exists = exists || slices.ContainsFunc(shards, func(sh admin.Shard) bool {
			return sh.ID == r.Shard && len(sh.Replicas) > 0
		})
	}
	if !exists {
		to := s.cfg.Directory.Voters(r.Shard)[0]
		s.cfg.Logger.Warn("recreating a lost shard, empty", "shard", uint32(r.Shard), "at", to.String())
		// The current time is a term above any that a node remembers from an earlier replica.
		if err := s.recreateShard(ctx, to, r.Shard, uint64(time.Now().Unix())); err != nil {
			return err
		}
	}
	if !r.StayLost {
		if err := s.cfg.Directory.ShardRecreated(ctx, r.Shard); err != nil {
			return err
		}
	}
	for s.cfg.Table.Leaderless(r.Shard) {
		if !ctxtime.Sleep(ctx, 20*time.Millisecond) {
			return covey.Errorf(covey.Unavailable, "shard %d was recreated but has no leader yet: see covey status", r.Shard)
		}
	}
	return nil
}

// GiveUpNode makes a restore from backup stop waiting for a node that is permanently lost.
func (s *Service) GiveUpNode(ctx context.Context, r admin.NodeRequest) error {
	// Check the Raft groups first: this node's copy of the directory may be too old to list the
	// node.
	for _, g := range s.cfg.Host.Status() {
		if i := slices.Index(naming.Nodes(g.Waiting), r.Node); i >= 0 {
			return s.cfg.Member.GiveUp(ctx, g.Waiting[i])
		}
	}
	m, err := s.cfg.Peers.Member(ctx, r.Node)
	if err != nil {
		return err
	}
	return s.cfg.Member.GiveUp(ctx, m.ID)
}
