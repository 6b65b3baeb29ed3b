// Package nodetest runs a cluster of several nodes in one process, for tests.
//
// Each node is complete, with a data directory and loopback listeners. Gossip uses a simulated
// network, and peer connections can be blocked, so tests can partition nodes without root
// privileges. Clients can always reach every node. Killing a node drops its connections abruptly,
// as a process crash would, and keeps the data it has written. With Options.PowerCuts, the data
// directory is on a simulated disk, and a power cut loses unsynced data.
package nodetest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/opstest"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/testenv/simnet"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/membership/membershiptest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// waitTimeout limits every wait for an expected event. It is generous because test machines are
// slow and shared.
const waitTimeout = 90 * time.Second

// Options holds the settings that apply to all nodes of a Cluster. The zero value is valid.
type Options struct {
	Shards   int // default 4
	Replicas int // default 3

	// PowerCuts puts each node on a simulated disk, which Node.CutPower requires.
	PowerCuts bool

	// Configure, if set, is called to adjust the configuration of each new node.
	Configure func(*node.Config)

	// Beside, if set, is another cluster whose network and secret this one shares. The two clusters
	// are otherwise independent.
	Beside *Cluster
}

// A Cluster is a set of nodes that share a secret. Its methods must be called from one goroutine,
// except for Split and Heal.
type Cluster struct {
	t         testing.TB
	opts      Options
	dir       string
	secret    string // path of the secret file
	gossip    *membershiptest.Net
	peers     *peerNet
	hosts     *int // number of hosts on the network
	nodes     []*Node
	disrupted atomic.Bool // a node was stopped or partitioned, so leadership may stay unbalanced for several minutes
	stalled   atomic.Bool // see watchStalls
}

// A Node is one cluster node. It keeps its data directory and addresses across restarts.
type Node struct {
	Config node.Config // used by the next Start
	Level  uint32      // highest cluster level that the node supports at its next Start; 0 means the newest

	StandbyTimeout time.Duration // see node.System; default one second

	cluster   *Cluster
	number    int
	ip        string // gossip address
	host      *membershiptest.Host
	disk      *disk        // nil means the real disk
	full      atomic.Bool  // see FillDisk
	freeBytes atomic.Int64 // if positive, the free disk space that the node sees
	log       logBuffer

	mu   sync.Mutex   // guards the following fields
	node *node.Node   // nil while the node is stopped
	id   covey.NodeID // ID from the most recent start
}

// New returns a cluster without nodes. It is cleaned up when the test ends.
func New(t testing.TB, opts Options) *Cluster {
	t.Helper()
	// Paths under t.TempDir are too long for Unix sockets.
	dir, err := os.MkdirTemp("", "covey")
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{t: t, opts: opts, dir: dir}
	c.opts.Shards = cmp.Or(c.opts.Shards, 4)
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if b := opts.Beside; b != nil {
		c.peers, c.secret, c.gossip, c.hosts = b.peers, b.secret, b.gossip, b.hosts
	} else {
		c.startNetwork()
	}
	var watching sync.WaitGroup
	watching.Go(func() { c.watchStalls(t.Context()) })
	t.Cleanup(watching.Wait)
	t.Cleanup(c.cleanup)
	return c
}

// startNetwork creates the shared network and secret, and runs the network until the test ends.
func (c *Cluster) startNetwork() {
	c.t.Helper()
	c.peers, c.hosts, c.secret = newPeerNet(), new(int), filepath.Join(c.dir, "secret")
	c.gossip = membershiptest.New(uint64(time.Now().UnixNano()), simnet.Conditions{MinDelay: 50 * time.Microsecond, MaxDelay: time.Millisecond})
	writeSecret(c.t, c.secret)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { c.gossip.Run(ctx) })
	c.t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

