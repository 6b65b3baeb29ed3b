package node

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
)

// registerAvailability exports the states that stop mail, so that alerts need no traffic to find them.
func (n *Node) registerAvailability() {
	gauge := func(name, help string, value func() float64) {
		n.metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	flag := func(name, help string, isSet func() bool) {
		gauge(name, help, func() float64 {
			if isSet() {
				return 1
			}
			return 0
		})
	}
	gauge("covey_shards_unavailable", "Shards, including the directory, that lack a quorum or a leader, are lost, or wait for a new UIDVALIDITY, as far as this node knows.", n.unavailableShards)
	flag("covey_ready", "1 while /readyz reports that this node can serve clients.", func() bool { return n.readyErr() == nil })
	flag("covey_disk_full", "1 while this node stores no new mail for lack of disk space.", n.disk.full.Load)
	flag("covey_outbound_cluster_hold", "1 while all outbound mail is on hold.", func() bool {
		held, _ := n.outboundHold()
		return held
	})
}

func (n *Node) unavailableShards() (count float64) {
	dir := n.engine.directory
	renewing := dir.RenewingShards()
	for id := range dir.Shards() + 1 {
		if dir.Lost(id) || slices.Contains(renewing, id) || !n.reachesShard(id) {
			count++
		}
	}
	return count
}

// reachesShard reports whether this node is connected to a shard's leader and to a quorum. The leader
// alone proves nothing, because a node without a replica may not learn that it has stepped down.
func (n *Node) reachesShard(id covey.ShardID) bool {
	voters := n.engine.directory.Voters(id)
	reached := 0
	for _, voter := range voters {
		if n.links.Connected(voter) {
			reached++
		}
	}
	leader, _ := n.table.Known(id)
	return leader != 0 && n.links.Connected(leader) && reached > len(voters)/2
}
