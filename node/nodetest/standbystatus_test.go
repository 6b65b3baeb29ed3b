package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// standbyIn returns the state of the first standby in a status, or a zero state.
func standbyIn(s admin.Status) *admin.Standby {
	for _, p := range s.Peers {
		if p.Standby != nil {
			return p.Standby
		}
	}
	return &admin.Standby{}
}

func waitForProblem(t *testing.T, n *Node, text string) {
	t.Helper()
	WaitFor(t, "status says "+text, func() bool {
		return slices.ContainsFunc(n.Status().Problems, func(line string) bool { return strings.Contains(line, text) })
	})
}

func TestStatusOfPair(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Shards: 1})
	main, standby := c.Nodes()[0], c.Nodes()[1]
	labels := fmt.Sprintf(`{role="pair",standby=%q}`, standby.Name())
	healthy := func() {
		t.Helper()
		waitForCopies(t, c.Nodes(), 2, 0, 0)
		for _, n := range c.Nodes() {
			c.WaitFor("the standby is in sync", func() bool { s := n.Status(); return standbyIn(s).Current() && s.ShardAdvice == "" })
		}
		c.WaitFor("the metrics show that", func() bool {
			return metric(t, main, "covey_standby_in_sync"+labels) == 1 && metric(t, main, "covey_pair_alone") == 0
		})
	}
	healthy()

	standby.Kill()
	c.WaitFor("mail is accepted", func() bool { return main.Send(Users()[0], "alone") == nil })
	waitForProblem(t, main, "the main node continues alone")
	waitForCopies(t, []*Node{main}, 1, 0, 1)
	c.WaitFor("the lag is shown", func() bool {
		sb := standbyIn(main.Status())
		return sb.State == admin.StandbyBehind && sb.Lag > 0 && !sb.BehindSince.IsZero() &&
			metric(t, main, "covey_standby_in_sync"+labels) == 0 && metric(t, main, "covey_pair_alone") == 1 &&
			metric(t, main, "covey_standby_lag_entries"+labels) > 0 && metric(t, main, "covey_standby_lag_seconds"+labels) > 0
	})
	standby.Start()
	healthy()

	main.Kill()
	waitForProblem(t, standby, "`covey cluster takeover`")
	c.WaitFor("the standby reports the main node", func() bool {
		sb := standbyIn(standby.Status())
		return sb.State == admin.StandbyUnknown && !sb.LastHeard.IsZero() && metric(t, standby, "covey_pair_main_unreachable") == 1
	})
	for _, f := range MustRun(t, standby, ops.DiagnoseNode, admin.Empty{}).Findings {
		if strings.Contains(f.Fix, "node remove") {
			t.Errorf("doctor suggests a removal, which needs the main node: %+v", f)
		}
	}
}

// Load balancers and the DNS name send clients to both nodes of a pair, but never to a standby alone.
func TestReadinessOfPair(t *testing.T) {
	takesLong(t)
	const name = "mx.example.org"
	number := 0
	c := Started(t, 2, Options{Shards: 1, Configure: func(cfg *node.Config) {
		number++
		cfg.Listen.DNS = []string{servertest.Address(t)}
		cfg.DNS.Name, cfg.DNS.Addresses = name, []string{fmt.Sprintf("192.0.2.%d", number)}
	}})
	main, standby := c.Nodes()[0], c.Nodes()[1]
	resolves := func(n *Node, want string) {
		t.Helper()
		c.WaitFor("the name resolves to "+want, func() bool {
			client := dns.Client{Net: "tcp"}
			reply, _, err := client.ExchangeContext(t.Context(), new(dns.Msg).SetQuestion(name+".", dns.TypeA), n.Config.Listen.DNS[0])
			if err != nil {
				return false
			}
			var got []string
			for _, rr := range reply.Answer {
				got = append(got, rr.(*dns.A).A.String())
			}
			slices.Sort(got)
			return strings.Join(got, " ") == want
		})
	}
	both := func() {
		t.Helper()
		for _, n := range c.Nodes() {
			becomes(t, n, 200, "ready")
			resolves(n, "192.0.2.1 192.0.2.2")
		}
	}
	both()

	c.Unplug(standby)
	becomes(t, standby, 503, "is a standby and cannot reach the main node")
	resolves(main, "192.0.2.1")
	becomes(t, main, 200, "ready")
	// The standby cannot tell whether the main node is down or only cut off, so it must keep naming it.
	c.WaitFor("the standby considers the main node dead", func() bool {
		return slices.ContainsFunc(standby.Status().Peers, func(p admin.Peer) bool { return p.Main && p.State == "dead" })
	})
	resolves(standby, "192.0.2.1 192.0.2.2")
	c.Heal()
	both()

	main.Kill()
	becomes(t, standby, 503, "cannot reach the main node")
	main.Start()
	both()
}
