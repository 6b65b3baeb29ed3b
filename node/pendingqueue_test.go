package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

func TestForgedSenderInAPendingDomainIsRejected(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	call(t, s.n, ops.DomainAdd, admin.Name{Name: "forged.test"})
	s.dns.Set("forged.test", "TXT", `"v=spf1 ip4:198.51.100.1 -all"`)
	s.setPending("forged.test", "on")
	s.setPending("firm.test", "on")
	for _, tc := range []struct {
		name, client, from string
		want               int
	}{
		{"its own server", signupStranger, signupCEO, 250},
		{"its own server, for another author", signupStranger, signupCEO + " AUTHOR", 250},
		{"another server, for another author", signupStranger, "ceo@forged.test AUTHOR", 550},
		{"another server", signupStranger, "ceo@forged.test", 550},
		{"a trusted network, which is not checked", signupTrusted, signupCEO, 550},
	} {
		if got := s.send("smtp", tc.client, tc.from, aliceAddr); got != tc.want {
			t.Errorf("%s: got %d, want %d", tc.name, got, tc.want)
		}
	}
	if got := messages(t, s.n); got != 2 {
		t.Errorf("alice has %d messages, want 2", got)
	}
}

// Port 25 of another node could reject the message, because its sender is in a local domain.
func TestMailWaitsIfAPendingDomainHasItsOwnNameForANode(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	node := mxstub.New(t, mxstub.Config{Name: s.n.cfg.Node.Hostname})
	node.Listen(fmt.Sprintf("127.0.0.2:%d", s.n.cfg.Outbound.Port))
	s.dns.Set("firm.test", "MX", "10 mail.firm.test.")
	s.dns.Set("mail.firm.test", "A", "127.0.0.2")
	s.setPending("firm.test", "on")
	s.submit(signupCEO)
	waitFor(t, "the first attempt", func() bool {
		queued := s.queued()
		return len(queued) == 0 || queued[0].Reply != ""
	})
	if got := node.Mails(); len(got) > 0 {
		t.Fatalf("the node has received %d messages on port 25", len(got))
	}
	s.awaitReply("has not been activated")
	s.setPending("firm.test", "off")
	s.expect("the activation", signupCopies{}, signupCopies{hosted: 1})
}

func TestQueuedMailSkipsTheAccountsOfAFormerPendingDomain(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	s.setPending("firm.test", "on")
	s.mxDown.Store(true)
	s.submit(signupCEO)
	s.awaitReply("Try again")
	s.changeQueued(admin.HoldOutgoing)
	s.awaitNextSecond()

	call(t, s.n, ops.UserRemove, admin.Name{Name: signupCEO})
	call(t, s.n, ops.DomainRemove, admin.Name{Name: "firm.test"})
	call(t, s.n, ops.DomainAdd, admin.Name{Name: "firm.test"})
	s.addUser(signupCEO)
	s.changeQueued(admin.ReleaseOutgoing)
	s.changeQueued(admin.RetryOutgoing)
	waitFor(t, "the queue is empty", func() bool { return len(s.queued()) == 0 })
	if got := s.copies(); got != (signupCopies{hosted: 1}) {
		t.Errorf("got %+v, want one message for the new owner", got)
	}
}

func TestMailQueuedBeforeASignupFollowsTheMX(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	call(t, s.n, ops.UserRemove, admin.Name{Name: signupCEO})
	call(t, s.n, ops.DomainRemove, admin.Name{Name: "firm.test"})
	s.mxDown.Store(true)
	s.submit(signupCEO)
	s.awaitReply("Try again")

	call(t, s.n, ops.DomainAdd, admin.Name{Name: "firm.test"})
	s.setPending("firm.test", "on")
	s.addUser(signupCEO)
	s.addAlias("@firm.test", signupCEO)
	s.mxDown.Store(false)
	s.changeQueued(admin.RetryOutgoing)
	s.expect("the retry", signupCopies{}, signupCopies{mx: 1})
}

