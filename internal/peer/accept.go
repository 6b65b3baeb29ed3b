package peer

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
)

// Serve accepts connections on the peer port until Close or Shutdown is called, and then returns
// nil. It closes l.
func (n *Net) Serve(l net.Listener) error {
	sl := serve.Wrap(l, serve.Config{
		// This package has its own limits for handshakes, streams and links.
		Name: "peer", Conns: 1 << 20, PerAddr: -1, Reserve: -1,
		Logger: n.cfg.Logger, Metrics: n.cfg.ListenerMetrics,
	})
	n.mu.Lock()
	if n.closed || n.stopping.Load() {
		n.mu.Unlock()
		return sl.Close()
	}
	n.listeners[sl] = struct{}{}
	n.mu.Unlock()
	defer func() {
		_ = sl.Close()
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.listeners, sl)
	}()
	for {
		c, err := sl.Accept()
		if err != nil {
			if n.stopping.Load() {
				return nil
			}
			return fmt.Errorf("serve peers: %w", err)
		}
		n.accept(serve.From(c))
	}
}

// A keepAliver is a TCP connection or a wrapper around one.
type keepAliver interface {
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// accept serves a connection, unless there are too many unauthenticated ones.
func (n *Net) accept(c *serve.Conn) {
	// Bypass the timeouts of package serve: ours depend on the connection's class.
	sock := &socket{Conn: c.Conn, closer: c, metrics: n.cfg.Metrics}
	if t, ok := c.Conn.(keepAliver); ok {
		_ = t.SetKeepAliveConfig(keepAlive) // best effort: heartbeats also detect dead peers
	}
	from := addrKey(serve.RemoteIP(sock))
	if !n.gate.enter(from) {
		n.recordRefusal(serve.RemoteIP(sock), n.identity.Load(), refuse(refusedBusy, covey.Unavailable, "too many unauthenticated connections"))
		_ = sock.Close()
		return
	}
	started := n.start(func() {
		stop := context.AfterFunc(n.ctx, func() { _ = sock.Close() })
		defer stop()
		defer sock.Close()
		presented := n.identity.Load()
		leaveGate := sync.OnceFunc(func() { n.gate.leave(from) })
		c, h, err := n.acceptHandshake(sock, leaveGate)
		leaveGate()
		if err != nil {
			n.recordRefusal(serve.RemoteIP(sock), presented, err)
			return
		}
		n.gate.remember(from)
		n.serve(c, h)
		n.release(c)
	})
	if !started {
		n.gate.leave(from)
		_ = sock.Close()
	}
}

// recordRefusal counts and logs a rejected connection. It logs at debug level if the rejection is
// expected, because this node is not in a cluster yet or does not yet know all the members.
func (n *Net) recordRefusal(addr netip.Addr, presented *identity, err error) {
	if n.ctx.Err() != nil {
		return
	}
	reason := reasonOf(err, refusedHello)
	n.cfg.Metrics.refused.WithLabelValues(reason).Inc()
	if presented.cluster == (covey.ClusterID{}) || errors.Is(err, errPending) {
		n.cfg.Logger.Debug("connection refused", "remote", addr, "reason", reason, "err", clip(err.Error()))
		return
	}
	n.refusals.record(addr, reason, err)
}

// acceptHandshake authenticates an inbound connection and reads its hello. The reason for a
// rejection is sent only if the peer has proved that it knows the cluster secret.
func (n *Net) acceptHandshake(sock *socket, leaveGate func()) (*conn, hello, error) {
	if err := sock.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, hello{}, err
	}
	c := &conn{sock: sock, presented: n.identity.Load(), created: time.Now()}
	c.Conn = tls.Server(sock, n.tls(c.presented, func(r Remote, ca ed25519.PublicKey) error {
		c.remote, c.ca = r, ca
		return nil
	}))
	if err := c.Handshake(); err != nil {
		return nil, hello{}, &refusal{reasonOf(err, refusedTLS), fmt.Errorf("TLS handshake: %w", err)}
	}
	c.remote.Addr = sock.RemoteAddr().String()
	h, err := readHello(c)
	if err != nil {
		return nil, hello{}, &refusal{refusedHello, fmt.Errorf("hello from node %s: %w", c.remote.Node, err)}
	}
	c.class = h.class
	err = n.admit(c)
	if err == nil {
		if err = n.prepare(c, h); err == nil {
			leaveGate() // before the reply, which lets the peer dial its next connection
			err = writeFrame(c, header{typ: frameReply}, nil)
		}
		if err == nil {
			return c, h, sock.SetDeadline(time.Time{})
		}
		defer n.release(c)
	}
	head, text := errorFrame(0, err)
	_ = writeFrame(c, head, text) // best effort: the caller logs the error
	return nil, hello{}, err
}

