package node

import (
	"net"
	"net/netip"

	"github.com/covey-mail/covey/internal/serve"
)

func (l ListenConfig) proxies() ([]netip.Prefix, error) {
	return parsePrefixes("[listen] proxy_protocol", l.ProxyProtocol)
}

// proxied applies [listen] proxy_protocol to a client listener. The MTA's lookup services identify
// no client by its connection, and are left alone. On the metrics listener the header is optional,
// because a load balancer may or may not send it with health checks, and scrapers share its network.
func (n *Node) proxied(service string, l net.Listener) net.Listener {
	if service == "socketmap" || service == "auth" {
		return l
	}
	const maxPending = 1024
	from, _ := n.cfg.Listen.proxies() // validated at startup
	var httpProxies []netip.Prefix
	if service == "http" || service == "https" || service == "console" {
		httpProxies = n.servers.proxies
	}
	return serve.Proxied(l, serve.ProxyConfig{
		Name: service, From: from, Pending: min(n.servers.maxConns, maxPending), Logger: n.cfg.Logger, Metrics: n.conns,
		Optional: service == "metrics", HTTPProxies: httpProxies,
	})
}
