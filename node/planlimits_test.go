package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

const neighbor = "ned@free.example"

// inboxSize returns the number of messages in an account's Inbox.
func (f plannedDomain) inboxSize(address string) int {
	a, err := f.n.engine.directory.Lookup(f.t.Context(), directorytest.Address(f.t, address))
	if err != nil {
		f.t.Fatal(err)
	}
	r, err := f.n.engine.shards.Read(f.t.Context(), a.Shard)
	if err != nil {
		f.t.Fatal(err)
	}
	boxes, _ := r.Mailboxes(a.ID) // an account without mail may have none
	for _, b := range boxes {
		if b.Name == storage.Inbox {
			return int(b.Messages)
		}
	}
	return 0
}

func TestHourlyRecipientsOfAPlan(t *testing.T) {
	f := newPlannedDomain(t)
	f.setPlan(option.HourlyRecipients, "2")
	call(t, f.n, ops.UserAdd, admin.UserRequest{Address: neighbor, Hash: new(cheapPassword)})
	call(t, f.n, ops.AliasAdd, admin.Alias{Address: "info@example.org", Targets: []string{neighbor}})
	start := func(user string) []string {
		return []string{"EHLO client.example.net", "250 ", "AUTH PLAIN " + plainAuth(user), "235", "MAIL FROM:<" + user + ">", "250"}
	}
	adminCall(f, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	dial(t, f.n, "submission").say(append(start(aliceAddr), "RCPT TO:<x@far.example>", "250", "RCPT TO:<"+neighbor+">", "250",
		"RCPT TO:<y@far.example>", "450 4.7.1", "DATA", "354", "From: "+aliceAddr+"\r\n\r\nhello\r\n.", "250")...)
	adminCall(f, ops.SendingRelease, admin.Name{Name: aliceAddr})
	for _, user := range []string{aliceAddr, bobAddr} {
		dial(t, f.n, "submission").say(append(start(user), "RCPT TO:<y@far.example>", "450 4.7.1 Sending rate limit of your domain", "RCPT TO:<"+bobAddr+">", "250")...)
	}

	f.submit(bobAddr, "info@example.org")
	waitFor(t, "the alias's copy to be deferred", func() bool {
		list := leaving(t, f.n, admin.OutgoingRequest{To: neighbor})
		return len(list) == 1 && list[0].Recipients[0].Reply == storage.OverLimitReply
	})
	if n := f.inboxSize(neighbor); n != 1 {
		t.Fatalf("the other customer has %d messages, want 1", n)
	}
	f.setPlan(option.HourlyRecipients, "3")
	waitFor(t, "the alias's copy", func() bool {
		leaving(t, f.n, admin.OutgoingRequest{To: neighbor, Change: admin.RetryOutgoing})
		return f.inboxSize(neighbor) == 2
	})
}

func TestRedirectsWaitForThePlan(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}
	remote := outside(t, &cfg)
	f := plannedDomain{tenants: &tenants{t: t, n: withUsers(t, cfg)}}
	waitFor(t, "outbound mail", f.n.outboundEnabled)
	call(t, f.n, ops.DomainAdd, admin.Name{Name: "free.example"})
	call(t, f.n, ops.UserAdd, admin.UserRequest{Address: neighbor, Hash: new(cheapPassword)})
	f.setPlan(option.HourlyRecipients, "2")
	_, server := addr(t, f.n, "managesieve")
	if err := mailclient.ActivateScript(server, aliceAddr, "secret", `redirect "far@outside.example"; redirect "`+neighbor+`";`); err != nil {
		t.Fatal(err)
	}
	receive := func(subject string) {
		dial(t, f.n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@outside.example>", "250", "RCPT TO:<"+aliceAddr+">", "250",
			"DATA", "354", "From: carol@outside.example\r\nSubject: "+subject+"\r\n\r\nhello\r\n.", "250")
	}
	arrived := func(n int) bool {
		return f.inboxSize(neighbor) == n && remote.Copies("far@outside.example", "hello") == n
	}
	receive("first")
	waitFor(t, "the first redirects", func() bool { return arrived(1) })
	receive("second")
	waitFor(t, "the second redirects to be deferred", func() bool {
		deferred := 0
		for _, m := range leaving(t, f.n, admin.OutgoingRequest{}) {
			for _, r := range m.Recipients {
				if r.Reply == storage.OverLimitReply {
					deferred++
				}
			}
		}
		return deferred == 2
	})
	f.setPlan(option.HourlyRecipients, "4")
	waitFor(t, "the second redirects", func() bool {
		leaving(t, f.n, admin.OutgoingRequest{Change: admin.RetryOutgoing})
		return arrived(2)
	})
}

