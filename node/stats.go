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

// startStats starts recording the statistics for the console's charts. A node without a console
// listener also does so, because the charts cover the whole cluster.
func (n *Node) startStats() *stats.Recorder {
	n.metrics.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "covey_disk_free_bytes", Help: "Free space on the file system of the data directory."},
			func() float64 { return float64(n.disk.free.Load()) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "covey_disk_reserve_bytes", Help: "The configured [limits] disk_reserve."},
			func() float64 { return float64(n.disk.reserveSize) }),
		newDiskUsageMetrics(n.diskUsage),
	)
	n.startDiskHistory()
	r := stats.Open(stats.Config{
		Metrics: n.charted, DiskFree: n.disk.free.Load, Room: n.disk.checkSpace, FS: n.sys.FS, File: n.dataDir.Path("stats.json"), Logger: n.log,
	})
	n.background.Go(func() { r.Run(n.work) })
	return r
}
