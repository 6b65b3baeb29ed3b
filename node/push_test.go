package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/pushtest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

func withPush(t *testing.T, cfg Config, service *pushtest.Service) (Config, System) {
	sys := realSystem()
	sys.push = service
	cfg.Outbound.Disabled = false
	cfg.Outbound.Resolver = []string{dnsstub.Start(t, 0).Addr()}
	return onTheWeb(cfg), sys
}

func runWithPush(t *testing.T, cfg Config, service *pushtest.Service) *Node {
	cfg, sys := withPush(t, cfg, service)
	return runOn(t, cfg, sys)
}

// A pushDevice is a browser that has subscribed.
type pushDevice struct {
	*browser
	service  *pushtest.Service
	endpoint string
	key      string
}

func subscribeDevice(t *testing.T, n *Node, service *pushtest.Service, user, name string) *pushDevice {
	t.Helper()
	d := &pushDevice{browser: browse(t, n, "http"), service: service, endpoint: "https://push.example.net/" + name}
	d.logIn(user, "secret")
	d.key = d.serverKey(d.post("/settings/push", service.Form(d.endpoint)).expect(t, `"subscribed":true`))
	return d
}

func (d *pushDevice) serverKey(p webPage) string {
	var state struct{ Key string }
	if err := json.Unmarshal([]byte(p.text), &state); err != nil {
		d.t.Fatal(err)
	}
	return state.Key
}

// await returns the notification that has a text as its body.
func (d *pushDevice) await(body string) (m pushtest.Message) {
	d.t.Helper()
	waitFor(d.t, "the notification "+body, func() bool {
		list := d.service.Received(d.endpoint)
		i := slices.IndexFunc(list, func(m pushtest.Message) bool { return m.Body == body })
		if i >= 0 {
			m = list[i]
		}
		return i >= 0
	})
	if m.ServerKey != d.key {
		d.t.Errorf("signed with %s, subscribed with %s", m.ServerKey, d.key)
	}
	return m
}

func sendBy(t *testing.T, n *Node, protocol, to, subject string) {
	t.Helper()
	hello := map[string]string{"smtp": "EHLO", "lmtp": "LHLO"}[protocol]
	dial(t, n, protocol).say(hello+" client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<"+to+">", "250",
		"DATA", "354", "From: Carol <carol@example.net>\r\nSubject: "+subject+"\r\n\r\nhello\r\n.", "250", "QUIT", "221")
}

