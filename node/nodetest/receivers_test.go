package nodetest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// withGoogle starts three nodes with source addresses of their own, and one MX host of google.com that
// receives the mail of all test domains. Outbound mail uses real sockets, so it needs real time.
func withGoogle(t *testing.T) (*elsewhere, *mxstub.Server) {
	t.Helper()
	const host = "aspmx.l.google.com"
	server := mxstub.New(t, mxstub.Config{Name: host})
	at := server.Listen("127.0.0.1:0")
	dns := dnsstub.Start(t, time.Minute)
	dns.Set(host, "A", at.Addr().String())
	e := &elsewhere{t: t}
	for i := range domains {
		dns.Set(fmt.Sprintf("d%d.example", i), "MX", "10 "+host+".")
		e.servers = append(e.servers, server)
	}
	created := 0
	e.Cluster = Started(t, 3, Options{Shards: 2, Configure: func(cfg *node.Config) {
		created++
		cfg.Listen.Console = []string{servertest.Address(t)}
		cfg.Outbound = node.OutboundConfig{
			Resolver: []string{dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}, Source: []string{fmt.Sprintf("127.0.8.%d", created)},
		}
	}})
	return e, server
}

func TestPauseShowsOnEveryNode(t *testing.T) {
	takesLong(t)
	e, server := withGoogle(t)
	const throttle = "421 4.7.28 Gmail has detected an unusual rate of mail originating from your IP address."
	server.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "MAIL") {
			return mxstub.Step{Reply: throttle, Then: mxstub.HangUp}
		}
		return mxstub.Step{}
	})
	first := e.Nodes()[0]
	e.submit(first, Users()[0], 0, "throttled")
	var pauses []admin.Pause
	e.WaitFor("the receiver is paused", func() bool {
		pauses = first.Status().Pauses
		return len(pauses) > 0
	})
	pause := pauses[0]
	if pause.Receiver != "google.com" || !strings.Contains(pause.Reply, "4.7.28") || pause.Blocked {
		t.Errorf("got %+v", pause)
	}
	for _, n := range e.Nodes() {
		e.WaitFor("every node warns about the pause and stays ready", func() bool {
			s := n.Status()
			warns := slices.ContainsFunc(s.Problems, func(line string) bool { return strings.Contains(line, "google.com is paused") })
			return warns && s.Ready && slices.ContainsFunc(s.Pauses, func(p admin.Pause) bool { return p.Node == pause.Node })
		})
	}

	other := e.Nodes()[slices.IndexFunc(e.Nodes(), func(n *Node) bool { return n.Name() != pause.Node })]
	operator := newAPIClient(t, other, admin.Operator)
	e.WaitFor("the API lists the pause", func() bool { return strings.Contains(operator.want(200, "GET /receiver-pauses", "").text, pause.Node) })
	newAPIClient(t, other, admin.DomainAdmin, "example.org").want(403, "GET /receiver-pauses", "")
	e.submit(other, Users()[0], 0, "waiting")
	e.WaitFor("the queue gives the reason", func() bool {
		return strings.Contains(operator.want(200, "GET /queue", "").text, "google.com is paused until")
	})

	server.Script(nil)
	e.WaitFor("a retry ends the pause", func() bool {
		operator.do("POST /queue/retry", `{"all":true}`)
		return e.copies(0, "throttled") > 0 && e.copies(0, "waiting") > 0
	})
	for _, n := range e.Nodes() {
		e.WaitFor("no node reports a pause", func() bool { return len(n.Status().Pauses) == 0 })
	}
}

func TestClusterObeysLimitForReceiver(t *testing.T) {
	takesLong(t)
	e, server := withGoogle(t)
	operator := newAPIClient(t, e.Nodes()[1], admin.Operator)
	operator.want(200, "PATCH /receiver-limits/d0.example", `{"connections":1,"per_connection":1}`, `"receiver":"google.com"`)
	operator.want(422, "PATCH /receiver-limits/typo.example", `{"connections":1}`, "no MX records")
	for _, n := range e.Nodes() {
		e.WaitFor("every node has the limit", func() bool {
			list, _ := Run(t.Context(), n, ops.QueueLimits, admin.Empty{})
			return len(list) == 1
		})
	}
	for i := range domains {
		e.submit(e.Nodes()[i%3], Users()[i%len(Users())], i, "limited")
	}
	for i := range domains {
		e.WaitFor("the message arrives", func() bool { return e.copies(i, "limited") > 0 })
	}
	sources := make(map[netip.Addr]int)
	for _, m := range server.Mails() {
		sources[m.Source]++
	}
	if len(sources) != 1 || server.Connections() < domains {
		t.Errorf("%d connections carried the messages from %v; want one for each, all from one node", server.Connections(), sources)
	}
	operator.want(204, "DELETE /receiver-limits/google.com", "")
	operator.want(200, "GET /receiver-limits", "", `"items":[]`)
}