func TestMeetingLargerThanThePlanWaits(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	remote := outside(t, &cfg)
	x := newOutboxTest(t, cfg)
	f := plannedDomain{tenants: &tenants{t: t, n: x.n}}
	f.setPlan(option.HourlyRecipients, "2")
	x.apply(x.change("One", withExternalGuests(3, "alice", "bob")...))
	x.apply(x.change("Two", "alice", "bob", "g000@outside.example", "g001@outside.example", "g002@outside.example"))
	x.sendUntil(x.hasMail("bob", 2), nil)
	f.setPlan(option.HourlyRecipients, "6")
	x.sendAll()
	x.expect("alice") // no notice of a failure
	waitFor(t, "the queue", func() bool { return len(leaving(t, x.n, admin.OutgoingRequest{})) == 0 })
	for _, guest := range withExternalGuests(3) {
		if n := remote.Copies(guest, "Invitation: One"); n != 1 {
			t.Errorf("%s got %d invitations", guest, n)
		}
	}
}

func TestHostMailWaitsForThePlan(t *testing.T) {
	t.Parallel()
	n, cfg := withHostMail(t)
	f := plannedDomain{tenants: &tenants{t: t, n: n}}
	const second = "nora@free.example"
	call(t, n, ops.DomainAdd, admin.Name{Name: "free.example"})
	for _, address := range []string{neighbor, second} {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: address, Hash: new(cheapPassword)})
	}
	f.setPlan(option.HourlyRecipients, "1")
	dropMessage(t, cfg.Node.Drop, neighbor, second, bobAddr)
	waitForFiles(t, cfg.Node.Drop, "*.deferred", 1)
	if got := fmt.Sprint(f.inboxSize(neighbor), f.inboxSize(second), f.inboxSize(bobAddr), f.inboxSize(aliceAddr)); got != "1 0 1 0" {
		t.Errorf("the two other customers, the colleague and the postmaster have %s messages, want 1 0 1 0", got)
	}
}

func TestBlockListsApplyBetweenCustomers(t *testing.T) {
	f := newPlannedDomain(t)
	call(t, f.n, ops.UserAdd, admin.UserRequest{Address: neighbor, Hash: new(cheapPassword)})
	sent := 0
	send := func(wantInInboxes string) {
		t.Helper()
		sent++
		dial(t, f.n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainAuth(aliceAddr), "235", "MAIL FROM:<"+aliceAddr+">", "250",
			"RCPT TO:<"+neighbor+">", "250", "RCPT TO:<"+bobAddr+">", "250", "DATA", "354", "From: "+aliceAddr+"\r\n\r\n"+strings.Repeat("x", sent)+"\r\n.", "250")
		if got := fmt.Sprint(f.inboxSize(neighbor), f.inboxSize(bobAddr)); got != wantInInboxes {
			t.Fatalf("after message %d, the other customer and the colleague have %s messages, want %s", sent, got, wantInInboxes)
		}
	}
	send("1 1")
	for _, name := range []string{neighbor, bobAddr} {
		call(t, f.n, ops.JunkSetList, admin.JunkListRequest{Name: name, List: "block", Senders: []string{aliceAddr}})
	}
	send("1 2")
	f.setPlan(option.MaxAccounts, "unlimited")
	send("2 3")
}
