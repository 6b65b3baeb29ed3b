package replica

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the metrics of one Host.
type Metrics struct {
	proposals      prometheus.Counter
	rejections     *prometheus.CounterVec
	batchEntries   prometheus.Histogram
	batchBytes     prometheus.Histogram
	syncSeconds    prometheus.Histogram
	applySeconds   prometheus.Histogram
	checkpoints    *prometheus.CounterVec
	leaderChanges  prometheus.Counter
	applyQueue     prometheus.Gauge
	waiting        prometheus.Gauge
	inboundDropped prometheus.Counter
	stopped        prometheus.Gauge
	copies         *prometheus.CounterVec
	copyBytes      *prometheus.CounterVec
}

// Reasons for rejecting a proposal or a read.
const (
	rejectedQueue       = "queue"      // too many are pending
	rejectedBacklog     = "backlog"    // too many uncommitted entries
	rejectedNoLeader    = "no_leader"  // the group has no leader
	rejectedNotLeader   = "elsewhere"  // another node is the leader
	rejectedDiskFull    = "disk_full"  // the log is out of disk space
	rejectedStopping    = "stopping"   // the host is stopping
	rejectedStopped     = "stopped"    // the group has stopped
	rejectedTimeout     = "no_quorum"  // no quorum responded in time
	rejectedOverwritten = "overridden" // overwritten by another leader's entry
)

// NewMetrics returns a new set of metrics.
func NewMetrics() *Metrics {
	name := func(n, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "covey", Subsystem: "replica", Name: n, Help: help}
	}
	counter := func(n, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts(name(n, help)))
	}
	gauge := func(n, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(name(n, help)))
	}
	histogram := func(n, help string, buckets []float64) prometheus.Histogram {
		o := name(n, help)
		return prometheus.NewHistogram(prometheus.HistogramOpts{
			Namespace: o.Namespace, Subsystem: o.Subsystem, Name: o.Name, Help: o.Help, Buckets: buckets,
		})
	}
	m := &Metrics{
		proposals: counter("proposals_total", "Commands proposed to Raft by this node."),
		rejections: prometheus.NewCounterVec(prometheus.CounterOpts(
			name("refusals_total", "Rejected proposals and reads, by reason.")), []string{"reason"}),
		batchEntries: histogram("batch_entries", "Entries per log write, across all groups.",
			prometheus.ExponentialBuckets(1, 2, 12)),
		batchBytes: histogram("batch_bytes", "Bytes per log write.",
			prometheus.ExponentialBuckets(256, 4, 10)),
		syncSeconds: histogram("sync_seconds", "Duration of a log write, including fsync.",
			prometheus.ExponentialBuckets(0.0001, 2, 16)),
		applySeconds: histogram("apply_seconds", "Time to apply one batch of committed entries.",
			prometheus.ExponentialBuckets(0.00001, 4, 10)),
		checkpoints: prometheus.NewCounterVec(prometheus.CounterOpts(
			name("checkpoints_total", "State machine checkpoints, by outcome.")), []string{"outcome"}),
		leaderChanges:  counter("leader_changes_total", "Leader changes seen by this node, across all groups."),
		applyQueue:     gauge("apply_queue_entries", "Committed entries not yet applied, across all groups."),
		waiting:        gauge("waiting_proposals", "Pending proposals, across all groups."),
		inboundDropped: counter("inbound_dropped_total", "Peer messages dropped because they were invalid or the queue was full."),
		copies: prometheus.NewCounterVec(prometheus.CounterOpts(
			name("copies_total", "Snapshots fetched from a leader, by outcome.")), []string{"outcome"}),
		copyBytes: prometheus.NewCounterVec(prometheus.CounterOpts(
			name("copy_bytes_total", "Snapshot bytes sent and received.")), []string{"direction"}),
		stopped: gauge("stopped_groups", "Groups that have stopped on this node because of an error."),
	}
	m.checkpoints.WithLabelValues("failed") // alerts cannot see the increase that creates a series
	return m
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.proposals, m.rejections, m.batchEntries, m.batchBytes, m.syncSeconds, m.applySeconds, m.checkpoints,
		m.leaderChanges, m.applyQueue, m.waiting, m.inboundDropped, m.stopped, m.copies, m.copyBytes,
	}
}
