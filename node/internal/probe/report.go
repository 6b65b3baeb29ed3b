package probe

import (
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

// A report is the reply to cluster.MethodProbe.
type report struct {
	State         state         `json:"state"`
	ReachesCaller bool          `json:"reaches_caller"`
	Shards        []admin.Shard `json:"shards"` // at least those that the node leads
}

func (p *Probe) serveReport(_ context.Context, from covey.NodeID, _ []byte) ([]byte, error) {
	r := report{State: failing, ReachesCaller: p.cfg.Links.Connected(from), Shards: p.ledShards(p.cfg.Host.Status())}
	if p.cfg.Ready() == nil {
		p.mu.Lock()
		r.State = p.reportedLocked()
		p.mu.Unlock()
	}
	return json.Marshal(r)
}

// ledShards describes the groups that this node leads, with only the fields that an assessor reads.
func (p *Probe) ledShards(groups []replica.Status) (shards []admin.Shard) {
	standbys := p.cfg.Directory.Standbys().Nodes()
	differing := p.cfg.Member.Differing()
	for _, g := range groups {
		if g.Leader != p.cfg.Self {
			continue
		}
		sh := admin.Shard{ID: g.Group, Leader: g.Leader.String(), Term: g.Term, Commit: g.Committed}
		for _, id := range slices.Concat(g.Voters, g.Learners) {
			r := admin.Replica{Node: id.String(), Learner: !slices.Contains(g.Voters, id), Standby: slices.Contains(standbys, id)}
			for _, f := range g.Followers {
				if f.Node == id {
					r.Silent = !f.Active
					r.Copying = f.Snapshot
				}
			}
			if since, behind := p.cfg.Member.Behind(g.Group, id); behind {
				r.Behind = &since
			}
			sh.Replicas = append(sh.Replicas, r)
		}
		for _, r := range differing[g.Group].Replicas {
			if r.Differs {
				sh.Differ = append(sh.Differ, r.Node.String())
			}
		}
		shards = append(shards, sh)
	}
	return shards
}

// query returns the reports of the other nodes that respond, and updates p.peers. A connected node that
// does not respond keeps its state, since the fault may well be on this side.
func (p *Probe) query(ctx context.Context) map[covey.NodeID]report {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	reports := make(map[covey.NodeID]report)
	states := make(map[covey.NodeID]state)
	var mu sync.Mutex // guards reports
	var queries sync.WaitGroup
	for _, m := range p.cfg.Directory.Nodes() {
		if m.ID == p.cfg.Self || !p.cfg.Links.Connected(m.ID) {
			continue
		}
		states[m.ID] = healthy
		if s, known := p.peers[m.ID]; known {
			states[m.ID] = s
		}
		queries.Go(func() {
			r, err := p.fetch(ctx, m.ID)
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reports[m.ID] = r
		})
	}
	queries.Wait()
	for id, r := range reports {
		states[id] = r.State
	}
	p.peers = states
	return reports
}

// fetch returns a node's report. An older version, which has only plain /readyz, describes its shards.
func (p *Probe) fetch(ctx context.Context, id covey.NodeID) (r report, err error) {
	b, err := p.cfg.Links.Call(ctx, id, cluster.MethodProbe)
	if err == nil {
		err = json.Unmarshal(b, &r)
		return r, err
	}
	b, err = p.cfg.Links.Call(ctx, id, cluster.MethodShards)
	if err != nil {
		return r, err
	}
	r = report{State: healthy, ReachesCaller: true}
	err = json.Unmarshal(b, &r.Shards)
	return r, err
}

// observe collects what an assessor needs. It reads the local replicas after the leaders have reported,
// so a replica that keeps up has reached the commit index in the report.
func (p *Probe) observe(reports map[covey.NodeID]report) observation {
	groups := p.cfg.Host.Status()
	o := observation{
		self:     p.cfg.Self,
		replicas: p.cfg.Directory.Settings().Replicas,
		local:    make(map[covey.ShardID]replica.Status),
		led:      make(map[covey.ShardID]admin.Shard),
		linked:   make(map[string]bool),
		full:     p.cfg.Links.DiskFull(p.cfg.Self),
	}
	o.wanted, _ = p.cfg.Directory.ShardMap()
	for _, g := range groups {
		o.local[g.Group] = g
		if _, behind := p.cfg.Member.Behind(g.Group, p.cfg.Self); behind {
			o.behind = append(o.behind, g.Group)
		}
	}
	o.addLed(p.cfg.Self, p.ledShards(groups))
	for id, r := range reports {
		o.addLed(id, r.Shards)
		o.linked[id.String()] = r.ReachesCaller
	}
	standbys := p.cfg.Directory.Standbys().Permanent
	for _, m := range p.cfg.Directory.Nodes() {
		if m.State != directory.Active || slices.Contains(standbys, m.ID) {
			continue
		}
		o.active = append(o.active, m.ID)
		if p.cfg.Links.Connected(m.ID) && !p.cfg.Links.DiskFull(m.ID) {
			o.spaceElsewhere = true
		}
	}
	o.predecessors = slices.DeleteFunc(p.cfg.Links.Namesakes(p.cfg.Self), func(m directory.Node) bool { return p.cfg.Links.Connected(m.ID) })
	return o
}
