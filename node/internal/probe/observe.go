package probe

import (
	"context"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/replica"
)

// maxNameWait is how long after its start a node waits for its name to lead to it. Kubernetes caches
// a pod's address for 30 seconds. Behind NAT, the name never resolves to an address of the node itself.
const maxNameWait = 45 * time.Second

// observe collects what an assessor needs. It reads the local replicas after the leaders have reported,
// so a replica that keeps up has reached the commit index in the report.
func (p *Probe) observe(ctx context.Context) observation {
	// Until the name is current, older versions cannot relay sessions to this node, and gossip takes it for dead.
	if !p.nameIsCurrent {
		p.nameIsCurrent = time.Since(p.started) >= maxNameWait || p.cfg.Links.NameIsCurrent(ctx)
	}
	reports := p.query(ctx)
	links := p.cfg.Links
	groups := p.cfg.Host.Status()
	o := observation{
		self:      p.cfg.Self,
		replicas:  p.cfg.Directory.Settings().Replicas,
		local:     make(map[covey.ShardID]replica.Status),
		led:       make(map[covey.ShardID]admin.Shard),
		full:      links.DiskFull(p.cfg.Self),
		staleName: !p.nameIsCurrent,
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
	}
	standbys := p.cfg.Directory.Standbys().Permanent
	for _, m := range p.cfg.Directory.Nodes() {
		if m.State != directory.Active || slices.Contains(standbys, m.ID) {
			continue
		}
		o.active = append(o.active, m.ID)
		if links.Connected(m.ID) && !links.DiskFull(m.ID) {
			o.spaceElsewhere = true
		}
	}
	o.addLinks(reports, links.Connected)
	o.predecessors = slices.DeleteFunc(links.Namesakes(p.cfg.Self), func(m directory.Node) bool { return links.Connected(m.ID) })
	return o
}
