package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/serve"
)

// A Net manages a node's links to its cluster. Create one with New. It is safe for concurrent use.
//
// Each handler is registered once, at any time. Until then, calls for it fail with Unavailable and
// posts are dropped. If a handler panics, the panic is logged and the caller gets Unknown.
type Net struct {
	cfg        Config
	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	wg         sync.WaitGroup // goroutines launched by start
	identity   atomic.Pointer[identity]
	stopping   atomic.Bool // Shutdown has begun
	joining    atomic.Int64
	pending    atomic.Pointer[func(covey.NodeID) bool] // see SetPending
	moved      atomic.Pointer[func(Remote)]            // see SetMoved
	guard      atomic.Pointer[Guard]                   // see SetGuard
	gate       *gate
	refusals   *refusalLog
	dropped    map[string]prometheus.Counter // by reason
	callsOK    prometheus.Counter
	blocks     memory.Buffers // for the writes of framedConn
	monitoring sync.Once      // see startMonitor

	posts    [256]atomic.Pointer[postHandler]
	methods  [256]atomic.Pointer[callHandler]
	joins    [256]atomic.Pointer[joinHandler]
	services sync.Map // maps string to connHandler

	peersMu sync.RWMutex // guards peers
	peers   map[covey.NodeID]*peer

	mu        sync.Mutex // guards the fields below
	closed    bool
	listeners map[*serve.Listener]struct{}
	conns     map[*conn]struct{}   // authenticated connections
	streams   map[covey.NodeID]int // how many of them are streams, by node
	drained   chan struct{}        // non-nil while Shutdown waits; closed when conns is empty
}

type (
	postHandler = func(from covey.NodeID, payload []byte)
	callHandler = func(ctx context.Context, from covey.NodeID, req []byte) ([]byte, error)
	joinHandler = func(ctx context.Context, from Remote, req []byte) ([]byte, error)
	connHandler = func(from covey.NodeID, header []byte, c net.Conn)
)

var errStopped = covey.Errorf(covey.Unavailable, "this node is stopping")

// New returns an idle Net with no links.
func New(cfg Config) (*Net, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	id, err := newIdentity(identityParams{cfg.Node, cfg.Cluster, cfg.Secrets, cfg.Stamp}, cfg.Key)
	if err != nil {
		return nil, err
	}
	n := &Net{
		cfg: cfg, gate: newGate(cfg.MaxUnauthenticated),
		refusals:  &refusalLog{log: cfg.Logger, last: map[netip.Addr]*entry{}},
		dropped:   map[string]prometheus.Counter{},
		peers:     map[covey.NodeID]*peer{},
		listeners: map[*serve.Listener]struct{}{},
		conns:     map[*conn]struct{}{},
		streams:   map[covey.NodeID]int{},
	}
	n.identity.Store(id)
	n.callsOK = cfg.Metrics.calls.WithLabelValues("ok")
	n.ctx, n.cancel = context.WithCancel(context.Background())
	for _, cause := range []string{droppedQueue, droppedNoLink, droppedBroken, droppedSize, droppedUnknown} {
		n.dropped[cause] = cfg.Metrics.dropped.WithLabelValues(cause)
	}
	return n, nil
}

// start runs f in a goroutine that Close waits for, unless Close was called.
func (n *Net) start(f func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.wg.Go(f)
	return true
}

// member returns the peer with the given ID, or an error if that node is not in the cluster.
func (n *Net) member(id covey.NodeID) (*peer, error) {
	if n.stopping.Load() {
		return nil, errStopped
	}
	n.peersMu.RLock()
	p := n.peers[id]
	n.peersMu.RUnlock()
	if p != nil {
		return p, nil
	}
	if id == n.cfg.Node {
		return nil, covey.Errorf(covey.Invalid, "a node cannot link to itself")
	}
	if _, ok := n.cfg.Pin(id); !ok {
		return nil, covey.Errorf(covey.Unavailable, "%w", n.notPinned(id))
	}
	return n.peer(id), nil
}

func (n *Net) peer(id covey.NodeID) *peer {
	n.peersMu.Lock()
	defer n.peersMu.Unlock()
	p := n.peers[id]
	if p == nil {
		p = &peer{n: n, id: id}
		p.slots.maxCalls, p.slots.maxBytes = int64(n.cfg.Calls), int64(n.cfg.CallBytes)
		n.peers[id] = p
	}
	return p
}

