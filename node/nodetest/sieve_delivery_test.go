package nodetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func withManageSieve(t *testing.T) func(*node.Config) {
	return func(cfg *node.Config) { cfg.Listen.ManageSieve = []string{servertest.Address(t)} }
}

func (n *Node) activateScript(t *testing.T, user, script string) {
	t.Helper()
	script = `require ["fileinto", "mailbox", "envelope", "subaddress", "body", "copy", "vacation"];` + "\r\n" + script
	if err := mailclient.ActivateScript(n.Config.Listen.ManageSieve[0], user, "secret", script); err != nil {
		t.Fatal(err)
	}
}

func TestSieveRedirects(t *testing.T) {
	f := startForwarding(t, 3, Options{Configure: withManageSieve(t)})
	n, u := f.Nodes()[0], Users()
	drained := func() {
		for _, user := range u {
			f.WaitFor("the outbound queue is empty", func() bool {
				return len(MustRun(t, n, ops.OutgoingMail, admin.OutgoingRequest{Shard: n.Shard(user)}).Messages) == 0
			})
		}
	}
	want := func(user, text string, copies int) {
		t.Helper()
		f.WaitFor(fmt.Sprintf("%s has %s %d times", user, text, copies), func() bool { return f.count(user, "INBOX", text) == copies })
	}

	n.activateScript(t, u[0], `redirect "ann@far.example";`)
	f.send("carol@good.example", u[0], "remote-1")
	if m, sender := f.arrival("ann@far.example", "remote-1"); !strings.HasPrefix(sender, "SRS0=") || !strings.HasPrefix(string(m.Data), "Delivered-To: "+u[0]) {
		t.Errorf("redirected from %s:\n%s", sender, m.Data)
	}
	f.awaitTrace(u[0], "redirected", "ann@far.example")
	want(u[0], "remote-1", 0)
	f.send("boss@bank.example", u[0], "forged-1")
	f.await(u[0], "Junk", "forged-1")
	if err := f.try("smtp", "carol@good.example", u[0], "Delivered-To: "+u[0]+"\r\n"+textFrom("carol@good.example", "looped-1")); err != nil {
		t.Fatal(err)
	}
	want(u[0], "looped-1", 1)

	// The report on a failed redirect stays in the account.
	n.activateScript(t, u[1], `redirect "gone@far.example";`)
	f.send("dave@unknown.example", u[1], "bounced-1")
	want(u[1], "bounced-1", 1)

	// Local redirects cross shards, and a loop ends in a mailbox.
	for i := 2; i < 7; i++ {
		n.activateScript(t, u[i], fmt.Sprintf(`redirect :copy "%s";`, u[2+(i-1)%5]))
	}
	f.send("carol@good.example", u[2], "circle-1")
	want(u[6], "circle-1", 1)
	drained()
	for i := 2; i < 7; i++ {
		want(u[i], "circle-1", 1)
	}

	n.activateScript(t, u[7], `redirect "nobody@example.org";`)
	f.send("carol@good.example", u[7], "unknown-1")
	want(u[7], "unknown-1", 1)
	f.awaitTrace(u[7], "not forwarded", "nobody@example.org")

	MustRun(t, n, ops.ClusterSet, admin.Settings{UserForwarding: new(false)})
	for _, other := range f.Nodes() {
		f.WaitFor("every node has the setting", func() bool {
			return !*MustRun(t, other, ops.ClusterSet, admin.Settings{}).UserForwarding
		})
	}
	f.send("carol@good.example", u[0], "forbidden-1")
	want(u[0], "forbidden-1", 1)
	drained()
	for _, text := range []string{"forged-1", "looped-1", "forbidden-1"} {
		if copies := f.remote.Copies("ann@far.example", text); copies != 0 {
			t.Errorf("%s was redirected %d times", text, copies)
		}
	}
}

// A script sees the envelope and the body of a large message that another node accepted, also when
// the message has waited in the delivery queue.
func TestSieveInputAcrossNodes(t *testing.T) {
	takesLong(t)
	f := &forwarding{t: t, Cluster: Started(t, 3, Options{Replicas: 1, Configure: withManageSieve(t)})}
	front := f.Nodes()[0]
	near, far := ledBy(t, f.Cluster, front)
	if len(near) == 0 || len(far) == 0 {
		t.Fatalf("the first node leads %v and not %v", near, far)
	}
	victim, _ := leaderOf(t, f.Cluster, far[0])
	front.activateScript(t, far[0], `if allof (envelope :detail "to" "shop", body :contains "needle") { fileinto :create "Shop"; }`)
	front.activateScript(t, near[0], `fileinto "Archive";`)
	plus := strings.Replace(far[0], "@", "+shop@", 1)
	for _, subject := range []string{"direct-1", "queued-1"} {
		d := open(t, front, plus, near[0])
		if subject == "queued-1" {
			victim.Kill()
		}
		text := fmt.Sprintf("Subject: %s\r\n\r\n%sneedle\r\n.", subject, strings.Repeat("some text\r\n", 40_000))
		if _, err := d.Ask(text, "QUIT"); err != nil {
			t.Fatal(err)
		}
		if !victim.Running() {
			victim.Start()
		}
		f.await(far[0], "Shop", subject)
		f.await(near[0], "Archive", subject)
	}
	f.awaitTrace(far[0], "filed", far[0])

	// An operator can turn a script off from a node that has no replica of the account's shard.
	MustRun(t, front, ops.UserSet, admin.UserRequest{Address: far[0], NoFilters: true})
	if _, err := open(t, front, plus).Ask("Subject: unfiltered-1\r\n\r\nneedle\r\n.", "QUIT"); err != nil {
		t.Fatal(err)
	}
	f.await(far[0], "INBOX", "unfiltered-1")
}
