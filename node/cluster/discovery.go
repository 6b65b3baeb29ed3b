package cluster

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/wire"
)

// Nodes that restart at new addresses must find each other without the directory, which cannot be
// updated until a majority of its voters are connected. A node that reaches too few peers probes
// every address where one might be, starting with [cluster] join, and resolves names again each
// time. It uses an address only after a member has answered there with the key recorded in the
// directory; addresses reported by others are just hints. A member's list of other members is
// trusted, since it could add them to the directory anyway.

const (
	// discoveryInterval is the time between probes while too few nodes are reachable.
	discoveryInterval = time.Second
	// discoveryTimeout limits the probe of one address.
	discoveryTimeout = 3 * time.Second
	// discoveredAddrTTL is how long a discovered address overrides the directory and gossip. By
	// then both have the new address, or the node is discovered again.
	discoveredAddrTTL = 10 * time.Second
	// maxHints limits the addresses queued for probing.
	maxHints = 2 * directory.MaxNodes
)

// discovery holds the addresses found by probing.
type discovery struct {
	mu    sync.Mutex // guards the following
	found map[covey.NodeID]sighting
	hints map[string]bool // addresses to probe
}

// A sighting records where and when a member answered.
type sighting struct {
	peer, gossip string // gossip is empty if it was not reported
	at           time.Time
}

func newDiscovery() *discovery {
	return &discovery{found: make(map[covey.NodeID]sighting), hints: make(map[string]bool)}
}

// recent returns a node's sighting, if it has not expired.
func (m *discovery) recent(id covey.NodeID) (sighting, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, ok := m.found[id]
	return at, ok && time.Since(at.at) < discoveredAddrTTL
}

func (m *discovery) record(id covey.NodeID, at sighting) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.found[id] = at
}

// hint queues an address for the next round of probes, if it is valid.
func (m *discovery) hint(addr string) {
	host, port, ok := hostport.Split(addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	if ok && port > 0 && hostport.IsHost(host) && len(m.hints) < maxHints {
		m.hints[addr] = true
	}
}

func (m *discovery) takeHints() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	addrs := slices.Collect(maps.Keys(m.hints))
	clear(m.hints)
	return addrs
}

// Seek probes for other nodes whenever too few are reachable, until ctx ends. Their addresses may
// have changed, and elections need them.
func (l *Links) Seek(ctx context.Context) {
	for range ctxtime.NowAndEvery(ctx, discoveryInterval) {
		var asking sync.WaitGroup
		for _, addr := range l.addrsToProbe() {
			asking.Go(func() { l.probe(ctx, addr) })
		}
		asking.Wait()
	}
}

// addrsToProbe returns the addresses for the next round of probes.
func (l *Links) addrsToProbe() []string {
	addrs := l.discovery.takeHints()
	if l.isolated() {
		addrs = append(addrs, l.joinAddrs()...)
		for _, m := range l.directory.Load().Nodes() {
			if m.Peer != "" && !l.Connected(m.ID) {
				addrs = append(addrs, m.Peer)
			}
		}
	}
	if len(addrs) == 0 {
		return nil // Info may have to open sockets
	}
	slices.Sort(addrs)
	self := l.Info().Peer
	return slices.DeleteFunc(slices.Compact(addrs), func(a string) bool { return a == self })
}

// isolated reports whether this node cannot reach a majority of the members, or cannot reach the
// directory's leader, which may have joined while this node was down. It is false for a removed
// node.
func (l *Links) isolated() bool {
	reached, all := l.reachable()
	leader, _ := l.cfg.Table.Known(covey.DirectoryShard)
	return all > 1 && !l.Removed() && (reached <= all/2 || !l.Connected(leader))
}

// reachable returns the number of connected members, including this node, and the total.
func (l *Links) reachable() (reached, all int) {
	members := l.directory.Load().Nodes()
	for _, m := range members {
		if l.Connected(m.ID) {
			reached++
		}
	}
	return reached, len(members)
}

// Connected reports whether id is this node or has a working link to it.
func (l *Links) Connected(id covey.NodeID) bool { return id == l.cfg.Folder.ID || l.Reaches(id) }

// Removed reports whether this node has been removed from the cluster, according to another member
// or to its own copy of the directory. That copy may never have received the removal.
func (l *Links) Removed() bool {
	me, ok := l.directory.Load().Node(l.cfg.Folder.ID)
	return ok && me.State == directory.Removed || l.removal.Load()
}

