package webmail

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/serve"
)

// A client is what is known of a browser.
type client struct {
	remote netip.Addr // not valid: by a Unix socket
	tls    bool       // as far as this server, or a proxy that is believed
}

// client finds out who asks. A proxy in front is believed, as is one before that, as far as
// all of them are known.
func (s *Server) client(r *http.Request) client {
	conn, _ := r.Context().Value(connKey{}).(*serve.Conn)
	if conn == nil {
		return client{tls: r.TLS != nil}
	}
	return s.clientAt(conn.Remote(), r)
}

// clientAt is client for a connection from an address.
func (s *Server) clientAt(remote netip.Addr, r *http.Request) client {
	c := client{remote: remote, tls: r.TLS != nil}
	if !s.isProxy(c.remote) {
		return c
	}
	if proto := lastListElement(r.Header.Values("X-Forwarded-Proto")); proto != "" {
		c.tls = strings.EqualFold(proto, "https")
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops) {
		a, ok := parseHop(hop)
		if !ok {
			break
		}
		if c.remote = a.Unmap().WithZone(""); !s.isProxy(c.remote) {
			break
		}
	}
	return c
}

// parseHop reads one element of X-Forwarded-For. Some proxies add the port, as in
// 192.0.2.1:4711 or [2001:db8::1]:4711.
func parseHop(hop string) (netip.Addr, bool) {
	hop = strings.Trim(hop, " \t\"")
	if withPort, err := netip.ParseAddrPort(hop); err == nil {
		return withPort.Addr(), true
	}
	a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(hop, "["), "]"))
	return a, err == nil
}

// isProxy reports whether a peer's forwarding headers are trusted. A peer on a Unix socket (the
// zero address) always is: no browser connects that way, and http_proxies cannot name it.
func (s *Server) isProxy(a netip.Addr) bool {
	return !a.IsValid() || slices.ContainsFunc(s.cfg.Proxies, func(p netip.Prefix) bool { return p.Contains(a.WithZone("")) })
}

// lastListElement returns the last element of a header field that is a list: what the nearest proxy says.
func lastListElement(values []string) string {
	if len(values) == 0 {
		return ""
	}
	last := values[len(values)-1]
	return strings.TrimSpace(last[strings.LastIndexByte(last, ',')+1:])
}

// allowsLogin reports whether a password may come from there.
func (s *Server) allowsLogin(c client) bool {
	if c.tls {
		return true
	}
	var at net.Addr = &net.UnixAddr{}
	if c.remote.IsValid() {
		at = &net.TCPAddr{IP: c.remote.AsSlice()}
	}
	return s.cfg.ClearText.Allows(at)
}
