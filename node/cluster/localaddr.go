package cluster

import (
	"net"
	"net/netip"
	"slices"
	"time"
)

// lookupTimeout limits DNS lookups that must not block for long.
const lookupTimeout = time.Second

// noNetwork is the fallback address of a machine without a network.
var noNetwork = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Outbound returns the address of the interface that routes to the given host:port, or else to the
// Internet. If there is no such route, it returns the first address that other hosts might reach.
// It sends no packets.
func Outbound(toward string) string {
	for _, to := range []string{toward, "192.0.2.1:9", "[2001:db8::1]:9"} {
		if to == "" {
			continue
		}
		c, err := net.DialTimeout("udp", to, lookupTimeout)
		if err != nil {
			continue
		}
		host, _, err := net.SplitHostPort(c.LocalAddr().String())
		_ = c.Close() // nothing was sent
		if err == nil {
			return host
		}
	}
	if nets, err := net.Interfaces(); err == nil {
		for _, i := range nets {
			if addr, ok := addrOf(i); ok {
				return addr.String()
			}
		}
	}
	return noNetwork.String()
}

// addrOf returns an interface address that other hosts might reach, preferring IPv4.
func addrOf(i net.Interface) (best netip.Addr, ok bool) {
	if i.Flags&net.FlagRunning == 0 {
		return best, false
	}
	addrs, err := i.Addrs()
	if err != nil {
		return best, false
	}
	for _, a := range addrs {
		p, err := netip.ParsePrefix(a.String())
		if err == nil && p.Addr().IsGlobalUnicast() && (!ok || p.Addr().Is4() && !best.Is4()) {
			best, ok = p.Addr(), true
		}
	}
	return best, ok
}

// addrChanged reports whether the machine has lost its previous address and now has the current
// one. It is false while the machine has only loopback, because the network may return with the
// same address.
func addrChanged(previous, current string) bool {
	old, err := netip.ParseAddrPort(previous)
	now, errNow := netip.ParseAddrPort(current)
	if err != nil || errNow != nil || now.Addr() == noNetwork || now.Addr() == old.Addr() {
		return false
	}
	return old.Addr() == noNetwork || !isLocalAddr(old.Addr())
}

// isLocalAddr reports whether addr belongs to this machine. It returns true if that cannot be
// determined.
func isLocalAddr(addr netip.Addr) bool {
	addrs, err := net.InterfaceAddrs()
	return err != nil || slices.ContainsFunc(addrs, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && p.Addr() == addr.Unmap().WithZone("")
	})
}
