package node

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settled"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// A peerCutter dials peer links and can cut off one node. Gossip does not go through it.
type peerCutter struct {
	mu     sync.Mutex // guards the fields below
	victim string     // peer address
	cut    bool
	conns  map[net.Conn]string // dialed address; empty if the victim dialed
}

func (p *peerCutter) system(isVictim bool) System {
	sys := realSystem()
	sys.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.cut && (isVictim || addr == p.victim) {
			return nil, errors.New("link is cut")
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if isVictim {
			addr = ""
		}
		if err == nil {
			p.conns[conn] = addr
		}
		return conn, err
	}
	return sys
}

func (p *peerCutter) cutOff(victim *Node) {
	addr := victim.links.Info().Peer
	p.mu.Lock()
	defer p.mu.Unlock()
	p.victim, p.cut = addr, true
	for conn, to := range p.conns {
		if to == "" || to == addr {
			conn.Close()
		}
	}
}

// Between a node's death and gossip noticing it, its shards report a leader but no replicas, and a drain
// takes the node out of the shard map. That must not look like a finished move. The test keeps that
// window open by cutting the node's peer links while its gossip continues.
func TestRemoveBeforeDeathIsNoticed(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	links := &peerCutter{conns: make(map[net.Conn]string)}
	cfg := config(t.TempDir())
	cfg.Cluster.Shards, cfg.Cluster.Replicas = 3, 1
	a := runOn(t, cfg, links.system(false))
	runOn(t, joining(t, a), links.system(false))
	victim := runOn(t, joining(t, a), links.system(true))
	id := victim.dataDir.ID

	var shard covey.ShardID
	waitFor(t, "the third node has a shard's only replica, and the directory has three voters", func() bool {
		status := call(t, a, ops.NodeStatus, admin.Empty{})
		if settled.Check(status, settled.Want{Nodes: 3}) != nil {
			return false
		}
		for _, sh := range status.Shards[1:] {
			if sh.Leader == id.String() {
				shard = sh.ID
			}
		}
		return shard != 0 && len(status.Shards[0].Wanted) == 3 && !has(a, shard)
	})
	links.cutOff(victim)

	waitFor(t, "a removal is attempted after the shard map has dropped the node", func() bool {
		dropped := !slices.Contains(a.engine.directory.Voters(shard), id)
		move, err := try(t, a, ops.NodeRemove, admin.NodeRequest{Node: id.String()})
		if move.Done || err != nil && !admin.Temporary(err) {
			t.Fatalf("node remove: %+v, %v; want it to wait for shard %d", move, err, shard)
		}
		// Wait out any election, because a shard without a leader blocks the removal too.
		return dropped && slices.Equal(move.Shards, []covey.ShardID{shard})
	})
	if _, dead := a.links.Dead(id); dead {
		t.Error("gossip noticed the failure, so the test did not force the intended order")
	}
}
