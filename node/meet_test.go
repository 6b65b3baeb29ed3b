package node

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// A node whose own name leads nowhere yet serves, and gossips once it does.
func TestNameIsWaitedFor(t *testing.T) {
	t.Parallel()
	var there atomic.Bool
	sys := realSystem()
	sys.Lookup = func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if !there.Load() || host != "mail1.example.org" {
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return []netip.Addr{netip.IPv6Loopback(), netip.AddrFrom4([4]byte{127, 0, 0, 1})}, nil
	}
	cfg := config(t.TempDir())
	cfg.Node.Advertise = "mail1.example.org"
	cfg.Listen.Gossip = []string{servertest.Address(t)}
	n := runOn(t, cfg, sys)
	addUsers(t, n)
	send(t, n, "no name yet")
	if gossips(n) != "" {
		t.Fatal("it gossips at a name that leads nowhere")
	}
	there.Store(true)
	waitFor(t, "it gossips", func() bool { return gossips(n) != "" })
	if at := gossips(n); at != cfg.Listen.Gossip[0] {
		t.Errorf("it gossips at %s, want %s", at, cfg.Listen.Gossip[0])
	}
	if got, want := n.links.Info().Gossip, "mail1.example.org"; got[:len(want)] != want {
		t.Errorf("others are told %s, want the name", got)
	}
}

// gossips is where a node gossips, empty if it does not.
func gossips(n *Node) string {
	me, _ := n.links.Gossiped(n.dataDir.ID)
	return me.Gossip
}

// After a restart, a DNS cache may still return the node's previous address.
func TestGossipFollowsTheName(t *testing.T) {
	t.Parallel()
	var addr atomic.Pointer[netip.Addr]
	addr.Store(new(netip.MustParseAddr("127.0.0.2")))
	sys := realSystem()
	sys.Lookup = func(context.Context, string, string) ([]netip.Addr, error) { return []netip.Addr{*addr.Load()}, nil }
	cfg := config(t.TempDir())
	cfg.Node.Advertise = "mail1.example.org"
	cfg.Listen.Gossip = []string{servertest.Address(t)}
	n := runOn(t, cfg, sys)
	current := netip.MustParseAddrPort(cfg.Listen.Gossip[0])
	if got, want := gossips(n), netip.AddrPortFrom(*addr.Load(), current.Port()); got != want.String() {
		t.Fatalf("it gossips at %s, want %s", got, want)
	}
	if n.links.NameIsCurrent(t.Context()) {
		t.Error("the previous address counts as current")
	}
	addr.Store(new(current.Addr()))
	if !n.links.NameIsCurrent(t.Context()) {
		t.Error("the current address counts as stale")
	}
	waitFor(t, "it gossips at its current address", func() bool { return gossips(n) == current.String() })
}
