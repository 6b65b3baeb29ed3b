package status

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/naming"
)

// standbyMetrics exports the state of the standbys. It makes no requests to other nodes.
type standbyMetrics struct {
	service                       *Service
	inSync, entries, seconds      *prometheus.Desc
	alone, switching, unreachable *prometheus.Desc
}

func newStandbyMetrics(s *Service) *standbyMetrics {
	labels := []string{"standby", "role"}
	return &standbyMetrics{
		service: s,
		inSync: prometheus.NewDesc("covey_standby_in_sync",
			"1 if a standby responds and has every acknowledged entry of the shards that this node leads.", labels, nil),
		entries: prometheus.NewDesc("covey_standby_lag_entries",
			"Committed log entries that a standby lacks, in the shards that this node leads.", labels, nil),
		seconds: prometheus.NewDesc("covey_standby_lag_seconds",
			"How long a standby has been behind, in the shards that this node leads.", labels, nil),
		alone:     prometheus.NewDesc("covey_pair_alone", "1 while the main node of a pair does not wait for its standby.", nil, nil),
		switching: prometheus.NewDesc("covey_pair_switching", "1 while the nodes of a pair swap their roles.", nil, nil),
		unreachable: prometheus.NewDesc("covey_pair_main_unreachable",
			"1 if the main node of a pair has not responded to this node for 5 seconds.", nil, nil),
	}
}

func (m *standbyMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.inSync, m.entries, m.seconds, m.alone, m.switching, m.unreachable} {
		descs <- d
	}
}

func (m *standbyMetrics) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	flag := func(d *prometheus.Desc, set bool, labels ...string) {
		if set {
			gauge(d, 1, labels...)
		} else {
			gauge(d, 0, labels...)
		}
	}
	s := m.service
	pair := s.knownPair()
	flag(m.alone, pair.current && pair.report.Alone)
	flag(m.switching, pair.Switching)
	flag(m.unreachable, pair.Main != 0 && !pair.current)

	var led []admin.Shard // only a leader knows what the other replicas have
	for _, g := range s.cfg.Host.Status() {
		if g.Leader == s.cfg.Self {
			led = append(led, admin.Shard{
				ID:       g.Group,
				Leader:   naming.Node(g.Leader),
				Commit:   g.Committed,
				Replicas: s.cfg.View.ReplicasOf(g),
			})
		}
	}
	for _, id := range s.cfg.Directory.Standbys().Nodes() {
		if len(led) == 0 || id == s.cfg.Self {
			continue
		}
		sb := describeStandby(id, led, pair)
		labels := []string{id.String(), "pair"}
		if sb.Permanent {
			labels[1] = "permanent"
		}
		var behind time.Duration
		if !sb.BehindSince.IsZero() {
			behind = time.Since(sb.BehindSince)
		}
		flag(m.inSync, sb.Current(), labels...)
		gauge(m.entries, float64(sb.Lag), labels...)
		gauge(m.seconds, behind.Seconds(), labels...)
	}
}
