package node

import (
	"context"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/forecast"
)

const diskHistoryName = "disk.json"

// diskUsage returns what this node's disk holds. Its cost depends only on the number of shards.
func (n *Node) diskUsage() admin.DiskUsage {
	e := &n.engine
	log := e.log.Totals().Disk
	u := admin.DiskUsage{Databases: n.databaseBytes()}
	u.Dead = min(e.compactor.Usage().Dead, log) // the log may have shrunk since the last pass
	u.MailOnDisk = log - u.Dead
	for _, st := range e.replicas.Copy() { // the list of shards reports one that has failed
		live, _ := st.LiveTotal()
		retained, _ := st.RetainedTotal(0)
		u.Mail, u.Retained = u.Mail+live.Bytes, u.Retained+retained.Bytes
	}
	trend := forecast.Estimate(n.disk.samples(), time.Now())
	u.HistoryDays, u.Growth = trend.Days, trend.PerDay
	usable := n.disk.usable.Load()
	if days, growing := trend.DaysLeft(usable); n.disk.full.Load() {
		u.DaysUntilFull = new(0.0)
	} else if growing {
		u.DaysUntilFull = &days
	}
	return u
}

// databaseBytes returns the size of the databases of the directory and the shards.
func (n *Node) databaseBytes() (size int64) {
	paths := []string{n.dataDir.Path("directory.db")}
	for id := range n.engine.replicas.Copy() {
		paths = append(paths, n.dataDir.ShardPath(id))
	}
	for _, path := range paths {
		for _, name := range []string{path, path + "-wal"} {
			if info, err := n.sys.FS.Stat(name); err == nil {
				size += info.Size()
			}
		}
	}
	return size
}

// samples returns the history of the usable space. The caller must not modify it.
func (d *disk) samples() []forecast.Sample {
	if list := d.history.Load(); list != nil {
		return *list
	}
	return nil
}

// record adds a sample to the history. A full disk adds none, because it cannot show growth.
func (d *disk) record(now time.Time) {
	if !d.full.Load() {
		d.history.Store(new(forecast.Add(d.samples(), forecast.Sample{Time: now, Free: d.usable.Load()})))
	}
}

func (n *Node) loadDiskHistory() {
	var saved []forecast.Sample
	if err := n.readStateFile(diskHistoryName, &saved); err != nil {
		n.log.Warn("cannot load the history of free disk space; starting again", "err", err)
		saved = nil
	}
	n.disk.history.Store(&saved)
}

func (n *Node) runDiskHistory(ctx context.Context, tick <-chan time.Time) {
	n.saveStateFile(ctx, diskHistoryName, tick, func() ([]byte, error) {
		if ctx.Err() == nil { // frequent restarts must not crowd out the older samples
			n.disk.record(time.Now())
		}
		return encodeList(n.disk.samples())
	})
}

// diskUsageMetrics exports a node's admin.DiskUsage, which it reads once per scrape.
type diskUsageMetrics struct {
	usage                                              func() admin.DiskUsage
	mail, onDisk, dead, retained, databases, untilFull *prometheus.Desc
}

func newDiskUsageMetrics(usage func() admin.DiskUsage) *diskUsageMetrics {
	desc := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	return &diskUsageMetrics{
		usage:     usage,
		mail:      desc("covey_disk_mail_plain_bytes", "Size of the messages in this node's replicas, before compression."),
		onDisk:    desc("covey_disk_mail_bytes", "Disk space that the log uses after compression, without dead space."),
		dead:      desc("covey_disk_dead_bytes", "Disk space in the log that compaction could free."),
		retained:  desc("covey_disk_retained_plain_bytes", "Size of the deleted messages in this node's replicas that can still be recovered, before compression."),
		databases: desc("covey_disk_database_bytes", "Disk space that the databases of the shards and the directory use."),
		untilFull: desc("covey_disk_until_full_seconds", "Time until the disk is full at the recent rate. +Inf if it is not growing; absent without enough history."),
	}
}

func (m *diskUsageMetrics) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.mail, m.onDisk, m.dead, m.retained, m.databases, m.untilFull} {
		descs <- d
	}
}

func (m *diskUsageMetrics) Collect(metrics chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value)
	}
	u := m.usage()
	gauge(m.mail, float64(u.Mail))
	gauge(m.onDisk, float64(u.MailOnDisk))
	gauge(m.dead, float64(u.Dead))
	gauge(m.retained, float64(u.Retained))
	gauge(m.databases, float64(u.Databases))
	if u.DaysUntilFull != nil {
		gauge(m.untilFull, *u.DaysUntilFull*(24*time.Hour).Seconds())
	} else if u.HistoryDays > 0 {
		gauge(m.untilFull, math.Inf(1))
	}
}
