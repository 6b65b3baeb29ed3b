package peer

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
)

// Dial opens a stream, a dedicated long-lived connection to a service on a peer. The service's
// handler receives the header, which may be up to MaxHeader bytes. The error is Unavailable if the
// handler was certainly not called. ctx applies only to opening the stream.
//
// The connection supports CloseWrite. It is closed by Net.Close, by Recheck if the peer is no
// longer a member, and when the peer stops responding.
func (n *Net) Dial(ctx context.Context, to covey.NodeID, service string, header []byte) (net.Conn, error) {
	h := hello{class: stream, service: service, header: header}
	l, err := n.linkForStream(ctx, to, h)
	if err != nil {
		return nil, err
	}
	if err := l.beginDial(ctx); err != nil {
		return nil, err
	}
	defer l.endDial()
	c, err := n.dialMember(ctx, to, h)
	if err != nil {
		return nil, notOpened(ctx, to.String(), err)
	}
	n.cfg.Metrics.opened.WithLabelValues("new").Inc()
	return n.newStream(c), nil
}

// linkForStream checks a stream's hello and waits for the control link, which tracks whether the peer
// is reachable.
func (n *Net) linkForStream(ctx context.Context, to covey.NodeID, h hello) (*link, error) {
	if len(h.service) > maxService || len(h.header) > MaxHeader {
		return nil, covey.Errorf(covey.TooBig, "dial node %s: service of %d, header of %d bytes", to, len(h.service), len(h.header))
	}
	p, err := n.member(to)
	if err != nil {
		return nil, err
	}
	l, err := p.link(control)
	if err != nil {
		return nil, err
	}
	if err := l.await(ctx); err != nil {
		return nil, notOpened(ctx, to.String(), err)
	}
	return l, nil
}

// maxDials limits the concurrent handshakes for streams to one peer. It is well below the number at
// which the peer's gate rejects connections.
const maxDials = 16

// beginDial waits until another stream may be dialed. On success the caller must call endDial.
func (l *link) beginDial(ctx context.Context) error {
	select {
	case l.dials <- struct{}{}:
		return nil
	case <-l.ctx.Done():
		return unreachable(l.p.id, errLinkDown)
	case <-ctx.Done():
		return notOpened(ctx, l.p.id.String(), errors.New("waiting for other connections to it"))
	}
}

func (l *link) endDial() { <-l.dials }

// notOpened returns the error for a failed dial. Its kind is always Unavailable, whatever the other
// side reported.
func notOpened(ctx context.Context, to string, cause error) error {
	if err := ctx.Err(); err != nil {
		return covey.Errorf(covey.Unavailable, "connect to %s: %v: %w", to, cause, err)
	}
	if errors.Is(cause, ErrOtherSecret) {
		return covey.Errorf(covey.Unavailable, "connect to %s: %w", to, cause)
	}
	return covey.Errorf(covey.Unavailable, "connect to %s: %v", to, cause)
}

// streamReadBuffer allows one session about 100 MB/s at a 1 ms round-trip time between nodes.
const streamReadBuffer = 128 << 10

// A streamConn is a conn that has been handed to another package.
type streamConn struct {
	*conn
	n    *Net
	once sync.Once
	err  error
}

func (n *Net) newStream(c *conn) *streamConn {
	limitBuffers(c)
	n.cfg.Metrics.streams.Inc()
	return &streamConn{conn: c, n: n}
}

// limitBuffers keeps a client that stops reading from pinning megabytes of socket buffers on both nodes.
func limitBuffers(c *conn) {
	serve.LimitUnsent(c.sock.Conn)
	if tcp, ok := c.sock.Conn.(*net.TCPConn); ok {
		_ = tcp.SetReadBuffer(streamReadBuffer) // best effort
	}
}

// Close notifies the other side and closes the connection. It is idempotent.
func (s *streamConn) Close() error {
	s.once.Do(func() {
		s.err = s.conn.Close()
		s.n.release(s.conn)
		s.n.cfg.Metrics.streams.Dec()
	})
	return s.err
}

// serveStream serves a connection of the stream class.
func (n *Net) serveStream(c *conn, h hello) {
	if h.reusable {
		n.serveReusable(c, h)
		return
	}
	n.handleStream(c.remote.Node, h, n.newStream(c))
}

// handleStream passes a stream to its handler, and then closes it.
func (n *Net) handleStream(from covey.NodeID, h hello, s net.Conn) {
	defer s.Close()
	f, ok := n.services.Load(h.service)
	if !ok {
		return
	}
	p := n.peer(from)
	p.markReachable()
	p.streams.Add(1)
	defer p.streams.Add(-1)
	n.runHandler("stream", from, func() { f.(connHandler)(from, h.header, s) })
}
