package control

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// termsAhead is how far above the last term that is known a shard begins anew
// whose replicas are lost: one that was alone counts one more at each start.
const termsAhead = 1_000_000

// nodeLoss tells the shards that are lost if a node is removed that cannot be
// reached.
func (s *Server) nodeLoss(ctx context.Context, r admin.NodeRequest) (admin.Loss, error) {
	m, err := s.member(ctx, r.Node)
	if err != nil {
		return admin.Loss{}, err
	}
	loss := admin.Loss{Shards: []covey.ShardID{}}
	if !s.cfg.Links.Gone(m.ID) {
		return loss, nil
	}
	lost, err := s.lostWith(ctx, m.ID)
	if err != nil {
		return admin.Loss{}, err
	}
	for _, l := range lost {
		loss.Shards = append(loss.Shards, l.id)
	}
	return loss, nil
}

// userInShard lists the accounts of a shard by their ids.
func (s *Server) userInShard(ctx context.Context, r admin.ShardPage) ([]admin.User, error) {
	const most = 1000
	list, err := s.cfg.Directory.InShard(r.Shard, r.After, most)
	if err != nil {
		return nil, err
	}
	return s.users(ctx, list)
}

// decideTime bounds questions to all nodes without whose answer nothing is given up.
const decideTime = 10 * time.Second

// A lostShard is one that nobody votes in who is there.
type lostShard struct {
	id   covey.ShardID
	rest []covey.NodeID // who have something of it, which is of no use any more
}

// lostWith returns the shards that are lost with a dead node: it led them, or is to
// hold them alone, and none of the others has a vote there. A copy that is not
// complete, as of a move that the death broke off, saves nothing.
//
// The live members suffice to show that nothing is lost. To declare a shard lost, every
// other member must respond, because a dead one may hold it.
func (s *Server) lostWith(ctx context.Context, id covey.NodeID) ([]lostShard, error) {
	lost, err := s.lostAmong(ctx, id, s.liveMembers())
	if err != nil || len(lost) == 0 {
		return nil, err
	}
	return s.lostAmong(ctx, id, s.cfg.Directory.Nodes())
}

// liveMembers returns the members that gossip does not report as dead.
func (s *Server) liveMembers() []directory.Node {
	return slices.DeleteFunc(slices.Clone(s.cfg.Directory.Nodes()), func(m directory.Node) bool { return s.dead(m.ID) })
}

// lostAmong is lostWith according to the given members, which must all respond.
func (s *Server) lostAmong(ctx context.Context, id covey.NodeID, members []directory.Node) ([]lostShard, error) {
	ctx, cancel := context.WithTimeout(ctx, decideTime)
	defer cancel()
	held, voted := make(map[covey.ShardID]bool), make(map[covey.ShardID]bool)
	rest := make(map[covey.ShardID][]covey.NodeID)
	for _, m := range members {
		if m.ID == id {
			continue
		}
		here, err := s.shardsAt(ctx, m.ID)
		if err != nil {
			return nil, cluster.Unreached(m.ID, err)
		}
		for _, sh := range here {
			rest[sh.ID] = append(rest[sh.ID], m.ID)
			votes := func(of covey.NodeID) bool {
				return slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return !r.Learner && r.Node == of.String() })
			}
			held[sh.ID] = held[sh.ID] || votes(m.ID)
			voted[sh.ID] = voted[sh.ID] || votes(id)
		}
	}
	var lost []lostShard
	for shard := covey.ShardID(1); shard <= covey.ShardID(s.cfg.Folder.Self.Shards); shard++ {
		leader, _ := s.cfg.Table.Known(shard)
		alone := slices.Equal(s.cfg.Directory.Voters(shard), []covey.NodeID{id})
		if !held[shard] && (alone || leader == id || voted[shard]) {
			lost = append(lost, lostShard{shard, rest[shard]})
		}
	}
	return lost, nil
}

// shardsAt asks a node, perhaps this one, what it has.
func (s *Server) shardsAt(ctx context.Context, id covey.NodeID) (list []admin.Shard, err error) {
	if id == s.cfg.Folder.ID {
		return s.shardsHere(), nil
	}
	b, err := s.cfg.Links.Call(ctx, id, cluster.MethodShards)
	if err == nil {
		err = json.Unmarshal(b, &list)
	}
	return list, err
}

// acceptLoss has the shards begin once more, empty, that are lost with a dead node.
// Their accounts stay. It may be done again when it was broken off: a shard that
// has begun somewhere is not lost any more.
func (s *Server) acceptLoss(ctx context.Context, id covey.NodeID) error {
	if err := s.cfg.Links.CheckGone(ctx, id); err != nil {
		return err
	}
	lost, err := s.lostWith(ctx, id)
	if err != nil {
		return err
	}
	heirs := s.heirs(id)
	if len(heirs) == 0 && len(lost) > 0 {
		return covey.Errorf(covey.Denied, "no node is there that could hold what node %s had", id)
	}
	for i, l := range lost {
		to := heirs[i%len(heirs)]
		s.log.Warn("a shard begins anew: all that it held is lost", "shard", uint32(l.id), "lost_with", id.String(), "at", to.String())
		for _, leftover := range l.rest {
			if err := s.askFound(ctx, leftover, l.id, 0); err != nil {
				return err
			}
		}
		_, term := s.cfg.Table.Known(l.id)
		if err := s.askFound(ctx, to, l.id, term+termsAhead); err != nil {
			return err
		}
	}
	return s.mapWithout(ctx, id)
}

// mapWithout takes a dead node out of the shard map where a shard has begun anew
// elsewhere.
func (s *Server) mapWithout(ctx context.Context, id covey.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, decideTime)
	defer cancel()
	wanted, epoch := s.cfg.Directory.ShardMap()
	changes := make(map[covey.ShardID][]covey.NodeID)
	for _, m := range s.liveMembers() {
		if m.ID == id {
			continue
		}
		here, err := s.shardsAt(ctx, m.ID)
		if err != nil {
			return cluster.Unreached(m.ID, err)
		}
		for _, sh := range here {
			// Its leader may have taken the dead one for a learner, as the map wants it.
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

// heirs are the nodes that shards may begin anew on.
func (s *Server) heirs(without covey.NodeID) (ids []covey.NodeID) {
	for _, m := range s.cfg.Directory.Nodes() {
		if m.ID != without && m.State == directory.Active && !s.dead(m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// askFound has a node found a shard in a term; with term 0, only remove what it has
// of one that is lost.
func (s *Server) askFound(ctx context.Context, to covey.NodeID, id covey.ShardID, term uint64) error {
	req := wire.AppendUint(wire.AppendUint(nil, uint64(id)), term)
	if to == s.cfg.Folder.ID {
		_, err := s.cfg.Member.ServeFound(ctx, to, req)
		return err
	}
	_, err := s.cfg.Links.Call(ctx, to, cluster.MethodFound, req)
	return err
}

// dead reports whether gossip takes another node for dead.
func (s *Server) dead(id covey.NodeID) bool {
	_, dead := s.cfg.Links.Dead(id)
	return dead && id != s.cfg.Folder.ID
}
