package nodetest

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node/admin"
)

func TestPairWarnsOfMissingJoin(t *testing.T) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		warnings := func(all []admin.Finding) []admin.Finding {
			return slices.DeleteFunc(all, func(f admin.Finding) bool { return f.Code != admin.CodeJoinMissing })
		}
		c := Started(t, 1, Options{Shards: 1})
		first := c.Nodes()[0]
		if got := warnings(first.Status().Warnings); len(got) > 0 {
			t.Errorf("a single node warns: %+v", got)
		}

		second := c.Node()
		second.Start()
		for _, n := range c.Nodes() {
			c.WaitFor("doctor names the first node and the address to join", func() bool {
				got := warnings(MustRun(t, n, ops.DiagnoseNode, admin.Empty{}).Findings)
				return len(got) == 1 && strings.Contains(got[0].Message, first.Name()) && strings.Contains(got[0].Fix, second.PeerAddr())
			})
		}

		first.Stop()
		first.Config.Cluster.Join = []string{second.PeerAddr()}
		first.Start()
		for _, n := range c.Nodes() {
			c.WaitFor("the pair is in sync without the warning", func() bool {
				s := n.Status()
				return standbyIn(s).Current() && len(warnings(s.Warnings)) == 0
			})
		}
	})
}
