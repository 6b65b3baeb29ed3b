package serve

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

const (
	// maxTrusted limits the number of addresses that may use the reserved connections
	// (Config.Reserve).
	maxTrusted = 8192
	// trustTTL is how long an address is remembered after a login.
	trustTTL = time.Hour
)

// Reasons for refusing a connection, as metric labels.
const (
	byTotal   = "total"
	byAddress = "address"
	byMemory  = "memory"
	byFiles   = "files" // counted as byTotal, which a low open file limit also reduces
)

// A gate enforces the connection limits. The caller supplies the time and does the locking.
type gate struct {
	limit, reserve, perAddr int
	capLocal                bool
	proxies                 []netip.Prefix

	open    int
	from    map[netip.Addr]int // anonymous connections by addrKey; no zero entries
	trusted map[netip.Addr]time.Time
}

func newGate(cfg Config) gate {
	return gate{
		limit: cfg.Conns, reserve: cfg.Reserve, perAddr: cfg.PerAddr, capLocal: cfg.CapLocal, proxies: cfg.Proxies,
		from: make(map[netip.Addr]int), trusted: make(map[netip.Addr]time.Time),
	}
}

// addrKey returns the key for per-address limits: the IPv4 address, or the /64 of an IPv6 address.
func addrKey(a netip.Addr) netip.Addr {
	if !a.Is6() {
		return a
	}
	p, err := a.WithZone("").Prefix(64)
	if err != nil { // cannot happen for an IPv6 address
		return a
	}
	return p.Addr()
}

// local reports whether a is this host: loopback, or the zero Addr of a Unix socket.
func local(a netip.Addr) bool { return !a.IsValid() || a.IsLoopback() }

// enter counts a connection from a, or returns the reason for refusing it.
func (g *gate) enter(a netip.Addr, now time.Time) string {
	b := addrKey(a)
	limit := g.limit
	if !g.mayUseReserve(a, now) {
		limit -= g.reserve
	}
	if g.open >= limit {
		return byTotal
	}
	if g.capped(a) && g.from[b] >= g.perAddr {
		return byAddress
	}
	g.open++
	if g.capped(a) {
		g.from[b]++
	}
	return ""
}

func (g *gate) mayUseReserve(a netip.Addr, now time.Time) bool {
	return local(a) || !now.After(g.trusted[addrKey(a)])
}

func (g *gate) capped(a netip.Addr) bool {
	return g.perAddr > 0 && (g.capLocal || !IsTrusted(g.proxies, a))
}

// leave undoes enter.
func (g *gate) leave(a netip.Addr) {
	g.open--
	if g.capped(a) {
		g.releaseAddress(a)
	}
}

// releaseAddress stops counting a connection for a capped address. It still counts as open.
func (g *gate) releaseAddress(a netip.Addr) {
	b := addrKey(a)
	if g.from[b]--; g.from[b] <= 0 {
		delete(g.from, b)
	}
}

// trust lets the address use the reserved connections for trustTTL.
func (g *gate) trust(a netip.Addr, now time.Time) {
	if local(a) {
		return
	}
	b := addrKey(a)
	if _, known := g.trusted[b]; !known && len(g.trusted) >= maxTrusted {
		g.evict(now)
	}
	g.trusted[b] = now.Add(trustTTL)
}

// evict drops the expired addresses, and arbitrary ones if that is not enough. The reserve is best
// effort.
func (g *gate) evict(now time.Time) {
	maps.DeleteFunc(g.trusted, func(_ netip.Addr, until time.Time) bool { return now.After(until) })
	for a := range g.trusted {
		if len(g.trusted) < maxTrusted {
			return
		}
		delete(g.trusted, a)
	}
}

// IsTrusted reports whether a peer is on this host or in one of the networks.
func IsTrusted(networks []netip.Prefix, a netip.Addr) bool {
	return local(a) || slices.ContainsFunc(networks, func(n netip.Prefix) bool { return n.Contains(a) })
}
