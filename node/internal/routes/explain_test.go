package routes

import (
	"fmt"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
)

// explain returns the steps for a message, or the error.
func (f *fixture) explain(client, from, to string) (steps []string) {
	path, err := f.Test(f.t.Context(), admin.RouteQuery{Client: client, From: from, To: to})
	if err != nil {
		return []string{"error: " + err.Error()}
	}
	for _, s := range path.Steps {
		steps = append(steps, fmt.Sprintf("%s (%s) %s", s.Address, s.Route, s.Result))
	}
	return steps
}

const external, submitted, delivered = "from another server", "submitted by the account ann@a.test", "delivered to the mailbox"

func TestExplainOutboundMail(t *testing.T) {
	f := newFixture(t)
	f.contains(f.explain("", "ann@a.test", "x@far.test"), submitted, "sent to the MX hosts of far.test")
	f.contains(f.explain("", "x@far.test", "x@far.test"), external, "rejected: only an account")
	f.node = Node{Smarthost: "smart", NoOutbound: true}
	f.contains(f.explain("", "ann@a.test", "x@far.test"), submitted, "the smarthost smart", "outbound mail is disabled")
	f.node.NoOutbound = false
	directorytest.Alias(t, f.dir, "brand@b.test", "ann@a.test")
	f.add("sender a.test", options{Via: "a"})
	f.add("sender b.test", options{Via: "b"})
	f.add("recipient near.test", options{Via: "near"})
	f.contains(f.explain("", "brand@b.test", "x@far.test"), submitted, "x@far.test (sender a.test) sent through a:25")
	f.add("sender b.test", options{Via: "b", MatchEnvelope: true})
	f.contains(f.explain("", "brand@b.test", "x@far.test"), submitted, "(sender b.test)")
	f.contains(f.explain("", "brand@b.test", "x@near.test"), submitted, "(recipient near.test)")
	f.add("device 10.0.0.1", options{Account: "ann@a.test"})
	f.contains(f.explain("10.0.0.1", "brand@b.test", "x@far.test"), "(device 10.0.0.1/32) sends as ann@a.test", "(sender b.test)")
	f.contains(f.explain("10.0.0.1", "bob@b.test", "x@far.test"), "sends as", "(sender a.test)")
	f.must(nil, f.dir.SetAccount(t.Context(), f.ann.Address, nil, new(true)))
	f.contains(f.explain("10.0.0.1", "", "x@far.test"), "rejects all mail")
}

func TestExplainInboundMail(t *testing.T) {
	f := newFixture(t)
	f.contains(f.explain("", "", "a b"), "error")
	f.contains(f.explain("", "a b", "ann@a.test"), "error")
	f.contains(f.explain("printer", "", "ann@a.test"), "not an IP address")
	f.contains(f.explain("", "<>", "nobody@a.test"), external, "no such user")
	f.contains(f.explain("10.0.0.1", "", "ann@a.test"), "neither a device nor a gateway", delivered)
	f.add("gateway 10.0.0.1", options{})
	f.contains(f.explain("10.0.0.1", "ann@a.test", "x@far.test"), "(gateway 10.0.0.1/32)", "rejected")
	f.leaveOnOldServer()
	f.contains(f.explain("", "", "old@a.test"), external, "deferred")
	f.add("split a.test", options{Via: "relay.test", SpamHeader: true})
	f.contains(f.explain("", "", "old@a.test"), external, "(split a.test) sent to the old server relay.test:25")
	f.contains(f.explain("192.0.2.1", "", "ann@a.test"), "(split a.test)", "spam header", delivered)

	f.add("sender b.test", options{Via: "b"})
	f.must(nil, f.dir.AddDomain(t.Context(), "alias.test"))
	alias := directory.EditAlias{Edit: directory.CreateAlias, Address: covey.Address{Domain: "alias.test"}, Targets: []covey.Address{{Domain: "b.test"}}}
	f.must(nil, f.dir.EditAlias(t.Context(), alias))
	alias.Address.Local = "out"
	alias.Targets = []covey.Address{{Local: "x", Domain: "far.test"}}
	f.must(nil, f.dir.EditAlias(t.Context(), alias))
	f.contains(f.explain("", "ann@a.test", "out@alias.test"), submitted, "(sender b.test) forwarded by out@")
	directorytest.Alias(t, f.dir, "both@a.test", "ann@a.test", "bob@b.test")
	forward := directory.Forwarding{To: []covey.Address{{Local: "x", Domain: "far.test"}}}
	f.must(nil, f.dir.SetForwarding(t.Context(), f.bob.Address, forward))
	f.contains(f.explain("", "", "both@a.test"), external, "ann@a.test () "+delivered, "(sender b.test) forwarded by bob@b.test")
	forward.KeepCopy = true
	f.must(nil, f.dir.SetForwarding(t.Context(), f.bob.Address, forward))
	f.contains(f.explain("", "", "bob@b.test"), external, delivered, "forwarded")
}

func TestExplainJournals(t *testing.T) {
	f := newFixture(t)
	const a, b = "in@vault.test (journal a.test) gets a journal report", "old@a.test (journal b.test) gets a journal report"
	f.add("journal a.test", options{To: "in@vault.test"})
	f.add("journal b.test", options{To: "old@a.test"})
	directorytest.Alias(t, f.dir, "info@a.test", "bob@b.test")
	f.contains(f.explain("", "ann@a.test", "x@far.test"), submitted, "sent", a)
	f.contains(f.explain("", "ann@a.test", "bob@b.test"), submitted, delivered, a, b)
	f.contains(f.explain("", "", "info@a.test"), external, delivered, a, b)
	f.contains(f.explain("", "ann@a.test", "nobody@b.test"), submitted, "rejected")
	f.leaveOnOldServer()
	f.contains(f.explain("", "", "bob@b.test"), external, delivered, "is being migrated")
	f.must(f.dir.RemoveAccount(t.Context(), f.old.Address))
	f.contains(f.explain("", "", "bob@b.test"), external, delivered, "has been removed")
	f.contains([]string{reportOutcome(f.dir, routing.Route{Account: routing.LostAccount})}, "has been removed")
}

func TestExplanationIsBounded(t *testing.T) {
	t.Parallel()
	var e explanation
	for range 1002 {
		e.add("a", "", "step")
	}
	if len(e.steps) != 1001 || e.steps[999].Result != "step" || e.steps[1000].Result == "step" {
		t.Errorf("%d steps, ending in %v", len(e.steps), e.steps[len(e.steps)-2:])
	}
}
