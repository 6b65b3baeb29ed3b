package shardview

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/naming"
	"github.com/covey-mail/covey/node/internal/packing"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/replica"
)

// localShards describes this node's Raft groups.
func (s *Service) localShards() []admin.Shard {
	shards := []admin.Shard{}
	differing := s.cfg.Member.Differing()
	for _, g := range s.cfg.Host.Status() {
		sh := admin.Shard{ID: g.Group, Term: g.Term, Applied: g.Applied, Commit: g.Committed, Leader: naming.Node(g.Leader)}
		sh.Changing = g.Joint
		if g.Fault != nil {
			sh.Stopped = packing.WithRepair(g.Fault).Error()
		}
		if s.cfg.Repairs != nil {
			sh.Repairs = s.cfg.Repairs(g.Group)
		}
		if len(g.Waiting) > 0 {
			sh.Waiting = naming.Nodes(g.Waiting)
		}
		if s.cfg.Member.Restoring(g) {
			sh.Restoring = []string{s.cfg.Self.String()}
		}
		for _, p := range differing[g.Group].Replicas {
			if p.Differs {
				sh.Differ = append(sh.Differ, p.Node.String())
			}
		}
		if st, ok := s.cfg.Replicas.Get(g.Group); ok {
			live, err := st.LiveTotal()
			if err != nil && sh.Stopped == "" { // report the other fields anyway
				sh.Stopped = err.Error()
			}
			sh.LiveData = live.Bytes
			if waiting, oldest, err := st.QueueLength(); err == nil && waiting > 0 {
				sh.Queued = waiting
				sh.Oldest = &oldest
			}
			if messages, _, _, err := st.OutgoingLength(); err == nil && messages > 0 {
				sh.Outgoing = messages
				sh.OldestOutgoing = oldestDue(st, time.Now())
				sh.NoPostmaster = domainsAwaitingPostmaster(st)
				sh.JournalBacklog = journalBacklog(st, time.Now())
			}
		}
		sh.Replicas = s.ReplicasOf(g)
		shards = append(shards, sh)
	}
	return shards
}

// ReplicasOf describes the replicas of a local Raft group.
func (s *Service) ReplicasOf(g replica.Status) (list []admin.Replica) {
	standbys := s.cfg.Directory.Standbys().Nodes()
	for i, id := range slices.Concat(g.Voters, g.Learners) {
		r := admin.Replica{Node: id.String(), Learner: i >= len(g.Voters)}
		r.Standby = r.Learner && slices.Contains(standbys, id)
		for _, f := range g.Followers {
			if f.Node == id {
				r.Lag = g.Committed - min(f.Match, g.Committed)
				r.Silent = !f.Active
				r.Copying = f.Snapshot || f.Copy.Sent > 0
				r.Copy = admin.CopyProgress{
					Sent:      f.Copy.Sent,
					Size:      f.Copy.Size,
					Remaining: int64(f.Copy.Remaining(time.Now()) / time.Second),
				}
			}
		}
		if since, behind := s.cfg.Member.Behind(g.Group, id); behind {
			r.Behind = &since
		}
		list = append(list, r)
	}
	return list
}

// All describes every shard from its leader's point of view, or from another replica's if the
// leader does not respond.
func (s *Service) All(ctx context.Context) []admin.Shard {
	return s.Merge(s.Fetch(ctx))
}

// Merge implements All, given the other nodes' reports. It adds this node's to them.
func (s *Service) Merge(reports map[covey.NodeID][]admin.Shard) []admin.Shard {
	reports[s.cfg.Self] = s.localShards()
	views := make(map[covey.ShardID]map[covey.NodeID]admin.Shard)
	for from, list := range reports {
		for _, sh := range list {
			if views[sh.ID] == nil {
				views[sh.ID] = make(map[covey.NodeID]admin.Shard)
			}
			views[sh.ID][from] = sh
		}
	}
	shards := []admin.Shard{}
	for id := covey.ShardID(0); id <= s.cfg.Directory.Shards(); id++ {
		sh, from := bestView(views[id], s.cfg.Self)
		if from == 0 {
			leader, term := s.cfg.Table.Known(id)
			sh = admin.Shard{ID: id, Leader: naming.Node(leader), Term: term}
		}
		leader, err := covey.ParseNodeID(sh.Leader)
		_, refused := s.cfg.Links.Refused(leader)
		usable := s.cfg.Links.Connected(leader) || s.cfg.Links.OthersReach(leader) && !refused
		if err == nil && reports[leader] == nil && !usable {
			sh.Leader = "" // the leader is unreachable; its followers have not noticed yet, or cannot elect another
		}
		sh.Unverified = sh.Leader != "" && sh.Leader != naming.Node(from)
		addReplicaStates(&sh, views[id])
		if sh.Leader == "" && sh.Stopped != "" {
			addLagWithoutLeader(&sh, views[id])
		}
		sh.Wanted = naming.Nodes(s.cfg.Directory.Voters(id))
		shards = append(shards, sh)
	}
	return shards
}

