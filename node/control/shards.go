package control

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
)

// localShards describes this node's Raft groups.
func (s *Server) localShards() []admin.Shard {
	shards := []admin.Shard{}
	differing := s.cfg.Member.Differing()
	for _, g := range s.cfg.Host.Status() {
		sh := admin.Shard{ID: g.Group, Term: g.Term, Applied: g.Applied, Commit: g.Committed, Leader: nodeName(g.Leader)}
		if g.Fault != nil {
			sh.Stopped = g.Fault.Error()
		}
		if len(g.Waiting) > 0 {
			sh.Waiting = nodeNames(g.Waiting)
		}
		if s.cfg.Member.Restoring(g) {
			sh.Restoring = []string{s.cfg.Folder.ID.String()}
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
				sh.Queued, sh.Oldest = waiting, &oldest
			}
			if messages, _, _, err := st.OutgoingLength(); err == nil && messages > 0 {
				sh.Outgoing, sh.OldestOutgoing = messages, oldestDue(st, time.Now())
				sh.NoPostmaster = domainsAwaitingPostmaster(st)
			}
		}
		sh.Replicas = s.replicasOf(g)
		shards = append(shards, sh)
	}
	return shards
}

// replicasOf describes the replicas of a local Raft group.
func (s *Server) replicasOf(g replica.Status) (list []admin.Replica) {
	standbys := s.cfg.Directory.Standbys().Nodes()
	for i, id := range slices.Concat(g.Voters, g.Learners) {
		r := admin.Replica{Node: id.String(), Learner: i >= len(g.Voters)}
		r.Standby = r.Learner && slices.Contains(standbys, id)
		for _, f := range g.Followers {
			if f.Node == id {
				r.Lag, r.Silent, r.Copying = g.Committed-min(f.Match, g.Committed), !f.Active, f.Snapshot || f.Copy.Sent > 0
				r.Copy = admin.CopyProgress{Sent: f.Copy.Sent, Size: f.Copy.Size, Remaining: int64(f.Copy.Remaining(time.Now()) / time.Second)}
			}
		}
		if since, behind := s.cfg.Member.Behind(g.Group, id); behind {
			r.Behind = &since
		}
		list = append(list, r)
	}
	return list
}

// allShards describes every shard from its leader's point of view, or from another replica's if the
// leader does not respond.
func (s *Server) allShards(ctx context.Context) []admin.Shard {
	return s.mergeShards(s.fetchShards(ctx))
}

// mergeShards implements allShards, given the other nodes' reports. It adds this node's to them.
func (s *Server) mergeShards(reports map[covey.NodeID][]admin.Shard) []admin.Shard {
	reports[s.cfg.Folder.ID] = s.localShards()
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
		sh, from := bestView(views[id], s.cfg.Folder.ID)
		if from == 0 {
			leader, term := s.cfg.Table.Known(id)
			sh = admin.Shard{ID: id, Leader: nodeName(leader), Term: term}
		}
		if leader, err := covey.ParseNodeID(sh.Leader); err == nil && reports[leader] == nil && !s.cfg.Links.Connected(leader) && !s.cfg.Links.OthersReach(leader) {
			sh.Leader = "" // the leader is unreachable; its followers have not noticed yet, or cannot elect another
		}
		sh.Unverified = sh.Leader != "" && sh.Leader != nodeName(from)
		addReplicaStates(&sh, views[id])
		sh.Wanted = nodeNames(s.cfg.Directory.Voters(id))
		shards = append(shards, sh)
	}
	return shards
}

// bestView picks the most reliable view of a shard: that of the leader with the highest term, or
// else this node's, or else any. It also returns the node that reported it, or 0.
func bestView(views map[covey.NodeID]admin.Shard, self covey.NodeID) (best admin.Shard, from covey.NodeID) {
	for node, sh := range views {
		leads, bestLeads := sh.Leader == node.String(), from != 0 && best.Leader == from.String()
		if from == 0 || leads && (!bestLeads || sh.Term > best.Term) || !bestLeads && node == self {
			best, from = sh, node
		}
	}
	return best, from
}

// fetchShards queries every other node for its replicas.
func (s *Server) fetchShards(ctx context.Context) map[covey.NodeID][]admin.Shard {
	return peers.QueryOthers(ctx, s.peers, func(ctx context.Context, m directory.Node) ([]admin.Shard, error) { return s.shardsAt(ctx, m.ID) })
}

func (s *Server) serveShards(context.Context, covey.NodeID, []byte) ([]byte, error) {
	return json.Marshal(s.localShards())
}

// oldestDue returns the time at which the first due message in the queue became due. It returns nil
// if all messages at the head of the queue are scheduled for later.
func oldestDue(from storage.OutgoingReader, now time.Time) *time.Time {
	list, _ := from.OutgoingAfter(0, outgoingBatch) // other queries report the error
	for i := range list {
		since := list[i].Time
		if list[i].NotBefore.After(since) {
			since = list[i].NotBefore
		}
		if !since.After(now) {
			return &since
		}
	}
	return nil
}

const (
	// compareTimeout limits CompareReplicas. compareConcurrency is the number of shards that it
	// compares at the same time.
	compareTimeout     = 20 * time.Second
	compareConcurrency = 16
)

// CompareReplicas compares the state hashes of the replicas of every shard.
func (s *Server) CompareReplicas(ctx context.Context) []admin.Comparison {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	shards := s.allShards(ctx)
	list := make([]admin.Comparison, len(shards))
	slots := make(chan struct{}, compareConcurrency)
	var wg sync.WaitGroup
	for i, sh := range shards {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			list[i] = comparison(compare.Shard(ctx, s.cfg.Member.AskHash, sh.ID, members(sh)))
			markStopped(&list[i], sh)
		})
	}
	wg.Wait()
	return list
}

// markStopped marks stopped replicas as not compared. Such a replica may match the others now, but
// it no longer applies commands.
func markStopped(c *admin.Comparison, sh admin.Shard) {
	for i, r := range c.Replicas {
		if slices.ContainsFunc(sh.Replicas, func(p admin.Replica) bool { return p.Node == r.Node && p.Stopped }) {
			c.Replicas[i].Error = "stopped: " + sh.Stopped
		}
	}
}

// members returns the nodes that have a replica of the shard. If no node reported the replicas, it
// returns the nodes in the shard map.
func members(sh admin.Shard) (ids []covey.NodeID) {
	names := sh.Wanted
	if len(sh.Replicas) > 0 {
		names = nil
		for _, r := range sh.Replicas {
			names = append(names, r.Node)
		}
	}
	for _, name := range names {
		if id, err := covey.ParseNodeID(name); err == nil { // the name came from a peer
			ids = append(ids, id)
		}
	}
	return ids
}

func comparison(r compare.Result) admin.Comparison {
	c := admin.Comparison{Shard: r.Shard, Index: r.Index, Differ: r.Differ(), Replicas: []admin.ComparedReplica{}}
	for _, p := range r.Replicas {
		replica := admin.ComparedReplica{Node: p.Node.String(), Differs: p.Differs}
		if p.Known {
			replica.Hash = fmt.Sprintf("%016x", p.Hash)
		}
		if p.Err != nil {
			replica.Error = p.Err.Error()
		}
		c.Replicas = append(c.Replicas, replica)
	}
	return c
}
