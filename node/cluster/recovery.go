package cluster

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
)

// HandleRecovery registers the handlers of package recovery. Requests from members go to serve, and
// met is called when a member answers with another cluster ID.
func (l *Links) HandleRecovery(serve func([]byte) ([]byte, error), met func(peer.Remote)) {
	// A join method needs no link, so a stopped node's command line process can call it too.
	l.HandleJoin(MethodRecover, func(_ context.Context, from peer.Remote, req []byte) ([]byte, error) {
		if !l.isMember(from) || from.Cluster == (covey.ClusterID{}) {
			return nil, covey.Errorf(covey.Denied, "node %s is not a member of the cluster", from.Node)
		}
		return serve(req)
	})
	l.SetMoved(func(r peer.Remote) {
		// A node without the directory does not know the cluster's former IDs.
		if _, known := l.directory.Load().Node(r.Node); known {
			met(r)
		}
	})
}

// PeerAddr returns the best known peer address of a member.
func (l *Links) PeerAddr(m directory.Node) string {
	if m.ID == l.cfg.Folder.ID {
		return l.Info().Peer
	}
	addr, _ := l.addr(m.ID)
	return addr
}

// ListenAddrs returns the addresses of the peer listeners, in the order of Config.Peer.
func (l *Links) ListenAddrs() (addrs []string) {
	for _, ln := range l.listeners {
		addrs = append(addrs, ln.Addr().String())
	}
	return addrs
}

// Newcomers returns the addresses of the members that the local directory does not know yet.
func (l *Links) Newcomers() map[covey.NodeID]string {
	addrs := make(map[covey.NodeID]string)
	for _, id := range l.known() {
		if _, known := l.directory.Load().Node(id); !known {
			addrs[id], _ = l.addr(id)
		}
	}
	return addrs
}