// writeSecret writes a new cluster secret to file.
func writeSecret(t testing.TB, file string) {
	t.Helper()
	s, err := peer.NewSecret(rand.Reader)
	if err == nil {
		err = peer.WriteSecrets(durable.OS(), file, []peer.Secret{s})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// cleanup kills all running nodes and, if the test failed, prints their logs.
func (c *Cluster) cleanup() {
	var wg sync.WaitGroup
	for _, n := range c.nodes {
		wg.Go(n.Kill)
	}
	wg.Wait()
	for _, n := range c.nodes {
		if n.disk == nil {
			continue
		}
		if err := n.disk.vfs.Close(); err != nil {
			c.t.Errorf("node %d: %v", n.number, err)
		}
		n.disk = nil // free the memory: finished tests stay reachable until all have ended
	}
	if !c.t.Failed() {
		return
	}
	for _, n := range c.nodes {
		c.t.Logf("node %d:\n%s", n.number, n.log.String())
	}
	c.t.Logf("end of the logs of %s", c.t.Name()) // CI services often show only the last lines
}

// Node adds a node without starting it. The first node creates the cluster when it starts, and each
// later one joins the nodes that were added before it.
func (c *Cluster) Node() *Node {
	c.t.Helper()
	*c.hosts++
	n := &Node{cluster: c, number: *c.hosts}
	n.ip = fmt.Sprintf("10.0.0.%d", n.number)
	dir := filepath.Join(c.dir, fmt.Sprint("n", n.number))
	cfg := node.DefaultConfig(dir, 0)
	cfg.Outbound.Disabled = true // tests must not use the host's resolver
	cfg.Node.Hostname = "mail.example.org"
	cfg.Cluster.Shards, cfg.Cluster.Replicas, cfg.Cluster.SecretFile = c.opts.Shards, c.opts.Replicas, c.secret
	cfg.Limits.DiskReserve = 1 << 20
	l := &cfg.Listen
	for _, list := range []*[]string{&l.SMTP, &l.Submission, &l.IMAP, &l.POP3, &l.LMTP, &l.Peer, &l.Metrics} {
		*list = []string{c.address()}
	}
	l.Submissions, l.IMAPS, l.POP3S = nil, nil, nil
	l.Gossip = []string{n.ip + ":7946"}
	cfg.Logger = slog.New(slog.NewTextHandler(&n.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	for _, other := range c.nodes {
		cfg.Cluster.Join = append(cfg.Cluster.Join, other.PeerAddr())
	}
	if simtime.Active(c.t) {
		cfg.Limits.SegmentSize = 1 << 20 // every restart scans a whole segment
	}
	if c.opts.PowerCuts {
		cfg.Limits.SegmentSize = 1 << 20 // small, because the disk is in memory
		var err error
		if n.disk, err = newDisk(dir, c.secret); err != nil {
			c.t.Fatal(err)
		}
	}
	if c.opts.Configure != nil {
		c.opts.Configure(&cfg)
	}
	n.Config = cfg
	simtime.Replace(c.t, filepath.Join(cfg.Node.Data, admin.SocketName))
	c.peers.register(n.number, cfg.Listen.Peer[0])
	c.nodes = append(c.nodes, n)
	return n
}

// address reserves an address for a listener.
func (c *Cluster) address() string {
	c.t.Helper()
	addr := servertest.Address(c.t)
	simtime.Replace(c.t, addr)
	return addr
}

// Move gives a stopped node new peer and gossip addresses, as if it had moved to another machine.
// PeerName then resolves to the new peer address.
func (n *Node) Move() {
	n.cluster.t.Helper()
	*n.cluster.hosts++
	n.ip = fmt.Sprintf("10.0.0.%d", *n.cluster.hosts)
	n.Config.Listen.Gossip = []string{n.ip + ":7946"}
	n.Config.Listen.Peer = []string{n.cluster.address()}
	n.cluster.peers.register(n.number, n.PeerAddr())
}

// PeerName returns a host:port for the node's peer listener that stays valid after Move.
func (n *Node) PeerName() string { return peerName(n.number) }

// Started starts a cluster with the given number of nodes, creates the accounts u0 to u7 at
// example.org, and waits for the cluster to settle.
func Started(t testing.TB, nodes int, opts Options) *Cluster {
	t.Helper()
	c := New(t, opts)
	for range nodes {
		c.Node().Start()
	}
	c.AddUsers()
	c.Settle()
	return c
}

// Nodes returns all nodes in the order in which they were added.
func (c *Cluster) Nodes() []*Node { return slices.Clone(c.nodes) }

// Users returns the addresses of the accounts that AddUsers creates. Their password is "secret".
func Users() (all []string) {
	for i := range 8 {
		all = append(all, fmt.Sprintf("u%d@example.org", i))
	}
	return all
}

// AddUsers creates the test accounts through the first node.
func (c *Cluster) AddUsers() {
	c.t.Helper()
	n := c.nodes[0]
	MustRun(c.t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	hash := saltedHash("secret")
	for _, u := range Users() {
		c.addUser(admin.UserRequest{Address: u, Hash: &hash})
	}
}

// addUser creates an account through the first node. It retries until the directory has a leader,
// which can take longer than the node's own timeout when many clusters start concurrently.
func (c *Cluster) addUser(req admin.UserRequest) {
	c.t.Helper()
	c.WaitFor("account "+req.Address+" is created", func() bool {
		_, err := Run(c.t.Context(), c.nodes[0], ops.UserAdd, req)
		if err != nil && !errors.Is(err, covey.Unavailable) {
			c.t.Fatal(err)
		}
		return err == nil
	})
}

// Split partitions the nodes into sides that cannot reach each other. A node that is not on any
// side is isolated.
func (c *Cluster) Split(sides ...[]*Node) {
	c.disrupted.Store(true)
	side := make(map[int]int)
	var ids [][]covey.NodeID
	for i, s := range sides {
		var sideIDs []covey.NodeID
		for _, n := range s {
			side[n.number] = i + 1
			sideIDs = append(sideIDs, n.ID())
		}
		ids = append(ids, sideIDs)
	}
	var cut []path
	for _, a := range c.nodes {
		for _, b := range c.nodes {
			if a != b && (side[a.number] != side[b.number] || side[a.number] == 0) {
				cut = append(cut, path{a.number, b.number})
			}
		}
	}
	c.peers.set(true, cut...)
	c.gossip.Split(ids...)
}

// Unplug partitions one node from all others.
func (c *Cluster) Unplug(n *Node) {
	c.Split([]*Node{n}, slices.DeleteFunc(c.Nodes(), func(o *Node) bool { return o == n }))
}

// Heal removes all partitions.
func (c *Cluster) Heal() {
	c.peers.heal()
	c.gossip.Heal()
}

// Start starts the node and returns when it is ready.
func (n *Node) Start() {
	n.cluster.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := n.TryStart(ctx); err != nil {
		n.cluster.t.Fatalf("start node %d: %v", n.number, err)
	}
}

// TryStart is like Start, but returns an error instead of failing the test.
func (n *Node) TryStart(ctx context.Context) error {
	sys := node.System{
		Dial: n.cluster.peers.dial(n.number), Level: n.Level, Free: n.free, StandbyTimeout: cmp.Or(n.StandbyTimeout, time.Second),
		Gossip: func(id covey.NodeID) membership.Transport {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.id, n.host = id, n.cluster.gossip.Host(id, n.ip)
			return n.host
		},
	}
	if n.disk != nil {
		n.disk.instant = simtime.Active(n.cluster.t)
		sys.FS, sys.VFS = n.disk, n.disk.vfs.Name()
	}
	started, err := node.StartOn(ctx, n.Config, sys)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.node = started
	return nil
}

// detach marks the node as stopped and returns the running instance, if any.
func (n *Node) detach() *node.Node {
	n.cluster.disrupted.Store(true)
	n.mu.Lock()
	defer n.mu.Unlock()
	prev := n.node
	n.node = nil
	return prev
}

func (n *Node) running() *node.Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.node
}

// Running reports whether the node is currently running.
func (n *Node) Running() bool { return n.running() != nil }

// Stop stops the node gracefully.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	if r := n.detach(); r != nil {
		if err := r.Stop(); err != nil {
			n.cluster.t.Errorf("stop node %d: %v", n.number, err)
		}
	}
}

// Kill stops the node abruptly; see node.Node.Kill.
func (n *Node) Kill() {
	if r := n.detach(); r != nil {
		n.host.Kill()
		r.Kill()
	}
}

// CutPower simulates a power cut. The node is killed, and the random seed determines how much of
// its unsynced data survives (see durabletest.Disk.Crash). It requires Options.PowerCuts.
func (n *Node) CutPower(seed uint64) {
	n.disk.StopAfter(0)
	n.Kill()
	n.disk.Crash(seed)
}

// Wipe deletes all data of a stopped node.
func (n *Node) Wipe() {
	n.cluster.t.Helper()
	err := os.RemoveAll(n.Config.Node.Data)
	if err == nil && n.disk != nil {
		if err = n.disk.vfs.Close(); err == nil {
			n.disk, err = newDisk(n.Config.Node.Data, n.cluster.secret)
		}
	}
	if err != nil {
		n.cluster.t.Fatal(err)
	}
}

// ID returns the node ID from the most recent start, or 0 if the node has never been started.
func (n *Node) ID() covey.NodeID {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.id
}

// Name returns the node ID as a string, as covey status prints it.
func (n *Node) Name() string { return n.ID().String() }

// PeerAddr returns the address at which other nodes reach this node.
func (n *Node) PeerAddr() string { return n.Config.Listen.Peer[0] }

// Logged reports whether the node's log contains text. The log is kept across restarts.
func (n *Node) Logged(text string) bool { return strings.Contains(n.log.String(), text) }

// Call runs an admin operation on a node and fails the test on error. If the operation only reads, Call
// waits until its result is available and complete. Tests of those states use Try or Run.
func Call[Resp any](t testing.TB, n *Node, op string, req any) Resp {
	t.Helper()
	resp, err := opstest.Call(t.Context(), op, waitTimeout, func() (Resp, error) { return Try[Resp](t.Context(), n, op, req) })
	if err != nil {
		t.Fatalf("%s on node %d: %v", op, n.number, err)
	}
	return resp
}

// Try runs an admin operation on a node and returns its result.
func Try[Resp any](ctx context.Context, n *Node, op string, req any) (Resp, error) {
	c := admin.NewClient(n.Config.Node.Data)
	defer c.Close()
	return admin.Call[Resp](ctx, c, op, req)
}

// MustRun is Call with types that the compiler checks.
func MustRun[Req, Resp any](t testing.TB, n *Node, op ops.Op[Req, Resp], req Req) Resp {
	t.Helper()
	return Call[Resp](t, n, string(op), req)
}

// Run is Try with types that the compiler checks.
func Run[Req, Resp any](ctx context.Context, n *Node, op ops.Op[Req, Resp], req Req) (Resp, error) {
	return Try[Resp](ctx, n, string(op), req)
}

// Status returns the node's view of the cluster.
func (n *Node) Status() admin.Status {
	n.cluster.t.Helper()
	return MustRun(n.cluster.t, n, ops.NodeStatus, admin.Empty{})
}

// Shard returns the shard of an account.
func (n *Node) Shard(user string) covey.ShardID {
	n.cluster.t.Helper()
	return MustRun(n.cluster.t, n, ops.UserShow, admin.Name{Name: user}).Shard
}

// WaitFor waits until cond returns true, and fails the test on timeout.
func (c *Cluster) WaitFor(what string, cond func() bool) {
	c.t.Helper()
	WaitFor(c.t, what, cond)
}

// WaitFor waits until cond returns true, and fails the test on timeout. The string describes the
// condition, for the failure message.
func WaitFor(t testing.TB, what string, cond func() bool) {
	t.Helper()
	end := time.NewTimer(waitTimeout)
	defer end.Stop()
	// Back off, because most conditions request a status, which costs more than an idle cluster does.
	const minPause, maxPause = 20 * time.Millisecond, 200 * time.Millisecond
	for start := time.Now(); !cond(); {
		pause := min(minPause+time.Since(start)/10, maxPause)
		select {
		case <-time.After(pause):
		case <-end.C:
			t.Fatalf("timed out after %v waiting until: %s", waitTimeout, what)
		}
	}
}

// Settle waits until all running nodes see each other and every shard has its assigned replicas,
// all caught up. Unless a node was stopped or partitioned earlier, it also waits for leadership to
// be balanced.
func (c *Cluster) Settle() {
	c.t.Helper()
	reason := ""
	defer func() {
		if c.t.Failed() {
			c.t.Logf("not settled: %s", reason)
		}
	}()
	c.WaitFor("the cluster settles", func() bool {
		reason = c.unsettled()
		return reason == ""
	})
}

// unsettled describes why the cluster has not settled, or returns "" if it has.
func (c *Cluster) unsettled() string {
	up := slices.DeleteFunc(c.Nodes(), func(n *Node) bool { return !n.Running() })
	for _, n := range up {
		s, err := Run(c.t.Context(), n, ops.NodeStatus, admin.Empty{})
		if err != nil {
			return err.Error()
		}
		reason := unsettled(s, len(up))
		if reason == "" && !c.disrupted.Load() && !c.rebalancingPaused() {
			reason = uneven(s)
		}
		if reason != "" {
			return fmt.Sprintf("node %d: %s", n.number, reason)
		}
	}
	return ""
}

// rebalancingPaused reports whether leader rebalancing is paused because the test machine is
// overloaded. A peer link that times out pauses it for several minutes, as an injected fault does.
func (c *Cluster) rebalancingPaused() bool {
	logged := func(text string) bool {
		return slices.ContainsFunc(c.nodes, func(n *Node) bool { return n.Logged(text) })
	}
	return logged("leader rebalancing paused") && (c.stalled.Load() || logged("peer lost"))
}

func unsettled(s admin.Status, up int) string {
	if err := settled.Check(s, settled.Want{Nodes: up}); err != nil {
		return err.Error()
	}
	for _, p := range s.Peers {
		if p.Unresponsive { // the first connection to a node that has just started may be refused
			return "node " + p.Node + " does not respond"
		}
	}
	return ""
}

// uneven describes the imbalance if one node leads far more shards than another, or returns "".
func uneven(s admin.Status) string {
	fewest, highest := 1<<30, 0
	for _, p := range s.Peers {
		if p.State == "alive" && p.Role == "active" {
			fewest, highest = min(fewest, p.Leads), max(highest, p.Leads)
		}
	}
	// Allow a difference of one shard, plus one for the directory, which is balanced separately.
	if highest-fewest > 2 {
		return fmt.Sprintf("one node leads %d shards, another %d of %d", highest, fewest, len(s.Shards))
	}
	return ""
}

// saltedHash returns a password hash in an import format that is fast to verify.
func saltedHash(password string) string {
	salt := make([]byte, 8)
	rand.Read(salt)
	sum := sha256.Sum256(append([]byte(password), salt...))
	return "{SSHA256}" + base64.StdEncoding.EncodeToString(append(sum[:], salt...))
}

// noise matches log lines that are frequent and uninformative.
var noise = []string{"level=DEBUG", "msg=session", `msg="imap session`, "msg=transaction", "connection cut"}

// A logBuffer collects a node's log.
type logBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (j *logBuffer) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.b.Write(p)
}

// String returns the log without the lines that match noise.
func (j *logBuffer) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	var keep strings.Builder
	for line := range strings.Lines(j.b.String()) {
		if !slices.ContainsFunc(noise, func(s string) bool { return strings.Contains(line, s) }) {
			keep.WriteString(line)
		}
	}
	return keep.String()
}
