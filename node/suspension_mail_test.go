package node

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// suspendedRecipients returns the addresses that the shards have marked as held for a suspension.
func suspendedRecipients(t *testing.T, n *Node) (addresses []string) {
	t.Helper()
	for shard := range n.engine.directory.Shards() {
		r, err := n.engine.shards.Read(t.Context(), shard+1)
		var list []storage.OutgoingMessage
		if err == nil {
			list, err = r.OutgoingAfter(0, 100)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range list {
			for _, to := range m.Recipients {
				if to.Suspended() {
					addresses = append(addresses, to.Address)
				}
			}
		}
	}
	slices.Sort(addresses)
	return addresses
}

func TestSuspendedMailWaits(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}
	remote := outside(t, &cfg)
	n := withUsers(t, cfg)
	zoe := addNeighbor(t, n)
	waitFor(t, "mail leaves", n.outboundEnabled)
	call(t, n, ops.AliasAdd, admin.Alias{Address: "list@example.org", Targets: []string{"member@outside.example"}})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "list@other.example", Targets: []string{"neighbor@outside.example"}})
	call(t, n, ops.UserSet, admin.UserRequest{Address: "bob@example.org", Forward: &admin.Forwarding{To: &[]string{"forward@outside.example", zoe}}})
	activateScript(t, n, `require \"vacation\"; redirect \"redirect@outside.example\"; keep; vacation \"Away\";`)
	call(t, n, ops.QueueHold, admin.HoldRequest{Hold: true})
	submit(t, n, "earlier", "queued@outside.example", "reviewed@outside.example")

	setSuspended(t, n, "example.org", "on")
	call(t, n, ops.QueueHold, admin.HoldRequest{})
	for _, to := range []string{"list@example.org", "bob@example.org", aliceAddr, "list@other.example"} {
		dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@outside.example>", "250", "RCPT TO:<"+to+">", "250",
			"DATA", "354", "From: carol@outside.example\r\nTo: "+to+"\r\nSubject: for "+to+"\r\n\r\nhello\r\n.", "250", "QUIT", "221")
	}
	waiting := []string{"forward@outside.example", "member@outside.example", "queued@outside.example", "redirect@outside.example", "reviewed@outside.example"}
	waitFor(t, "the mail is held", func() bool { return slices.Equal(suspendedRecipients(t, n), waiting) })
	waitFor(t, "the other customer's mail leaves", func() bool { return remote.Copies("neighbor@outside.example", "hello") == 1 })
	if got := call(t, n, ops.UserShow, admin.Name{Name: zoe}).Messages; got != 1 {
		t.Errorf("the local target of a forward has %d messages", got)
	}
	if got := leaving(t, n, admin.OutgoingRequest{To: "member@outside.example"})[0].Recipients[0]; got.State != "held" || !strings.Contains(got.Reply, "suspended") {
		t.Errorf("the queue lists %+v", got)
	}
	if got := leaving(t, n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing}); len(got) > 0 {
		t.Errorf("released: %q", recipientsOf(got))
	}
	leaving(t, n, admin.OutgoingRequest{Change: admin.HoldOutgoing, To: "reviewed@outside.example"})
	if got := len(remote.Mails()); got != 1 {
		t.Fatalf("%d messages have left, want only the other customer's", got)
	}

	setSuspended(t, n, "example.org", "off")
	waitFor(t, "only the operator's hold remains", func() bool {
		return slices.Equal(recipientsOf(leaving(t, n, admin.OutgoingRequest{})), []string{"reviewed@outside.example held 0"})
	})
	var got []string
	for _, m := range remote.Mails() {
		for _, to := range m.To {
			got = append(got, strings.Trim(strings.Fields(to)[0], "<>"))
		}
	}
	slices.Sort(got)
	want := []string{"forward@outside.example", "member@outside.example", "neighbor@outside.example", "queued@outside.example", "redirect@outside.example"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("recipients, without a vacation reply (-want +got):\n%s", diff)
	}
}

// Deferred mail is marked only once it is due again.
func TestDeferredMailWaitsForASuspension(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	remote := outside(t, &cfg)
	var accepts atomic.Bool
	remote.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT") && !accepts.Load() {
			return mxstub.Step{Reply: "451 4.7.1 Greylisted"}
		}
		return mxstub.Step{}
	})
	n := withUsers(t, cfg)
	submit(t, n, "deferred", "carol@outside.example")
	queueIs := func(want string) func() bool {
		return func() bool { return slices.Equal(recipientsOf(leaving(t, n, admin.OutgoingRequest{})), []string{want}) }
	}
	waitFor(t, "the message is deferred", queueIs("carol@outside.example waiting 1"))

	setSuspended(t, n, "example.org", "on")
	accepts.Store(true)
	if got := leaving(t, n, admin.OutgoingRequest{Change: admin.RetryOutgoing}); len(got) > 0 {
		t.Errorf("reported as retried: %q", recipientsOf(got))
	}
	waitFor(t, "the message is marked", func() bool { return len(suspendedRecipients(t, n)) == 1 })

	call(t, n, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	setSuspended(t, n, "example.org", "off")
	if got := leaving(t, n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing}); len(got) > 0 || len(remote.Mails()) > 0 {
		t.Fatalf("the hold that began during the suspension has ended with it: %q", recipientsOf(got))
	}
	call(t, n, ops.SendingRelease, admin.Name{Name: aliceAddr})
	waitFor(t, "the message arrives", func() bool { return remote.Copies("carol@outside.example", "Subject: deferred") == 1 })
}

