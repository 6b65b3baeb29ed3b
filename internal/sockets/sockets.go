// Package sockets lets tests replace the socket at an address with one in memory. Simulated time
// needs that, because it does not advance while a goroutine waits for a real socket.
//
// Replacements are found by address, not passed as arguments, so that they also reach clients that
// are given only a configuration or a data directory. Outside tests, nothing is replaced.
package sockets

import (
	"context"
	"net"
	"sync"
)

// A Fake replaces the socket at one address.
type Fake interface {
	Listen() (net.Listener, error)
	Dial(context.Context) (net.Conn, error)
}

var fakes sync.Map // of Fake, by host:port or path

// Replace uses f for an address until restore is called.
func Replace(addr string, f Fake) (restore func()) {
	fakes.Store(addr, f)
	return func() { fakes.Delete(addr) }
}

// Replacement returns the Fake for an address, or nil.
func Replacement(addr string) Fake {
	stored, _ := fakes.Load(addr)
	f, _ := stored.(Fake)
	return f
}

// Listen listens at a TCP address, or at its replacement.
func Listen(cfg net.ListenConfig, addr string) (net.Listener, error) {
	if f := Replacement(addr); f != nil {
		return f.Listen()
	}
	return cfg.Listen(context.Background(), "tcp", addr)
}

// Dial connects to an address, or to its replacement.
func Dial(ctx context.Context, d net.Dialer, network, addr string) (net.Conn, error) {
	if f := Replacement(addr); f != nil {
		return f.Dial(ctx)
	}
	return d.DialContext(ctx, network, addr)
}
