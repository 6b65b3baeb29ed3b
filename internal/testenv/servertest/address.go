package servertest

import (
	"math/rand/v2"
	"net/netip"
	"runtime"
	"strconv"
	"syscall"
	"testing"
)

// A port range below the kernel's ephemeral ports.
const (
	firstPort = 10_000
	ports     = 20_000
)

// Address returns a loopback address for a listener that must know its address in advance or reuse
// it. No other test, even in another process, gets the same address until this test ends.
//
// A bound socket that never listens reserves the port. Linux still lets a listener bind it, because
// both set SO_REUSEADDR, as Go's listeners do. On other systems, the port is only likely to stay
// free.
func Address(t testing.TB) string {
	t.Helper()
	var err error
	for range 1000 {
		port := firstPort + rand.IntN(ports)
		var held int
		if held, err = hold(port); err != nil {
			continue // in use
		}
		if runtime.GOOS == "linux" {
			t.Cleanup(func() { _ = syscall.Close(held) }) // nothing was written
		} else {
			_ = syscall.Close(held)
		}
		return netip.AddrPortFrom(netip.AddrFrom4(loopback), uint16(port)).String()
	}
	t.Fatalf("no free port at or above %s: %v", strconv.Itoa(firstPort), err)
	return ""
}

var loopback = [4]byte{127, 0, 0, 1}

// hold binds a socket to an unused port, and then allows other sockets to bind it too.
func hold(port int) (socket int, err error) {
	syscall.ForkLock.RLock()
	socket, err = syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return 0, err
	}
	// Bind first: with SO_REUSEADDR already set, the bind would succeed despite another holder.
	if err = syscall.Bind(socket, &syscall.SockaddrInet4{Port: port, Addr: loopback}); err == nil {
		err = syscall.SetsockoptInt(socket, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	}
	if err != nil {
		_ = syscall.Close(socket)
	}
	return socket, err
}
