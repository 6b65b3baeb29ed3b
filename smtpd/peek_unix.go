//go:build unix

package smtpd

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasPendingInput reports whether the client has already sent data. It neither blocks nor consumes
// input.
func hasPendingInput(c net.Conn) bool {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	n := 0
	var b [1]byte
	_ = raw.Control(func(fd uintptr) {
		n, _, _ = unix.Recvfrom(int(fd), b[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
	})
	return n > 0
}
