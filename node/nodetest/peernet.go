package nodetest

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/sockets"
)

// A peerNet simulates the network between peer ports. A cut path silently blocks all traffic, like
// an unplugged cable. As with TCP, data in flight arrives once the path is restored.
type peerNet struct {
	mu      sync.Mutex // guards the following fields
	nodeAt  map[string]int
	aliases map[string]string // maps names to addresses
	cuts    map[path]bool
	changed chan struct{} // closed when cuts changes
}

// A path is one direction between two nodes, identified by their numbers.
type path struct{ from, to int }

func newPeerNet() *peerNet {
	return &peerNet{nodeAt: make(map[string]int), aliases: make(map[string]string), cuts: make(map[path]bool), changed: make(chan struct{})}
}

// register records a node's peer address and makes its peer name resolve to it.
func (w *peerNet) register(node int, addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodeAt[addr], w.aliases[peerName(node)] = node, addr
}

// alias makes a name, or a non-local address, resolve to addr.
func (w *peerNet) alias(name, addr string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.aliases[name] = addr
}

// peerName returns the stable host name and port of a node's peer listener.
func peerName(node int) string { return fmt.Sprintf("node%d.example.org:7947", node) }

// set cuts or restores paths.
func (w *peerNet) set(cut bool, paths ...path) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, v := range paths {
		w.cuts[v] = cut
	}
	close(w.changed)
	w.changed = make(chan struct{})
}

func (w *peerNet) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.cuts)
	close(w.changed)
	w.changed = make(chan struct{})
}

// state reports whether a path is cut, and returns a channel that is closed on the next change.
func (w *peerNet) state(v path) (cut bool, changed <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cuts[v], w.changed
}

// dial returns the node.System.Dial function for a node.
func (w *peerNet) dial(from int) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		w.mu.Lock()
		if target := w.aliases[addr]; target != "" {
			addr = target
		}
		to, known := w.nodeAt[addr]
		w.mu.Unlock()
		out := path{from, to}
		for known {
			cut, changed := w.state(out)
			if !cut {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		c, err := sockets.Dial(ctx, net.Dialer{}, "tcp", addr)
		if err != nil || !known {
			return c, err
		}
		return &peerConn{Conn: c, net: w, out: out, in: path{to, from}, closed: make(chan struct{})}, nil
	}
}

// A peerConn is a connection that blocks while its paths are cut.
type peerConn struct {
	net.Conn
	net     *peerNet
	out, in path

	once   sync.Once
	closed chan struct{}

	mu          sync.Mutex // guards the following fields
	read, write time.Time  // deadlines
}

func (w *peerConn) Read(p []byte) (int, error) {
	n, err := w.Conn.Read(p)
	if err := w.waitOpen(w.in, func() time.Time { return w.read }); err != nil {
		return 0, err // dropping the data is safe, because a timeout closes the link
	}
	return n, err
}

func (w *peerConn) Write(p []byte) (int, error) {
	if err := w.waitOpen(w.out, func() time.Time { return w.write }); err != nil {
		return 0, err
	}
	return w.Conn.Write(p)
}

// waitOpen blocks while a path is cut.
func (w *peerConn) waitOpen(v path, deadline func() time.Time) error {
	for {
		cut, changed := w.net.state(v)
		if !cut {
			return nil
		}
		w.mu.Lock()
		limit := deadline()
		w.mu.Unlock()
		// Poll, because the deadline may change in the meantime.
		wait := 50 * time.Millisecond
		if !limit.IsZero() {
			if wait = min(wait, time.Until(limit)); wait <= 0 {
				return os.ErrDeadlineExceeded
			}
		}
		select {
		case <-changed:
		case <-time.After(wait):
		case <-w.closed:
			return net.ErrClosed
		}
	}
}

func (w *peerConn) Close() error {
	w.once.Do(func() { close(w.closed) })
	return w.Conn.Close()
}

func (w *peerConn) SetDeadline(t time.Time) error {
	w.mu.Lock()
	w.read, w.write = t, t
	w.mu.Unlock()
	return w.Conn.SetDeadline(t)
}

func (w *peerConn) SetReadDeadline(t time.Time) error {
	w.mu.Lock()
	w.read = t
	w.mu.Unlock()
	return w.Conn.SetReadDeadline(t)
}

func (w *peerConn) SetWriteDeadline(t time.Time) error {
	w.mu.Lock()
	w.write = t
	w.mu.Unlock()
	return w.Conn.SetWriteDeadline(t)
}
