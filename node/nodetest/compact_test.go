package nodetest

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// After all mail is deleted and purged on three healthy nodes, each keeps at most three segments,
// although log_keep would allow many more and idle groups had elections meanwhile.
func TestLogShrinksAfterDeletion(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: func(cfg *node.Config) {
		cfg.Limits.SegmentSize, cfg.Limits.CompactEvery = 1<<20, node.Duration(200*time.Millisecond)
	}})
	segments := func(n *Node) int {
		names, err := filepath.Glob(filepath.Join(n.Config.Node.Data, "log", "*.log"))
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	inbox := func(n *Node, commands ...string) {
		t.Helper()
		d, err := n.Login(Users()[0])
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		for _, command := range commands {
			if _, err := d.IMAP(command); err != nil {
				t.Fatal(err)
			}
		}
	}
	padding := strings.Repeat("\r\nX-Padding: "+strings.Repeat("x", 500), 80)
	for round := range 4 {
		for i := range 50 {
			c.WaitFor("a delivery", func() bool { return c.Nodes()[0].Send(Users()[0], fmt.Sprint(round, i, padding)) == nil })
		}
		leader := c.Nodes()[0].Status().Shards[0].Leader
		for _, n := range c.Nodes() {
			if n.Name() == leader {
				n.Stop()
				n.Start()
			}
		}
		c.Settle()
	}
	if n := segments(c.Nodes()[0]); n < 7 {
		t.Fatalf("only %d segments before the deletion", n)
	}
	inbox(c.Nodes()[0], "SELECT INBOX", `STORE 1:* +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, c.Nodes()[0], ops.DeletedPurge, admin.DeletedRequest{Name: Users()[0]})
	for _, n := range c.Nodes() {
		c.WaitFor("at most three segments on node "+n.Name(), func() bool { return segments(n) <= 3 })
	}
}
