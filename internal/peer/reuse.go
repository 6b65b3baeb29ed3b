package peer

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
)

// DialPooled is like Dial, but saves the TLS handshake by reusing the connection of an earlier stream.
// The peer must support that; see directory.LevelPooledSessions. A connection is kept if its stream
// was read to the end before Close.
//
// On a reused connection, DialPooled does not wait for the peer. If the connection is stale or the
// peer rejects the stream, the first Read fails, and the handler may or may not have been called. The
// other idle connections are then closed, so a retry normally gets a new one.
func (n *Net) DialPooled(ctx context.Context, to covey.NodeID, service string, header []byte) (net.Conn, error) {
	h := hello{class: stream, reusable: true, service: service, header: header}
	l, err := n.linkForStream(ctx, to, h)
	if err != nil {
		return nil, err
	}
	if s := l.reuseIdle(h); s != nil {
		return s, nil
	}
	if err := l.beginDial(ctx); err != nil {
		return nil, err
	}
	defer l.endDial()
	if s := l.reuseIdle(h); s != nil { // another stream may have ended during the wait
		return s, nil
	}
	c, err := n.dialMember(ctx, to, h)
	if err != nil {
		return nil, notOpened(ctx, to.String(), err)
	}
	limitBuffers(c)
	n.cfg.Metrics.opened.WithLabelValues("new").Inc()
	return l.pooledStream(c), nil
}

// reuseIdle opens a stream on an idle connection. It returns nil if there is none.
func (l *link) reuseIdle(h hello) *framedConn {
	c := l.pool.get()
	if c == nil {
		return nil
	}
	_ = c.SetWriteDeadline(time.Now().Add(l.n.cfg.DialTimeout)) // if the connection is closed, the write fails
	if err := h.write(c); err != nil {
		l.n.release(c)
		l.pool.clear()
		return nil
	}
	_ = c.SetDeadline(noDeadline)
	l.n.cfg.Metrics.opened.WithLabelValues("reused").Inc()
	return l.pooledStream(c)
}

// pooledStream returns the dialer's end of a stream whose hello has been sent.
func (l *link) pooledStream(c *conn) *framedConn {
	return l.n.newFramedConn(c, func(f *framedConn) {
		if f.sentEnd && f.in.ended {
			l.pool.put(c)
			return
		}
		l.n.release(c)
		if !f.in.began { // the idle connections are older than this one, and probably stale too
			l.pool.clear()
		}
	})
}

// serveReusable serves the streams of a reusable connection, one after another.
func (n *Net) serveReusable(c *conn, h hello) {
	limitBuffers(c)
	for n.serveFramed(c, h) {
		_ = c.SetDeadline(time.Now().Add(2 * idleTimeout)) // if the connection is closed, the read fails
		var err error
		h, err = readHello(c)
		if err != nil || !h.reusable {
			return
		}
		if err := n.prepare(c, h); err != nil {
			n.recordRefusal(serve.RemoteIP(c.sock), c.presented, err)
			return
		}
		_ = c.SetDeadline(noDeadline)
	}
}

// serveFramed serves one stream, and reports whether the connection can carry another.
func (n *Net) serveFramed(c *conn, h hello) bool {
	f := n.newFramedConn(c, func(f *framedConn) {
		if !f.sentEnd {
			c.cut(f.writeErr)
		}
	})
	n.handleStream(c.remote.Node, h, f)
	if !f.sentEnd {
		return false
	}
	// Input that the handler did not read still belongs to its stream. The marker may be late, because
	// the dialer first passes the remaining output to a client that may be slow.
	timeout := idleTimeout
	if n.stopping.Load() {
		timeout = endTimeout
	}
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	_, err := io.Copy(io.Discard, &f.in)
	return err == nil && !n.stopping.Load()
}
