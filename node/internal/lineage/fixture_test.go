package lineage

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

type ids = []covey.NodeID

var (
	home, second, third = covey.ClusterID{1}, covey.ClusterID{2}, covey.ClusterID{3}

	errDown       = errors.New("connection refused")
	errOldVersion = errors.New("node 2 does not know join method 9")
	errOldAccuses = errors.New("the disk is older than the state the cluster last saw")
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func wantError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got error %v, want %v", got, want)
	}
}

func addrOf(id covey.NodeID) string { return fmt.Sprintf("node%d", id) }

// advance moves the simulated clock.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// A testNode is a Checker with a simulated disk. It is also that Checker's Network and replicaView.
type testNode struct {
	*Checker
	t       *testing.T
	network map[string]*testNode
	folder  folder.Folder
	disk    *durabletest.Disk
	log     *seglog.Log
	dir     fakeDirectory
	groups  []replica.Status

	cluster      covey.ClusterID
	stamp        covey.DiskStamp
	links, alive ids
	join         []string
	accepting    bool
	level        uint32 // the highest that it supports; 0 for a version that does not say
	tookOver     bool   // the result of Actions.TookOver
	replyErr     error  // replaces its replies

	calls      atomic.Int32 // received
	stopErr    error
	excludedBy covey.NodeID
	rechecked  bool
	logged     strings.Builder
}

// withNodes runs a test on simulated time. Nodes 1 to 3 are members without links, and have the same
// five entries in the directory's log.
func withNodes(t *testing.T, voters ids, test func(t *testing.T, a, b, c *testNode)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := make(map[string]*testNode)
		for _, id := range (ids{1, 2, 3}) {
			log, err := seglog.Open(seglog.Config{Dir: "/log", FS: durabletest.NewDisk(), SegmentSize: 4096})
			must(t, err)
			defer log.Close()
			n := &testNode{t: t, network: network, disk: durabletest.NewDisk(), log: log, cluster: home}
			n.folder = folder.Folder{Dir: "/data", ID: id}
			must(t, n.disk.MkdirAll("/data", 0o700))
			n.dir = fakeDirectory{cluster: home, level: feature.LevelLineage, nodes: make(map[covey.NodeID]*directory.Node)}
			n.dir.add(1, 2, 3)
			n.groups = []replica.Status{{Term: 2}}
			n.commit("a", "b", "c", "d", "e")
			n.setVoters(voters...)
			n.restart()
			network[addrOf(id)] = n
		}
		test(t, network["node1"], network["node2"], network["node3"])
	})
}

func (n *testNode) commit(commands ...string) {
	g := &n.groups[0]
	var b seglog.Batch
	for _, command := range commands {
		g.Last++
		b.Append(g.Group, []*raftpb.Entry{{Index: new(g.Last), Term: new(g.Term), Data: []byte(command)}})
	}
	g.Committed = g.Last
	b.HardState(g.Group, &raftpb.HardState{Term: new(g.Term), Commit: new(g.Last)})
	must(n.t, n.log.Write(&b, seglog.Synced))
}

func (n *testNode) setVoters(voters ...covey.NodeID) {
	n.groups[0].Voters = voters
	conf := new(raftpb.ConfState)
	for _, id := range voters {
		conf.Voters = append(conf.Voters, uint64(id))
	}
	n.setConf(conf)
}

func (n *testNode) setConf(conf *raftpb.ConfState) {
	var b seglog.Batch
	b.ConfState(covey.DirectoryShard, conf, n.groups[0].Last)
	must(n.t, n.log.Write(&b, seglog.Synced))
}

func (n *testNode) restart() {
	n.folder.FS = n.disk
	n.folder.Self.Boot++
	n.folder.Self.Cluster = n.cluster.String()
	n.Checker = New(Config{
		Folder: &n.folder, Net: n, Accepting: n.accepting, Logger: slog.New(slog.NewTextHandler(&n.logged, nil)),
		Addr:    func(id covey.NodeID) (string, bool) { return addrOf(id), n.dir.nodes[id] != nil },
		Alive:   func(id covey.NodeID) bool { return slices.Contains(n.alive, id) },
		OwnAddr: func() string { return addrOf(n.self) },
		Level:   n.level, Version: fmt.Sprintf("v%d", n.level),
		JoinAddrs: func() []string { return n.join },
	})
	must(n.t, n.recordStart(engine{Log: n.log, Host: n, Directory: &n.dir, Stamp: func() covey.DiskStamp { return n.stamp }}))
	n.Activate(Actions{
		Stop:     func(err error) { n.stopErr = err },
		Exclude:  func(by peer.Remote) { n.excludedBy = by.Node },
		TookOver: func(context.Context, string) bool { return n.tookOver },
	})
}

// rollBack restarts n on a disk that lacks a start that the witness has seen.
func (n *testNode) rollBack(witness *testNode) {
	older := n.disk.Clone()
	n.restart()
	must(n.t, n.meet(witness))
	n.disk = older
	n.folder.Self.Boot--
	n.restart()
}

