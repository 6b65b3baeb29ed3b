package topology

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// recreatedTermOffset is added to the last known Raft term when a lost shard is recreated. The lost
// replica's term may be higher than any other node has seen, because a shard with a single replica
// starts a new term at every restart.
const recreatedTermOffset = 1_000_000

// NodeLoss returns the shards whose mail would be lost by removing an unreachable node.
func (s *Service) NodeLoss(ctx context.Context, r admin.NodeRequest) (admin.Loss, error) {
	m, err := s.cfg.Peers.Member(ctx, r.Node)
	if err != nil {
		return admin.Loss{}, err
	}
	loss := admin.Loss{Shards: []covey.ShardID{}}
	if !s.cfg.Links.Gone(m.ID) {
		return loss, nil
	}
	lost, err := s.shardsLostWith(ctx, m.ID)
	if err != nil {
		return admin.Loss{}, err
	}
	for _, l := range lost {
		loss.Shards = append(loss.Shards, l.id)
	}
	return loss, nil
}

// lossTimeout limits the queries that all nodes must answer before a shard is declared lost.
const lossTimeout = 10 * time.Second

// A lostShard is a shard with no surviving voter.
type lostShard struct {
	id        covey.ShardID
	leftovers []covey.NodeID // nodes with an incomplete copy, which is now useless
}

// shardsLostWith returns the shards that would be lost along with a dead node: those for which it was the
// leader, a voter or the only assigned node, and that have no voter on another node. An incomplete
// copy, such as one from an interrupted move, does not save a shard.
//
// The live members alone can show that nothing is lost. To declare a shard lost, every other member
// must respond, because one that is down may have a replica.
func (s *Service) shardsLostWith(ctx context.Context, id covey.NodeID) ([]lostShard, error) {
	lost, err := s.lostAmong(ctx, id, s.cfg.View.LiveMembers())
	if err != nil || len(lost) == 0 {
		return nil, err
	}
	return s.lostAmong(ctx, id, s.cfg.Directory.Nodes())
}

// lostAmong is like shardsLostWith, but queries only the given members, which must all respond.
func (s *Service) lostAmong(ctx context.Context, id covey.NodeID, members []directory.Node) ([]lostShard, error) {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	hasVoter := make(map[covey.ShardID]bool)
	deadVotes := make(map[covey.ShardID]bool)
	leftovers := make(map[covey.ShardID][]covey.NodeID)
	for _, m := range members {
		if m.ID == id {
			continue
		}
		shards, err := s.cfg.View.At(ctx, m.ID)
		if err != nil {
			return nil, cluster.Unreached(m.ID, err)
		}
		for _, sh := range shards {
			leftovers[sh.ID] = append(leftovers[sh.ID], m.ID)
			votes := func(of covey.NodeID) bool {
				return slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return !r.Learner && r.Node == of.String() })
			}
			hasVoter[sh.ID] = hasVoter[sh.ID] || votes(m.ID)
			deadVotes[sh.ID] = deadVotes[sh.ID] || votes(id)
		}
	}
	var lost []lostShard
	for shard := covey.ShardID(1); shard <= s.cfg.Directory.Shards(); shard++ {
		leader, _ := s.cfg.Table.Known(shard)
		alone := slices.Equal(s.cfg.Directory.Voters(shard), []covey.NodeID{id})
		if !hasVoter[shard] && (alone || leader == id || deadVotes[shard]) {
			lost = append(lost, lostShard{shard, leftovers[shard]})
		}
	}
	return lost, nil
}

// acceptLoss recreates, empty, the shards that were lost with a dead node. Accounts are kept. It is
// safe to repeat after an interruption, because a recreated shard no longer counts as lost.
func (s *Service) acceptLoss(ctx context.Context, id covey.NodeID) error {
	if err := s.cfg.Links.CheckGone(ctx, id); err != nil {
		return err
	}
	lost, err := s.shardsLostWith(ctx, id)
	if err != nil {
		return err
	}
	standbys := s.cfg.Directory.Standbys()
	for _, l := range lost {
		if i := slices.IndexFunc(l.leftovers, standbys.Has); i >= 0 {
			return covey.Errorf(covey.Denied, "standby %s has a copy of shard %d: run covey cluster recover --force to continue from it, "+
				"or remove the standby first to discard that mail", l.leftovers[i], l.id)
		}
	}
	candidates := s.candidates(id)
	if len(candidates) == 0 && len(lost) > 0 {
		return covey.Errorf(covey.Denied, "no active node is available to take over the shards of node %s", id)
	}
	for i, l := range lost {
		to := candidates[i%len(candidates)]
		s.cfg.Logger.Warn("recreating a lost shard: all its mail is gone",
			"shard", uint32(l.id), "lost_with", id.String(), "at", to.String())
		for _, leftover := range l.leftovers {
			if err := s.recreateShard(ctx, leftover, l.id, 0); err != nil {
				return err
			}
		}
		_, term := s.cfg.Table.Known(l.id)
		if err := s.recreateShard(ctx, to, l.id, term+recreatedTermOffset); err != nil {
			return err
		}
	}
	return s.removeFromMap(ctx, id)
}

// removeFromMap updates the shard map for shards that have been recreated on another node, so that
// it no longer assigns them to the dead node.
func (s *Service) removeFromMap(ctx context.Context, id covey.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	return retryMapChange(ctx, func() error { return s.reassignRecreated(ctx, id) })
}

// reassignRecreated makes one attempt of removeFromMap.
func (s *Service) reassignRecreated(ctx context.Context, id covey.NodeID) error {
	wanted, epoch := s.cfg.Directory.ShardMap()
	changes := make(map[covey.ShardID][]covey.NodeID)
	for _, m := range s.cfg.View.LiveMembers() {
		if m.ID == id {
			continue
		}
		shards, err := s.cfg.View.At(ctx, m.ID)
		if err != nil {
			return cluster.Unreached(m.ID, err)
		}
		for _, sh := range shards {
			// Ignore learners: the new leader may have added the dead node as one, because it is in
			// the map.
			voted := slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return !r.Learner && r.Node == id.String() })
			if sh.ID != covey.DirectoryShard && sh.Leader == m.ID.String() && !voted && slices.Equal(wanted[sh.ID], []covey.NodeID{id}) {
				changes[sh.ID] = []covey.NodeID{m.ID}
			}
		}
	}
	if len(changes) == 0 {
		return nil
	}
	_, err := s.cfg.Directory.SetShardMap(ctx, epoch, changes)
	return err
}

// candidates returns the live, active nodes other than the given one. These can receive its shards.
func (s *Service) candidates(without covey.NodeID) (ids []covey.NodeID) {
	for _, m := range s.cfg.View.WithoutStandbys() {
		if m.ID != without && m.State == directory.Active && !s.cfg.View.Dead(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// recreateShard makes a node create an empty shard starting at the given term. With term 0, the
// node only deletes its leftover copy.
func (s *Service) recreateShard(ctx context.Context, to covey.NodeID, id covey.ShardID, term uint64) error {
	req := wire.AppendUint(wire.AppendUint(nil, uint64(id)), term)
	if to == s.cfg.Self {
		_, err := s.cfg.Member.ServeFound(ctx, to, req)
		return err
	}
	_, err := s.cfg.Links.Call(ctx, to, cluster.MethodFound, req)
	return err
}
