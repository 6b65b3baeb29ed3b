package nodetest

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// Nodes that do nothing keep one link alive to each other, and hear by it who is over the quota.
func TestIdleNodesNeedNoBulkLinks(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{})
	links := func(n *Node) int { return strings.Count(n.log.String(), "class=bulk") }
	before := make(map[*Node]int)
	for _, n := range c.Nodes() { // they have made some when they joined
		n.Stop()
	}
	for _, n := range c.Nodes() {
		before[n] = links(n)
		n.Start()
	}
	c.Settle()
	user, small := Users()[0], int64(1)
	if err := c.Nodes()[0].Send(user, "the last that fits"); err != nil {
		t.Fatal(err)
	}
	MustRun(t, c.Nodes()[0], ops.UserSet, admin.UserRequest{Address: user, Quota: &small})
	for _, n := range c.Nodes() {
		c.WaitFor("node "+n.Name()+" refuses mail for quota", func() bool {
			reply, _ := rcpt(t, n, user)
			return strings.HasPrefix(reply, "452 4.2.2")
		})
		if n := links(n) - before[n]; n > 0 {
			t.Errorf("%d lines about bulk links since the start", n)
		}
	}
}
