package nodetest

import (
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

// All nodes are stopped and come back at other addresses, which the directory does not
// know and cannot take in before they have found each other. They do, by [cluster]
// join, whose names lead where the nodes are now.
func TestAllMove(t *testing.T) {
	beside(t)
	simtime.Test(t, func(t *testing.T) {
		c := Started(t, 3, Options{Shards: 2})
		for _, u := range Users() {
			if err := c.nodes[0].Send(u, "before"); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes() {
			n.Kill()
		}
		first := c.nodes[0]
		for _, n := range c.Nodes() {
			n.Move()
			n.Config.Cluster.Join = []string{first.PeerName()} // the others are told of by it
		}
		first.Config.Cluster.Join = nil // and it is told by them
		var starting sync.WaitGroup
		for _, n := range c.Nodes() {
			starting.Go(n.Start)
		}
		starting.Wait()
		for _, n := range c.Nodes() {
			c.WaitFor("mail is taken", func() bool { return n.Send(Users()[0], "after") == nil })
		}
		c.WaitFor("the directory has the new addresses", func() bool {
			var is, want []string
			for _, p := range first.Status().Peers {
				is = append(is, p.Address)
			}
			for _, n := range c.Nodes() {
				want = append(want, n.PeerAddr())
			}
			slices.Sort(is)
			slices.Sort(want)
			return slices.Equal(is, want)
		})
		c.Settle()
		for _, u := range Users() {
			if got := MustRun(t, first, ops.UserShow, admin.Name{Name: u}).Messages; got < 1 {
				t.Errorf("%s has %d messages", u, got)
			}
		}
	})
}

// A node says that it is at an address that leads nowhere, as behind a NAT or before
// its machine has a network. Others join it where they reach it.
func TestJoinWhereItIsReached(t *testing.T) {
	takesLong(t)
	c := New(t, Options{Shards: 2})
	first := c.Node()
	_, port, err := net.SplitHostPort(first.PeerAddr())
	if err != nil {
		t.Fatal(err)
	}
	first.Config.Node.Advertise = "192.0.2.9"
	c.peers.alias("192.0.2.9:"+port, servertest.Address(t))
	first.Start()
	c.AddUsers()
	second := c.Node()
	second.Start()
	c.WaitFor("the node that joined takes mail", func() bool { return second.Send(Users()[0], "joined") == nil })
}
