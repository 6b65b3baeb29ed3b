package serve

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/proxyproto"
)

// ProxyConfig configures the PROXY protocol on a listener.
type ProxyConfig struct {
	Name    string         // for logs and metrics
	From    []netip.Prefix // peers that must send a header; it is never read from others
	Timeout time.Duration  // for the whole header; 0 means 5 seconds
	Pending int            // maximum connections that are waiting for their header; 0 means 1,024

	// Optional also accepts connections without a header from the peers in From. It suits only protocols
	// in which the client speaks first, and listeners that grant nothing by address.
	Optional bool

	// HTTPProxies lists the peers for which the header is optional, because they can also name the
	// client in each request.
	HTTPProxies []netip.Prefix

	Logger  *slog.Logger // nil: discard logs
	Metrics *Metrics     // nil: not reported
}

// byProxy is the metric label for a connection without a valid PROXY header.
const byProxy = "proxy"

// A proxyListener reads each header in a goroutine of its own, so that a slow proxy delays no other
// connection.
type proxyListener struct {
	net.Listener
	cfg     ProxyConfig
	ready   chan acceptResult
	pending chan struct{} // semaphore for ProxyConfig.Pending
	stalled bool          // the last wait for pending timed out; used only by acceptLoop
	notices LimitLog

	start   sync.Once
	ctx     context.Context // canceled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup
}

type acceptResult struct {
	conn net.Conn
	err  error
}

// A proxiedConn is a connection whose header has been consumed. Nothing is buffered, so its socket
// can still be inspected for pending input.
type proxiedConn struct {
	*net.TCPConn
	client *net.TCPAddr
}

// RemoteAddr returns the address that the proxy reported.
func (c *proxiedConn) RemoteAddr() net.Addr { return c.client }

// A replayConn is a connection without a header. It first returns the bytes that showed that.
type replayConn struct {
	net.Conn
	input io.Reader
}

func (c *replayConn) Read(p []byte) (int, error) { return c.input.Read(p) }

// A recorder keeps the start of its input, which is enough to recognize a header.
type recorder struct {
	io.Reader
	start []byte
}

func (r *recorder) Read(p []byte) (int, error) {
	const maxStart = 16
	n, err := r.Reader.Read(p)
	r.start = append(r.start, p[:min(n, maxStart-len(r.start))]...)
	return n, err
}

// Proxied returns a listener whose connections have the remote address from their PROXY header, and
// takes ownership of l. Pass the result to Wrap, so that limits apply to that address.
func Proxied(l net.Listener, cfg ProxyConfig) net.Listener {
	if len(cfg.From) == 0 || l.Addr().Network() != "tcp" {
		return l
	}
	cfg.Timeout, cfg.Pending = cmp.Or(cfg.Timeout, 5*time.Second), cmp.Or(cfg.Pending, 1024)
	cfg.Logger, cfg.Metrics = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)), cmp.Or(cfg.Metrics, NewMetrics())
	p := &proxyListener{Listener: l, cfg: cfg, ready: make(chan acceptResult), pending: make(chan struct{}, cfg.Pending)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Accept returns the next connection that needs no header or has sent a valid one.
func (p *proxyListener) Accept() (net.Conn, error) {
	p.start.Do(func() { p.running.Go(p.acceptLoop) })
	select {
	case r := <-p.ready:
		return r.conn, r.err
	case <-p.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close also closes the connections that Accept has not returned yet.
func (p *proxyListener) Close() error {
	p.start.Do(func() {}) // no goroutine may start during Wait
	p.cancel()
	err := p.Listener.Close()
	p.running.Wait()
	return err
}

func (p *proxyListener) acceptLoop() {
	for p.ctx.Err() == nil {
		c, err := p.Listener.Accept()
		tcp, ok := c.(*net.TCPConn)
		if !ok || !comesFrom(c, p.cfg.From) {
			p.deliver(acceptResult{c, err}) // after an error, the caller's backoff paces this loop
			continue
		}
		if !p.acquirePending() {
			p.reject(tcp, "pending", fmt.Errorf("%d connections are already waiting for their PROXY header", p.cfg.Pending))
			continue
		}
		p.running.Go(func() {
			p.readHeader(tcp)
			<-p.pending
		})
	}
}

// acquirePending takes a slot for reading a header. In a burst, connections are accepted faster than
// their headers are read, so it waits briefly, unless the last wait was in vain.
func (p *proxyListener) acquirePending() bool {
	if p.stalled && len(p.pending) == cap(p.pending) {
		return false
	}
	select {
	case p.pending <- struct{}{}:
		p.stalled = false
	case <-time.After(time.Second):
		p.stalled = true
	}
	return !p.stalled
}

func comesFrom(c net.Conn, networks []netip.Prefix) bool {
	a := RemoteIP(c).WithZone("")
	return slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(a) })
}

func (p *proxyListener) deliver(r acceptResult) {
	select {
	case p.ready <- r:
	case <-p.ctx.Done():
		if r.conn != nil {
			_ = r.conn.Close()
		}
	}
}

func (p *proxyListener) readHeader(c *net.TCPConn) {
	stop := context.AfterFunc(p.ctx, func() { _ = c.Close() })
	_ = c.SetReadDeadline(time.Now().Add(p.cfg.Timeout)) // if this fails, so does the read
	input := &recorder{Reader: c}
	client, err := proxyproto.Read(input)
	_ = c.SetReadDeadline(time.Time{})
	optional := p.cfg.Optional || comesFrom(c, p.cfg.HTTPProxies)
	switch {
	case !stop():
		_ = c.Close()
	case err == nil:
		p.deliver(acceptResult{conn: &proxiedConn{c, p.clientAddr(c, client)}})
	case optional && (errors.Is(err, proxyproto.ErrMissing) || errors.Is(err, os.ErrDeadlineExceeded) && len(input.start) == 0):
		p.deliver(acceptResult{conn: &replayConn{c, io.MultiReader(bytes.NewReader(input.start), c)}})
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET): // a plain TCP health check
		_ = c.Close()
	case errors.Is(err, os.ErrDeadlineExceeded):
		p.reject(c, "timeout", fmt.Errorf("no complete PROXY header within %v", p.cfg.Timeout))
	case errors.Is(err, proxyproto.ErrMissing):
		p.reject(c, "missing", err)
	default:
		p.reject(c, "malformed", err)
	}
}

// clientAddr returns the address to use for a connection. If the header has none, that is the
// proxy's own, except for loopback and HTTP proxies: an unidentified client must not get their privileges.
func (p *proxyListener) clientAddr(c *net.TCPConn, reported netip.AddrPort) *net.TCPAddr {
	if reported.IsValid() {
		return net.TCPAddrFromAddrPort(reported)
	}
	proxy := c.RemoteAddr().(*net.TCPAddr)
	if proxy.IP.IsLoopback() || comesFrom(c, p.cfg.HTTPProxies) {
		return &net.TCPAddr{IP: net.IPv4zero, Port: proxy.Port}
	}
	return proxy
}

// reject closes a connection. It logs each kind of failure at most once per minute.
func (p *proxyListener) reject(c net.Conn, kind string, cause error) {
	p.cfg.Metrics.Refused.WithLabelValues(p.cfg.Name, byProxy).Inc()
	if suppressed, due := p.notices.due(kind, time.Now()); due {
		p.cfg.Logger.Warn("connection rejected: hosts in [listen] proxy_protocol must send a PROXY header",
			"listener", p.cfg.Name, "remote", c.RemoteAddr(), "err", cause, "unlogged", suppressed)
	}
	_ = c.Close()
}
