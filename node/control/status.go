package control

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
)

// health says whether the node serves, as /readyz does.
func (s *Server) health(context.Context, admin.Empty) (admin.Health, error) {
	if err := s.cfg.Ready(); err != nil {
		return admin.Health{Reason: err.Error()}, nil
	}
	return admin.Health{}, nil
}

// Status describes the node, and the cluster as far as its other nodes answer, for
// an operator.
func (s *Server) Status(ctx context.Context, _ admin.Empty) (admin.Status, error) {
	is := admin.Status{
		Node: s.cfg.Folder.ID.String(), Version: s.cfg.Version, Hostname: s.cfg.Hostname, Started: s.cfg.Started,
		Ready: true, Data: s.cfg.Folder.Dir, DiskFree: int64(s.cfg.Load().DiskFree),
		Cluster: s.cfg.Folder.Self.Cluster, Listen: s.cfg.Listening(), AccountsProblem: s.cfg.Accounts.Problem(),
	}
	since, full := s.cfg.Full()
	if is.DiskFull = full; !since.IsZero() {
		is.DiskFullSince = &since
	}
	for _, seg := range s.cfg.Log.Segments() {
		is.LogBytes += seg.Size
		is.Segments++
	}
	for _, d := range s.cfg.Directory.Domains() {
		is.Domains++
		is.Accounts += int64(d.Accounts)
	}
	if err := s.cfg.Ready(); err != nil {
		is.Ready, is.Reason = false, err.Error()
	}
	is.Shards = s.allShards(ctx)
	is.Peers = s.peers(is.Shards, s.hostnames(ctx))
	is.Problems = s.problems(is.Shards)
	return is, nil
}

// problems says which shards are full, which clocks are wrong, and which nodes have replicas that lag, in
// the order of their first shard.
func (s *Server) problems(shards []admin.Shard) (lines []string) {
	lines = s.restoreProblems(shards)
	if full := s.cfg.Member.Full(); full != "" {
		lines = append(lines, full)
	}
	if short := s.underReplicated(); short != "" {
		lines = append(lines, short)
	}
	lines = append(lines, s.Clocks()...)
	var lags []cluster.Lag
	for _, sh := range shards {
		for _, r := range sh.Replicas {
			id, err := covey.ParseNodeID(r.Node)
			if r.Behind == nil || err != nil {
				continue
			}
			i := slices.IndexFunc(lags, func(l cluster.Lag) bool { return l.Node == id })
			if i < 0 {
				i, lags = len(lags), append(lags, cluster.Lag{Node: id})
			}
			lags[i].Add(sh.ID, *r.Behind)
		}
	}
	for _, l := range lags {
		lines = append(lines, s.cfg.Member.Explain(l))
	}
	return lines
}

// shardsHere describes this node's groups.
func (s *Server) shardsHere() []admin.Shard {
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
			live, err := st.Live()
			if err != nil && sh.Stopped == "" { // the rest is still worth knowing
				sh.Stopped = err.Error()
			}
			for _, bytes := range live {
				sh.LiveData += bytes.Bytes
			}
			if waiting, oldest, err := st.QueueLength(); err == nil && waiting > 0 {
				sh.Queued, sh.Oldest = waiting, &oldest
			}
			if messages, _, _, err := st.OutgoingLength(); err == nil && messages > 0 {
				sh.Outgoing, sh.OldestOutgoing = messages, waitsSince(st, time.Now())
			}
		}
		for _, v := range g.Voters {
			sh.Replicas = append(sh.Replicas, admin.Replica{Node: v.String()})
		}
		for _, l := range g.Learners {
			sh.Replicas = append(sh.Replicas, admin.Replica{Node: l.String(), Learner: true})
		}
		for _, f := range g.Followers {
			i := slices.IndexFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == f.Node.String() })
			if i >= 0 {
				r := &sh.Replicas[i]
				r.Lag, r.Silent, r.Copying = g.Committed-min(f.Match, g.Committed), !f.Active, f.Snapshot
			}
		}
		for i := range sh.Replicas {
			id, _ := covey.ParseNodeID(sh.Replicas[i].Node) // as nodeName wrote it
			if since, behind := s.cfg.Member.Behind(g.Group, id); behind {
				sh.Replicas[i].Behind = &since
			}
		}
		shards = append(shards, sh)
	}
	return shards
}

// askTime bounds how long a status waits for other nodes.
const askTime = time.Second

