package node

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/dnsd"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/membership"
)

// DNSConfig is the [dns] table. With [listen] dns, the nodes answer for one delegated name with the
// addresses of those that are ready. Every key except addresses should be the same on all nodes.
type DNSConfig struct {
	Name        string   `toml:"name"`        // The name that is delegated to the nodes. Required with [listen] dns.
	Addresses   []string `toml:"addresses"`   // Public IP addresses of this node, at most one each for IPv4 and IPv6. If empty, the name never resolves to this node.
	NameServers []string `toml:"nameservers"` // The host names in the NS records of the delegation. If empty, [node] hostname, which suits only a single node.
	TTL         Duration `toml:"ttl"`         // How long resolvers may cache the addresses, from 1s to 1h.
	RateLimit   int      `toml:"rate_limit"`  // Maximum UDP responses per second to one IPv4 /24 or IPv6 /56.
}

// publicInterval is how often a node with public addresses or a DNS listener checks its own
// readiness and reads that of the others from gossip. Neither sends anything.
const publicInterval = 250 * time.Millisecond

// public returns the configured addresses.
func (c DNSConfig) public() (p membership.Public, err error) {
	for _, text := range c.Addresses {
		ip, err := netip.ParseAddr(text)
		if ip = ip.Unmap(); err != nil || ip.Zone() != "" || !ip.IsGlobalUnicast() && !ip.IsLoopback() {
			return p, covey.Errorf(covey.Invalid, "[dns] addresses: %q: expected an IP address that clients can connect to, such as 192.0.2.1", text)
		}
		family := &p.IPv6
		if ip.Is4() {
			family = &p.IPv4
		}
		if family.IsValid() {
			return p, covey.Errorf(covey.Invalid, "[dns] addresses has both %s and %s: expected at most one IPv4 and one IPv6 address", *family, ip)
		}
		*family = ip
	}
	return p, nil
}

func (c *Config) dnsConfig() dnsd.Config {
	cfg := dnsd.Config{Name: c.DNS.Name, NameServers: c.DNS.NameServers, TTL: time.Duration(c.DNS.TTL), RateLimit: c.DNS.RateLimit, Logger: c.Logger}
	if len(cfg.NameServers) == 0 {
		cfg.NameServers = []string{c.Node.Hostname}
	}
	return cfg
}

// validateDNS checks [dns] and [listen] dns. The host name must be known by then.
func (c *Config) validateDNS() error {
	if _, err := c.DNS.public(); err != nil || len(c.Listen.DNS) == 0 {
		return err
	}
	for _, addr := range c.Listen.DNS {
		if strings.HasPrefix(addr, "unix:") {
			return covey.Errorf(covey.Invalid, "[listen] dns: %q: expected host:port", addr)
		}
	}
	if c.DNS.Name == "" {
		return covey.Errorf(covey.Invalid, "[listen] dns needs [dns] name, the name that is delegated to the nodes")
	}
	if _, err := dnsd.New(c.dnsConfig()); err != nil {
		return fmt.Errorf("[dns] %w", err)
	}
	return nil
}

// newDNS creates the DNS server if it has a listener, and keeps gossip and the server informed of
// which nodes are ready.
func (n *Node) newDNS() (err error) {
	if len(n.cfg.Listen.DNS) > 0 {
		cfg := n.cfg.dnsConfig()
		cfg.ServeMetrics = n.conns
		if n.servers.dns, err = dnsd.New(cfg); err != nil {
			return err
		}
		n.metrics.MustRegister(n.servers.dns.Collectors()...)
	}
	if n.servers.dns == nil && len(n.cfg.DNS.Addresses) == 0 {
		return nil
	}
	self, _ := n.cfg.DNS.public() // validated at startup
	n.publish(self)
	n.runPublisher = func(ctx context.Context) {
		for range job.Every(ctx, publicInterval) {
			n.publish(self)
		}
	}
	return nil
}

// publish announces this node's addresses and readiness, and updates the DNS server's addresses.
func (n *Node) publish(self membership.Public) {
	self.Ready = n.wantsClients()
	n.links.SetPublic(self)
	if n.servers.dns == nil {
		return
	}
	var list []dnsd.Address
	for _, p := range append(n.links.OthersPublic(), self) {
		for _, ip := range []netip.Addr{p.IPv4, p.IPv6} {
			if ip.IsValid() {
				list = append(list, dnsd.Address{IP: ip, Ready: p.Ready})
			}
		}
	}
	n.servers.dns.SetAddresses(list)
}

// wantsClients reports whether new clients should be sent to this node. It is stricter than
// /readyz: a node that is being drained or has a full disk can serve clients, but others do it better.
func (n *Node) wantsClients() bool {
	if n.readyErr() != nil {
		return false
	}
	_, full := n.disk.fullSince()
	self, _ := n.engine.directory.Node(n.dataDir.ID)
	return !full && self.State == directory.Active
}

func listenDNS(addr string, _ os.FileMode) (net.Listener, error) {
	l, err := dnsd.Listen(addr)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// serveDNS serves a listener from listenDNS until ctx ends.
func (n *Node) serveDNS(ctx context.Context, l net.Listener) {
	if err := n.servers.dns.Serve(ctx, l.(*dnsd.Listener)); err != nil {
		n.log.Error("listener failed", "service", "dns", "address", address(l), "err", err)
	}
}
