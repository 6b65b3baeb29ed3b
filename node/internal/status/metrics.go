package status

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/node/admin"
)

// Collectors returns the metrics of the cluster's redundancy.
func (s *Service) Collectors() []prometheus.Collector {
	gauge := func(name, help string, value func(*admin.Redundancy) int) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, func() float64 {
			if r := s.redundancy(s.cfg.View.KnownReplicas(), s.knownPair()); r != nil {
				return float64(value(r))
			}
			return 0
		})
	}
	return []prometheus.Collector{
		newStandbyMetrics(s),
		newLevelMetrics(s.cfg.Directory),
		gauge("covey_mail_copies", "Up-to-date replicas of the mailbox shard that has the fewest, as far as this node knows.",
			func(r *admin.Redundancy) int { return r.Copies }),
		gauge("covey_node_failures_tolerated", "Further nodes that can fail while all mail stays available, as far as this node knows.",
			func(r *admin.Redundancy) int { return r.Failures }),
		gauge("covey_shards_under_replicated",
			"Mailbox shards with fewer up-to-date replicas than configured, as far as this node knows; "+
				"0 in a cluster of one node, and in a pair that is in sync.",
			func(r *admin.Redundancy) int { return len(r.Short) }),
	}
}