// bestView picks the most reliable view of a shard: that of the leader with the highest term, or
// else this node's, or else any. It also returns the node that reported it, or 0.
func bestView(views map[covey.NodeID]admin.Shard, self covey.NodeID) (best admin.Shard, from covey.NodeID) {
	for node, sh := range views {
		leads := sh.Leader == node.String()
		bestLeads := from != 0 && best.Leader == from.String()
		if from == 0 || leads && (!bestLeads || sh.Term > best.Term) || !bestLeads && node == self {
			best = sh
			from = node
		}
	}
	return best, from
}

// Fetch queries every other node for its replicas.
func (s *Service) Fetch(ctx context.Context) map[covey.NodeID][]admin.Shard {
	return peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, m directory.Node) ([]admin.Shard, error) {
		return s.At(ctx, m.ID)
	})
}

func (s *Service) serveShards(context.Context, covey.NodeID, []byte) ([]byte, error) {
	return json.Marshal(s.localShards())
}

// At returns the shards that have a replica on a node, which may be this one.
func (s *Service) At(ctx context.Context, id covey.NodeID) (list []admin.Shard, err error) {
	if id == s.cfg.Self {
		return s.localShards(), nil
	}
	return peers.Fetch[[]admin.Shard](ctx, s.cfg.Peers, id, cluster.MethodShards)
}

// KnownReplicas is like All, but makes no requests and fills in only the replicas. Only a
// shard's leader knows which followers lag.
func (s *Service) KnownReplicas() []admin.Shard {
	shards := make([]admin.Shard, s.cfg.Directory.Shards()+1)
	for _, g := range s.cfg.Host.Status() {
		if int(g.Group) < len(shards) {
			shards[g.Group].Replicas = s.ReplicasOf(g)
			for i, p := range shards[g.Group].Replicas {
				shards[g.Group].Replicas[i].Stopped = g.Fault != nil && p.Node == s.cfg.Self.String()
			}
		}
	}
	for i := range shards {
		sh := &shards[i]
		sh.ID = covey.ShardID(i)
		if len(sh.Replicas) == 0 {
			for _, id := range s.cfg.Directory.Voters(sh.ID) {
				sh.Replicas = append(sh.Replicas, admin.Replica{Node: id.String()})
			}
		}
	}
	return shards
}

// addReplicaStates adds the states that only each replica can report: stopped, damaged, being restored,
// changing voters, or waiting for other nodes.
func addReplicaStates(sh *admin.Shard, views map[covey.NodeID]admin.Shard) {
	var stopped, waiting, restoring []string
	sh.Repairs = nil
	for _, node := range slices.Sorted(maps.Keys(views)) {
		view := views[node]
		if view.Stopped != "" {
			stopped = append(stopped, fmt.Sprintf("%s (on node %s)", view.Stopped, node))
			if i := slices.IndexFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == node.String() }); i >= 0 {
				sh.Replicas[i].Stopped = true
			}
		}
		sh.Repairs = append(sh.Repairs, view.Repairs...)
		waiting = append(waiting, view.Waiting...)
		restoring = append(restoring, view.Restoring...)
		if view.Changing && slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == node.String() }) {
			sh.Changing = true
		}
	}
	for i, p := range sh.Replicas {
		sh.Replicas[i].Damaged = slices.ContainsFunc(sh.Repairs, func(r admin.Repair) bool { return r.Node == p.Node && r.State == admin.RepairDamaged })
	}
	slices.Sort(waiting)
	sh.Stopped = strings.Join(stopped, "; ")
	sh.Waiting = slices.Compact(waiting)
	sh.Restoring = restoring
	if sh.Leader != "" {
		sh.Waiting = nil
	}
}

// addLagWithoutLeader shows how far each replica is behind the most advanced one. If a pair's main node has
// stopped a shard, a takeover loses that much.
func addLagWithoutLeader(sh *admin.Shard, views map[covey.NodeID]admin.Shard) {
	commits := make(map[string]uint64)
	var highest uint64
	for node, view := range views {
		commits[node.String()] = view.Commit
		highest = max(highest, view.Commit)
	}
	for i, r := range sh.Replicas {
		if commit, reported := commits[r.Node]; reported {
			sh.Replicas[i].Lag = highest - commit
		}
	}
}
