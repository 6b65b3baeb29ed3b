package node

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/upgrade"
)

const maxJoin = directory.MaxNodes

// validateCluster checks the settings that involve other nodes.
func (c *Config) validateCluster() error {
	k := c.Cluster
	if k.Shards < 1 || k.Shards > folder.MaxShards {
		return covey.Errorf(covey.Invalid, "[cluster] shards is %d: expected 1 to %d", k.Shards, folder.MaxShards)
	}
	if k.Replicas != 1 && k.Replicas != 3 && k.Replicas != 5 {
		return covey.Errorf(covey.Invalid, "[cluster] replicas is %d: expected 1, 3 or 5", k.Replicas)
	}
	if d := time.Duration(k.RebuildAfter); d < directory.MinRebuildAfter || d > directory.MaxRebuildAfter {
		return covey.Errorf(covey.Invalid, "[cluster] rebuild_after is %v: expected %v to %v", d, directory.MinRebuildAfter, directory.MaxRebuildAfter)
	}
	switch upgrade.Mode(k.Finalize) {
	case upgrade.Default, upgrade.Automatic, upgrade.Manual:
	case "auto": // as in other keys
		c.Cluster.Finalize = string(upgrade.Automatic)
	default:
		return covey.Errorf(covey.Invalid, "[cluster] finalize (COVEY_CLUSTER_FINALIZE) is %.64q: expected \"automatic\" or \"manual\"", k.Finalize)
	}
	if err := directory.CheckZone(c.Node.Zone); err != nil {
		return covey.Errorf(covey.Invalid, "[node] %w", err)
	}
	if b := c.Node.StandbyBandwidth; b != 0 && b < minStandbyBandwidth {
		return covey.Errorf(covey.Invalid, "[node] standby_bandwidth is %d bytes per second: expected 0 or at least 64KiB, such as \"5MiB\"", b)
	}
	if err := checkAdvertise(c.Node.Advertise); err != nil {
		return err
	}
	if err := c.validateStableName(); err != nil {
		return err
	}
	if err := c.Listen.validateLinks(); err != nil {
		return err
	}
	return c.validateJoin()
}

func (c *Config) validateJoin() error {
	k := c.Cluster
	switch {
	case k.Init && len(k.Join) == 0:
		return covey.Errorf(covey.Invalid, "[cluster] init requires join to list all nodes, including this one; for a single node, omit init")
	case len(k.Join) > maxJoin:
		return covey.Errorf(covey.Invalid, "[cluster] join has %d addresses: the limit is %d", len(k.Join), maxJoin)
	case len(k.Join) > 0 && len(c.Listen.Peer) == 0:
		return covey.Errorf(covey.Invalid, "[cluster] join requires [listen] peer and gossip, so that other nodes can reach this one")
	}
	for i, addr := range k.Join {
		host, port, ok := hostport.Split(addr)
		if !ok || port == 0 || !hostport.IsHost(host) {
			return covey.Errorf(covey.Invalid, "[cluster] join: %q: expected host:port, using the port of that node's [listen] peer", addr)
		}
		if slices.Contains(k.Join[:i], addr) {
			return covey.Errorf(covey.Invalid, "[cluster] join: %q is listed twice", addr)
		}
	}
	return nil
}

func (l ListenConfig) validateLinks() error {
	if (len(l.Peer) == 0) != (len(l.Gossip) == 0) {
		return covey.Errorf(covey.Invalid, "[listen] peer and gossip must both be set, or both be empty for a standalone node")
	}
	for _, addr := range l.Peer {
		if _, _, ok := hostport.Split(addr); !ok {
			return covey.Errorf(covey.Invalid, "[listen] peer: %q: expected host:port", addr)
		}
	}
	first := 0
	for i, addr := range l.Gossip {
		host, port, ok := hostport.Split(addr)
		if _, err := netip.ParseAddr(host); !ok || host != "" && err != nil {
			return covey.Errorf(covey.Invalid, "[listen] gossip: %q: expected IP:port or :port", addr)
		}
		if i == 0 {
			first = port
		}
		if port != first {
			return covey.Errorf(covey.Invalid, "[listen] gossip: %q: all addresses must have the same port, and %q has %d", addr, l.Gossip[0], first)
		}
	}
	return nil
}

