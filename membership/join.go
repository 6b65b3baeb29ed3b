package membership

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
)

const (
	maxJoinAttempts     = 3           // addresses tried per round
	firstJoinInterval   = time.Second // retry interval until the first node is reached
	startupPeriod       = 15 * time.Second
	startupJoinInterval = 5 * time.Second
	lookupTimeout       = 3 * time.Second
)

// joinMissing keeps trying to reach missing nodes until ctx ends, because memberlist does not
// reconnect to lost nodes.
//
// During startupPeriod it also rejoins live nodes, because if this node's address has changed, they
// reject this node until they have declared its old address dead.
func (g *Gossip) joinMissing(ctx context.Context) {
	start := time.Now()
	joined := false
	for {
		missing, alive := g.missing(ctx)
		joined = g.join(ctx, missing) || joined
		if time.Since(start) < startupPeriod {
			joined = g.join(ctx, alive) || joined
		}
		wait := g.cfg.Timing.Rejoin*3/4 + rand.N(g.cfg.Timing.Rejoin/2)
		switch {
		case !joined && len(missing) > 0:
			wait = min(wait, firstJoinInterval)
		case time.Since(start) < startupPeriod:
			wait = min(wait, startupJoinInterval)
		}
		if !ctxtime.Sleep(ctx, wait) {
			return
		}
	}
}

// missing returns two shuffled address lists. The first has the dead members and the seeds without
// a live member; the second has the live members. Members that left are omitted unless they are
// seeds, because they will rejoin on their own.
func (g *Gossip) missing(ctx context.Context) (missing, alive []netip.AddrPort) {
	missing = g.resolve(ctx, g.cfg.Seeds())
	isAlive := map[netip.AddrPort]bool{}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.left {
		return nil, nil
	}
	for _, m := range g.members {
		at, err := netip.ParseAddrPort(m.Gossip)
		switch {
		case err != nil:
		case m.ID == g.self.ID:
			isAlive[at] = true
		case m.State == Alive:
			isAlive[at] = true
			alive = append(alive, at)
		case m.State == Dead:
			missing = append(missing, at)
		}
	}
	slices.SortFunc(missing, netip.AddrPort.Compare)
	missing = slices.DeleteFunc(slices.Compact(missing), func(a netip.AddrPort) bool { return isAlive[a] })
	for _, addrs := range [][]netip.AddrPort{missing, alive} {
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	}
	return missing, alive
}

// resolve looks up host names. memberlist would otherwise start with an ANY query over TCP.
func (g *Gossip) resolve(ctx context.Context, seeds []string) []netip.AddrPort {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var addrs []netip.AddrPort
	for _, s := range seeds {
		if at, err := netip.ParseAddrPort(s); err == nil {
			addrs = append(addrs, netip.AddrPortFrom(at.Addr().Unmap(), at.Port()))
			continue
		}
		host, service, err := net.SplitHostPort(s)
		if err == nil {
			var port int
			var ips []netip.Addr
			if port, err = net.DefaultResolver.LookupPort(ctx, "tcp", service); err == nil {
				ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
			}
			for _, ip := range ips {
				addrs = append(addrs, netip.AddrPortFrom(ip.Unmap(), uint16(port)))
			}
		}
		if err != nil {
			g.log.warn("seed", "seed "+s+": "+err.Error())
		}
	}
	return addrs
}

// join exchanges full state with the first of a few addresses that responds, and reports whether
// one did. Gossip then finds the other nodes.
//
// With a member that this node considers dead, it exchanges state twice. After a partition each
// side considers the other dead: the first exchange tells both that they must refute this, and the
// second carries the refutations.
func (g *Gossip) join(ctx context.Context, addrs []netip.AddrPort) bool {
	for _, at := range addrs[:min(len(addrs), maxJoinAttempts)] {
		if ctx.Err() != nil {
			return false
		}
		if n, err := g.list.Join([]string{at.String()}); n == 0 {
			g.cfg.Logger.Debug("not joined", "gossip", at, "error", err)
			continue
		}
		g.cfg.Logger.Debug("joined", "gossip", at)
		if g.deadAt(at.String()) {
			_, _ = g.list.Join([]string{at.String()})
		}
		return true
	}
	return false
}

func (g *Gossip) deadAt(gossip string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		if m.Gossip == gossip && m.State == Dead {
			return true
		}
	}
	return false
}