// probe asks the node at addr to identify itself, and sends it this node's address.
func (l *Links) probe(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	b, from, err := l.CallAddr(ctx, addr, MethodMeet, encodeCaller(l.Info()))
	if from.Node == l.cfg.Folder.ID || !l.isMember(from) {
		return
	}
	var reply meetReply
	if err == nil { // on error the peer is starting or runs an older version, but its address is still valid
		if reply, err = decodeMeet(b); err != nil {
			l.log.Warn("invalid address list from a peer", "from", from.Node.String(), "err", err)
		}
	}
	if reply.removed && !l.removal.Swap(true) {
		l.log.Error("this node was removed from the cluster: stop it; to join as a new node, it needs an empty data directory or a start with [node] stable_name", "by", from.Node.String())
		return
	}
	if !l.Connected(from.Node) { // otherwise this is just a second address
		previous, _ := l.addr(from.Node)
		if at, err := netip.ParseAddrPort(previous); err == nil && at.String() != from.Addr { // log only if previous was an IP address; a host name may resolve to the new one
			l.log.Info("node found at a new address", "id", from.Node.String(), "peer", from.Addr, "before", previous)
		}
		l.discovery.record(from.Node, sighting{from.Addr, reply.gossip, time.Now()})
	}
	l.learn(reply.nodes)
	for _, m := range reply.nodes {
		if _, seen := l.discovery.recent(m.id); !seen && !l.Connected(m.id) {
			l.discovery.hint(m.peer)
		}
	}
}

// serveMeet handles MethodMeet. It queues a probe of the caller's advertised address and of its
// source address.
func (l *Links) serveMeet(_ context.Context, from peer.Remote, req []byte) ([]byte, error) {
	addr, err := decodeCaller(req)
	if err != nil {
		return nil, err
	}
	d := l.directory.Load()
	if d == nil {
		return nil, covey.Errorf(covey.Unavailable, "this node is starting")
	}
	if m, ok := d.Node(from.Node); ok && m.State == directory.Removed && m.Key.Equal(from.Key) {
		return meetReply{removed: true}.encode(), nil
	}
	if _, known := l.pin(from.Node); !known && (l.restoring.Load() || l.isolated()) && from.Cluster != (covey.ClusterID{}) {
		// The caller may have joined after this node's backup or while it was down, and may hold the
		// newest copy. It has proved that it knows the secret, which is all that joining requires.
		l.learn([]joinNode{{from.Node, from.Key, addr}})
	}
	if !l.isMember(from) {
		return nil, covey.Errorf(covey.Denied, "node %s is not a member of the cluster", from.Node)
	}
	if !l.Reaches(from.Node) {
		l.discovery.hint(addr)
		host, _, err := net.SplitHostPort(from.Addr)
		if _, port, ok := hostport.Split(addr); ok && err == nil {
			l.discovery.hint(net.JoinHostPort(host, strconv.Itoa(port)))
		}
	}
	return meetReply{gossip: l.Info().Gossip, nodes: l.members(d)}.encode(), nil
}

// encodeCaller encodes a MethodMeet request: the caller's peer address.
func encodeCaller(i directory.NodeInfo) []byte { return wire.AppendBytes([]byte{meetVersion}, i.Peer) }

const meetVersion = 1

// decodeCaller is the inverse of encodeCaller.
func decodeCaller(b []byte) (string, error) {
	r := wire.NewReader(b)
	if r.Byte() != meetVersion {
		r.Fail("unknown discovery protocol version")
	}
	addr := r.String()
	return addr, r.End()
}

// A meetReply is the reply to MethodMeet.
type meetReply struct {
	removed bool       // the caller has been removed from the cluster
	gossip  string     // the responder's gossip address
	nodes   []joinNode // the members that the responder knows
}

func (m meetReply) encode() []byte {
	b := []byte{meetVersion, 0}
	if m.removed {
		b[1] = 1
	}
	return appendNodes(wire.AppendBytes(b, m.gossip), m.nodes)
}

// decodeMeet is the inverse of encode.
func decodeMeet(b []byte) (m meetReply, err error) {
	r := wire.NewReader(b)
	if r.Byte() != meetVersion {
		r.Fail("unknown discovery protocol version")
	}
	m = meetReply{r.Bool(), r.String(), readNodes(r)}
	return m, r.End()
}