// prepare checks that this node can serve the connection.
func (n *Net) prepare(c *conn, h hello) error {
	if n.stopping.Load() {
		return refuse(refusedStopping, covey.Unavailable, "node %s is stopping", n.cfg.Node)
	}
	switch h.class {
	case stream:
		if _, ok := n.services.Load(h.service); !ok {
			return refuse(refusedService, covey.Unavailable, "no service %.64q at node %s", h.service, n.cfg.Node)
		}
		if p := n.peer(c.remote.Node); p.streams.Load() >= int64(n.cfg.Streams) {
			return refuse(refusedService, covey.Unavailable, "node %s already has %d streams open on this node", c.remote.Node, n.cfg.Streams)
		}
	case join:
		if n.joining.Load() >= maxJoins {
			return refuse(refusedService, covey.Unavailable, "node %s is busy with other join requests", n.cfg.Node)
		}
	}
	return n.guardAccept(c)
}

// serve handles a connection until it ends.
func (n *Net) serve(c *conn, h hello) {
	switch h.class {
	case stream:
		n.serveStream(c, h)
	case join:
		n.serveJoin(c)
	default:
		n.serveLink(c)
	}
}

func (n *Net) dialMember(ctx context.Context, to covey.NodeID, h hello) (*conn, error) {
	if _, ok := n.cfg.Pin(to); !ok {
		return nil, covey.Errorf(covey.Unavailable, "%w", n.notPinned(to))
	}
	addr, ok := n.cfg.Addr(to)
	if !ok {
		return nil, errors.New("its address is unknown")
	}
	// After a peer has moved, DNS caches return its old address for a while, even if a link is up.
	if _, err := netip.ParseAddrPort(addr); err != nil && h.class != control {
		addr = cmp.Or(n.linkedAddr(to), addr)
	}
	if err := n.guardDial(ctx, to, addr, h.class); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.DialTimeout)
	defer cancel()
	c, err := n.dial(ctx, &dialRequest{addr: addr, want: to, hello: h})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", addr, err)
	}
	return c, nil
}

// linkedAddr returns the address at the other end of the control link to a peer, or "" if it is down.
func (n *Net) linkedAddr(id covey.NodeID) string {
	n.peersMu.RLock()
	p := n.peers[id]
	n.peersMu.RUnlock()
	if p == nil {
		return ""
	}
	for _, l := range p.inUse() {
		if l.class == control && l.isUp() {
			return l.c.remote.Addr // c does not change once it is set
		}
	}
	return ""
}

// A dialRequest describes a connection that is being established.
type dialRequest struct {
	addr   string
	want   covey.NodeID // the expected node, or 0 to accept any node
	hello  hello
	remote Remote // the node that answered, once known
}

// dial opens a connection, which the caller must release. ctx must have a deadline.
func (n *Net) dial(ctx context.Context, d *dialRequest) (*conn, error) {
	raw, err := n.cfg.Dial(ctx, d.addr)
	if err != nil {
		return nil, err
	}
	sock := &socket{Conn: raw, closer: raw, metrics: n.cfg.Metrics}
	// Interrupt the handshake when ctx is done.
	stop := context.AfterFunc(ctx, func() { _ = sock.SetDeadline(time.Unix(1, 0)) })
	c, err := n.dialHandshake(sock, d)
	if !stop() && err == nil {
		n.release(c)
		err = ctx.Err()
	}
	if err != nil {
		_ = sock.Close()
		if ctx.Err() != nil {
			err = fmt.Errorf("%w (%w)", err, ctx.Err())
		}
		return nil, err
	}
	return c, nil
}

// ErrOtherSecret is wrapped in the error of a CallAddr to a node with a different cluster secret.
var ErrOtherSecret = errors.New("its cluster secret differs from this node's")

// withHint adds advice to the errors that common setup mistakes cause.
func withHint(err error) error {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w; check cluster.secret on both: %w", ErrOtherSecret, err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("this is not a node's peer port; check [listen] peer on that node: %w", err)
	}
	return err
}

// dialHandshake authenticates an outbound connection and sends its hello.
func (n *Net) dialHandshake(sock *socket, d *dialRequest) (*conn, error) {
	c := &conn{sock: sock, presented: n.identity.Load(), class: d.hello.class, created: time.Now()}
	c.Conn = tls.Client(sock, n.tls(c.presented, func(r Remote, ca ed25519.PublicKey) error {
		if r.Addr = d.addr; serve.RemoteIP(sock).IsValid() { // record the IP address, because a host name may resolve differently next time
			r.Addr = sock.RemoteAddr().String()
		}
		c.remote, c.ca, d.remote = r, ca, r
		n.noteMoved(r)
		if d.want != 0 && r.Node != d.want {
			return refuse(refusedNode, covey.Denied, "reached node %s instead of %s", r.Node, d.want)
		}
		return n.check(c.class, r, ca)
	}))
	if err := c.Handshake(); err != nil {
		return nil, fmt.Errorf("TLS handshake: %w", withHint(err))
	}
	err := d.hello.write(c)
	if err == nil {
		err = readHelloReply(c)
	}
	if err != nil {
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
			err = fmt.Errorf("it rejected our certificate; see its log for the reason: %w", err)
		}
		return nil, err
	}
	return c, n.admit(c)
}

func readHelloReply(c *conn) error {
	h, payload, err := (&frameReader{r: c, max: maxErrorText + 16}).next()
	switch {
	case err != nil:
		return err
	case h.typ == frameReply:
		return nil
	case h.typ == frameError:
		return parseError(h.code, payload)
	}
	return covey.Errorf(covey.Corrupt, "frame of type %d in response to a hello", h.typ)
}