func TestSuspensionKeepsAnAccountsHold(t *testing.T) {
	t.Parallel()
	n := withOutboundAndConsole(t)
	holdAndSubmit(t, n, "held")
	waitFor(t, "Alice is notified of the hold", func() bool { return messages(t, n) == 1 })
	setDisabled(t, n, true)
	before := call(t, n, ops.UserShow, admin.Name{Name: aliceAddr})
	setSuspended(t, n, "example.org", "on")
	setSuspended(t, n, "example.org", "off")
	if diff := cmp.Diff(before, call(t, n, ops.UserShow, admin.Name{Name: aliceAddr})); diff != "" {
		t.Errorf("the account has changed (-before +after):\n%s", diff)
	}
	if got := leaving(t, n, admin.OutgoingRequest{})[0].Recipients[0]; got.State != "held" || got.Reply != fixedtext.AccountHeld {
		t.Errorf("the queue lists %+v", got)
	}
}

// dueScheduled has Alice schedule a message for Bob, and makes a change before it is due.
func dueScheduled(t *testing.T, n *Node, change func()) {
	t.Helper()
	start := time.Now()
	scheduleForBob(t, n, 4*time.Second)
	change()
	if time.Since(start) > 2*time.Second {
		t.Skip("the machine is too slow to make the change in time")
	}
}

func bobHasMail(t *testing.T, n *Node) func() bool {
	return func() bool { return call(t, n, ops.UserShow, admin.Name{Name: "bob@example.org"}).Messages == 1 }
}

func TestSuspendedScheduledMailWaits(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	dueScheduled(t, n, func() { setSuspended(t, n, "example.org", "on") })
	waitFor(t, "the message is held", func() bool { return len(suspendedRecipients(t, n)) == 1 })
	setSuspended(t, n, "example.org", "off")
	waitFor(t, "the message arrives", bobHasMail(t, n))
}

func TestSuspendedMeetingMessagesWait(t *testing.T) {
	t.Parallel()
	x := newOutboxTest(t, config(t.TempDir()))
	x.apply(x.change("Plan", "alice", "bob"))
	setSuspended(t, x.n, "example.org", "on")
	x.skew.Store(int64(7 * 24 * time.Hour))
	polls := 0
	x.sendUntil(func() bool { polls++; return polls > 20 }, nil)
	if x.pending() != 1 {
		t.Fatal("the change has left the outbox")
	}
	x.expect("bob")
	setSuspended(t, x.n, "example.org", "off")
	x.sendAll()
	x.expect("bob", "Invitation: Plan")
	x.expect("alice")
}

func TestPendingDomainCannotSend(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Listen.Devices = []string{"127.0.0.1:0"}
	n := withUsers(t, cfg)
	zoe := addNeighbor(t, n)
	call(t, n, ops.UserShare, admin.Share{Address: aliceAddr, Delegate: zoe, SendAs: true})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "zoe@example.org", Targets: []string{zoe}})
	call(t, n, ops.RouteAdd, routeTo("device", "127.0.0.1", admin.RouteOptions{Account: aliceAddr}))
	setAlicesOption(t, n, option.AnySender, option.On)
	switchDomain(t, n, "example.org", option.Pending, option.On)

	const rejection = "550 5.7.1 The sender's domain is not activated yet"
	logIn := func(user string) *dialogue {
		d := dial(t, n, "submission")
		d.say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainResponse(user, "secret"), "235")
		return d
	}
	logIn(aliceAddr).say("MAIL FROM:<alice@example.org>", rejection, "MAIL FROM:<>", rejection, "MAIL FROM:<any@example.org>", rejection)
	logIn(zoe).say("MAIL FROM:<alice@example.org>", "553", // an address in a pending domain has no senders
		"MAIL FROM:<zoe@example.org>", "553",
		"MAIL FROM:<bob@example.org>", "553", // says nothing about another customer
		"MAIL FROM:<"+zoe+">", "250", "RCPT TO:<"+zoe+">", "250", "DATA", "354", "From: alice@example.org\r\n\r\nhello\r\n.", "55")
	_, devices := addr(t, n, "devices")
	printer, err := mailclient.Server{Addr: devices}.Connect() // dial would expect TLS
	if err != nil {
		t.Fatal(err)
	}
	defer printer.Close()
	(&dialogue{t, printer}).say("EHLO printer.example.net", "250 ", "MAIL FROM:<alice@example.org>", rejection)
	b := browse(t, n, "http")
	b.logIn(aliceAddr, "secret").expect(t, "Your inbox is empty.")
	f := b.get("/write").form(t, "subject")
	f.Set("to", zoe)
	f.Set("subject", "Hello")
	b.upload("/send", f).expect(t, "domain is not activated yet")
	imap(t, n, "imap")

	switchDomain(t, n, "example.org", option.Pending, "")
	submit(t, n, "active", zoe)
}

func TestScheduledMailWaitsForActivation(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	dueScheduled(t, n, func() { switchDomain(t, n, "example.org", option.Pending, option.On) })
	waitFor(t, "the message is held", func() bool {
		return strings.Contains(leaving(t, n, admin.OutgoingRequest{})[0].Recipients[0].Reply, "held until it is activated")
	})
	switchDomain(t, n, "example.org", option.Pending, "")
	setDisabled(t, n, true) // these review the shard, which otherwise takes 15 seconds
	setDisabled(t, n, false)
	waitFor(t, "the message arrives", bobHasMail(t, n))
}
