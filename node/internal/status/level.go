package status

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// holdsBack reports whether the cluster cannot use the features of its newest member until m has been
// upgraded. Members that are down count too, as they do for the cluster level.
func holdsBack(m directory.Node, members []directory.Node) bool {
	return slices.ContainsFunc(members, func(other directory.Node) bool { return other.Level > m.Level })
}

// addLevels adds the levels of the cluster and its nodes. An unfinished upgrade is not a problem,
// because operators wait for a healthy cluster before they upgrade the next node.
func addLevels(status *admin.Status, dir *directory.Service) {
	status.ClusterLevel = dir.Level()
	members := dir.Nodes()
	for _, m := range members {
		i := slices.IndexFunc(status.Peers, func(p admin.Peer) bool { return p.Node == m.ID.String() })
		if i < 0 { // it has just joined
			continue
		}
		status.Peers[i].Level = m.Level
		status.Peers[i].HoldsBack = holdsBack(m, members)
	}
}

// levelMetrics exports the levels of all members, because older nodes do not export their own.
type levelMetrics struct {
	dir                        *directory.Service
	cluster, member, holdsBack *prometheus.Desc
}

func newLevelMetrics(dir *directory.Service) *levelMetrics {
	labels := []string{"member"}
	return &levelMetrics{
		dir:       dir,
		cluster:   prometheus.NewDesc("covey_cluster_level", "The cluster level, which determines the features in use.", nil, nil),
		member:    prometheus.NewDesc("covey_member_level", "The highest cluster level that a member supports.", labels, nil),
		holdsBack: prometheus.NewDesc("covey_member_holds_back", "1 if a member supports a lower level than another, and so has yet to be upgraded.", labels, nil),
	}
}

func (l *levelMetrics) Describe(descs chan<- *prometheus.Desc) {
	descs <- l.cluster
	descs <- l.member
	descs <- l.holdsBack
}

func (l *levelMetrics) Collect(metrics chan<- prometheus.Metric) {
	metrics <- prometheus.MustNewConstMetric(l.cluster, prometheus.GaugeValue, float64(l.dir.Level()))
	members := l.dir.Nodes()
	for _, m := range members {
		older := 0.0
		if holdsBack(m, members) {
			older = 1
		}
		metrics <- prometheus.MustNewConstMetric(l.member, prometheus.GaugeValue, float64(m.Level), m.ID.String())
		metrics <- prometheus.MustNewConstMetric(l.holdsBack, prometheus.GaugeValue, older, m.ID.String())
	}
}
