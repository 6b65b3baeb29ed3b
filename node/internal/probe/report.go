package probe

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/replica"
)

// A report is the reply to cluster.MethodProbe.
type report struct {
	Serving bool           `json:"serving"` // it passes plain /readyz; false for an older version
	State   state          `json:"state"`
	Reaches []covey.NodeID `json:"reaches"` // the members to which the node has a link
	Shards  []admin.Shard  `json:"shards"`  // at least those that the node leads
}

func (p *Probe) serveReport(context.Context, covey.NodeID, []byte) ([]byte, error) {
	r := report{State: failing, Shards: p.ledShards(p.cfg.Host.Status())}
	for _, m := range p.cfg.Directory.Nodes() {
		if p.cfg.Links.Connected(m.ID) {
			r.Reaches = append(r.Reaches, m.ID)
		}
	}
	r.Serving = p.cfg.Ready() == nil
	if r.Serving {
		p.mu.Lock()
		r.State = p.reportedLocked()
		p.mu.Unlock()
	}
	return json.Marshal(r)
}

// ledShards describes the groups that this node leads, with only the fields that an assessor reads.
func (p *Probe) ledShards(groups []replica.Status) (shards []admin.Shard) {
	differing := p.cfg.Member.Differing()
	for _, g := range groups {
		if g.Leader != p.cfg.Self {
			continue
		}
		sh := admin.Shard{ID: g.Group, Leader: g.Leader.String(), Term: g.Term, Commit: g.Committed}
		for _, id := range slices.Concat(g.Voters, g.Learners) {
			r := admin.Replica{Node: id.String(), Learner: !slices.Contains(g.Voters, id)}
			for _, f := range g.Followers {
				if f.Node == id {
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

// query returns the reports of the other nodes that respond, and updates p.peers. A connected node whose
// report times out keeps its state, since the slow link may well be this node's.
func (p *Probe) query(ctx context.Context) map[covey.NodeID]report {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	reports := make(map[covey.NodeID]report)
	states := make(map[covey.NodeID]state)
	var mu sync.Mutex // guards reports and states
	var queries sync.WaitGroup
	for _, m := range p.cfg.Directory.Nodes() {
		if m.ID == p.cfg.Self || !p.cfg.Links.Connected(m.ID) {
			continue
		}
		queries.Go(func() {
			r, err := p.fetch(ctx, m.ID)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err == nil:
				reports[m.ID] = r
				states[m.ID] = r.State
			case ctx.Err() != nil:
				states[m.ID] = cmp.Or(p.peers[m.ID], healthy)
			}
		})
	}
	queries.Wait()
	// A permanent standby is at another site, and does not get this site's clients.
	for _, id := range p.cfg.Directory.Standbys().Permanent {
		delete(states, id)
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
	var shards []admin.Shard
	err = json.Unmarshal(b, &shards)
	return inferReport(id, shards), err
}

// inferReport concludes from a node's shards that it reaches their leaders, and the responding followers
// of those that it leads.
func inferReport(from covey.NodeID, shards []admin.Shard) report {
	reached := make(map[string]bool)
	for _, sh := range shards {
		reached[sh.Leader] = true
		for _, r := range sh.Replicas {
			if sh.Leader == from.String() && !r.Silent {
				reached[r.Node] = true
			}
		}
	}
	r := report{State: healthy, Shards: shards}
	for name := range reached {
		if id, err := covey.ParseNodeID(name); err == nil {
			r.Reaches = append(r.Reaches, id)
		}
	}
	return r
}