func (n *Net) allPeers() []*peer {
	n.peersMu.RLock()
	defer n.peersMu.RUnlock()
	return slices.Collect(maps.Values(n.peers))
}

// HandlePost registers the handler for a kind of post. A peer's posts are delivered one at a time,
// in order, on the goroutine that reads its link, so f must not block or the link will time out. f
// owns the payload.
func (n *Net) HandlePost(kind Kind, f func(from covey.NodeID, payload []byte)) {
	register(&n.posts[kind], "post", uint8(kind), f)
}

// Handle registers the handler for a method. Each call runs in its own goroutine. f owns the
// request and must not modify the reply after returning it. ctx is canceled when the caller is
// known to have stopped waiting, and by Close, which waits for f.
func (n *Net) Handle(m Method, f func(ctx context.Context, from covey.NodeID, req []byte) ([]byte, error)) {
	register(&n.methods[m], "method", uint8(m), f)
}

// HandleJoin registers the handler for a CallAddr method. The calling node has proved only that it
// has the cluster secret and the key that it presents; f must check the node ID that it claims.
// Calls from this node itself, from another cluster, or with a key other than the one that Pin
// returns are rejected before f runs. f is called as for Handle, with at most 16 concurrent calls
// and a 30-second timeout.
func (n *Net) HandleJoin(m Method, f func(ctx context.Context, from Remote, req []byte) ([]byte, error)) {
	register(&n.joins[m], "join method", uint8(m), f)
}

func register[F any](slot *atomic.Pointer[F], what string, number uint8, f F) {
	if !slot.CompareAndSwap(nil, &f) {
		panic(fmt.Sprintf("peer: %s %d already has a handler", what, number))
	}
}

// HandleConn registers the handler for a service, the other end of Dial and DialPooled. f runs in
// its own goroutine, and the stream is closed when it returns. It must return soon after the stream
// has ended, because the connection's next stream waits for it. Close breaks the connection and waits
// for f.
func (n *Net) HandleConn(service string, f func(from covey.NodeID, header []byte, c net.Conn)) {
	if _, taken := n.services.LoadOrStore(service, f); taken {
		panic(fmt.Sprintf("peer: service %q already has a handler", service))
	}
}

// runHandler calls a handler and reports whether it returned without panicking.
func (n *Net) runHandler(what string, from covey.NodeID, f func()) (ok bool) {
	defer func() {
		if v := recover(); v != nil {
			n.cfg.Metrics.panics.Inc()
			n.cfg.Logger.Error("handler panicked", "handler", what, "peer", from, "panic", v, "stack", string(debug.Stack()))
		}
	}()
	f()
	return true
}

// ErrNoCluster is expected while a node joins: other nodes may call it before it learns that it has
// been added.
var ErrNoCluster = errors.New("not in a cluster yet")

// errPending means that a node was rejected because its membership is not known yet.
var errPending = errors.New("the list of members is still loading or catching up")

// SetPending sets a function that reports whether a node unknown to Config.Pin may still turn out
// to be a member, for example during startup. Such a node is rejected with covey.Unavailable
// instead of covey.Denied. Like Config.Pin, the function must not block.
func (n *Net) SetPending(pending func(covey.NodeID) bool) { n.pending.Store(&pending) }

// SetMoved sets a function that is called when this node dials a member and finds that it belongs to
// another cluster. The function runs during the handshake, which then fails.
func (n *Net) SetMoved(moved func(Remote)) { n.moved.Store(&moved) }

func (n *Net) noteMoved(r Remote) {
	var none covey.ClusterID
	own, moved := n.identity.Load(), n.moved.Load()
	if moved == nil || r.Cluster == own.cluster || r.Cluster == none || own.cluster == none || r.Node == own.node {
		return
	}
	if key, member := n.cfg.Pin(r.Node); member && bytes.Equal(key, r.Key) {
		(*moved)(r)
	}
}

// notPinned returns the error for a node that Config.Pin does not know.
func (n *Net) notPinned(id covey.NodeID) error {
	if pending := n.pending.Load(); pending != nil && (*pending)(id) {
		return covey.Errorf(covey.Unavailable, "node %s does not know node %s yet: %w", n.cfg.Node, id, errPending)
	}
	return covey.Errorf(covey.Denied, "node %s is not a member of the cluster", id)
}

