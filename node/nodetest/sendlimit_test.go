package nodetest

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

const stolen = "u1@example.org"

// startLimited starts a cluster in which only the given hourly limit applies.
func startLimited(t *testing.T, nodes, hourly int) *forwarding {
	f := startForwarding(t, nodes, Options{Replicas: nodes, Configure: func(cfg *node.Config) { cfg.Limits.OutboundRecipients = 0 }})
	MustRun(t, f.Nodes()[0], ops.ClusterSet, admin.Settings{HourlySendLimit: &hourly})
	for _, n := range f.Nodes() {
		f.WaitFor("the node has the limit", func() bool { return *MustRun(t, n, ops.ClusterSet, admin.Settings{}).HourlySendLimit == hourly })
	}
	return f
}

// submitTo sends one message. The login can have the form mailbox*delegate.
func submitTo(n *Node, login, mailParams, subject string, to ...string) error {
	d, err := n.Dial("submission")
	if err != nil {
		return err
	}
	defer d.Close()
	from, _, _ := strings.Cut(login, "*")
	commands := []string{"EHLO client.example.net", "AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00"+login+"\x00secret")), "MAIL FROM:<" + from + ">" + mailParams}
	for _, a := range to {
		commands = append(commands, "RCPT TO:<"+a+">")
	}
	_, err = d.Ask(append(commands, "DATA", textFrom(from, subject)+".", "QUIT")...)
	return err
}

func (f *forwarding) submit(login, subject string, to ...string) {
	f.t.Helper()
	if err := submitTo(f.Nodes()[0], login, "", subject, to...); err != nil {
		f.t.Fatalf("%s: %v", subject, err)
	}
}

func addresses(prefix string, n int) (list []string) {
	for i := range n {
		list = append(list, fmt.Sprintf("%s.%d@far.example", prefix, i))
	}
	return list
}

// received returns how many copies each recipient has, and their sum.
func (f *forwarding) received() (copies map[string]int, total int) {
	copies = make(map[string]int)
	for _, m := range f.remote.Mails() {
		for _, to := range m.To {
			copies[to]++
			total++
		}
	}
	return copies, total
}

// queued returns the number of queued recipients that match a request.
func (f *forwarding) queued(n *Node, r admin.OutgoingRequest) (recipients int) {
	f.t.Helper()
	for r.Shard = 1; r.Shard <= covey.ShardID(n.Config.Cluster.Shards); r.Shard++ {
		for _, m := range MustRun(f.t, n, ops.OutgoingMail, r).Messages {
			recipients += m.Left
		}
	}
	return recipients
}

// awaitHeld waits until the queue has stopped n recipients of an account.
func (f *forwarding) awaitHeld(user string, n int) {
	f.t.Helper()
	id := MustRun(f.t, f.Nodes()[0], ops.UserShow, admin.Name{Name: user}).ID
	f.WaitFor(fmt.Sprint(n, " recipients are held"), func() bool {
		return f.queued(f.Nodes()[0], admin.OutgoingRequest{Author: id, OnlyAuthorHeld: true}) == n
	})
}

func (f *forwarding) awaitEmptyQueue() {
	f.t.Helper()
	f.WaitFor("the queue is empty", func() bool { return f.queued(f.Nodes()[0], admin.OutgoingRequest{}) == 0 })
}

func (f *forwarding) wantHeld(want ...string) {
	f.t.Helper()
	var got []string
	for _, h := range MustRun(f.t, f.Nodes()[0], ops.SendingHeld, admin.Empty{}) {
		got = append(got, h.Address)
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("%v are on hold, want %v", got, want)
	}
}

// killLeader kills the leader of a user's shard, and restarts it once another node has taken over.
func (f *forwarding) killLeader(user string) {
	leader, others := leaderOf(f.t, f.Cluster, user)
	leader.Kill()
	f.WaitFor("the shard has a new leader", func() bool {
		u, err := Run(f.t.Context(), others[0], ops.UserShow, admin.Name{Name: user})
		return err == nil && u.Leader != "" && (u.Leader == others[0].Name() || u.Leader == others[1].Name())
	})
	leader.Start()
	f.Settle()
}

