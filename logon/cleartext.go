package logon

import "net"

// A ClearText is a policy that specifies which clients may log in without TLS. The zero value
// allows clients on this host.
type ClearText uint8

// The ClearText policies.
const (
	ClearTextLoopback ClearText = iota // as in Dovecot: local connections need no TLS
	ClearTextNever
	ClearTextAlways
)

// Allows reports whether a client at the given address may send credentials without TLS.
func (p ClearText) Allows(peer net.Addr) bool {
	switch p {
	case ClearTextAlways:
		return true
	case ClearTextLoopback:
		return isLocal(peer)
	}
	return false
}

// isLocal reports whether peer is on this host.
func isLocal(peer net.Addr) bool {
	switch a := peer.(type) {
	case *net.TCPAddr:
		return a.IP.IsLoopback()
	case *net.UnixAddr:
		return true
	}
	return false
}
