package serve

import (
	"crypto/tls"
	"net"
)

// TLS returns a listener for an implicit TLS port. Its connections are *tls.Conn over *Conn. The
// handshake runs in the connection's goroutine on the first Read, Write or Handshake, under the
// rules of BeginTLS. Closing either listener closes both.
func TLS(l *Listener, config *tls.Config) net.Listener {
	return &tlsListener{Listener: l, config: config}
}

type tlsListener struct {
	*Listener
	config *tls.Config
}

// Accept returns a *tls.Conn.
func (l *tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	From(c).BeginTLS()
	return tls.Server(c, l.config), nil
}
