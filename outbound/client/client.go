// Package client sends mail to one other server: a connection, and transactions on it,
// one after the other (RFC 5321).
//
// It speaks on net.Conn itself. The client of go-smtp has no pipelining and no context,
// says EHLO again after RSET, and writes the data without a deadline.
//
// It finds no hosts, repeats nothing and does not judge replies: each recipient gets the
// server's own reply, and an error says whether there was one. It never sends a bare CR or LF,
// and changes nothing else in the data. Signing, and turning domains into A-labels, is for the
// caller.
//
// Limits: a reply has at most 64 KiB, of which 100 lines with 512 octets each are kept, and
// must be whole within its time. A connection holds 20 KiB of
// buffers, and 32 KiB more while it sends a message.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/charset"
)

// A Config is how a Client connects, and how long it waits. The zero Config is usable.
type Config struct {
	Hostname string // what EHLO says, in ASCII; "" means localhost

	// Dial opens a connection as net.Dialer.DialContext does, which nil means. The
	// network is always tcp, the address an IP address and a port.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	Roots *x509.CertPool // for Verified; nil: the system's

	// Time limits, the least that RFC 5321 section 4.5.3.2 allows where it has one. Less
	// at the end of the data makes duplicates: the server may have taken the message.
	ConnectTimeout time.Duration // until the connection stands; 0 means 30 s
	TLSTimeout     time.Duration // of the TLS handshake; 0 means 1 minute
	CommandTimeout time.Duration // for the greeting and for the reply to a command; 0 means 5 minutes
	DataTimeout    time.Duration // for the reply to DATA; 0 means 2 minutes
	BlockTimeout   time.Duration // to write up to 16 KiB of anything; 0 means 3 minutes
	EndTimeout     time.Duration // for the reply to the end of the data; 0 means 10 minutes
}

func (c Config) withDefaults() Config {
	c.Hostname = cmp.Or(c.Hostname, "localhost")
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, 30*time.Second)
	c.TLSTimeout = cmp.Or(c.TLSTimeout, time.Minute)
	c.CommandTimeout = cmp.Or(c.CommandTimeout, 5*time.Minute)
	c.DataTimeout = cmp.Or(c.DataTimeout, 2*time.Minute)
	c.BlockTimeout = cmp.Or(c.BlockTimeout, 3*time.Minute)
	c.EndTimeout = cmp.Or(c.EndTimeout, 10*time.Minute)
	if c.Dial == nil {
		c.Dial = new(net.Dialer).DialContext
	}
	return c
}

// validate checks a Config with its defaults.
func (c Config) validate() error {
	if _, err := covey.ParseDomain(c.Hostname); err != nil || !charset.IsASCII(c.Hostname) {
		return covey.Errorf(covey.Invalid, "hostname %q: want an ASCII domain or address literal", c.Hostname)
	}
	for _, d := range []time.Duration{c.ConnectTimeout, c.TLSTimeout, c.CommandTimeout, c.DataTimeout, c.BlockTimeout, c.EndTimeout} {
		if d < 0 {
			return covey.Errorf(covey.Invalid, "time limit %v is negative", d)
		}
	}
	return nil
}

// A Client opens connections. Its methods may be called from several goroutines.
type Client struct{ cfg Config }

// New checks cfg. It connects to nothing.
func New(cfg Config) (*Client, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, fmt.Errorf("client for outgoing mail: %w", err)
	}
	return &Client{cfg: cfg}, nil
}

// A Policy says when a connection is encrypted.
type Policy uint8

// The policies.
const (
	// Opportunistic uses STARTTLS if the server has it, with any certificate. A server
	// that refuses the command gets its mail in clear; after ErrHandshake the caller
	// may try the same server with Clear.
	Opportunistic Policy = iota
	// Verified sends nothing without a certificate that is valid for the host's name,
	// as MTA-STS (RFC 8461) and smarthosts need it.
	Verified
	// Clear never uses STARTTLS.
	Clear
)

// A Server is where a connection goes.
type Server struct {
	Name string // of the host, for its certificate and in errors
	Addr netip.AddrPort
	TLS  Policy
	// FromStart: TLS comes before the greeting, not with STARTTLS (RFC 8314 section 3.3), as
	// at port 465. Not with Clear.
	FromStart bool
	Login     *Login // for a smarthost; nil: none
}

// A Login is what a smarthost knows us by. It is used with Verified and on loopback
// only.
type Login struct{ User, Password string }

// validate refuses to send a password to whoever answers.
func (s Server) validate() error {
	switch {
	case !s.Addr.IsValid():
		return covey.Errorf(covey.Invalid, "server %q has no address", s.Name)
	case s.TLS > Clear:
		return covey.Errorf(covey.Invalid, "server %q: unknown TLS policy %d", s.Name, s.TLS)
	case s.FromStart && s.TLS == Clear:
		return covey.Errorf(covey.Invalid, "server %q: TLS from the start, and none", s.Name)
	case s.Login == nil:
		return nil
	case s.TLS != Verified && !s.Addr.Addr().Unmap().IsLoopback():
		return covey.Errorf(covey.Invalid, "server %q: a log-in needs a verified certificate", s.Name)
	case strings.Contains(s.Login.User+s.Login.Password, "\x00"): // separates them in PLAIN
		return covey.Errorf(covey.Invalid, "server %q: NUL in the log-in", s.Name)
	}
	return nil
}

// tlsConfig is for this client alone: old servers know no key exchange but RSA, which Go
// does not offer by itself, and some no TLS above 1.0, which is still better than none.
func (c Config) tlsConfig(to Server) *tls.Config {
	t := &tls.Config{
		ServerName: strings.TrimSuffix(to.Name, "."),
		RootCAs:    c.Roots,
		MinVersion: tls.VersionTLS12,
		CipherSuites: []uint16{
			tls.TLS_RSA_WITH_AES_128_GCM_SHA256, tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
			tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA,
		},
	}
	for _, suite := range tls.CipherSuites() {
		t.CipherSuites = append(t.CipherSuites, suite.ID)
	}
	if to.TLS == Opportunistic {
		t.MinVersion = tls.VersionTLS10
		t.InsecureSkipVerify = true // RFC 7435: the alternative is clear text
	}
	return t
}
