package node

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// A node that starts before its machine has a network is found by others once it has
// one, by gossip too.
func TestNetworkComesLater(t *testing.T) {
	t.Parallel()
	var addr atomic.Value
	addr.Store("127.0.0.1")
	sys := realSystem()
	sys.Outbound = func(string) string { return addr.Load().(string) }
	cfg := config(t.TempDir())
	_, port, _ := strings.Cut(servertest.Address(t), ":")
	cfg.Listen.Gossip, cfg.Listen.Peer = []string{":" + port}, []string{":0"}
	n := runOn(t, cfg, sys)
	gossips := func(at string) func() bool {
		return func() bool {
			me, _ := n.links.Gossiped(n.dataDir.ID)
			return me.Gossip == at+":"+port && strings.HasPrefix(me.Peer, at+":")
		}
	}
	waitFor(t, "it gossips without a network", gossips("127.0.0.1"))
	addr.Store("127.0.0.2")
	waitFor(t, "it gossips where it is now", gossips("127.0.0.2"))
	waitFor(t, "the directory has its address", func() bool {
		me, _ := n.engine.directory.Node(n.dataDir.ID)
		return strings.HasPrefix(me.Peer, "127.0.0.2:") && me.Gossip == "127.0.0.2:"+port
	})
}
