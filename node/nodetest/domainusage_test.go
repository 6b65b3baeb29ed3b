package nodetest

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

// withStoredMail returns three nodes with a message in each account, and the sum of their sizes.
func withStoredMail(t *testing.T, replicas int) (c *Cluster, stored int64) {
	c = Started(t, 3, Options{Replicas: replicas})
	for _, user := range Users() {
		if err := c.nodes[0].Send(user, "to "+user); err != nil {
			t.Fatal(err)
		}
		c.WaitFor("the message is stored", func() bool { return MustRun(t, c.nodes[0], ops.UserShow, admin.Name{Name: user}).Messages == 1 })
		stored += MustRun(t, c.nodes[0], ops.UserShow, admin.Name{Name: user}).Bytes
	}
	return c, stored
}

var usageQuery = ops.DomainQuery{Only: []string{"example.org"}, Limit: 1, Usage: true}

// domainUsage returns the first result, even if it is incomplete.
func domainUsage(t *testing.T, n *Node) admin.DomainUsage {
	t.Helper()
	return *runOnce(t, n, ops.DomainSearch, usageQuery).Domains[0].Usage
}

func TestDomainUsageIsCompleteOrMarked(t *testing.T) {
	pagesize.Set(t, 3)
	// With one replica, a node queries the others. With three, it can still read its own after they have failed.
	for replicas, failures := range map[int]int{1: 1, 3: 2} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			simtime.Test(t, func(t *testing.T) {
				c, stored := withStoredMail(t, replicas)
				for _, n := range c.Nodes() {
					got := MustRun(t, n, ops.DomainSearch, usageQuery).Domains[0].Usage
					if got.UsedBytes != stored || got.Incomplete {
						t.Errorf("node %d reports %+v, want %d bytes", n.number, got, stored)
					}
				}
				for _, n := range c.nodes[3-failures:] {
					n.Kill()
				}
				if got := domainUsage(t, c.nodes[0]); !got.Incomplete || got.UsedBytes >= stored {
					t.Errorf("with unreachable shards, the usage is %+v of %d bytes", got, stored)
				}
			})
		})
	}
}

func TestDomainUsageCountsAMovingAccountOnce(t *testing.T) {
	pagesize.Set(t, 3)
	simtime.Test(t, func(t *testing.T) {
		c, stored := withStoredMail(t, 3)
		moved := make(chan struct{})
		var mover sync.WaitGroup
		defer mover.Wait()
		mover.Go(func() {
			defer close(moved)
			for _, user := range Users() {
				to := c.nodes[0].Shard(user)%4 + covey.ShardID(1)
				if _, err := Run(t.Context(), c.nodes[0], ops.UserMove, admin.MoveRequest{Address: user, Shard: to}); err != nil {
					t.Error(err)
				}
			}
		})
		for done := false; !done; {
			select {
			case <-moved:
				done = true
			case <-time.After(time.Millisecond):
			}
			if got := domainUsage(t, c.nodes[1]); got.UsedBytes != stored || got.Incomplete {
				t.Fatalf("got %+v, want %d bytes", got, stored)
			}
		}
	})
}
