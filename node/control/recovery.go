package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// RenewValidity starts the renewal of every UIDVALIDITY. The shards' leaders finish it, even across
// restarts. If a renewal is already in progress, it is not started again.
func (s *Server) RenewValidity(ctx context.Context, r admin.RenewRequest) error {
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
func (s *Server) MarkRestored(ctx context.Context, _ admin.Empty) error {
	if err := s.cfg.Directory.HoldOutbound(ctx, restorehold.FromBackup); err != nil {
		return err
	}
	return s.cfg.Directory.BeginEra(ctx)
}

// RecreateShard recreates, empty, a shard that had no survivor in a recovery. Its accounts are usable
// as soon as it returns, unless r.StayLost is set. It is safe to repeat after an interruption.
func (s *Server) RecreateShard(ctx context.Context, r admin.ShardRequest) error {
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
		shards, err := s.shardsAt(ctx, m.ID)
		if err != nil { // an interrupted attempt may have recreated the shard there
			return cluster.Unreached(m.ID, err)
		}
		exists = exists || slices.ContainsFunc(shards, func(sh admin.Shard) bool { return sh.ID == r.Shard && len(sh.Replicas) > 0 })
	}
	if !exists {
		to := s.cfg.Directory.Voters(r.Shard)[0]
		s.log.Warn("recreating a lost shard, empty", "shard", uint32(r.Shard), "at", to.String())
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

// addRecoveryStatus reports lost shards, renewals in progress, and shards without a quorum.
func (s *Server) addRecoveryStatus(status *admin.Status) {
	dir := s.cfg.Directory
	status.Recovered, status.Renewing, status.LostShards = dir.Recovered(), dir.RenewingShards(), dir.LostShards()
	if len(status.LostShards) > 0 {
		status.Problems = append(status.Problems, fmt.Sprintf("no replica of %s survived, so the accounts there get temporary errors: "+
			"restore the mail with covey restore --lost-shards, or continue without it with covey cluster give-up", cluster.ShardList(status.LostShards)))
	}
	if len(status.Renewing) > 0 {
		status.Problems = append(status.Problems, fmt.Sprintf("UIDVALIDITY has yet to be renewed in %s: "+
			"the accounts there get temporary errors until each shard's leader has done that", cluster.ShardList(status.Renewing)))
	}
	remedy := "run covey cluster recover"
	siteLost := slices.Contains(dir.Standbys().Permanent, s.cfg.Folder.ID) && !slices.ContainsFunc(s.regularNodes(), s.cfg.Links.Connected)
	if siteLost {
		remedy = "switch them off and run covey cluster takeover on this node"
	}
	var noQuorum []covey.ShardID
	for _, sh := range status.Shards {
		voters := dir.Voters(sh.ID)
		reached := slices.DeleteFunc(slices.Clone(voters), func(id covey.NodeID) bool { return !s.cfg.Links.Connected(id) })
		if sh.Leader == "" && len(sh.Waiting) == 0 && !dir.Lost(sh.ID) && (len(voters) > 1 || siteLost) && len(reached) <= len(voters)/2 {
			noQuorum = append(noQuorum, sh.ID)
		}
	}
	if len(noQuorum) > 0 && len(s.cfg.Links.Lineage().Conflicts()) == 0 { // a conflict has its own advice
		status.Problems = append(status.Problems, fmt.Sprintf("there is no quorum in %s: start the nodes that are down; "+
			"if they are permanently lost, %s", cluster.ShardList(noQuorum), remedy))
	}
}