// checkAdvertise rejects an address that other nodes could not connect to.
func checkAdvertise(host string) error {
	if host == "" {
		return nil
	}
	if ip, err := netip.ParseAddr(host); err == nil && ip.IsUnspecified() {
		return covey.Errorf(covey.Invalid, "[node] advertise is %s, which other nodes cannot connect to: expected an address of this host", host)
	}
	if !hostport.IsHost(host) {
		return covey.Errorf(covey.Invalid, "[node] advertise %q: expected an IP address or host name without a port; the ports come from [listen] peer and gossip", host)
	}
	return nil
}

// bootstrap creates the cluster if this is its first node, and applies the cluster-wide settings
// from the configuration.
func (n *Node) bootstrap(ctx context.Context) error {
	if err := n.member.Found(ctx); err != nil {
		return err
	}
	g := n.engine.directory.Growth()
	isSet := n.cfg.Cluster.Shards != DefaultConfig(n.dataDir.Dir, 0).Cluster.Shards
	if c := n.cfg.Cluster.Shards; isSet && c != int(g.Shards) && c != n.dataDir.Self.Shards {
		n.log.Warn("ignoring [cluster] shards, which applies only to a new cluster: use `covey cluster set --shards` to add shards", "configured", c, "shards", g.Shards)
	}
	// From here on, the field is the number of shards that Config.connections reserves descriptors for.
	const minReserved = 256
	n.cfg.Cluster.Shards = min(g.Target(), max(2*n.assignedShards(g), minReserved))
	n.startJobs(afterFounding)
	if err := n.setSettings(ctx); err != nil {
		return err
	}
	if err := n.adoptTimeZone(ctx); err != nil {
		return err
	}
	if err := n.markSetupPending(ctx); err != nil {
		return err
	}
	return n.dataDir.Founded()
}

// textConfigured is the directory text that names the cluster-wide settings that the configuration
// set at the last start, so that removing such a key restores its default.
const textConfigured = "configured"

// setSettings copies the cluster-wide settings from the configuration, but only in a single-node
// cluster. Otherwise each node would overwrite the settings whenever it started. A setting that the
// configuration leaves at its default keeps the value from covey cluster set, or from a backup.
func (n *Node) setSettings(ctx context.Context) error {
	d, def := n.engine.directory, DefaultConfig(n.dataDir.Dir, 0)
	alone := len(d.Nodes()) <= 1 && !d.Recovered() // a sole survivor keeps its cluster's settings
	own := alone && !folder.Restored(n.sys.FS, n.dataDir.Dir)
	before, configured := strings.Fields(d.Text(textConfigured)), []string{}
	applies := func(key string, isSet bool) bool {
		if isSet {
			configured = append(configured, key)
		}
		return isSet || own && (n.dataDir.Self.Founding || slices.Contains(before, key))
	}
	current := d.Settings()
	want := current
	if applies("quota", n.cfg.Limits.Quota != def.Limits.Quota) {
		want.Quota = n.cfg.Limits.Quota
	}
	if applies("replicas", n.cfg.Cluster.Replicas != def.Cluster.Replicas) {
		want.Replicas = n.cfg.Cluster.Replicas
	}
	if applies("rebuild_after", n.cfg.Cluster.RebuildAfter != def.Cluster.RebuildAfter) {
		want.RebuildAfter = time.Duration(n.cfg.Cluster.RebuildAfter)
	}
	if !alone {
		if want != current {
			n.log.Warn("ignoring cluster-wide settings in this node's configuration that differ from the cluster's: use `covey cluster set` to change them",
				"quota", current.Quota, "replicas", current.Replicas, "rebuild_after", current.RebuildAfter)
		}
		return nil
	}
	var err error
	if want != current {
		n.log.Info("applying cluster-wide settings from the configuration", "quota", want.Quota, "replicas", want.Replicas, "rebuild_after", want.RebuildAfter)
		err = d.SetSettings(ctx, directory.SetSettings{Quota: &want.Quota, Replicas: &want.Replicas, RebuildAfter: &want.RebuildAfter})
	}
	if err == nil && own && !slices.Equal(configured, before) && feature.ClusterSettings.On(d.Level()) {
		err = d.SetText(ctx, textConfigured, strings.Join(configured, " "))
	}
	if errors.Is(err, covey.DiskFull) { // the node must start anyway, so that mail can be deleted
		n.log.Warn("disk is full: [limits] quota and [cluster] settings will be applied at the next start with free space", "err", err)
		return nil
	}
	return err
}
