package control

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/placement"
)

// nodeDrain has all replicas move away from a node, which stays a member.
func (s *Server) nodeDrain(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
	m, err := s.member(ctx, r.Node)
	if err != nil {
		return admin.NodeMove{}, err
	}
	if r.Undo {
		return admin.NodeMove{Done: true}, s.cfg.Directory.SetNodeState(ctx, m.ID, directory.Active, directory.Draining)
	}
	if err := s.canLose(ctx, m.ID); err != nil {
		return admin.NodeMove{}, err
	}
	if err := s.cfg.Directory.SetNodeState(ctx, m.ID, directory.Draining, directory.Active); err != nil {
		return admin.NodeMove{}, err
	}
	return s.moved(ctx, m.ID), nil
}

// nodeRemove drains a node and ends its membership once it holds nothing.
func (s *Server) nodeRemove(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
	if r.AcceptLoss {
		m, err := s.member(ctx, r.Node)
		if err == nil {
			err = s.acceptLoss(ctx, m.ID)
		}
		if err != nil {
			return admin.NodeMove{}, err
		}
	}
	if m, err := s.member(ctx, r.Node); err == nil && s.dead(m.ID) {
		if err := s.mapWithout(ctx, m.ID); err != nil {
			return admin.NodeMove{}, err
		}
	}
	move, err := s.nodeDrain(ctx, admin.NodeRequest{Node: r.Node})
	if err != nil || !move.Done {
		return move, err
	}
	m, err := s.member(ctx, r.Node)
	if err != nil {
		return move, err
	}
	if err := s.directoryWithout(m.ID); err != nil {
		return move, err
	}
	return move, s.cfg.Directory.RemoveNode(ctx, m.ID, 0)
}

// directoryWithout returns why the directory would have no quorum without a node.
func (s *Server) directoryWithout(id covey.NodeID) error {
	voters := s.cfg.Directory.Voters(covey.DirectoryShard)
	alive := 0
	for _, v := range voters {
		if v != id && !s.dead(v) {
			alive++
		}
	}
	if slices.Contains(voters, id) && alive <= len(voters)/2 {
		return covey.Errorf(covey.Denied, "without node %s the directory would have no quorum: of its %d voters %d others are there", id, len(voters), alive)
	}
	return nil
}

// nodeReplace puts one node in the place of another everywhere, and ends the
// membership of the other once it holds nothing.
func (s *Server) nodeReplace(ctx context.Context, r admin.NodeRequest) (admin.NodeMove, error) {
	old, err := s.member(ctx, r.Node)
	if err != nil {
		return admin.NodeMove{}, err
	}
	by, err := s.member(ctx, r.By)
	if err != nil {
		return admin.NodeMove{}, err
	}
	if by.ID == old.ID {
		return admin.NodeMove{}, covey.Errorf(covey.Invalid, "node %s cannot replace itself", r.Node)
	}
	if !s.runs(ctx, by.ID) {
		return admin.NodeMove{}, covey.Errorf(covey.Denied, "node %s does not run, and could take nothing over: start it first", by.ID)
	}
	if err := s.cfg.Directory.SetNodeState(ctx, old.ID, directory.Draining, directory.Active); err != nil {
		return admin.NodeMove{}, err
	}
	if err := s.mapTo(ctx, old.ID, by.ID); err != nil {
		return admin.NodeMove{}, err
	}
	move := s.moved(ctx, old.ID)
	if !move.Done {
		return move, nil
	}
	return move, s.cfg.Directory.RemoveNode(ctx, old.ID, by.ID)
}

