package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/node/stats"
)

// registerCharted registers metrics that package stats reads. They have a second registry, so that a
// sample does not collect all the others.
func (n *Node) registerCharted(list ...prometheus.Collector) {
	n.metrics.MustRegister(list...)
	n.charted.MustRegister(list...)
}

// openStats registers the disk metrics and loads the history for the console's charts.
func (n *Node) openStats() *stats.Recorder {
	n.metrics.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "covey_disk_free_bytes", Help: "Free space on the file system of the data directory."},
			func() float64 { return float64(n.disk.free.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "covey_disk_reserve_bytes", Help: "The configured [limits] disk_reserve."},
			func() float64 { return float64(n.disk.reserveSize) }),
		newDiskUsageMetrics(n.diskUsage),
	)
	n.loadDiskHistory()
	return stats.Open(stats.Config{
		Metrics: n.charted, DiskFree: n.disk.free.Load, Room: n.disk.checkSpace, FS: n.sys.FS, File: n.dataDir.Path("stats.json"), Logger: n.log,
	})
}
