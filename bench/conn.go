package bench

import (
	"bufio"
	"context"
	"crypto/tls"
	"net"
	"strings"
	"sync"
	"time"
)

// Buffer sizes of a connection. An 8 KiB message and its final dot fit into one write or one read.
// Lines longer than the read buffer are rejected, except where the protocol allows them.
const (
	readBuffer  = 16 << 10
	writeBuffer = 16 << 10
)

// gracePeriod is how long in-flight operations may continue after an interrupt.
const gracePeriod = 2 * time.Second

// A conn is a connection with one deadline per operation. It is used from one goroutine; other
// goroutines only change the deadline.
type conn struct {
	net  net.Conn
	addr string // server address
	r    *bufio.Reader
	w    *bufio.Writer

	release func() bool           // stops watching the run's context
	onWait  func(began time.Time) // if set before throttle, called after each successful read or write

	mu          sync.Mutex // guards interrupted and serializes deadline changes
	interrupted bool
}

// A target chooses the server address for each connection of one worker, round-robin.
type target struct {
	addrs     []string
	next      int               // index of the address for the next connection
	onFailure func(addr string) // if set and there are several addresses, called for each failed connection attempt
}

// newTarget returns a target whose first address depends on the worker.
func newTarget(cfg Config, worker int) *target {
	addrs := cfg.addrs()
	return &target{addrs: addrs, next: worker % len(addrs)}
}

// failoverTimeout is the connect timeout when the server has several addresses.
const failoverTimeout = 2 * time.Second

// connect tries each address in turn and returns the first connection that succeeds.
func (t *target) connect(ctx context.Context, timeout time.Duration) (n net.Conn, addr string, err error) {
	if len(t.addrs) > 1 {
		timeout = min(timeout, failoverTimeout)
	}
	d := net.Dialer{Timeout: timeout, KeepAlive: -1} // no keep-alive: every operation has a deadline
	for range t.addrs {
		network := "tcp"
		addr = t.addrs[t.next]
		t.next = (t.next + 1) % len(t.addrs)
		if path, ok := strings.CutPrefix(addr, "unix:"); ok {
			network, addr = "unix", path
		}
		if n, err = d.DialContext(ctx, network, addr); err == nil || ctx.Err() != nil {
			break
		}
		if t.onFailure != nil && len(t.addrs) > 1 && !notStarted(err) {
			t.onFailure(addr)
		}
	}
	if err != nil {
		return nil, addr, err
	}
	return n, addr, nil
}

// dial opens a connection, with implicit TLS if configured, and sets its deadline to cfg.Timeout
// from now.
func dial(ctx context.Context, cfg *Config, to *target) (*conn, error) {
	n, addr, err := to.connect(ctx, cfg.Timeout)
	if err != nil {
		return nil, connFailure("connect", err)
	}
	c := &conn{net: n, addr: addr}
	c.use(n)
	c.release = context.AfterFunc(ctx, c.interrupt)
	c.setTimeout(cfg.Timeout)
	if cfg.TLS == Implicit {
		if err := c.startTLS(); err != nil {
			c.close()
			return nil, err
		}
	}
	return c, nil
}

// Buffers are pooled, because CPU time used by the generator is not available to the server.
var (
	readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readBuffer) }}
	writers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, writeBuffer) }}
)

func (c *conn) use(n net.Conn) {
	if c.r == nil {
		c.r, c.w = readers.Get().(*bufio.Reader), writers.Get().(*bufio.Writer)
	}
	c.r.Reset(n)
	c.w.Reset(n)
}

// startTLS performs the TLS handshake. It discards any buffered plaintext, as STARTTLS requires.
func (c *conn) startTLS() error {
	host, _, _ := net.SplitHostPort(c.addr)
	t := tls.Client(c.net, &tls.Config{ServerName: host, InsecureSkipVerify: true})
	if err := t.Handshake(); err != nil {
		return connFailure("TLS handshake", err)
	}
	c.mu.Lock()
	c.net = t
	c.mu.Unlock()
	c.use(t)
	return nil
}

// setTimeout sets the deadline for the next operation, unless the run was interrupted.
func (c *conn) setTimeout(timeout time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.interrupted {
		_ = c.net.SetDeadline(time.Now().Add(timeout)) // if the connection is closed, the next read fails
	}
}

func (c *conn) interrupt() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interrupted = true
	_ = c.net.SetDeadline(time.Now().Add(gracePeriod))
}

// resume undoes interrupt, unless ctx has ended.
func (c *conn) resume(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.interrupted = ctx.Err() != nil
}

// close closes the connection immediately. Slices returned by earlier reads become invalid.
func (c *conn) close() {
	c.release()
	_ = c.net.Close()
	c.r.Reset(nil)
	c.w.Reset(nil)
	readers.Put(c.r)
	writers.Put(c.w)
	c.r, c.w = nil, nil
}

// send writes the parts and flushes. Write errors are sticky, so Flush reports them.
func (c *conn) send(parts ...string) error {
	for _, p := range parts {
		_, _ = c.w.WriteString(p)
	}
	return c.w.Flush()
}

// A throttledConn limits a connection to a number of bytes per second, in both directions combined.
// The operation timeout restarts for each chunk of data.
type throttledConn struct {
	net.Conn
	rate          int             // bytes per second; 0 means no limit
	resetDeadline func()          // sets the deadline for the next chunk
	loadDone      <-chan struct{} // closed when the load ends, which lifts the limit
	onWait        func(time.Time) // see conn.onWait
}

// throttle limits c to the given number of bytes per second, until the load context ends.
func (c *conn) throttle(load context.Context, rate int, timeout time.Duration) {
	c.mu.Lock()
	c.net = &throttledConn{Conn: c.net, rate: rate, resetDeadline: func() { c.setTimeout(timeout) }, loadDone: load.Done(), onWait: c.onWait}
	c.mu.Unlock()
	c.use(c.net)
}

// chunk returns the prefix of b that can be transferred in a quarter of a second.
func (l *throttledConn) chunk(b []byte) []byte {
	if l.rate == 0 {
		return b
	}
	return b[:min(len(b), max(l.rate/4, 1))]
}

func (l *throttledConn) Read(b []byte) (int, error) {
	n, err := l.transfer(l.Conn.Read, l.chunk(b))
	l.delay(n)
	return n, err
}

// Write implements net.Conn. It delays before writing, so that the server's processing time does
// not overlap the simulated transfer time.
func (l *throttledConn) Write(b []byte) (int, error) {
	done := 0
	for done < len(b) {
		part := l.chunk(b[done:])
		l.delay(len(part))
		n, err := l.transfer(l.Conn.Write, part)
		done += n
		if err != nil {
			return done, err
		}
	}
	return done, nil
}

// transfer reads or writes one chunk.
func (l *throttledConn) transfer(do func([]byte) (int, error), b []byte) (int, error) {
	l.resetDeadline()
	began := time.Now()
	n, err := do(b)
	if err == nil && l.onWait != nil {
		l.onWait(began)
	}
	return n, err
}

// delay sleeps for the transfer time of n bytes.
func (l *throttledConn) delay(n int) {
	if l.rate == 0 {
		return
	}
	select {
	case <-l.loadDone:
	case <-time.After(time.Duration(n) * time.Second / time.Duration(l.rate)):
	}
}
