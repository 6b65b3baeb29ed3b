package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/membership"
)

// gossipAddr returns this node's advertised gossip address, or "" if it has none or it is not known
// yet. A host name is not resolved, because its address may change after a restart.
func (l *Links) gossipAddr(toward string) string {
	if len(l.cfg.Gossip) == 0 {
		return ""
	}
	_, port, _ := hostport.Split(l.cfg.Gossip[0]) // validated with the configuration
	if g := l.gossip.Load(); g != nil {
		if me, ok := g.Member(l.cfg.Folder.ID); ok {
			if l.cfg.Advertise == "" {
				return me.Gossip
			}
			_, port, _ = hostport.Split(me.Gossip)
		}
	}
	return l.advertised(port, l.cfg.Gossip, toward)
}

// Gossip holds the callbacks for membership changes and for shard leaders learned by gossip. They
// must not block.
type Gossip struct {
	Changed func()
	Leader  func(membership.Leader)
}

// StartGossip starts gossiping. Call it once the directory is available. If the advertised name
// does not resolve yet, it returns without waiting, and KeepGossip retries.
func (l *Links) StartGossip(ctx context.Context, update Gossip) error {
	if l.cfg.alone() {
		return nil
	}
	l.callbacks, l.gossipMetrics = update, membership.NewMetrics()
	l.cfg.Metrics.MustRegister(l.gossipMetrics.Collectors()...)
	at, err := l.ownAddr(ctx)
	if err != nil {
		l.log.Warn("[node] advertise does not resolve yet; gossip starts when it does", "err", err)
		return nil
	}
	return l.gossipAt(at)
}

// addrCheckInterval is how often a node checks whether its address has changed. The check may need
// DNS lookups.
const addrCheckInterval = 3 * time.Second

// KeepGossip keeps gossip running on this node's current address until ctx ends. The network may
// come up after the node has started, and the address may change while it runs. An advertised name
// may still resolve to the address from before a restart.
func (l *Links) KeepGossip(ctx context.Context) {
	if l.cfg.alone() {
		return
	}
	for wait := retryInterval; l.gossip.Load() == nil || l.detectsAddr() || l.advertisesName(); {
		if !ctxtime.Sleep(ctx, wait) {
			return
		}
		if g := l.gossip.Load(); g != nil {
			wait = addrCheckInterval
			me, _ := g.Member(l.cfg.Folder.ID)
			if !l.movedFrom(ctx, me.Gossip) {
				continue
			}
			l.log.Info("this node's address has changed", "peer", l.Info().Peer, "before", me.Gossip)
			l.gossip.Store(nil)
			_ = g.Close() // other nodes recognize it by its ID
		}
		at, err := l.ownAddr(ctx)
		if err != nil {
			continue
		}
		if err := l.gossipAt(at); err != nil {
			l.log.Error("cannot start gossip", "err", err)
		}
	}
}

// detectsAddr reports whether the gossip address is detected from the machine's interfaces, as
// opposed to configured.
func (l *Links) detectsAddr() bool {
	host, port, _ := hostport.Split(l.cfg.Gossip[0]) // validated with the configuration
	ip, err := netip.ParseAddr(host)
	return l.cfg.Transport == nil && l.cfg.Advertise == "" && port != 0 && (host == "" || err == nil && ip.IsUnspecified())
}

// advertisesName reports whether the gossip address comes from resolving [node] advertise.
func (l *Links) advertisesName() bool {
	_, port, _ := hostport.Split(l.cfg.Gossip[0]) // validated with the configuration
	_, err := netip.ParseAddr(l.cfg.Advertise)
	return l.cfg.Transport == nil && l.cfg.Advertise != "" && err != nil && port != 0
}

// NameIsCurrent reports whether the name that this node advertises, if any, resolves to an address on
// which it accepts peers.
func (l *Links) NameIsCurrent(ctx context.Context) bool {
	if l.cfg.alone() || !l.advertisesName() {
		return true
	}
	ips, _ := l.resolve(ctx, l.cfg.Advertise) // a name that does not resolve is not current
	for _, ln := range l.listeners {
		bound := ln.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap()
		if slices.Contains(ips, bound) || bound.IsUnspecified() && slices.ContainsFunc(ips, isLocalAddr) {
			return true
		}
	}
	return false
}

// movedFrom reports whether the ip:port that gossip advertises is no longer this node's address.
func (l *Links) movedFrom(ctx context.Context, gossiped string) bool {
	if !l.advertisesName() {
		return addrChanged(gossiped, l.Info().Peer)
	}
	old, err := netip.ParseAddrPort(gossiped)
	if err != nil {
		return false
	}
	ips, err := l.resolve(ctx, l.cfg.Advertise)
	if err != nil || slices.Contains(ips, old.Addr()) {
		return false
	}
	// While DNS caches expire, responses alternate between the previous and the current address.
	return isLocalAddr(ips[0]) || !isLocalAddr(old.Addr())
}

// resolve returns at least one address of a host, with IPv4 addresses first.
func (l *Links) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := l.cfg.Lookup(ctx, "ip", host)
	if err != nil || len(found) == 0 {
		return nil, fmt.Errorf("look up %s: %w", host, err)
	}
	ips := make([]netip.Addr, len(found))
	for i, ip := range found {
		ips[i] = ip.Unmap()
	}
	slices.SortStableFunc(ips, func(a, b netip.Addr) int { return cmp.Compare(a.BitLen(), b.BitLen()) })
	return ips, nil
}