func TestStolenAccountIsHeld(t *testing.T) {
	const limit, batch, strangers = 1000, 100, 5000
	f := startLimited(t, 3, limit)
	for i := range strangers / batch {
		if i == 6 { // the count must survive this
			f.awaitEmptyQueue() // the death of a sending node can cause duplicates
			f.killLeader(stolen)
		}
		if err := submitTo(f.Nodes()[i%3], stolen, "", fmt.Sprint("spam", i), addresses(fmt.Sprint(i), batch)...); err != nil {
			t.Fatal(err)
		}
	}
	id := MustRun(t, f.Nodes()[0], ops.UserShow, admin.Name{Name: stolen}).ID
	f.WaitFor("all mail has been sent or held", func() bool {
		_, sent := f.received()
		held := f.queued(f.Nodes()[0], admin.OutgoingRequest{Author: id, OnlyAuthorHeld: true})
		return sent+held == strangers && held == f.queued(f.Nodes()[0], admin.OutgoingRequest{})
	})
	f.WaitFor("the user has been notified", func() bool {
		return slices.ContainsFunc(f.Nodes(), func(n *Node) bool { return n.Logged("user notified of a hold") })
	})
	f.killLeader(stolen)

	n := f.Nodes()[0]
	f.wantHeld(stolen)
	if released := f.queued(n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing}); released != 0 {
		t.Errorf("queue release --all released %d recipients", released)
	}
	f.submit("u2@example.org", "honest", "friend@far.example")
	f.arrival("friend@far.example", "Subject: honest")
	_, sent := f.received()
	if sent--; sent > limit {
		t.Errorf("%d recipients got the mail, want at most %d", sent, limit)
	}
	if !strings.Contains(strings.Join(n.Status().Problems, "\n"), stolen) || metric(t, n, "covey_sending_held_accounts") != 1 {
		t.Errorf("the status or the metric lacks the hold: %v", n.Status().Problems)
	}

	if got := MustRun(t, n, ops.SendingRelease, admin.Name{Name: stolen}); got.Recipients != strangers-sent {
		t.Errorf("released %+v, want %d recipients", got, strangers-sent)
	}
	f.submit(stolen, "after", "after@far.example")
	f.awaitEmptyQueue()
	f.wantHeld()
	if copies, total := f.received(); len(copies) != strangers+2 || total != strangers+2 {
		t.Errorf("%d recipients got %d copies, want %d of each", len(copies), total, strangers+2)
	}
	if notices := f.count(stolen, "INBOX", "administrator"); notices != 1 {
		t.Errorf("the user has %d notices", notices)
	}
}

func TestHoldCoversListsAndScheduledMail(t *testing.T) {
	f := startLimited(t, 1, 3)
	n := f.Nodes()[0]
	f.alias(admin.Alias{Address: "list@example.org", Targets: addresses("member", 4)})
	f.change(admin.UserRequest{Address: stolen, Forward: &admin.Forwarding{To: new(addresses("home", 4)), KeepCopy: new(true)}})
	f.send("carol@good.example", "list@example.org", "incoming")
	f.submit("u2@example.org", "forwarded", stolen)
	f.awaitEmptyQueue()
	f.wantHeld()

	for _, subject := range []string{"scheduled", "stopped"} {
		if err := submitTo(n, stolen, " HOLDFOR=3600", subject, subject+"@far.example"); err != nil {
			t.Fatal(err)
		}
	}
	f.queued(n, admin.OutgoingRequest{To: "stopped@far.example", Change: admin.HoldOutgoing})
	f.submit(stolen, "list", "list@example.org")
	f.awaitHeld(stolen, 4)
	f.send("carol@good.example", stolen, "still-forwarded")
	f.arrival("home.3@far.example", "still-forwarded")

	const renamed = "renamed@example.org"
	MustRun(t, n, ops.UserRename, admin.RenameRequest{Address: stolen, To: renamed})
	f.submit(renamed, "direct", "direct@far.example")
	f.awaitHeld(renamed, 5)
	MustRun(t, n, ops.UserMove, admin.MoveRequest{Address: renamed, Shard: n.Shard(renamed)%4 + 1})
	n.Stop()
	n.Start()
	f.Settle()
	f.wantHeld(renamed)
	if s := MustRun(t, n, ops.SendingShow, admin.Name{Name: renamed}); s.Recipients != 7 {
		t.Errorf("%+v, want 7 recipients", s)
	}
	if got := MustRun(t, n, ops.SendingRelease, admin.Name{Name: renamed}); got.Recipients != 5 { // not the operator's hold
		t.Errorf("released %+v, want 5 recipients", got)
	}
	f.arrival("member.3@far.example", "Subject: list")
	f.arrival("direct@far.example", "Subject: direct")

	MustRun(t, n, ops.SendingHold, admin.HoldAccountRequest{Address: renamed})
	f.submit(renamed, "removed", "removed@far.example")
	f.WaitFor("the released mail has left", func() bool { return f.queued(n, admin.OutgoingRequest{}) == 3 })
	if got := MustRun(t, n, ops.SendingRemove, admin.Name{Name: renamed}); got.Recipients != 3 || f.queued(n, admin.OutgoingRequest{}) != 0 {
		t.Errorf("removed %+v, want all 3 recipients", got)
	}
	f.wantHeld()
}

