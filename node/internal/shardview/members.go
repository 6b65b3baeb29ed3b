package shardview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/cluster"
)

// LiveMembers returns the members that gossip does not report as dead.
func (s *Service) LiveMembers() []directory.Node {
	return slices.DeleteFunc(slices.Clone(s.cfg.Directory.Nodes()), func(m directory.Node) bool { return s.Dead(m.ID) })
}

// Dead reports whether gossip considers another node dead.
func (s *Service) Dead(id covey.NodeID) bool {
	_, dead := s.cfg.Links.Dead(id)
	return dead && id != s.cfg.Self
}

// UnderReplicated describes the shards that have fewer replicas than configured, or returns
// "". Single replicas are not reported: they are normal for one or two nodes.
func (s *Service) UnderReplicated() string {
	replicas := s.cfg.Directory.Settings().Replicas
	wanted, _ := s.cfg.Directory.ShardMap()
	var short []covey.ShardID
	fewest := replicas
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		n := len(wanted[id])
		if id != covey.DirectoryShard && n > 1 && n < replicas {
			short = append(short, id)
			fewest = min(fewest, n)
		}
	}
	if len(short) == 0 {
		return ""
	}
	risk := ""
	if fewest == 2 {
		risk = ", so both nodes must stay up"
	}
	return fmt.Sprintf("%s: only %d of %d replicas%s; the rest are created when enough active nodes are running: add a node",
		cluster.ShardList(short), fewest, replicas, risk)
}

// WithoutStandbys returns the members that can hold voting replicas.
func (s *Service) WithoutStandbys() []directory.Node {
	nodes := s.cfg.Directory.Nodes()
	roles := s.cfg.Directory.Standbys()
	return slices.DeleteFunc(nodes, func(n directory.Node) bool { return roles.Has(n.ID) })
}

// RegularNodes returns the members that are not permanent standbys.
func (s *Service) RegularNodes() (ids []covey.NodeID) {
	nodes := s.cfg.Directory.Nodes()
	permanent := s.cfg.Directory.Standbys().Permanent
	for _, m := range nodes {
		if !slices.Contains(permanent, m.ID) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// LeadsDirectory reports whether this node is the directory's leader, as far as it knows.
func (s *Service) LeadsDirectory() bool {
	leader, _ := s.cfg.Table.Known(covey.DirectoryShard)
	return leader == s.cfg.Self
}
