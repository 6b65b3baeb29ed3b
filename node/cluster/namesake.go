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
		if addr, removed := l.QueryRemoval(ctx); removed {
			return addr, true
		}
	}
	return "", false
}

func (n *Member) caughtUpWithDirectory(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	return n.host.ReadIndex(ctx, covey.DirectoryShard) == nil
}

// QueryRemoval reports whether some node of the cluster knows that this node was removed, and returns
// that node's peer address. It need not be a member that this node knows, as they may all have been
// replaced.
func (l *Links) QueryRemoval(ctx context.Context) (addr string, removed bool) {
	addrs := l.joinAddrs()
	if d := l.directory.Load(); d != nil {
		for _, m := range d.Nodes() {
			addrs = append(addrs, m.Peer)
		}
	}
	self := l.Info()
	slices.Sort(addrs)
	addrs = slices.DeleteFunc(slices.Compact(addrs), func(a string) bool { return a == "" || a == self.Peer })

	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	confirms := make([]bool, len(addrs))
	var queries sync.WaitGroup
	for i, at := range addrs {
		queries.Go(func() {
			b, from, err := l.CallAddr(ctx, at, MethodMeet, encodeCaller(self))
			if err != nil || from.Cluster != l.Cluster() {
				return
			}
			reply, err := decodeMeet(b)
			confirms[i] = err == nil && reply.removed
		})
	}
	queries.Wait()
	if i := slices.Index(confirms, true); i >= 0 {
		return addrs[i], true
	}
	return "", false
}