func TestBouncesCauseAHold(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1}) // with the default limits
	n := f.Nodes()[0]
	f.submit(stolen, "guesses", addresses("gone", 50)...)
	f.WaitFor("the account is on hold", func() bool { return n.Logged("50 of 50 external recipients bounced") })
	f.submit(stolen, "more", "more@far.example")
	f.awaitHeld(stolen, 1)

	MustRun(t, n, ops.UserRemove, admin.Name{Name: stolen})
	f.wantHeld(stolen) // still listed, because its mail is still held
	if released := f.queued(n, admin.OutgoingRequest{Change: admin.ReleaseOutgoing}); released != 0 {
		t.Errorf("queue release --all released %d recipients of the removed account", released)
	}
	MustRun(t, n, ops.UserAdd, admin.UserRequest{Address: stolen, Password: new("secret")})
	f.submit(stolen, "next-owner", "next@far.example")
	f.arrival("next@far.example", "next-owner")
	if f.remote.Copies("more@far.example", "more") != 0 {
		t.Error("removing the account released its mail")
	}
}

func TestDelegateAndCap(t *testing.T) {
	f := startLimited(t, 1, 3)
	n := f.Nodes()[0]
	const shared = "u2@example.org"
	MustRun(t, n, ops.UserShare, admin.Share{Address: shared, Delegate: stolen, SendAs: true})
	f.submit(shared+"*"+stolen, "first", addresses("first", 2)...)
	f.submit(stolen, "own", "own@far.example")
	f.awaitEmptyQueue()
	if err := submitTo(n, shared+"*"+stolen, "", "over", "over@far.example"); mailclient.Code(err) != "452" {
		t.Errorf("a delegate over the limit: %v, want 452", err)
	}
	f.wantHeld(stolen)

	f.alias(admin.Alias{Address: "list@example.org", Targets: addresses("member", 500)})
	for i := range 20 {
		f.submit(stolen, fmt.Sprint("fill", i), "list@example.org")
	}
	if err := submitTo(n, stolen, "", "capped", "capped@far.example"); mailclient.Code(err) != "452" {
		t.Errorf("above the cap: %v, want 452", err)
	}
	f.submit(stolen, "local", "u3@example.org")
}

func TestLimitsInWebmail(t *testing.T) {
	t.Run("owner", func(t *testing.T) { testLimitsInWebmail(t, Users()[0]) })
	t.Run("delegate", func(t *testing.T) { testLimitsInWebmail(t, Users()[1]) })
}

func testLimitsInWebmail(t *testing.T, user string) {
	f := startForwarding(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) { cfg.Limits.UndoSend = node.Duration(time.Minute) }})
	n, owner := f.Nodes()[0], Users()[0]
	MustRun(t, n, ops.SendingSetLimits, admin.SendLimitsRequest{Name: user, Hourly: new(4)})
	f.alias(admin.Alias{Address: "list@example.org", Targets: addresses("member", 2)})
	w := &writer{t: t, Client: n.browse(t, user).Client, nodes: f.Nodes()}
	if user != owner {
		MustRun(t, n, ops.UserShare, admin.Share{Address: owner, Delegate: user, SendAs: true})
		w.prefix = httpd.SharedPrefix(directorytest.Address(t, owner))
		w.ask(http.MethodGet, "/", "", nil)
	}
	id := func(i int) string { return fmt.Sprintf("%032x", i) }
	to := append(addresses("direct", 2), "list@example.org")

	w.post("/undo", url.Values{"letter": {w.send(id(1), "Undone", to)}, "id": {id(1)}})
	w.send(id(2), "Allowed", to)
	f.wantHeld()
	if accepted := w.send(id(3), "Excess", addresses("excess", 1)) != ""; accepted != (user == owner) { // the queue cannot hold a delegate's
		t.Errorf("the message above the limit was accepted: %v", accepted)
	}
	f.wantHeld(user)
}

