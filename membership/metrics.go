package membership

import "github.com/prometheus/client_golang/prometheus"

// Metrics holds the metrics of one Gossip.
type Metrics struct {
	rejected *prometheus.CounterVec
	changes  *prometheus.CounterVec
	health   prometheus.Gauge
}

// Reasons for rejecting input.
const (
	rejectedLabel    = "label"     // traffic from another cluster, or not gossip at all
	rejectedForm     = "form"      // correct label, but a malformed header
	rejectedStreams  = "streams"   // too many concurrent streams
	rejectedMember   = "member"    // invalid member metadata, or too many members
	rejectedLeaders  = "leaders"   // malformed or invalid leaders
	rejectedDecrypt  = "decrypt"   // no key decrypts it
	rejectedConflict = "conflict"  // a live member's ID from another address
	rejectedOther    = "otherwise" // any other memberlist warning
)

// NewMetrics returns a new set of metrics.
func NewMetrics() *Metrics {
	name := func(n, help string) prometheus.Opts {
		return prometheus.Opts{Namespace: "covey", Subsystem: "gossip", Name: n, Help: help}
	}
	return &Metrics{
		rejected: prometheus.NewCounterVec(prometheus.CounterOpts(
			name("refused_total", "Rejected gossip and gossip errors, by reason.")), []string{"reason"}),
		changes: prometheus.NewCounterVec(prometheus.CounterOpts(
			name("state_changes_total", "Member state changes seen by this node, by new state.")), []string{"state"}),
		health: prometheus.NewGauge(prometheus.GaugeOpts(
			name("health_score", "Local health score from probing other nodes; 0 is healthy, higher is worse."))),
	}
}

// Collectors returns the collectors to register.
func (m *Metrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.rejected, m.changes, m.health}
}
