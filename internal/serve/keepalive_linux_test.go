package serve

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// tcpClients returns a function that connects to a new Listener. Its Conn is nil after a refusal.
func tcpClients(t *testing.T, cfg Config) func() (*Conn, net.Conn) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := Wrap(inner, cfg)
	t.Cleanup(func() { l.Close() })
	return func() (*Conn, net.Conn) {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close() })
		raw, err := inner.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { raw.Close() })
		c, reason := l.admit(raw)
		if c == nil {
			l.refuse(raw, reason)
		}
		return c, client
	}
}

func wantKeepAlive(t *testing.T, c *Conn, seconds int) {
	t.Helper()
	for option, want := range map[int]int{unix.TCP_KEEPIDLE: seconds, unix.TCP_KEEPINTVL: 15, unix.TCP_USER_TIMEOUT: 0} {
		got := -1
		err := c.raw.Control(func(fd uintptr) { got, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, option) })
		if got != want || err != nil {
			t.Errorf("TCP option %d: got %d, %v, want %d", option, got, err, want)
		}
	}
}

func TestLimitsRestoreFrequentKeepAlives(t *testing.T) {
	for name, cfg := range map[string]Config{"address": {PerAddr: 4, CapLocal: true}, "total": {Conns: 2}} {
		t.Run(name, func(t *testing.T) {
			connect := tcpClients(t, cfg)
			c, _ := connect()
			wantKeepAlive(t, c, 15)
			c.RelaxKeepAlive()
			connect()
			wantKeepAlive(t, c, 600)
			connect()
			wantKeepAlive(t, c, 15)
			c.RelaxKeepAlive()
			wantKeepAlive(t, c, 15)
		})
	}
}

func TestClosedConnectionIsForgotten(t *testing.T) {
	c, _ := tcpClients(t, Config{})()
	c.RelaxKeepAlive()
	c.Close()
	if got := len(c.l.relaxed); got != 0 {
		t.Errorf("got %d addresses, want 0", got)
	}
}
