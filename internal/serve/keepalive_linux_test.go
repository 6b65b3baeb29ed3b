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

func TestFullListenerRestoresFrequentKeepAlives(t *testing.T) {
	connect := tcpClients(t, Config{Conns: 2, PerAddr: 1, CapLocal: true})
	c, _ := connect()
	wantKeepAlive(t, c, 15)
	c.Trust()
	c.RelaxKeepAlive()
	connect() // the address is at its limit, but c does not count for that
	wantKeepAlive(t, c, 600)
	connect()
	wantKeepAlive(t, c, 15)
	c.RelaxKeepAlive()
	wantKeepAlive(t, c, 15)
}

func TestClosedConnectionIsForgotten(t *testing.T) {
	c, _ := tcpClients(t, Config{})()
	c.RelaxKeepAlive()
	c.Close()
	if got := len(c.l.relaxed); got != 0 {
		t.Errorf("got %d connections, want 0", got)
	}
}