// allShards describes every shard as its leader sees it, those whose leader does
// not answer as this node does.
func (s *Server) allShards(ctx context.Context) []admin.Shard {
	answers := s.askShards(ctx)
	answers[s.cfg.Folder.ID] = s.shardsHere()
	views := make(map[covey.ShardID]map[covey.NodeID]admin.Shard)
	for from, list := range answers {
		for _, sh := range list {
			if views[sh.ID] == nil {
				views[sh.ID] = make(map[covey.NodeID]admin.Shard)
			}
			views[sh.ID][from] = sh
		}
	}
	shards := []admin.Shard{}
	for id := covey.ShardID(0); id <= covey.ShardID(s.cfg.Folder.Self.Shards); id++ {
		sh, from := bestView(views[id], s.cfg.Folder.ID)
		if from == 0 {
			leader, term := s.cfg.Table.Known(id)
			sh = admin.Shard{ID: id, Leader: nodeName(leader), Term: term}
		}
		if leader, err := covey.ParseNodeID(sh.Leader); err == nil && answers[leader] == nil && !s.cfg.Links.Connected(leader) && !s.cfg.Links.OthersReach(leader) {
			sh.Leader = "" // whoever follows it has not noticed, or cannot vote
		}
		sh.Unverified = sh.Leader != "" && sh.Leader != nodeName(from)
		addReplicaStates(&sh, views[id])
		sh.Wanted = nodeNames(s.cfg.Directory.Voters(id))
		shards = append(shards, sh)
	}
	return shards
}

// bestView picks the view of the leader with the highest term, or else this node's, or else any.
// from is 0 if there is none.
func bestView(views map[covey.NodeID]admin.Shard, self covey.NodeID) (best admin.Shard, from covey.NodeID) {
	for node, sh := range views {
		leads, bestLeads := sh.Leader == node.String(), from != 0 && best.Leader == from.String()
		if from == 0 || leads && (!bestLeads || sh.Term > best.Term) || !bestLeads && node == self {
			best, from = sh, node
		}
	}
	return best, from
}

// askShards asks every other node for the shards that it has.
func (s *Server) askShards(ctx context.Context) map[covey.NodeID][]admin.Shard {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	all := make(map[covey.NodeID][]admin.Shard)
	for _, m := range s.cfg.Directory.Nodes() {
		if m.ID == s.cfg.Folder.ID {
			continue
		}
		asked.Go(func() {
			b, err := s.cfg.Links.Call(ctx, m.ID, cluster.MethodShards)
			var list []admin.Shard
			if err != nil || json.Unmarshal(b, &list) != nil {
				return // what others know of it must do
			}
			mu.Lock()
			defer mu.Unlock()
			all[m.ID] = list
		})
	}
	asked.Wait()
	return all
}

func (s *Server) serveShards(context.Context, covey.NodeID, []byte) ([]byte, error) {
	return json.Marshal(s.shardsHere())
}

// peers describes the nodes of the cluster.
func (s *Server) peers(shards []admin.Shard, names map[covey.NodeID]string) []admin.Peer {
	peers := []admin.Peer{}
	for _, m := range s.cfg.Directory.Nodes() {
		p := admin.Peer{Node: m.ID.String(), Hostname: names[m.ID], Address: m.Peer, Zone: m.Zone, Version: m.Version, Role: m.State.String(), State: "unknown", Since: s.cfg.Started}
		if m.ID == s.cfg.Folder.ID {
			load := s.cfg.Load()
			p.State, p.Since, p.DiskFree, p.LogBytes = membership.Alive.String(), s.cfg.Started, int64(load.DiskFree), int64(load.DiskUsed)
			p.Connections = int64(load.Connections)
			_, p.DiskFull = s.cfg.Full()
			if s.cfg.Links.Removed() {
				p.State = "removed"
			}
		} else if g, ok := s.cfg.Links.Gossiped(m.ID); ok {
			p.State, p.Since, p.DiskFree, p.LogBytes = g.State.String(), g.Since, int64(g.Load.DiskFree), int64(g.Load.DiskUsed)
			p.Connections, p.DiskFull = int64(g.Load.Connections), s.cfg.Links.DiskFull(m.ID)
		}
		if since, refused := s.cfg.Links.Refused(m.ID); refused {
			p.State, p.Since = "refused", since
		}
		for _, sh := range shards {
			if sh.Leader == p.Node {
				p.Leads++
			}
			if slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == p.Node }) {
				p.Replicas++
			}
		}
		peers = append(peers, p)
	}
	return peers
}

// nodeName is how an operator sees a node; empty for none.
func nodeName(id covey.NodeID) string {
	if id == 0 {
		return ""
	}
	return id.String()
}

func nodeNames(ids []covey.NodeID) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	return names
}
