package serve

import (
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Unsent returns how many written bytes the peer's kernel has not acknowledged; 0 means that
// everything has arrived. It does not block.
func (c *Conn) Unsent() (int, error) {
	if c.raw == nil {
		return 0, fmt.Errorf("unsent bytes of %T: no descriptor", c.Conn)
	}
	var n int
	var ioErr error
	if err := c.raw.Control(func(fd uintptr) { n, ioErr = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) }); err != nil {
		return 0, fmt.Errorf("unsent bytes: %w", err)
	}
	if ioErr != nil {
		return 0, fmt.Errorf("unsent bytes: SIOCOUTQ: %w", ioErr)
	}
	return n, nil
}

// Acknowledged shuts down our side of a connection that the peer has already half-closed. It waits
// up to the given time for the peer's kernel to acknowledge everything or reset the connection. It
// returns false only if some data is known to be unacknowledged.
func (c *Conn) Acknowledged(wait time.Duration) bool {
	// A write to a Unix socket either arrives or fails. Unsent counts what the peer has not read yet.
	if n, err := c.Unsent(); err != nil || n == 0 || c.LocalAddr().Network() == "unix" {
		return true
	}
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		_ = c.Conn.SetReadDeadline(time.Now().Add(wait))
		// With both sides shut down, the next event is the socket reaching the closed state.
		_ = c.raw.Read(func(fd uintptr) bool {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			return err != nil || info.State == unix.BPF_TCP_CLOSE
		})
	}
	n, err := c.Unsent()
	return err != nil || n == 0
}

// Connected reports whether the peer is still connected, has not closed its side, and
// acknowledges what is sent to it. It does not block and may be called after Close.
func (c *Conn) Connected() bool {
	if c.raw == nil {
		return false
	}
	connected := false
	err := c.raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			// Check for retransmissions (RFC 6298) rather than unacknowledged data, which is normal
			// with delayed ACKs.
			connected = info.State == unix.BPF_TCP_ESTABLISHED && info.Retransmits == 0
			return
		}
		// Not TCP: the stream has ended if a nonblocking read returns EOF.
		var b [1]byte
		n, _, err := unix.Recvfrom(int(fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		connected = n > 0 || errors.Is(err, unix.EAGAIN)
	})
	return err == nil && connected
}

// maxUnsent is how much a connection may queue in the kernel beyond what is in flight.
const maxUnsent = 64 << 10

// LimitUnsent keeps a TCP connection from queueing megabytes in the kernel for a peer that has
// stopped reading; that memory counts against the node's cgroup. Unlike a fixed send buffer, it
// does not limit throughput at high latency. It does nothing for other kinds of connection.
func LimitUnsent(c net.Conn) {
	switch p := c.(type) {
	case *proxiedConn:
		c = p.TCPConn
	case *replayConn:
		c = p.Conn
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // best effort
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsent)
		})
	}
}

// limitRetransmission sets a timeout if the kernel is retransmitting, which it would do for 15
// minutes without sending keepalives. Other connections get none, because it would also disconnect
// a client that reads slowly or misses a single keepalive.
func (c *Conn) limitRetransmission(timeout time.Duration) {
	_ = c.raw.Control(func(fd uintptr) { // best effort
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && info.Retransmits > 0 {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
		}
	})
}
