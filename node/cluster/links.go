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
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/route"
)

// A Config says who a node is for the others, and how it finds them. All but the lists
// of addresses, and what has a meaning when it is empty, is required.
type Config struct {
	Folder *folder.Folder
	Table  *route.Table // who leads, as far as known

	Version   string // of the program
	Level     uint32 // what the program understands: see directory.Level
	Zone      string
	Advertise string // the host at which others reach this one; empty: found out

	// Addresses to listen on. A node without them has no links and stays alone.
	Peer, Gossip []string

	SecretFile       string   // empty: in the folder
	Join             []string // peer addresses of nodes
	Init             bool     // make the cluster with the nodes in Join, if this is the first of them
	Shards           int      // of a cluster that this node makes
	AcceptOlderDisks bool

	// The network; Dial and Transport may be nil for the real one.
	Dial      func(ctx context.Context, addr string) (net.Conn, error)
	Transport func(covey.NodeID) membership.Transport // for gossip
	Lookup    func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Outbound  func(toward string) string // this node's address for another, or for the world

	Logger  *slog.Logger
	Metrics *prometheus.Registry
}

// alone reports whether the node has no links to others.
func (c *Config) alone() bool { return len(c.Peer) == 0 }

// Links are what a node knows of the others, and its connections to them. Those of a
// node alone lead nowhere: nobody is a member, and nobody is called.
type Links struct {
	*peer.Net
	cfg           Config
	log           *slog.Logger
	started       time.Time
	key           ed25519.PrivateKey
	secrets       secrets
	listeners     []net.Listener
	serving       sync.WaitGroup
	directory     atomic.Pointer[directory.Service] // nil until SetDirectory
	gossip        atomic.Pointer[membership.Gossip] // nil while this node does not gossip
	news          Gossip                            // set by StartGossip, as is the next
	gossipMetrics *membership.Metrics
	meetings      *meetings
	leaving       chan struct{} // closed by Leave
	removal       atomic.Bool   // a member said that this node is none any more
	restoring     atomic.Bool   // this node's copy of the directory is being restored
	rooms         rooms

	mu      sync.Mutex                  // guards what follows
	boot    map[covey.NodeID]bootNode   // named by a member, for as long as the directory here does not know them
	putBack map[covey.NodeID]staleStamp // nodes whose last connection showed an outdated stamp
}

type bootNode struct {
	key  ed25519.PublicKey
	addr string
}

// Open opens the peer port and begins to answer there. A node that is in no cluster yet
// answers only what others ask to find out.
func Open(cfg Config) (l *Links, err error) {
	l = &Links{
		cfg: cfg, log: cfg.Logger.With("component", "node"), started: time.Now(), meetings: newMeetings(), leaving: make(chan struct{}),
		boot: make(map[covey.NodeID]bootNode), putBack: make(map[covey.NodeID]staleStamp),
	}
	if cfg.AcceptOlderDisks {
		// A restored node would otherwise count its starts again, and reuse delivery IDs that
		// newer copies of the shards remember: they would take new mail for duplicates.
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
	m := peer.NewMetrics()
	cfg.Metrics.MustRegister(m.Collectors()...)
	l.Net, err = peer.New(peer.Config{
		Node: cfg.Folder.ID, Key: l.key, Secrets: secrets, Pin: l.pin, Addr: l.addr, Stamp: cfg.Folder.Stamp(), Believe: l.believe,
		Dial: cfg.Dial, Logger: cfg.Logger, Metrics: m,
	})
	if err != nil {
		return nil, err
	}
	l.SetPending(l.pending)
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
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			return fmt.Errorf("[listen] peer: %w", err)
		}
		l.listeners = append(l.listeners, ln)
	}
	for _, ln := range l.listeners {
		l.serving.Go(func() {
			if err := l.Serve(ln); err != nil {
				l.log.Error("listener ended", "service", "peer", "address", ln.Addr().String(), "err", err)
			}
		})
	}
	return nil
}

// SetDirectory says where the members of the cluster are known from now on.
func (l *Links) SetDirectory(d *directory.Service) { l.directory.Store(d) }