// check returns an error if a connection is not allowed under the current identity and membership.
func (n *Net) check(c class, r Remote, ca []byte) error {
	id := n.identity.Load()
	pinned, isMember := n.cfg.Pin(r.Node)
	var none covey.ClusterID
	switch {
	case !id.trusts(ca):
		return refuse(refusedCertificate, covey.Denied, "certificate was issued from a cluster secret that is no longer valid")
	case r.Node == id.node:
		return refuse(refusedNode, covey.Denied, "%s is this node itself, or a copy of it", r.Node)
	case c == join && (r.Cluster == none || id.cluster == none):
		// A node that is not in a cluster yet may make and receive join calls.
	case id.cluster == none:
		return refuse(refusedCluster, covey.Unavailable, "node %s is %w", id.node, ErrNoCluster)
	case r.Cluster == none:
		return refuse(refusedCluster, covey.Unavailable, "node %s is %w", r.Node, ErrNoCluster)
	case r.Cluster != id.cluster:
		return refuse(refusedCluster, covey.Denied, "node %s belongs to cluster %s, but node %s belongs to %s", r.Node, r.Cluster, id.node, id.cluster)
	}
	switch {
	case isMember && !bytes.Equal(pinned, r.Key):
		return refuse(refusedPin, covey.Denied, "node %s is registered with a different key", r.Node)
	case !isMember && c != join:
		return &refusal{refusedPin, n.notPinned(r.Node)}
	case n.loadGuard() != nil && c != join:
		if err := n.loadGuard().Err(); err != nil {
			return &refusal{refusedDisk, err}
		}
		if guard, ok := n.loadGuard().(VersionGuard); ok {
			if err := guard.CheckVersion(r.Node); err != nil {
				return &refusal{refusedNode, err}
			}
		}
	}
	return nil
}

// admit checks a connection and registers it for Recheck. On success, the caller must release it.
func (n *Net) admit(c *conn) error {
	n.mu.Lock()
	if n.closed {
		n.mu.Unlock()
		return errStopped
	}
	n.conns[c] = struct{}{}
	if c.class == stream {
		n.streams[c.remote.Node]++
	}
	n.mu.Unlock()
	// The connection is registered before it is checked, so that no Recheck can miss it.
	err := n.check(c.class, c.remote, c.ca)
	if err == nil {
		err = n.checkStamp(c.remote)
	}
	if err != nil {
		n.forget(c) // unregister it, but leave it open so that the reason can be sent
	}
	return err
}

// checkStamp verifies that the peer's disk has not been rolled back. It runs only once per
// connection, because an open connection keeps its certificate when the stamp changes. A caller that
// names no cluster does not act as a member, and may be asking because of a rollback.
func (n *Net) checkStamp(r Remote) error {
	if n.cfg.CheckStamp == nil || r.Cluster == (covey.ClusterID{}) {
		return nil
	}
	if err := n.cfg.CheckStamp(r.Node, r.Stamp); err != nil {
		return &refusal{refusedDisk, err}
	}
	return nil
}

// release closes and unregisters a connection.
func (n *Net) release(c *conn) {
	_ = c.sock.Close() // nothing is left to flush
	n.forget(c)
}

func (n *Net) forget(c *conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, open := n.conns[c]; open && c.class == stream {
		if n.streams[c.remote.Node]--; n.streams[c.remote.Node] == 0 {
			delete(n.streams, c.remote.Node)
		}
	}
	delete(n.conns, c)
	if len(n.conns) == 0 && n.drained != nil {
		close(n.drained)
		n.drained = nil
	}
}

func (n *Net) allConns() []*conn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.conns))
}

// cutStreams closes the streams to an unresponsive node that were opened before the given time.
func (n *Net) cutStreams(id covey.NodeID, since time.Time) {
	for _, c := range n.allConns() {
		if c.isStreamBefore(since, id) {
			c.cut(errSilent)
		}
	}
}