func TestMailForAPendingDomainIsOutboundMail(t *testing.T) {
	t.Parallel()
	s := newSignup(t, func(cfg *Config) {
		*cfg = onTheWeb(*cfg)
		cfg.Limits.UndoSend = 0
		cfg.Limits.OutboundRecipients = 4
	})
	s.setPending("firm.test", "on")
	expectHeld := func(what string, before signupCopies) {
		t.Helper()
		s.submit(signupCEO)
		waitFor(t, what, func() bool {
			return slices.ContainsFunc(s.queued(), func(r admin.OutgoingRecipient) bool { return r.State == "held" })
		})
		if got := s.copies(); got != before {
			t.Fatalf("%s: got %+v, want %+v", what, got, before)
		}
	}

	web := browse(t, s.n, "http")
	web.logIn(aliceAddr, "secret")
	form := web.get("/write").form(t, "subject")
	form.Set("to", signupCEO)
	form.Set("subject", "Hello")
	web.upload("/send", form).expect(t, "Sent to ")
	s.expect("webmail", signupCopies{}, signupCopies{mx: 1})

	call(t, s.n, ops.QueueHold, admin.HoldRequest{Hold: true})
	expectHeld("the cluster's hold", signupCopies{mx: 1})
	call(t, s.n, ops.QueueHold, admin.HoldRequest{})
	s.expect("the end of the cluster's hold", signupCopies{mx: 1}, signupCopies{mx: 1})

	call(t, s.n, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	expectHeld("the account's hold", signupCopies{mx: 2})
	call(t, s.n, ops.SendingRelease, admin.Name{Name: aliceAddr})
	s.expect("the end of the account's hold", signupCopies{mx: 2}, signupCopies{mx: 1})

	relay := mxstub.New(t, mxstub.Config{})
	via := admin.RouteOptions{Via: relay.Listen("127.0.0.1:0").String(), TLS: "none"}
	call(t, s.n, ops.RouteAdd, routeTo("sender", "example.org", via))
	s.submit(signupCEO)
	waitFor(t, "the sender's route has the message", func() bool { return len(relay.Mails()) == 1 })
	s.expect("the sender's route", signupCopies{mx: 3}, signupCopies{})

	codes := make([]int, 5) // a release may have reset the count
	for i := range codes {
		codes[i] = s.submit(signupCEO)
	}
	if !slices.Contains(codes, 450) {
		t.Errorf("beyond outbound_recipients: got %v, want 450", codes)
	}
}

func TestSmarthostGetsOnlyTheOutboundMailOfAPendingDomain(t *testing.T) {
	t.Parallel()
	s := newSignup(t, func(cfg *Config) {
		cfg.Outbound.Smarthost = fmt.Sprintf("127.0.0.1:%d", cfg.Outbound.Port)
	})
	s.dns.Set("firm.test", "MX", "10 mail.example.org.") // only the smarthost looks it up
	s.addUser("late@firm.test")
	s.addAlias("all@firm.test", signupCEO, "late@firm.test")
	s.setPending("firm.test", "on")
	call(t, s.n, ops.UserSet, admin.UserRequest{Address: signupCEO, Migrating: new(true)})
	s.receive(signupOutsider, "all@firm.test")
	s.submit("late@firm.test")
	call(t, s.n, ops.UserSet, admin.UserRequest{Address: signupCEO, Migrating: new(false)})
	s.changeQueued(admin.RetryOutgoing)
	s.expect("a waiting copy and a submission", signupCopies{}, signupCopies{mx: 1, hosted: 2})
}

func TestPendingDomainGetsNoMailForTheNodePostmaster(t *testing.T) {
	t.Parallel()
	s := newSignup(t)
	host := s.n.cfg.Node.Hostname
	call(t, s.n, ops.DomainAdd, admin.Name{Name: host})
	s.setPending(host, "on")
	s.addUser("postmaster@" + host)
	for _, client := range []string{signupStranger, signupTrusted} {
		if code := s.send("smtp", client, signupOutsider, "Postmaster@"+host); code != 250 {
			t.Errorf("from %s: got %d, want 250", client, code)
		}
	}
	if got := call(t, s.n, ops.UserShow, admin.Name{Name: "postmaster@" + host}).Messages; got != 0 {
		t.Errorf("the pending domain has %d messages", got)
	}
}
