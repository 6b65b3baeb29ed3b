// Package simtime runs tests of servers on simulated time, with sockets in memory.
//
// The clock advances only when every goroutine of the test is waiting. Timers therefore cost no real
// time, and a busy machine cannot cause a timeout. A goroutine that waits for a real socket or a mutex
// does not count as waiting, and stops the clock; see testing/synctest.
package simtime

import (
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey/internal/sockets"
)

var simulated sync.Map // the set of running tests that Test has started

// Test runs a test on simulated time. The test cannot call t.Run or t.Parallel.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		<-time.After(time.Until(now)) // the clock starts in 2000, but files have real dates
		simulated.Store(t, true)
		t.Cleanup(func() {
			t.Logf("simulated %v", time.Since(now).Round(time.Millisecond))
			simulated.Delete(t)
			<-time.After(time.Minute) // the clock stops with the test, so let the last timeouts expire
		})
		test(t)
	})
}

// Active reports whether t runs on simulated time.
func Active(t testing.TB) bool {
	_, ok := simulated.Load(t)
	return ok
}

// Replace moves the socket at an ip:port or a path into memory until the test ends. No other test may
// use the address. On real time, it does nothing.
func Replace(t testing.TB, addr string) {
	if !Active(t) {
		return
	}
	s := &socket{addr: &net.UnixAddr{Net: "unix", Name: addr}}
	if tcp, err := netip.ParseAddrPort(addr); err == nil {
		s.addr = net.TCPAddrFromAddrPort(tcp)
	}
	t.Cleanup(sockets.Replace(addr, s))
}
