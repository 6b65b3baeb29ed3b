package node

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/socketmap"
	"github.com/covey-mail/covey/node/admin"
)

// An MTA beside any node is told where each user's mail is to go: to the node that has it, as
// long as that takes LMTP from there.
func TestMTAIsToldTheOwner(t *testing.T) {
	t.Parallel()
	a, b, shard := twoNodes(t, func(c *Config) {
		c.Listen.Socketmap = []string{"unix:" + c.Node.Data + "/socketmap.sock"}
		c.Listen.LMTP = []string{"127.0.0.1:0"}
	})
	call(t, a, ops.DomainAdd, admin.Name{Name: "example.org"})
	there, here, password := "", "", "secret"
	for _, name := range []string{"alice", "bob", "carol", "dave"} {
		u := call(t, a, ops.UserAdd, admin.UserRequest{Address: name + "@example.org", Password: &password})
		if u.Shard == shard {
			there = u.Address
		} else {
			here = u.Address
		}
	}
	where := func(n *Node, key string) string {
		got, err := socketmap.Lookup(t.Context(), n.cfg.Listen.Socketmap[0], "transport", key)
		if err != nil {
			t.Errorf("where %s is: %v", key, err)
		}
		return got
	}
	lmtp := func(n *Node) string {
		network, address := addr(t, n, "lmtp")
		return socketmap.LMTP{Network: network, Address: address}.String()
	}
	waitFor(t, "both nodes know where the other takes LMTP", func() bool {
		return where(a, there) == lmtp(b) && where(b, here) == lmtp(a)
	})
	if got := where(a, here); got != lmtp(a) {
		t.Errorf("%s is here: %s, want %s", here, got, lmtp(a))
	}
	waitFor(t, "mail for a node with a full disk goes to this one", func() bool {
		b.disk.full.Store(true) // until it looks
		a.lmtp.refresh(t.Context(), a)
		return where(a, there) == lmtp(a)
	})
	waitFor(t, "there is room again", func() bool {
		a.lmtp.refresh(t.Context(), a)
		return where(a, there) == lmtp(b)
	})
	if err := b.Stop(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "mail for a node that is away waits at this one's", func() bool { return where(a, there) == lmtp(a) })
	if _, err := socketmap.Lookup(t.Context(), a.cfg.Listen.Socketmap[0], "transport", "alice@example.net"); !errors.Is(err, covey.NotFound) {
		t.Errorf("another domain: %v, want NotFound", err)
	}
}

func TestUnixMode(t *testing.T) {
	t.Parallel()
	cfg := onlySMTP(config(t.TempDir()))
	path := filepath.Join(cfg.Node.Data, "lmtp.sock")
	cfg.Listen.LMTP, cfg.Listen.UnixMode = []string{"unix:" + path}, "0662"
	run(t, cfg)
	if st, err := os.Stat(path); err != nil || st.Mode().Perm() != 0o662 {
		t.Errorf("%v, %v; want 0662", st.Mode(), err)
	}
}

func TestWhereANodeTakesLMTP(t *testing.T) {
	tcp := func(a string) socketmap.LMTP { return socketmap.LMTP{Network: "tcp", Address: a} }
	for _, c := range []struct {
		listen, peer  string
		here, outside socketmap.LMTP
	}{
		{"127.0.0.1:24", "192.0.2.1", tcp("127.0.0.1:24"), socketmap.LMTP{}},
		{"127.0.0.1:24", "127.0.0.1", tcp("127.0.0.1:24"), tcp("127.0.0.1:24")},
		{"[::]:24", "192.0.2.1", tcp("127.0.0.1:24"), tcp("192.0.2.1:24")},
		{"[::]:24", "mail1.example.org", tcp("127.0.0.1:24"), tcp("mail1.example.org:24")},
		{"10.1.2.3:24", "192.0.2.1", tcp("10.1.2.3:24"), tcp("10.1.2.3:24")},
		{"unix:/run/lmtp", "192.0.2.1", socketmap.LMTP{Network: "unix", Address: "/run/lmtp"}, socketmap.LMTP{}},
		{"", "192.0.2.1", socketmap.LMTP{}, socketmap.LMTP{}},
	} {
		list := []Listening{{"smtp", "[::]:25"}, {"lmtp", c.listen}}
		if c.listen == "" {
			list = list[:1]
		}
		outside := remoteLMTP(list, c.peer)
		if here := localLMTP(list, outside); here != c.here || outside != c.outside {
			t.Errorf("%s, reached at %s: here %v, outside %v; want %v, %v", c.listen, c.peer, here, outside, c.here, c.outside)
		}
	}
}