func accountOf(t *testing.T, n *Node, address string) directory.Account {
	t.Helper()
	a, err := n.engine.directory.Lookup(t.Context(), directorytest.Address(t, address))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestPushInACluster(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	const user = "alice@example.org"
	service := pushtest.New(t)
	nodes := []*Node{runWithPush(t, config(t.TempDir()), service)}
	for range 2 {
		cfg := joining(t, nodes[0])
		nodes = append(nodes, runWithPush(t, cfg, service))
	}
	awaitSettled(t, 3, nodes...)
	addUsers(t, nodes[0])
	alice := accountOf(t, nodes[0], user)
	leader, err := nodes[0].table.Leader(t.Context(), alice.Shard)
	if err != nil {
		t.Fatal(err)
	}
	follower := nodes[slices.IndexFunc(nodes, func(n *Node) bool { return n.dataDir.ID != leader })]
	if err := follower.engine.directory.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	d := subscribeDevice(t, follower, service, user, "phone")

	sendBy(t, follower, "smtp", user, "By SMTP")
	m := d.await("By SMTP")
	if m.Title != "Carol" {
		t.Errorf("title %q", m.Title)
	}
	d.get(m.URL).expect(t, "By SMTP", "hello")

	call(t, nodes[0], ops.SecretRotate, admin.Empty{})
	sendBy(t, follower, "lmtp", user, "After a rotation")
	d.await("After a rotation")

	call(t, nodes[0], ops.UserMove, admin.MoveRequest{Address: user, Shard: 3 - alice.Shard})
	sendBy(t, follower, "smtp", user, "After a move")
	d.await("After a move")

	if got := service.Received(d.endpoint); len(got) != 3 {
		t.Errorf("got %d notifications for three messages", len(got))
	}
}

func TestPushEndsWithTheSession(t *testing.T) {
	t.Parallel()
	service := pushtest.New(t)
	n := runWithPush(t, config(t.TempDir()), service)
	addUsers(t, n)
	endings := map[string]func(d *pushDevice, user string){
		"logout":     func(d *pushDevice, _ string) { d.post("/logout", nil) },
		"turned-off": func(d *pushDevice, _ string) { d.post("/settings/push/off", nil) },
		"next-user":  func(d *pushDevice, _ string) { d.logIn("bob@example.org", "secret") },
		"others": func(_ *pushDevice, user string) {
			b := browse(t, n, "http")
			b.logIn(user, "secret")
			b.post("/settings/logins", url.Values{"session": {"others"}})
		},
		"password": func(_ *pushDevice, user string) {
			call(t, n, ops.UserSet, admin.UserRequest{Address: user, Password: new("another password")})
		},
		"disabled": func(_ *pushDevice, user string) {
			call(t, n, ops.UserSet, admin.UserRequest{Address: user, Disabled: new(true)})
		},
		"revived": func(_ *pushDevice, user string) {
			id := accountOf(t, n, user).ID
			call(t, n, ops.UserRemove, admin.Name{Name: user})
			call(t, n, ops.UserRevive, admin.ReviveRequest{ID: id})
		},
		"enabled-again": func(_ *pushDevice, user string) {
			call(t, n, ops.UserSet, admin.UserRequest{Address: user, Disabled: new(true)})
			call(t, n, ops.UserSet, admin.UserRequest{Address: user, Disabled: new(false)})
		},
		"secured":    func(_ *pushDevice, user string) { call(t, n, ops.UserSecure, admin.SecureRequest{Address: user}) },
		"logged-out": func(_ *pushDevice, user string) { call(t, n, ops.UserLogout, admin.Name{Name: user}) },
		"renamed": func(_ *pushDevice, user string) {
			call(t, n, ops.UserRename, admin.RenameRequest{Address: user, To: "new." + user})
		},
		"successor": func(_ *pushDevice, user string) {
			call(t, n, ops.UserRemove, admin.Name{Name: user})
			call(t, n, ops.UserAdd, admin.UserRequest{Address: user, Password: new("secret")})
		},
	}
	devices := make(map[string]*pushDevice)
	for name, end := range endings {
		user := name + "@example.org"
		call(t, n, ops.UserAdd, admin.UserRequest{Address: user, Password: new("secret")})
		devices[user] = subscribeDevice(t, n, service, user, name)
		end(devices[user], user)
		sendBy(t, n, "smtp", user, "Private")
	}
	for user, d := range devices {
		if strings.HasPrefix(user, "renamed") {
			user = "new." + user
		}
		a := accountOf(t, n, user)
		waitFor(t, "the end of the subscription of "+user, func() bool {
			records, err := n.engine.mailboxes.Account(a.ID, a.Shard, 0).Records(t.Context(), storage.PushRecord)
			return err == nil && len(records) == 0
		})
		if got := service.Received(d.endpoint); len(got) > 0 {
			t.Errorf("%s got %s", user, got[0].Plaintext)
		}
	}
}

func TestPushCanBeTurnedOff(t *testing.T) {
	t.Parallel()
	service := pushtest.New(t)
	n := runWithPush(t, config(t.TempDir()), service)
	addUsers(t, n)
	d := subscribeDevice(t, n, service, "alice@example.org", "phone")
	wantOff := func() {
		t.Helper()
		d.get("/settings/push").expect(t, `"key":""`)
		if p := d.post("/settings/push/test", nil); p.status != http.StatusConflict || len(service.Received(d.endpoint)) > 0 {
			t.Errorf("status %d: %s", p.status, p.text)
		}
	}
	call(t, n, ops.ClusterSet, admin.Settings{WebPush: new(false)})
	wantOff()
	call(t, n, ops.ClusterSet, admin.Settings{WebPush: new(true)})
	for _, reason := range []string{restorehold.FromBackup, restorehold.FromSnapshot, restorehold.FromRecovery} {
		if err := n.engine.directory.HoldOutbound(t.Context(), reason); err != nil {
			t.Fatal(err)
		}
		wantOff()
	}
	if _, err := n.engine.directory.ReleaseOutbound(t.Context()); err != nil {
		t.Fatal(err)
	}
	call(t, n, ops.QueueHold, admin.HoldRequest{})
	d.post("/settings/push/test", nil).expect(t, "push.example.net accepted the notification (201 Created)")
	if want := fmt.Sprintf("covey_push_requests_total{result=%q} 1\n", "sent"); !strings.Contains(scrape(n), want) {
		t.Errorf("the metrics lack %s", want)
	}
}

// A node that has crashed applies its latest deliveries again.
func TestPushAfterARestart(t *testing.T) {
	t.Parallel()
	const user = "alice@example.org"
	service := pushtest.New(t)
	cfg, sys := withPush(t, config(t.TempDir()), service)
	n, err := StartOn(t.Context(), cfg, sys)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Kill)
	addUsers(t, n)
	d := subscribeDevice(t, n, service, user, "phone")
	sendBy(t, n, "smtp", user, "Before")
	d.await("Before")
	n.Kill()

	sendBy(t, runOn(t, cfg, sys), "smtp", user, "After")
	d.await("After")
	if got := service.Received(d.endpoint); len(got) != 2 {
		t.Errorf("got %d notifications for two messages", len(got))
	}
}

// A copy of a data directory has the subscriptions of the original.
func TestNoPushWithOutboundDisabled(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Outbound.Disabled = true
	if run(t, cfg).engine.push.Load().Enabled() {
		t.Error("push notifications are enabled")
	}
}

func TestPushWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	if pushEnabled(directorytest.WithOutsideAtLevel(t, nil, feature.WebPush.Level()-1)) {
		t.Error("enabled while some nodes are older")
	}
}