// Key returns the key by which others know this node.
func (l *Links) Key() ed25519.PublicKey { return l.key.Public().(ed25519.PublicKey) }

// port returns the port that other nodes dial, 0 if none can.
func (l *Links) port() int {
	if len(l.listeners) == 0 {
		return 0
	}
	return l.listeners[0].Addr().(*net.TCPAddr).Port
}

// pin is peer.Config.Pin.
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

// pending reports whether a node that pin does not know may still be a member: the
// directory here is not open yet, or may be behind. A removed node is known to it.
func (l *Links) pending(id covey.NodeID) bool {
	d := l.directory.Load()
	if d == nil {
		return !l.cfg.alone()
	}
	_, known := d.Node(id)
	return !known && !l.cfg.alone()
}

// isMember reports whether whoever answered at an address, or called from one, is the
// member of this cluster that it says.
func (l *Links) isMember(r peer.Remote) bool {
	key, ok := l.pin(r.Node)
	return ok && key.Equal(r.Key)
}

// addr is peer.Config.Addr. Where a node was met a moment ago is surest; what a living
// one gossips is newer than what the directory has.
func (l *Links) addr(id covey.NodeID) (string, bool) {
	if at, ok := l.meetings.with(id); ok {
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

// members returns the members of the cluster, each with its address as far as known.
func (l *Links) members(d *directory.Service) (nodes []joinNode) {
	for _, m := range d.Nodes() {
		at, _ := l.addr(m.ID)
		nodes = append(nodes, joinNode{m.ID, m.Key, at})
	}
	return nodes
}

// learn takes in nodes that a member told of. They count until the directory here
// knows them: it may have been away when they joined, and one of them may lead it now.
func (l *Links) learn(nodes []joinNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, n := range nodes {
		l.boot[n.id] = bootNode{n.key, n.peer}
	}
}

// learnFrom takes in what the member said that let this node join. It is reached where
// it answered, whatever address it says that it has.
func (l *Links) learnFrom(by peer.Remote, nodes []joinNode) {
	l.learn(nodes)
	if l.isMember(by) {
		l.meetings.note(by.Node, meeting{peer: by.Addr, at: time.Now()})
	}
}

// Leave tells the others that this node goes, so that nobody waits for it. It is called
// once.
func (l *Links) Leave(ctx context.Context) {
	close(l.leaving)
	if g := l.gossip.Load(); g != nil {
		_ = g.Leave(ctx) // they find out by themselves
	}
}

// Close breaks all connections and waits for what runs on them. It may be called again.
func (l *Links) Close() {
	if g := l.gossip.Load(); g != nil {
		_ = g.Close() // nothing is left to say
	}
	l.Net.Close()
	for _, ln := range l.listeners {
		_ = ln.Close() // Serve may not have begun
	}
	l.serving.Wait()
}

// advertised returns the host:port at which other nodes reach a port of this one.
// toward is the address of a node that is to, if one is known: the interface that
// leads there is a good guess.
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

// Info is what this node says of itself to the directory.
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

// clipVersion bounds a version to what the directory takes.
func clipVersion(v string) string { return v[:min(len(v), 64)] }

// believe is peer.Config.Believe.
func (l *Links) believe(id covey.NodeID, has covey.DiskStamp) error {
	d := l.directory.Load()
	if d == nil || l.cfg.AcceptOlderDisks {
		return nil
	}
	err := d.CheckDisk(id, has)
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.putBack, id)
		return nil
	}
	if m, _ := d.Node(id); !l.judgeStale(id, has, m.Stamp, time.Now()) {
		return covey.Errorf(covey.Unavailable, "node %s showed the previous stamp of its disk, which may have changed during the handshake: connect again", id)
	}
	return err
}

// Refused reports since when a node is not believed because its disk was put back.
func (l *Links) Refused(id covey.NodeID) (since time.Time, refused bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.putBack[id]; s.refused {
		return s.since, true
	}
	return time.Time{}, false
}

// known returns the members of the cluster, and the nodes that others have named as members.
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
