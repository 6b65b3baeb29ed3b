package cluster

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/sockets"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/lineage"
	"github.com/covey-mail/covey/node/route"
)

// A Config describes this node to its peers and specifies how to find them. Fields are required,
// except for address lists and fields whose comment explains the zero value.
type Config struct {
	Folder *folder.Folder // the data directory
	Table  *route.Table   // the known leaders

	Version   string // version of the binary
	Level     uint32 // highest cluster level supported; see directory.Level
	Zone      string
	Advertise string // host at which other nodes reach this one; empty: detected

	// Listen addresses. Without them the node is standalone.
	Peer, Gossip []string

	SecretFile       string   // empty: in the data directory
	Join             []string // peer addresses of other nodes
	Init             bool     // create the cluster if this node is the first in Join
	Standby          bool     // join as a permanent standby
	Shards           int      // number of shards if this node creates the cluster
	AcceptOlderDisks bool

	// Network access. Dial and Transport may be nil to use the real network.
	Dial      func(ctx context.Context, addr string) (net.Conn, error)
	Transport func(covey.NodeID) membership.Transport // for gossip
	Lookup    func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Outbound  func(toward string) string // returns the local address used to reach a host, or the Internet

	// Waiting is called with what the node's start is waiting for. It may be nil.
	Waiting func(reason string)

	Logger  *slog.Logger
	Metrics *prometheus.Registry
}

// alone reports whether the node is standalone.
func (c *Config) alone() bool { return len(c.Peer) == 0 }

// Links holds a node's connections to its peers and what it knows about them. On a standalone node
// it has no peers and makes no calls.
type Links struct {
	*peer.Net
	cfg           Config
	log           *slog.Logger
	key           ed25519.PrivateKey
	secrets       secrets
	listeners     []net.Listener
	serving       sync.WaitGroup
	directory     atomic.Pointer[directory.Service] // nil until SetDirectory
	gossip        atomic.Pointer[membership.Gossip] // nil while gossip is not running
	gossipStarted atomic.Pointer[time.Time]         // set before gossip
	callbacks     Gossip                            // set by StartGossip, like gossipMetrics
	gossipMetrics *membership.Metrics
	lineage       *lineage.Checker
	discovery     *discovery
	rejoined      bool          // the node was created by covey cluster rejoin
	leaving       chan struct{} // closed by Leave
	removal       atomic.Bool   // a member reported that this node was removed
	restoring     atomic.Bool   // this node's copy of the directory is being restored
	diskStates    diskStates
	peerChanges   peerChanges

	mu          sync.Mutex                  // guards the following
	boot        map[covey.NodeID]bootNode   // members reported by peers and not yet in the local directory
	staleStamps map[covey.NodeID]staleStamp // nodes whose last connection showed an outdated stamp
}

type bootNode struct {
	key  ed25519.PublicKey
	addr string
}