// takeOver makes n the only survivor in a new cluster.
func (n *testNode) takeOver(id covey.ClusterID) {
	n.dir.former = append(n.dir.former, n.cluster.String())
	n.dir.survivors = map[covey.ClusterID]ids{n.cluster: {n.self}}
	for other := range n.dir.nodes {
		if other != n.self {
			n.dir.remove(other)
		}
	}
	n.cluster = id
	n.dir.cluster = id
	n.restart()
}

func (n *testNode) fillDisk() {
	n.disk.Inject(durabletest.Fault{Op: durabletest.Write, Times: -1, Err: syscall.ENOSPC})
}

func (n *testNode) meet(other *testNode) error {
	return n.BeforeLink(n.t.Context(), other.self, addrOf(other.self))
}

// eitherCalls runs a test twice, because the result must not depend on which node starts the check.
func eitherCalls(t *testing.T, name string, test func(t *testing.T, meet func(a, b *testNode) error)) {
	t.Run(name+"/calls", func(t *testing.T) { test(t, (*testNode).meet) })
	t.Run(name+"/is called", func(t *testing.T) { test(t, func(a, b *testNode) error { return b.meet(a) }) })
}

func (n *testNode) stored() *Record {
	r, err := Load(&n.folder)
	must(n.t, err)
	return r
}

// conflict returns the current conflict with a node, or zero.
func (n *testNode) conflict(with covey.NodeID) Conflict {
	for _, c := range n.Conflicts() {
		if c.Node == with {
			return c
		}
	}
	return Conflict{}
}

func (n *testNode) Cluster() covey.ClusterID     { return n.cluster }
func (n *testNode) Reaches(id covey.NodeID) bool { return slices.Contains(n.links, id) }
func (n *testNode) Recheck()                     { n.rechecked = true }
func (n *testNode) Status() []replica.Status     { return slices.Clone(n.groups) }

func (n *testNode) LastCommitted(covey.ShardID) (index, term uint64) {
	return n.groups[0].Committed, n.groups[0].Term
}

func (n *testNode) CallAsOutsider(ctx context.Context, addr string, _ peer.Method, request []byte) ([]byte, peer.Remote, error) {
	to := n.network[addr]
	if to == nil || ctx.Err() != nil {
		return nil, peer.Remote{}, errDown
	}
	to.calls.Add(1)
	remote := peer.Remote{Node: to.self, Cluster: to.cluster, Stamp: to.stamp}
	switch {
	case to == n:
		return nil, remote, covey.Unavailable
	case errors.Is(to.replyErr, peer.ErrOtherSecret), to.replyErr == errDown:
		return nil, peer.Remote{}, to.replyErr
	case to.replyErr != nil:
		return nil, remote, to.replyErr
	}
	reply, err := to.Serve(ctx, peer.Remote{Node: n.self, Stamp: n.stamp}, request)
	return reply, remote, err
}

type fakeDirectory struct {
	cluster   covey.ClusterID
	level     uint32
	former    []string
	survivors map[covey.ClusterID]ids
	nodes     map[covey.NodeID]*directory.Node
	roles     directory.Standbys
	shardMap  map[covey.ShardID]ids
	lost      []covey.ShardID
}

func (d *fakeDirectory) add(nodes ...covey.NodeID) {
	for _, id := range nodes {
		d.nodes[id] = &directory.Node{ID: id, NodeInfo: directory.NodeInfo{Peer: addrOf(id)}}
	}
}

func (d *fakeDirectory) remove(id covey.NodeID) {
	d.nodes[id].State = directory.Removed
	d.nodes[id].Changed = time.Now()
}

func (d *fakeDirectory) Cluster() (covey.ClusterID, uint32)        { return d.cluster, uint32(d.Shards()) }
func (d *fakeDirectory) Level() uint32                             { return d.level }
func (d *fakeDirectory) FormerClusters() []string                  { return d.former }
func (d *fakeDirectory) Survivors(id covey.ClusterID) ids          { return d.survivors[id] }
func (d *fakeDirectory) Ever() ids                                 { return slices.Sorted(maps.Keys(d.nodes)) }
func (d *fakeDirectory) Standbys() directory.Standbys              { return d.roles }
func (d *fakeDirectory) Shards() covey.ShardID                     { return 3 }
func (d *fakeDirectory) ShardMap() (map[covey.ShardID]ids, uint64) { return d.shardMap, 1 }
func (d *fakeDirectory) Lost(id covey.ShardID) bool                { return slices.Contains(d.lost, id) }

func (d *fakeDirectory) FormerCluster(id covey.ClusterID) bool {
	return slices.Contains(d.former, id.String())
}

func (d *fakeDirectory) Node(id covey.NodeID) (directory.Node, bool) {
	if d.nodes[id] == nil {
		return directory.Node{}, false
	}
	return *d.nodes[id], true
}

func (d *fakeDirectory) Pin(id covey.NodeID) (ed25519.PublicKey, bool) {
	n, known := d.Node(id)
	return n.Key, known && n.State != directory.Removed
}

func (d *fakeDirectory) Nodes() (members []directory.Node) {
	for _, id := range d.Ever() {
		if d.nodes[id].State != directory.Removed {
			members = append(members, *d.nodes[id])
		}
	}
	return members
}
