package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// Namesakes returns the other present and former members whose peer address is that of a member. Such
// a member is usually the same machine with a new disk.
func (l *Links) Namesakes(id covey.NodeID) (nodes []directory.Node) {
	d := l.directory.Load()
	m, _ := d.Node(id)
	if m.Peer == "" {
		return nil
	}
	for _, otherID := range d.Ever() {
		other, _ := d.Node(otherID)
		if otherID != id && other.Peer == m.Peer {
			nodes = append(nodes, other)
		}
	}
	return nodes
}

// successorAdvice returns what to do about an unreachable node whose address a running member has
// taken, or "" if there is no such member.
func (l *Links) successorAdvice(id covey.NodeID) string {
	for _, m := range l.Namesakes(id) {
		if m.State != directory.Removed && l.Connected(m.ID) {
			return fmt.Sprintf("node %s now has its address, and replaces it once its shards have a quorum; without [node] stable_name, run `covey node replace %s %[1]s`", m.ID, id)
		}
	}
	return ""
}

// StartedRemoved waits until it is known whether this node was removed from the cluster before this
// start. If so, it returns the peer address of a member that confirms it. A node that is removed after
// it has caught up with the directory was still a member when it started.
func (n *Member) StartedRemoved(ctx context.Context) (confirmedAt string, removed bool) {
	l := n.links
	for range ctxtime.NowAndEvery(ctx, discoveryInterval) {
		if !l.Removed() && n.caughtUpWithDirectory(ctx) && !l.Removed() {
			return "", false
		}
		addrs := l.joinAddrs()
		for _, m := range n.directory.Nodes() {
			if m.ID != n.folder.ID && m.Peer != "" && !slices.Contains(addrs, m.Peer) {
				addrs = append(addrs, m.Peer)
			}
		}
		confirms := make([]bool, len(addrs))
		var queries sync.WaitGroup
		for i, addr := range addrs {
			queries.Go(func() { confirms[i] = l.confirmsRemoval(ctx, addr) })
		}
		queries.Wait()
		if i := slices.Index(confirms, true); i >= 0 {
			return addrs[i], true
		}
	}
	return "", false
}

func (n *Member) caughtUpWithDirectory(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return n.host.ReadIndex(ctx, covey.DirectoryShard) == nil
}

// confirmsRemoval reports whether the node at addr belongs to this node's cluster and knows that this
// node was removed. It need not be a member that this node knows, as they may all have been replaced.
func (l *Links) confirmsRemoval(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	b, from, err := l.CallAddr(ctx, addr, MethodMeet, encodeCaller(l.Info()))
	if err != nil || from.Node == l.cfg.Folder.ID || from.Cluster != l.Cluster() {
		return false
	}
	reply, err := decodeMeet(b)
	return err == nil && reply.removed
}
