package nodetest

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

const rejectAll = `require "reject"; reject "Unwanted.";`

func TestSieveReject(t *testing.T) {
	f := startForwarding(t, 3, Options{Configure: withManageSieve(t)})
	n, u := f.Nodes()[0], Users()
	n.activateScript(t, u[0], rejectAll)
	n.activateScript(t, u[2], `redirect "`+u[0]+`";`)
	f.alias(admin.Alias{Address: "team@example.org", Targets: u[:2]})

	f.send("carol@good.example", "team@example.org", "verified-1")
	m, sender := f.arrival("carol@good.example", "verified-1")
	if text := string(m.Data); sender != "" || !strings.Contains(text, "Unwanted.") || strings.Contains(text, u[0]) || strings.Contains(text, "\nbody") {
		t.Errorf("notice from <%s>:\n%s", sender, text)
	}
	f.await(u[1], "INBOX", "verified-1")
	f.awaitTrace(u[0], "script rejected", u[0])
	f.awaitTrace("carol@good.example", "rejection notice", "carol@good.example")

	f.send("dave@unknown.example", u[0], "unverified-1")
	f.await(u[0], "Trash", "unverified-1")
	f.send("boss@bank.example", u[0], "forged-1")
	f.await(u[0], "Junk", "forged-1")

	// The login is known after each way through the queues.
	for subject, to := range map[string]string{"direct-1": u[0], "queued-1": u[0] + " NOTIFY=SUCCESS", "redirected-1": u[2]} {
		if err := f.try("submission", u[3], to, "To: "+u[2]+"\r\n"+textFrom(u[3], subject)); err != nil {
			t.Fatal(err)
		}
	}
	f.WaitFor("the sender has three notices", func() bool { return f.count(u[3], "INBOX", "Unwanted") == 3 })

	// An account that forwards without a copy keeps none of a user's message either.
	f.change(admin.UserRequest{Address: u[4], Forward: &admin.Forwarding{To: &[]string{"ann@far.example"}, KeepCopy: new(false)}})
	if err := f.try("submission", u[3], u[4], textFrom(u[3], "forwarded-1")); err != nil {
		t.Fatal(err)
	}
	f.arrival("ann@far.example", "forwarded-1")

	f.change(admin.UserRequest{Address: u[0], Disabled: new(true)})
	for _, other := range f.Nodes() {
		f.WaitFor("every node knows that the account is disabled", func() bool {
			return MustRun(t, other, ops.UserShow, admin.Name{Name: u[0]}).Disabled
		})
	}
	f.send("carol@good.example", u[0], "disabled-1")
	f.change(admin.UserRequest{Address: u[0], Disabled: new(false)})
	f.await(u[0], "Trash", "disabled-1")
	if inbox, trash, kept := f.count(u[0], "INBOX", "body"), f.count(u[0], "Trash", "body"), f.count(u[4], "INBOX", "body"); inbox != 0 || trash != 2 || kept != 0 {
		t.Errorf("%d messages in the Inbox, %d in Trash and %d with the forwarder, want 0, 2 and 0", inbox, trash, kept)
	}
}

func TestErejectHonorsNotify(t *testing.T) {
	f := startForwarding(t, 1, Options{Configure: withManageSieve(t)})
	u := Users()
	f.Nodes()[0].activateScript(t, u[0], `require "ereject"; ereject "Unwanted.";`)
	for i, notify := range []string{"NEVER", "SUCCESS", "FAILURE"} {
		if err := f.try("submission", u[i+1], u[0]+" NOTIFY="+notify, textFrom(u[i+1], "notify-"+notify)); err != nil {
			t.Fatal(err)
		}
	}
	f.await(u[0], "Trash", "notify-NEVER")
	f.await(u[0], "Trash", "notify-SUCCESS")
	f.await(u[3], "INBOX", "Unwanted")
	if n := f.count(u[1], "INBOX", "Unwanted") + f.count(u[2], "INBOX", "Unwanted"); n != 0 {
		t.Errorf("%d notices that were not requested", n)
	}
}

func TestRejectAndTimeZoneWaitForTheUpgrade(t *testing.T) {
	takesLong(t)
	c := New(t, Options{Configure: func(cfg *node.Config) {
		withManageSieve(t)(cfg)
		cfg.HostTimeZone = func() (string, error) { return "Asia/Tokyo", nil }
	}})
	n := c.Node()
	n.Level = directory.LevelReject - 1
	n.Start()
	c.AddUsers()
	activate := func() error {
		return mailclient.ActivateScript(n.Config.Listen.ManageSieve[0], Users()[0], "secret", rejectAll)
	}
	if err := activate(); err == nil || !strings.Contains(err.Error(), "until all nodes are upgraded") {
		t.Errorf("a script with reject before the upgrade: %v", err)
	}
	n.Stop()
	n.Level = 0
	n.Start()
	c.WaitFor("reject is offered", func() bool { return activate() == nil })
	if zone := n.Status().TimeZone; zone != "UTC" {
		t.Errorf("the upgraded cluster has the time zone %s", zone)
	}
}

func TestClusterTakesTheFirstNodesTimeZone(t *testing.T) {
	takesLong(t)
	zones := []string{"Asia/Tokyo", "Europe/Berlin"}
	f := &forwarding{t: t, Cluster: Started(t, 2, Options{Configure: func(cfg *node.Config) {
		withManageSieve(t)(cfg)
		zone := zones[0]
		zones, cfg.HostTimeZone = zones[1:], func() (string, error) { return zone, nil }
	}})}
	first, second := f.Nodes()[0], f.Nodes()[1]
	user := Users()[0]
	first.activateScript(t, user, `require ["date", "variables"]; if currentdate :matches "zone" "+*" { fileinto :create "Zone${1}"; }`)
	f.send("carol@good.example", user, "tokyo-1")
	f.await(user, "Zone0900", "tokyo-1")

	MustRun(t, second, ops.ClusterSet, admin.Settings{TimeZone: new("Asia/Kolkata")})
	f.WaitFor("every node has the setting", func() bool { return first.Status().TimeZone == "Asia/Kolkata" })
	f.send("carol@good.example", user, "kolkata-1")
	f.await(user, "Zone0530", "kolkata-1")
}