// ownAddr returns the advertised gossip address as ip:port.
func (l *Links) ownAddr(ctx context.Context) (string, error) {
	addr := l.Info().Gossip
	host, port, err := net.SplitHostPort(addr)
	if _, parseErr := netip.ParseAddr(host); err != nil || parseErr == nil {
		return addr, nil // membership.Start reports any error
	}
	ips, err := l.resolve(ctx, host)
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(ips[0].String(), port), nil
}

// gossipAt starts gossiping with addr as the advertised address.
func (l *Links) gossipAt(addr string) error {
	id, err := l.cfg.Folder.Cluster()
	if err != nil {
		return err
	}
	info := l.Info()
	cfg := membership.Config{
		Self:    membership.Member{ID: l.cfg.Folder.ID, Peer: info.Peer, Version: info.Version, Zone: info.Zone},
		Cluster: id, Keys: gossipKeys(l.secrets.all()), Bind: l.cfg.Gossip[0], Advertise: addr,
		Seeds: l.seeds, Changed: l.gossipChanged, LeaderChanged: l.callbacks.Leader,
		Logger: l.cfg.Logger, Metrics: l.gossipMetrics,
	}
	if l.cfg.Transport != nil {
		cfg.Transport = l.cfg.Transport(l.cfg.Folder.ID)
	}
	g, err := membership.Start(cfg)
	if err != nil {
		return fmt.Errorf("[listen] %w", err)
	}
	l.gossipStarted.Store(new(time.Now()))
	l.gossip.Store(g)
	return nil
}

// gossipChanged handles a change of a member's gossip state. An idle link would not notice soon
// that the member has failed, so it is probed.
func (l *Links) gossipChanged(m membership.Member) {
	if m.State != membership.Alive {
		l.Probe(m.ID)
	}
	l.callbacks.Changed()
}

// seeds returns the gossip addresses of the other members.
func (l *Links) seeds() (addrs []string) {
	for _, m := range l.directory.Load().Nodes() {
		if m.ID == l.cfg.Folder.ID {
			continue
		}
		at := m.Gossip
		if seen, ok := l.discovery.recent(m.ID); ok && seen.gossip != "" {
			at = seen.gossip
		}
		if at != "" {
			addrs = append(addrs, at)
		}
	}
	return addrs
}

// Dead implements reconcile.Gossip. It reports whether a node is considered dead, and since when. A
// node unknown to gossip counts as dead since gossip started. A node running on an outdated disk
// copy counts as dead since it was first rejected.
func (l *Links) Dead(id covey.NodeID) (since time.Time, dead bool) {
	if since, refused := l.Refused(id); refused {
		return since, true
	}
	gossip := l.gossip.Load()
	if gossip == nil {
		return time.Time{}, false
	}
	m, ok := gossip.Member(id)
	if !ok {
		return *l.gossipStarted.Load(), true
	}
	return m.Since, m.State == membership.Dead || m.State == membership.Left
}

// Leaders implements reconcile.Gossip.
func (l *Links) Leaders() map[covey.ShardID]covey.NodeID {
	all := make(map[covey.ShardID]covey.NodeID)
	wanted, _ := l.directory.Load().ShardMap()
	for id := range wanted {
		if leader, _ := l.cfg.Table.Known(id); leader != 0 {
			all[id] = leader
		}
	}
	return all
}

// Gossiped returns a node's gossip state, or false if gossip does not know the node.
func (l *Links) Gossiped(id covey.NodeID) (membership.Member, bool) {
	g := l.gossip.Load()
	if g == nil {
		return membership.Member{}, false
	}
	return g.Member(id)
}

// OthersReach reports whether gossip, which also probes through other nodes, considers a node
// alive. That remains true for a few seconds after it dies.
func (l *Links) OthersReach(id covey.NodeID) bool {
	m, ok := l.Gossiped(id)
	return ok && m.State == membership.Alive
}

// KnownDead reports whether gossip considers a node dead or departed, so that calling it is
// pointless.
func (l *Links) KnownDead(id covey.NodeID) bool {
	m, ok := l.Gossiped(id)
	return ok && (m.State == membership.Dead || m.State == membership.Left)
}

// goneTimeout is how long a node must be dead before the operator may abandon its data. It also
// applies after startup, when nothing is known about any node yet.
const goneTimeout = 10 * time.Second

// Gone reports whether another node has been considered dead for goneTimeout.
func (l *Links) Gone(id covey.NodeID) bool {
	since, dead := l.Dead(id)
	return dead && id != l.cfg.Folder.ID && time.Since(since) >= goneTimeout
}

// CheckGone returns nil only if a node is Gone and also does not respond to a ping.
func (l *Links) CheckGone(ctx context.Context, id covey.NodeID) error {
	answers := id == l.cfg.Folder.ID || l.Ping(ctx, id) == nil
	switch {
	case answers:
		return covey.Errorf(covey.Denied, "node %s is responding, so no mail needs to be lost: run the command without --accept-loss to move its data to other nodes", id)
	case !l.Gone(id):
		return covey.Errorf(covey.Denied, "node %s has been dead for less than %v: try again if it stays down", id, goneTimeout)
	}
	return nil
}

const pingTimeout = time.Second

// Ping checks that a node responds.
func (l *Links) Ping(ctx context.Context, id covey.NodeID) error {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, err := l.Call(ctx, id, MethodPing)
	return err
}
