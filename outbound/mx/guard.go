package mx

import (
	"net"
	"net/netip"
	"slices"

	"github.com/covey-mail/covey"
)

// Special-purpose networks (the IANA registries for RFC 6890). All IPv6 addresses outside 2000::/3
// are also rejected.
var (
	special = networks(
		"0.0.0.0/8",       // unspecified, "this network"
		"10.0.0.0/8",      // private
		"100.64.0.0/10",   // carrier-grade NAT
		"127.0.0.0/8",     // loopback
		"169.254.0.0/16",  // link-local, including cloud metadata services
		"172.16.0.0/12",   // private
		"192.0.0.0/24",    // protocol assignments
		"192.0.2.0/24",    // documentation
		"192.88.99.0/24",  // 6to4 relays
		"192.168.0.0/16",  // private
		"198.18.0.0/15",   // benchmarks
		"198.51.100.0/24", // documentation
		"203.0.113.0/24",  // documentation
		"224.0.0.0/4",     // multicast
		"240.0.0.0/4",     // reserved, broadcast
		"2001::/23",       // protocol assignments, Teredo
		"2001:db8::/32",   // documentation
		"3fff::/20",       // documentation
	)
	global = netip.MustParsePrefix("2000::/3")
	nat64  = netip.MustParsePrefix("64:ff9b::/96") // RFC 6052: IPv4 in the last 32 bits
	sixTo4 = netip.MustParsePrefix("2002::/16")    // RFC 3056: IPv4 in the next 32 bits
)

func networks(prefixes ...string) []netip.Prefix {
	out := make([]netip.Prefix, len(prefixes))
	for i, p := range prefixes {
		out[i] = netip.MustParsePrefix(p)
	}
	return out
}

// Guard checks whether Covey may connect to an address taken from someone else's DNS records. It
// returns a covey.Denied error for non-public addresses, in any notation, and for this machine's
// own addresses. Addresses in allow are always permitted.
//
// Check the exact address that is dialed: a name may resolve differently a moment later.
func Guard(addr netip.Addr, allow []netip.Prefix) error {
	a := addr.Unmap().WithZone("")
	if slices.ContainsFunc(allow, func(p netip.Prefix) bool { return p.Contains(a) }) {
		return nil
	}
	if v4, ok := embedded(a); ok {
		return Guard(v4, allow)
	}
	if !Public(a) {
		return covey.Errorf(covey.Denied, "address %s is not a public Internet address", addr)
	}
	if isOwn(a) {
		return covey.Errorf(covey.Denied, "address %s belongs to this machine", addr)
	}
	return nil
}

// Public reports whether addr is a public Internet address. It may be one of this machine's.
func Public(addr netip.Addr) bool {
	a := addr.Unmap()
	return a.IsValid() && (a.Is4() || global.Contains(a)) && !slices.ContainsFunc(special, func(p netip.Prefix) bool { return p.Contains(a) })
}

// embedded returns the IPv4 address embedded in a NAT64 or 6to4 address.
func embedded(a netip.Addr) (v4 netip.Addr, ok bool) {
	b := a.As16()
	switch {
	case nat64.Contains(a):
		return netip.AddrFrom4([4]byte(b[12:])), true
	case sixTo4.Contains(a):
		return netip.AddrFrom4([4]byte(b[2:6])), true
	}
	return v4, false
}

// isOwn reports whether an interface of this machine has the address. It returns false if the
// interfaces cannot be listed; a mail loop is then still detected by its Received fields.
func isOwn(a netip.Addr) bool {
	addrs, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(addrs, func(own net.Addr) bool {
		p, err := netip.ParsePrefix(own.String())
		return err == nil && p.Addr().Unmap() == a
	})
}
