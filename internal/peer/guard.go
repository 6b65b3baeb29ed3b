package peer

import (
	"context"
	"crypto/x509"
	"errors"

	"github.com/covey-mail/covey"
)

// A Guard decides which members may connect, on evidence that does not fit in a certificate. It has no
// say in join calls, which it can use to collect that evidence. Only BeforeLink may block.
type Guard interface {
	// BeforeLink is called before a link is dialed, except for a bulk link beside a control link.
	BeforeLink(ctx context.Context, to covey.NodeID, addr string) error
	// AdmitLink is called for an inbound control link.
	AdmitLink(from covey.NodeID) error
	// AdmitNode is called for each inbound link and stream.
	AdmitNode(from covey.NodeID) error
	// Err returns an error if this node may have no links or streams at all. Recheck closes them.
	Err() error
}

// A VersionGuard is a Guard that also knows the versions of other nodes.
type VersionGuard interface {
	Guard
	// CheckVersion returns an error if a node is too old for links and streams. Recheck closes them.
	CheckVersion(covey.NodeID) error
}

// SetGuard sets the Guard. Call it before Config.Pin knows any member.
func (n *Net) SetGuard(g Guard) { n.guard.Store(&g) }

// loadGuard returns nil if there is no Guard.
func (n *Net) loadGuard() Guard {
	if g := n.guard.Load(); g != nil {
		return *g
	}
	return nil
}

func (n *Net) guardDial(ctx context.Context, to covey.NodeID, addr string, c class) error {
	guard := n.loadGuard()
	if guard == nil || c == stream || c == bulk && n.Reaches(to) {
		return nil
	}
	return guard.BeforeLink(ctx, to, addr)
}

func (n *Net) guardAccept(c *conn) error {
	guard := n.loadGuard()
	if guard == nil || c.class == join {
		return nil
	}
	if err := guard.AdmitNode(c.remote.Node); err != nil {
		return &refusal{refusedDisk, err}
	}
	if c.class != control {
		return nil
	}
	if err := guard.AdmitLink(c.remote.Node); err != nil {
		return &refusal{refusedService, err}
	}
	return nil
}

// Cluster returns the ID of this node's cluster, or zero if it has none yet.
func (n *Net) Cluster() covey.ClusterID { return n.identity.Load().cluster }

// CallAsOutsider is like CallAddr, but this node names no cluster. It therefore reaches nodes of other
// clusters with the same secret, and neither side checks the other's stamp.
func (n *Net) CallAsOutsider(ctx context.Context, addr string, m Method, req []byte) ([]byte, Remote, error) {
	if n.stopping.Load() {
		return nil, Remote{}, errStopped
	}
	own := n.identity.Load()
	cfg := n.cfg
	cfg.Cluster = covey.ClusterID{}
	cfg.Secrets = own.secrets
	cfg.Stamp = own.stamp // older versions check it nevertheless
	cfg.CheckStamp = nil
	outsider, err := New(cfg)
	if err != nil {
		return nil, Remote{}, err
	}
	defer outsider.Close()
	reply, from, err := outsider.CallAddr(ctx, addr, m, req)
	n.noteMoved(from)
	return reply, from, err
}

// ClaimedNode returns the identity in the certificate that caused ErrOtherSecret, or zero. Anybody can
// issue such a certificate.
func ClaimedNode(err error) (node covey.NodeID, cluster covey.ClusterID) {
	unknown, ok := errors.AsType[x509.UnknownAuthorityError](err)
	if !ok || unknown.Cert == nil || len(unknown.Cert.URIs) != 1 {
		return 0, cluster
	}
	node, cluster, _ = parseURI(unknown.Cert.URIs[0]) // the node is 0 on error
	return node, cluster
}