// runs reports whether a node answers, or gossip takes it for alive though it does not.
func (s *Server) runs(ctx context.Context, id covey.NodeID) bool {
	if id == s.cfg.Folder.ID {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	_, err := s.cfg.Links.Call(ctx, id, cluster.MethodPing)
	return err == nil || s.cfg.Links.OthersReach(id)
}

// removal returns what the cluster would lose without a node: see
// placement.Removal.
func (s *Server) removal(id covey.NodeID) (noQuorum, lost []covey.ShardID) {
	var nodes []placement.Node
	for _, m := range s.cfg.Directory.Nodes() {
		state := placement.Up
		if s.dead(m.ID) {
			state = placement.Down
		}
		nodes = append(nodes, placement.Node{ID: m.ID, Zone: m.Zone, State: state})
	}
	wanted, _ := s.cfg.Directory.ShardMap()
	m := make(placement.Map, len(wanted))
	for shard, voters := range wanted {
		if shard != covey.DirectoryShard {
			m[shard] = voters
		}
	}
	return placement.Removal(nodes, m, s.cfg.Directory.Settings().Replicas, id)
}

// mapTries bounds how often a change of the shard map is tried: the node that
// drives the cluster changes it too, now and then.
const mapTries = 10

// mapTo puts one node in the place of another in the shard map.
func (s *Server) mapTo(ctx context.Context, old, by covey.NodeID) (err error) {
	for range mapTries {
		wanted, epoch := s.cfg.Directory.ShardMap()
		changes := make(map[covey.ShardID][]covey.NodeID)
		for id, voters := range wanted {
			if i := slices.Index(voters, old); i >= 0 && !slices.Contains(voters, by) {
				next := slices.Clone(voters)
				next[i] = by
				slices.Sort(next)
				changes[id] = next
			}
		}
		if len(changes) == 0 {
			return nil
		}
		if _, err = s.cfg.Directory.SetShardMap(ctx, epoch, changes); !errors.Is(err, covey.Conflict) {
			return err
		}
		select { // this node may have yet to hear of the change
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
	return err
}

// canLose returns why a node cannot be done without. What only it has is moved, as
// long as it is there and another node too.
func (s *Server) canLose(ctx context.Context, id covey.NodeID) error {
	replicas := s.cfg.Directory.Settings().Replicas
	noQuorum, alone := s.removal(id)
	if s.dead(id) {
		lost, err := s.lostWith(ctx, id)
		if err != nil {
			return err
		}
		if len(lost) > 0 {
			return covey.Errorf(covey.Denied, "node %s has the only replica of %d shards, and cannot be reached to move them: bring it back, or give up all mail in there with `covey node remove %s --accept-loss`, which lists the accounts first",
				id, len(lost), id)
		}
	}
	if err := s.checkMajorities(id, noQuorum); err != nil {
		return err
	}
	switch {
	case len(alone) > 0 && len(s.heirs(id)) == 0:
		return covey.Errorf(covey.Denied, "node %s has the only replica of %s, and there is no other node for it: add one first", id, cluster.ShardList(alone))
	case len(noQuorum) > 0 && !s.needsNoReplacement(id):
		return covey.Errorf(covey.Denied, "without node %s there are too few nodes for %d replicas of %s: add a node first and use `covey node replace %s NEW`, or lower the number with `covey cluster set --replicas`",
			id, replicas, cluster.ShardList(noQuorum), id)
	}
	return nil
}

// moved tells which shards still count on a node: by the map, or by the members
// that their leaders see.
func (s *Server) moved(ctx context.Context, id covey.NodeID) admin.NodeMove {
	left := []covey.ShardID{}
	var pending []admin.Shard
	for _, sh := range s.allShards(ctx) {
		is := func(r admin.Replica) bool { return r.Node == id.String() }
		votes := func(r admin.Replica) bool { return !r.Learner && !is(r) }
		counts := slices.Contains(sh.Wanted, id.String()) || slices.ContainsFunc(sh.Replicas, is)
		// A leader that has just died reports no replicas, which does not show that they have moved.
		counts = counts || sh.Leader == id.String() || len(sh.Replicas) == 0
		if sh.ID == covey.DirectoryShard { // a member has a copy, and may vote beside others
			counts = slices.Equal(sh.Wanted, []string{id.String()}) || !slices.ContainsFunc(sh.Replicas, votes) ||
				voteNeeded(sh, id)
		}
		if counts || sh.Leader == "" {
			left, pending = append(left, sh.ID), append(pending, sh)
		}
	}
	if len(left) == 0 {
		return admin.NodeMove{Done: true, Shards: left, Warning: s.underReplicated()}
	}
	return admin.NodeMove{Shards: left, Waiting: waitingFor(id, pending, s.heirs(id))}
}

// voteNeeded reports whether a node is a responding voter of a group in which another
// voter is silent. A removed node stops, so ending its membership would take that vote.
func voteNeeded(sh admin.Shard, id covey.NodeID) bool {
	return slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return !r.Learner && !r.Silent && r.Node == id.String() }) &&
		slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return !r.Learner && r.Silent })
}

// clusterSet changes settings of the cluster and returns all of them.
func (s *Server) clusterSet(ctx context.Context, r admin.Settings) (admin.Settings, error) {
	set := directory.SetSettings{Quota: r.Quota, Replicas: r.Replicas}
	if r.RebuildAfter != nil {
		d := time.Duration(*r.RebuildAfter) * time.Second
		set.RebuildAfter = &d
	}
	if r != (admin.Settings{}) {
		if err := s.cfg.Directory.SetSettings(ctx, set); err != nil {
			return admin.Settings{}, err
		}
	}
	is := s.cfg.Directory.Settings()
	after := int64(is.RebuildAfter / time.Second)
	return admin.Settings{Quota: &is.Quota, Replicas: &is.Replicas, RebuildAfter: &after}, nil
}
