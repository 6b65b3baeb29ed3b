package simtime

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/covey-mail/covey/internal/sockets"
)

func TestConn(t *testing.T) {
	t.Parallel()
	nettest.TestConn(t, func() (a, b net.Conn, stop func(), _ error) {
		up, down, addr := newStream(), newStream(), new(net.TCPAddr)
		a, b = &conn{up, down, addr, addr}, &conn{down, up, addr, addr}
		return a, b, func() { _, _ = a.Close(), b.Close() }, nil
	})
}

func TestReplacedSocket(t *testing.T) {
	t.Parallel()
	const addr = "127.0.0.1:0"
	Test(t, func(t *testing.T) {
		want := func(got, want error) {
			t.Helper()
			if !errors.Is(got, want) {
				t.Fatalf("got %v, want %v", got, want)
			}
		}
		Replace(t, addr)
		for range 2 { // as after a restart
			_, err := sockets.Dial(t.Context(), net.Dialer{}, "tcp", addr)
			want(err, syscall.ECONNREFUSED)
			l, err := sockets.Listen(net.ListenConfig{}, addr)
			want(err, nil)
			_, err = sockets.Listen(net.ListenConfig{}, addr)
			want(err, syscall.EADDRINUSE)

			c, err := sockets.Dial(t.Context(), net.Dialer{}, "tcp", addr)
			want(err, nil)
			want(c.SetReadDeadline(time.Now().Add(time.Hour)), nil)
			_, err = c.Read(make([]byte, 1))
			want(err, os.ErrDeadlineExceeded)

			want(l.Close(), nil)
			_, err = l.Accept()
			want(err, net.ErrClosed)
			_, err = c.Write([]byte("never accepted"))
			want(err, syscall.EPIPE)
		}
	})
	Replace(t, addr)
	if sockets.Replacement(addr) != nil {
		t.Error("a socket is replaced on real time")
	}
}