func TestScheduledMailCountsInTheHourItIsDue(t *testing.T) {
	f := startLimited(t, 1, 3)
	schedule := func(seconds int) {
		t.Helper()
		if err := submitTo(f.Nodes()[0], stolen, fmt.Sprint(" HOLDFOR=", seconds), fmt.Sprint("in", seconds), addresses("later", 3)...); err != nil {
			t.Fatal(err)
		}
	}
	schedule(100_000)
	f.submit(stolen, "now", addresses("now", 3)...)
	f.wantHeld()
	schedule(100_001)
	f.wantHeld(stolen)
}

// A delegate's mail is queued in the shared mailbox's shard, so it can be sent while the count is down.
func TestOnlyTheNodeLimitAppliesWithoutTheCount(t *testing.T) {
	f := startForwarding(t, 3, Options{Replicas: 1, Configure: func(cfg *node.Config) { cfg.Limits.OutboundRecipients = 3 }})
	counting, _ := leaderOf(t, f.Cluster, stolen)
	i := slices.IndexFunc(Users(), func(user string) bool {
		leader, _ := leaderOf(t, f.Cluster, user)
		return leader != counting
	})
	shared := Users()[i]
	n, _ := leaderOf(t, f.Cluster, shared)
	MustRun(t, n, ops.UserShare, admin.Share{Address: shared, Delegate: stolen, SendAs: true})
	MustRun(t, n, ops.SendingSetLimits, admin.SendLimitsRequest{Name: stolen, Hourly: new(1)})
	counting.Stop()

	f.WaitFor("the message is accepted", func() bool { return submitTo(n, shared+"*"+stolen, "", "uncounted", addresses("first", 3)...) == nil })
	if metric(t, n, "covey_sending_uncounted_total") == 0 || len(MustRun(t, n, ops.SendingHeld, admin.Empty{})) > 0 {
		t.Error("the message was counted, or the metric lacks it")
	}
	if err := submitTo(n, shared+"*"+stolen, "", "over", "over@far.example"); !strings.HasPrefix(mailclient.Code(err), "45") {
		t.Errorf("above the node's limit: %v, want it deferred", err)
	}
}

func TestWebmailShowsAHold(t *testing.T) {
	f := startForwarding(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) { cfg.Limits.UndoSend = node.Duration(time.Minute) }})
	n, user := f.Nodes()[0], Users()[0]
	MustRun(t, n, ops.SendingSetLimits, admin.SendLimitsRequest{Name: user, Hourly: new(1)})
	f.alias(admin.Alias{Address: "list@example.org", Targets: addresses("member", 2)})
	w := &writer{t: t, Client: n.browse(t, user).Client, nodes: f.Nodes()}
	for i, tt := range []struct {
		to   string
		held bool
	}{{"first@far.example", false}, {"excess@far.example", true}, {"list@example.org", true}, {Users()[1], false}} {
		id := fmt.Sprintf("%032x", i+1)
		_, page := w.post("/undo", url.Values{"do": {"now"}, "letter": {w.send(id, "Figures", []string{tt.to})}, "id": {id}})
		if strings.Contains(page, "Your outbound mail is on hold") != tt.held || strings.Contains(page, "Sent to ") == tt.held {
			t.Errorf("to %s, want held = %v:\n%s", tt.to, tt.held, page)
		}
	}
	if _, page := w.ask(http.MethodGet, "/scheduled", "", nil); !strings.Contains(page, "On hold until") || strings.Contains(page, "Send now") {
		t.Errorf("the Scheduled page:\n%s", page)
	}
}
