package imapd

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/serve"
)

// loginWithKeepAlive logs in, and returns a function that checks the server's socket.
func loginWithKeepAlive(t *testing.T, s *Server, user string) func(seconds int) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := serve.Wrap(inner, serve.Config{})
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	raw, err := serve.From(accepted).Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	s.accept(accepted)
	c := newClient(t, conn)
	c.ok("LOGIN %s secret", user)
	c.ok("NOOP")
	return func(want int) {
		t.Helper()
		var got int
		err := raw.Control(func(fd uintptr) { got, _ = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE) })
		if got != want || err != nil {
			t.Errorf("keepalive of %s: got %d s, %v, want %d s", user, got, err, want)
		}
	}
}

func TestClientsAreProbedNearTheSessionLimit(t *testing.T) {
	near := make(chan covey.AccountID, 4)
	front, home, _ := twoNodes(t, func(_ *rig, cfg *Config) {
		cfg.PerUser = 4
		cfg.NearLimit = func(id covey.AccountID) { near <- id }
	})
	relayed := loginWithKeepAlive(t, front.server, "alice")
	local := loginWithKeepAlive(t, home.server, "alice")
	other := loginWithKeepAlive(t, front.server, "bob")
	relayed(600)
	local(600)
	front.login(t, "alice")
	if len(near) != 1 {
		t.Fatalf("got %d calls of NearLimit, want 1", len(near))
	}
	accounts := map[covey.AccountID]bool{<-near: true}
	front.server.Probe(accounts)
	home.server.Probe(accounts)
	relayed(15)
	local(15)
	other(600)
}

func TestFrontProbesAfterARejection(t *testing.T) {
	front, home, _ := twoNodes(t, func(_ *rig, cfg *Config) { cfg.PerUser = 1 })
	loginWithKeepAlive(t, home.server, "bob")(15)
	relayed := loginWithKeepAlive(t, front.server, "alice")
	front.dial(t).want("NO [LIMIT]", "LOGIN alice secret")
	relayed(15)
}
