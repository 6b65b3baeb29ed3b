package storage

import "github.com/prometheus/client_golang/prometheus"

// CompactorMetrics holds the metrics of a Compactor.
type CompactorMetrics struct {
	Moved      prometheus.Counter
	Removed    prometheus.Counter
	Compressed prometheus.Counter
	Errors     prometheus.Counter
	LogBytes   prometheus.Gauge
	LiveBytes  prometheus.Gauge
}

// NewCompactorMetrics returns new, unregistered metrics.
func NewCompactorMetrics() *CompactorMetrics {
	return &CompactorMetrics{
		Moved: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_compact_moved_bytes_total", Help: "Bytes of live message bodies copied by log compaction.",
		}),
		Removed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_compact_removed_segments_total", Help: "Log segments removed by compaction.",
		}),
		Compressed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_compact_compressed_segments_total", Help: "Log segments compressed.",
		}),
		Errors: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_compact_errors_total", Help: "Failed attempts to compact or compress the log in the background.",
		}),
		LogBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "covey_log_bytes", Help: "Total size of the log segments on disk, as of the last compaction pass.",
		}),
		LiveBytes: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "covey_log_live_bytes", Help: "Bytes of message bodies still in use, as of the last compaction pass.",
		}),
	}
}

// Collectors returns all metrics, for registration.
func (m *CompactorMetrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Moved, m.Removed, m.Compressed, m.Errors, m.LogBytes, m.LiveBytes}
}

// ScrubberMetrics holds the metrics of a Scrubber.
type ScrubberMetrics struct {
	Read     prometheus.Counter
	Passes   prometheus.Counter
	Repaired prometheus.Counter
	Failed   prometheus.Counter
}

// NewScrubberMetrics returns new, unregistered metrics.
func NewScrubberMetrics() *ScrubberMetrics {
	return &ScrubberMetrics{
		Read: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_scrub_read_bytes_total", Help: "Bytes of message bodies verified by the scrubber.",
		}),
		Passes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_scrub_passes_total", Help: "Completed scrubber passes over all message bodies.",
		}),
		Repaired: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_bodies_repaired_total", Help: "Corrupt message bodies repaired from another replica.",
		}),
		Failed: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "covey_bodies_unrepaired_total", Help: "Failed attempts to repair a corrupt message body.",
		}),
	}
}

// Collectors returns all metrics, for registration.
func (m *ScrubberMetrics) Collectors() []prometheus.Collector {
	return []prometheus.Collector{m.Read, m.Passes, m.Repaired, m.Failed}
}