// Open opens the peer port and starts serving it. Until the node belongs to a cluster, it answers
// only discovery and join requests.
func Open(cfg Config) (l *Links, err error) {
	l = &Links{
		cfg: cfg, log: cfg.Logger.With("component", "node"), discovery: newDiscovery(), leaving: make(chan struct{}),
		boot: make(map[covey.NodeID]bootNode), staleStamps: make(map[covey.NodeID]staleStamp),
		rejoined: cfg.Folder.Self.Cluster == "" && len(cfg.Folder.Self.Peers) > 0,
	}
	if cfg.AcceptOlderDisks {
		// A restored node would otherwise repeat boot numbers, and so reuse delivery IDs that newer
		// copies of the shards remember. They would drop new mail as duplicates.
		if err := cfg.Folder.AdvanceBoot(uint64(max(time.Now().UnixMilli(), 0))); err != nil {
			return nil, err
		}
	}
	if l.key, err = peer.OpenKey(cfg.Folder.FS, cfg.Folder.Path("node.key"), rand.Reader); err != nil {
		return nil, err
	}
	secrets, err := l.openSecrets()
	if err != nil {
		return nil, err
	}
	cluster, err := cfg.Folder.Cluster()
	if err != nil {
		return nil, err
	}
	m := peer.NewMetrics()
	cfg.Metrics.MustRegister(m.Collectors()...)
	l.Net, err = peer.New(peer.Config{
		Node: cfg.Folder.ID, Cluster: cluster, Key: l.key, Secrets: secrets, Pin: l.pin, Addr: l.addr, Stamp: cfg.Folder.Stamp(), CheckStamp: l.verifyStamp,
		Dial: cfg.Dial, Quiet: l.Quiet, Logger: cfg.Logger, Metrics: m,
	})
	if err != nil {
		return nil, err
	}
	l.SetPending(l.pending)
	l.openLineage()
	l.HandleJoin(MethodHello, l.serveHello)
	l.HandleJoin(MethodJoin, l.serveJoin)
	l.HandleJoin(MethodMeet, l.serveMeet)
	l.Handle(MethodSecrets, l.serveSecrets)
	if err := l.listen(); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func (l *Links) listen() error {
	for _, addr := range l.cfg.Peer {
		ln, err := sockets.Listen(net.ListenConfig{}, addr)
		if err != nil {
			return fmt.Errorf("[listen] peer: %w", err)
		}
		l.listeners = append(l.listeners, ln)
	}
	for _, ln := range l.listeners {
		l.serving.Go(func() {
			if err := l.Serve(ln); err != nil {
				l.log.Error("listener stopped", "service", "peer", "address", ln.Addr().String(), "err", err)
			}
		})
	}
	return nil
}

// SetDirectory sets the directory in which cluster members are looked up.
func (l *Links) SetDirectory(d *directory.Service) { l.directory.Store(d) }

// Quiet reports whether every node can do without the periodic messages that an idle cluster of
// earlier versions exchanges.
func (l *Links) Quiet() bool {
	d := l.directory.Load()
	return d != nil && feature.QuietGroups.On(d.Level())
}

// Key returns this node's public key.
func (l *Links) Key() ed25519.PublicKey { return l.key.Public().(ed25519.PublicKey) }

// port returns the peer port, or 0 on a standalone node.
func (l *Links) port() int {
	if len(l.listeners) == 0 {
		return 0
	}
	return l.listeners[0].Addr().(*net.TCPAddr).Port
}

// pin implements peer.Config.Pin: it returns the public key that a member must present.
func (l *Links) pin(id covey.NodeID) (ed25519.PublicKey, bool) {
	if l.cfg.alone() {
		return nil, false
	}
	if d := l.directory.Load(); d != nil {
		if key, ok := d.Pin(id); ok {
			return key, true
		}
		if _, known := d.Node(id); known { // it was removed
			return nil, false
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b, ok := l.boot[id]
	return b.key, ok
}

// pending reports whether a node whose key is unknown may still be a member, because the local
// directory is not open yet or may be behind. The directory remembers removed nodes, so those are
// not pending.
func (l *Links) pending(id covey.NodeID) bool {
	d := l.directory.Load()
	if d == nil {
		return !l.cfg.alone()
	}
	_, known := d.Node(id)
	return !known && !l.cfg.alone()
}

// isMember reports whether a remote node is a member and has that member's key.
func (l *Links) isMember(r peer.Remote) bool {
	key, ok := l.pin(r.Node)
	return ok && key.Equal(r.Key)
}

// addr implements peer.Config.Addr. It prefers a recently discovered address, then the one gossiped
// by a live node, then the directory's.
func (l *Links) addr(id covey.NodeID) (string, bool) {
	if at, ok := l.discovery.recent(id); ok {
		return at.peer, true
	}
	if g := l.gossip.Load(); g != nil {
		if m, ok := g.Member(id); ok && m.State == membership.Alive && m.Peer != "" {
			return m.Peer, true
		}
	}
	if d := l.directory.Load(); d != nil {
		if node, ok := d.Node(id); ok && node.Peer != "" {
			return node.Peer, true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	b, ok := l.boot[id]
	return b.addr, ok
}

// members returns the cluster's members with their best known addresses.
func (l *Links) members(d *directory.Service) (nodes []joinNode) {
	for _, m := range d.Nodes() {
		at, _ := l.addr(m.ID)
		nodes = append(nodes, joinNode{m.ID, m.Key, at})
	}
	return nodes
}

// learn records members reported by a peer, for use until the local directory has them. They may
// have joined while this node was down, and one of them may now lead the directory.
func (l *Links) learn(nodes []joinNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range nodes {
		l.boot[n.id] = bootNode{n.key, n.peer}
	}
}

// learnFrom records the members listed in a join reply. The replying node is contacted at the
// address where it answered, whatever address it advertises.
func (l *Links) learnFrom(by peer.Remote, nodes []joinNode) {
	l.learn(nodes)
	if l.isMember(by) {
		l.discovery.record(by.Node, sighting{peer: by.Addr, at: time.Now()})
	}
}

// Leave announces that this node is shutting down, so that others do not wait for it. It may be
// called only once.
func (l *Links) Leave(ctx context.Context) {
	close(l.leaving)
	if g := l.gossip.Load(); g != nil {
		_ = g.Leave(ctx) // on failure, the others detect it themselves
	}
}

// Close closes all connections and waits for their handlers. It is idempotent.
func (l *Links) Close() {
	if g := l.gossip.Load(); g != nil {
		_ = g.Close()
	}
	l.Net.Close()
	for _, ln := range l.listeners {
		_ = ln.Close() // Serve may not have started
	}
	l.serving.Wait()
}

// advertised returns the host:port at which other nodes reach a local port. If no host is
// configured, it uses the interface that routes to the given peer address, which may be empty.
func (l *Links) advertised(port int, listen []string, toward string) string {
	if port == 0 {
		return ""
	}
	host := l.cfg.Advertise
	if host == "" && len(listen) > 0 {
		if h, _, err := net.SplitHostPort(listen[0]); err == nil {
			if ip := net.ParseIP(h); h != "" && (ip == nil || !ip.IsUnspecified()) {
				host = h
			}
		}
	}
	if host == "" {
		host = l.cfg.Outbound(toward)
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

// Info returns this node's entry for the directory.
func (l *Links) Info() directory.NodeInfo {
	toward := ""
	if i := slices.IndexFunc(l.joinAddrs(), func(a string) bool { return a != "" }); i >= 0 {
		toward = l.joinAddrs()[i]
	}
	return directory.NodeInfo{
		Peer:   l.advertised(l.port(), l.cfg.Peer, toward),
		Gossip: l.gossipAddr(toward),
		Zone:   l.cfg.Zone, Version: clipVersion(l.cfg.Version), Level: l.cfg.Level,
	}
}

// clipVersion truncates a version to the length that the directory accepts.
func clipVersion(v string) string { return v[:min(len(v), 64)] }

// verifyStamp implements peer.Config.CheckStamp: it rejects a node that runs on an old disk copy.
func (l *Links) verifyStamp(id covey.NodeID, has covey.DiskStamp) error {
	d := l.directory.Load()
	if d == nil || l.cfg.AcceptOlderDisks {
		return nil
	}
	err := d.CheckDisk(id, has)
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.staleStamps, id)
		return nil
	}
	if m, _ := d.Node(id); !l.recordStaleStamp(id, has, m.Stamp, time.Now()) {
		return covey.Errorf(covey.Unavailable, "node %s presented its previous disk stamp, which may have changed during the handshake: connect again", id)
	}
	return err
}

// Refused reports whether a node is rejected for running on an outdated disk copy, and since when.
func (l *Links) Refused(id covey.NodeID) (since time.Time, refused bool) {
	if l.lineage != nil {
		if since, refused := l.lineage.Refused(id); refused {
			return since, true
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.staleStamps[id]; s.refused {
		return s.since, true
	}
	return time.Time{}, false
}

// known returns the members in the directory and those reported by peers.
func (l *Links) known() (ids []covey.NodeID) {
	for _, m := range l.directory.Load().Nodes() {
		ids = append(ids, m.ID)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	ids = slices.AppendSeq(ids, maps.Keys(l.boot))
	slices.Sort(ids)
	return slices.Compact(ids)
}
