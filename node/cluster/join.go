package cluster

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/node/folder"
)

// A node that is waiting for other nodes retries and logs at these intervals.
const (
	retryInterval = 500 * time.Millisecond
	logInterval   = 10 * time.Second
)

// Enter creates or joins a cluster, unless the data directory already belongs to one. A new node
// creates a cluster if it has no join addresses, and otherwise joins one. With Config.Init, the
// first node in Config.Join creates the cluster, but only after all the others have reported that
// they are not in a cluster.
func (l *Links) Enter(ctx context.Context) error {
	if l.cfg.Folder.Self.Cluster == "" {
		var err error
		switch {
		case len(l.joinAddrs()) == 0:
			err = l.found()
		case l.cfg.alone(): // only after covey cluster rejoin
			err = covey.Errorf(covey.Invalid, "this node has to join a cluster, which requires [listen] peer and gossip")
		default:
			err = l.enter(ctx)
		}
		if err != nil {
			return err
		}
	}
	id, err := l.cfg.Folder.Cluster()
	if err != nil {
		return err
	}
	return l.SetCluster(id)
}

// enter retries until this node has joined or created a cluster.
func (l *Links) enter(ctx context.Context) error {
	var lastLogged time.Time
	for {
		done, waiting, err := l.tryEnter(ctx)
		if done || err != nil {
			return err
		}
		if len(waiting) == 0 {
			waiting = []string{"[cluster] join leads only to this node (" + strings.Join(l.joinAddrs(), ", ") + ")"}
		}
		l.reportWaiting("waiting for other nodes: " + strings.Join(waiting, "; "))
		if time.Since(lastLogged) >= logInterval {
			lastLogged = time.Now()
			l.log.Info("waiting for other nodes", "for", strings.Join(waiting, "; "))
		}
		if !ctxtime.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

func (l *Links) reportWaiting(reason string) {
	if l.cfg.Waiting != nil {
		l.cfg.Waiting(reason)
	}
}

// tryEnter queries every join address once, and returns what it is still waiting for.
func (l *Links) tryEnter(ctx context.Context) (done bool, waiting []string, err error) {
	first, self := false, l.Info().Peer
	for i, addr := range l.joinAddrs() {
		if addr == self { // if this node is listed under another name, the call below detects that
			first = first || i == 0
			continue
		}
		reply, from, err := l.CallAddr(ctx, addr, MethodHello, nil)
		switch {
		case from.Node == l.cfg.Folder.ID:
			first = first || i == 0
		case err != nil:
			waiting = append(waiting, addr+": "+err.Error())
		case len(reply) > 0, from.Cluster != covey.ClusterID{}: // older versions reply with nothing while they start
			err := l.joinVia(ctx, addr)
			if err == nil || errors.Is(err, covey.Denied) || errors.Is(err, covey.Limit) {
				return err == nil, nil, err
			}
			waiting = append(waiting, addr+": "+err.Error())
		case !l.cfg.Init:
			waiting = append(waiting, addr+" is not in a cluster yet")
		case i == 0:
			waiting = append(waiting, addr+", the first in the list, to create the cluster")
		}
	}
	if !l.cfg.Init || !first || len(waiting) > 0 || len(l.cfg.Folder.Self.Peers) > 0 {
		return false, waiting, nil
	}
	return true, nil, l.found()
}

// found makes this node the first of a new cluster.
func (l *Links) found() error {
	if l.cfg.Standby {
		return covey.Errorf(covey.Invalid, "a node with [node] standby cannot create a cluster: set [cluster] join to the address of a node of the cluster")
	}
	return l.cfg.Folder.Found(l.cfg.Shards)
}

// joinVia joins the cluster through the node at addr.
func (l *Links) joinVia(ctx context.Context, addr string) error {
	b, from, err := l.CallAddr(ctx, addr, MethodJoin, encodeInfo(l.Info(), l.cfg.Standby))
	if l.cfg.Standby && errors.Is(err, covey.Corrupt) { // it does not know standbyJoinVersion
		return covey.Errorf(covey.Unavailable, "that node runs an older version of Covey; upgrade all nodes before adding a permanent standby (%v)", err)
	}
	if err != nil {
		return err
	}
	reply, err := decodeJoin(b)
	if err != nil {
		return err
	}
	l.learnFrom(from, reply.nodes)
	peers := []string{addr}
	for _, node := range reply.nodes {
		if node.peer != "" && !slices.Contains(peers, node.peer) && len(peers) < maxPeers {
			peers = append(peers, node.peer)
		}
	}
	l.log.Info("joined the cluster", "cluster", reply.cluster.String(), "by", addr, "nodes", len(reply.nodes))
	return l.cfg.Folder.Join(reply.cluster, int(reply.shards), peers)
}

// maxPeers limits the addresses stored in node.toml.
const maxPeers = 16

// joinAddrs returns the addresses at which this node looks for its cluster before it has the
// directory.
func (l *Links) joinAddrs() []string {
	return slices.Concat(l.cfg.Join, l.cfg.Folder.Self.Peers)
}

// rejoin repeats the join request, which is idempotent, to learn the members again. A node that was
// killed after joining needs them until it receives the directory.
func (l *Links) rejoin(ctx context.Context) {
	for _, addr := range l.joinAddrs() {
		b, from, err := l.CallAddr(ctx, addr, MethodJoin, encodeInfo(l.Info(), l.cfg.Standby))
		if err != nil || from.Node == l.cfg.Folder.ID {
			continue
		}
		if reply, err := decodeJoin(b); err == nil {
			l.learnFrom(from, reply.nodes)
			return
		}
	}
}

// serveHello returns the cluster ID to a joining node, or nothing if this node has no cluster yet. A
// member must never say that, even while it starts, because the caller might create a second cluster.
func (l *Links) serveHello(context.Context, peer.Remote, []byte) ([]byte, error) {
	if id := l.Cluster(); id != (covey.ClusterID{}) {
		return id[:], nil
	}
	if l.rejoined {
		return nil, covey.Errorf(covey.Unavailable, "this node is rejoining its cluster")
	}
	return nil, nil
}

// serveJoin adds a node to the cluster.
func (l *Links) serveJoin(ctx context.Context, from peer.Remote, req []byte) ([]byte, error) {
	d := l.directory.Load()
	if d == nil {
		return nil, covey.Errorf(covey.Unavailable, "this node is starting")
	}
	id, shards := d.Cluster()
	if shards == 0 {
		return nil, covey.Errorf(covey.Unavailable, "this node has no copy of the directory yet")
	}
	info, standby, err := decodeInfo(req)
	if err != nil {
		return nil, err
	}
	join := directory.JoinNode{AddNode: directory.AddNode{ID: from.Node, Key: from.Key, NodeInfo: info}, Permanent: standby}
	if err := d.JoinNode(ctx, join); err != nil {
		if pair := d.Standbys().Pair; pair.Standby == l.cfg.Folder.ID && !l.Connected(pair.Main) {
			err = fmt.Errorf("the main node is down; if its disk is lost, run `covey cluster takeover` on the standby: %w", err)
		}
		return nil, err
	}
	l.log.Info("node joined", "id", from.Node.String(), "peer", info.Peer, "from", from.Addr)
	return joinReply{id, shards, l.members(d)}.encode(), nil
}

// encodeInfo encodes a join request.
func encodeInfo(i directory.NodeInfo, standby bool) []byte {
	version := byte(joinVersion)
	if standby {
		version = standbyJoinVersion
	}
	b := wire.AppendBytes(wire.AppendBytes([]byte{version}, i.Peer), i.Gossip)
	b = wire.AppendBytes(wire.AppendBytes(b, i.Zone), i.Version)
	return wire.AppendUint(b, uint64(i.Level))
}

const (
	joinVersion = 1

	// standbyJoinVersion is the same request from a permanent standby. An older node must reject it,
	// because it would add the standby as a voter.
	standbyJoinVersion = 2
)

// decodeInfo decodes a join request. The directory validates its contents.
func decodeInfo(b []byte) (_ directory.NodeInfo, standby bool, _ error) {
	r := wire.NewReader(b)
	version := r.Byte()
	if version != joinVersion && version != standbyJoinVersion {
		r.Fail("unknown join protocol version")
	}
	i := directory.NodeInfo{Peer: r.String(), Gossip: r.String(), Zone: r.String(), Version: r.String()}
	level := r.Uint()
	if i.Level = uint32(level); uint64(i.Level) != level {
		r.Fail("level")
	}
	return i, version == standbyJoinVersion, r.End()
}

// A joinReply holds what a joining node needs until it has the directory.
type joinReply struct {
	cluster covey.ClusterID
	shards  uint32
	nodes   []joinNode
}

type joinNode struct {
	id   covey.NodeID
	key  ed25519.PublicKey
	peer string
}

func (j joinReply) encode() []byte {
	b := append([]byte{joinVersion}, j.cluster[:]...)
	return appendNodes(wire.AppendUint(b, uint64(j.shards)), j.nodes)
}

func appendNodes(b []byte, nodes []joinNode) []byte {
	b = wire.AppendUint(b, uint64(len(nodes)))
	for _, n := range nodes {
		b = wire.AppendUint(b, uint64(n.id))
		b = wire.AppendBytes(wire.AppendBytes(b, []byte(n.key)), n.peer)
	}
	return b
}

func decodeJoin(b []byte) (j joinReply, err error) {
	r := wire.NewReader(b)
	if r.Byte() != joinVersion {
		r.Fail("unknown join protocol version")
	}
	copy(j.cluster[:], r.Raw(len(j.cluster)))
	shards := r.Uint()
	if shards < 1 || shards > folder.MaxShards {
		r.Fail("number of shards")
	}
	j.shards = uint32(shards)
	j.nodes = readNodes(r)
	return j, r.End()
}

// readNodes is the inverse of appendNodes.
func readNodes(r *wire.Reader) (nodes []joinNode) {
	count := r.Count(3)
	if count > directory.MaxNodes {
		r.Fail("number of nodes")
		return nil
	}
	for range count {
		n := joinNode{id: covey.NodeID(r.Uint()), key: slices.Clone(ed25519.PublicKey(r.Bytes())), peer: r.String()}
		if len(n.key) != ed25519.PublicKeySize {
			r.Fail("node key")
		}
		nodes = append(nodes, n)
	}
	return nodes
}