// Recheck verifies that the other end of each connection is still a member with the same key, and
// closes the connections that fail. Call it whenever the results of Pin change.
func (n *Net) Recheck() {
	for _, c := range n.allConns() {
		if err := n.check(c.class, c.remote, c.ca); err != nil {
			n.cfg.Logger.Warn("connection cut", "peer", c.remote.Node, "class", c.class.String(), "err", err)
			c.cut(err)
		}
	}
	for _, p := range n.allPeers() {
		if _, ok := n.cfg.Pin(p.id); ok {
			continue
		}
		n.peersMu.Lock()
		delete(n.peers, p.id)
		n.peersMu.Unlock()
		for _, l := range p.inUse() {
			l.end(covey.Errorf(covey.Unavailable, "node %s is no longer a member of the cluster", p.id))
		}
	}
}

// SetSecrets replaces the cluster secrets. This node's certificate is issued from the first; peers'
// certificates may come from any of them. Connections authenticated with a secret that is not in
// the list are closed, and the remaining links are replaced once their calls are done.
func (n *Net) SetSecrets(secrets []Secret) error {
	return n.rotateIdentity(func(f *identityParams) error {
		f.secrets = secrets
		return nil
	})
}

// SetCluster sets the cluster that the node belongs to. Once set, it cannot change.
func (n *Net) SetCluster(cluster covey.ClusterID) error {
	return n.rotateIdentity(func(f *identityParams) error {
		if f.cluster != cluster && f.cluster != (covey.ClusterID{}) {
			return covey.Errorf(covey.Conflict, "node %s is in cluster %s", f.node, f.cluster)
		}
		f.cluster = cluster
		return nil
	})
}

// SetStamp sets the value that lets peers detect a disk rollback. It affects only new connections.
func (n *Net) SetStamp(stamp covey.DiskStamp) error {
	return n.updateIdentity(func(f *identityParams) error {
		f.stamp = stamp
		return nil
	})
}

// updateIdentity changes the identity that this node presents.
func (n *Net) updateIdentity(change func(*identityParams) error) error {
	for {
		old := n.identity.Load()
		f := old.identityParams
		if err := change(&f); err != nil {
			return err
		}
		id, err := newIdentity(f, n.cfg.Key)
		if err != nil {
			return err
		}
		if n.identity.CompareAndSwap(old, id) {
			return nil
		}
	}
}

// rotateIdentity is like updateIdentity, but also replaces the existing links.
func (n *Net) rotateIdentity(change func(*identityParams) error) error {
	if err := n.updateIdentity(change); err != nil {
		return err
	}
	n.Recheck()
	for _, p := range n.allPeers() {
		for _, l := range p.inUse() {
			p.retire(l, nil)
		}
		for _, in := range p.accepted() {
			in.bye(byeRenewed)
		}
	}
	return nil
}

// Shutdown stops the Net gracefully. It rejects new posts and calls in both directions, lets those
// in flight finish, and tells peers to stop calling. When all connections are closed or ctx is
// done, it calls Close. The only possible error is ctx.Err().
func (n *Net) Shutdown(ctx context.Context) error {
	n.stopping.Store(true)
	for _, l := range n.allListeners() {
		_ = l.Close() // makes Serve return
	}
	for _, p := range n.allPeers() {
		for _, l := range p.inUse() {
			p.retire(l, nil)
		}
		for _, in := range p.accepted() {
			in.bye(byeStopping)
		}
	}
	n.mu.Lock()
	var drained chan struct{}
	if len(n.conns) > 0 && !n.closed {
		if n.drained == nil {
			n.drained = make(chan struct{})
		}
		drained = n.drained
	}
	n.mu.Unlock()
	var err error
	if drained != nil {
		select {
		case <-drained:
		case <-n.ctx.Done():
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	n.Close()
	return err
}

// Close breaks all connections and waits for every goroutine that the Net started, including
// handlers. It is idempotent.
func (n *Net) Close() {
	n.stopping.Store(true)
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.cancel()
	for _, l := range n.allListeners() {
		_ = l.Close()
	}
	for _, c := range n.allConns() {
		c.cut(errStopped)
	}
	n.wg.Wait()
}

func (n *Net) allListeners() []*serve.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.listeners))
}

// countCall counts the outcome of an outbound call.
func (n *Net) countCall(err error) {
	if err == nil {
		n.callsOK.Inc()
		return
	}
	n.cfg.Metrics.calls.WithLabelValues(covey.KindOf(err).String()).Inc()
}
