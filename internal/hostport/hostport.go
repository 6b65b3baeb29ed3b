// Package hostport parses host:port addresses from the configuration and from other nodes.
package hostport

import (
	"net"
	"net/netip"
	"strconv"

	"github.com/covey-mail/covey"
)

// Split splits an address with a numeric port.
func Split(addr string) (host string, port int, ok bool) {
	host, text, err := net.SplitHostPort(addr)
	port, portErr := strconv.Atoi(text)
	return host, port, err == nil && portErr == nil && port >= 0 && port <= 65535
}

// IsHost reports whether s is an IP address or a host name.
func IsHost(s string) bool {
	if _, err := netip.ParseAddr(s); err == nil {
		return true
	}
	_, err := covey.ParseDomain(s)
	return err == nil && s[0] != '['
}
