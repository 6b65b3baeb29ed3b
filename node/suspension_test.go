package node

import (
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/pushtest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func setSuspended(t *testing.T, n *Node, domain, value string) {
	t.Helper()
	call(t, n, ops.DomainSet, admin.DomainRequest{Domain: domain, Options: map[string]string{option.Suspended: value}})
}

// addNeighbor adds zoe@other.example, the account of another customer.
func addNeighbor(t *testing.T, n *Node) (address string) {
	t.Helper()
	call(t, n, ops.DomainAdd, admin.Name{Name: "other.example"})
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "zoe@other.example", Hash: new(cheapPassword)})
	return "zoe@other.example"
}

func plainResponse(user, password string) string {
	return base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00" + password))
}

// converseRaw sends lines without waiting for replies, and returns all that the server writes. The last
// line must end the session. Unlike dial, it also works for ManageSieve.
func converseRaw(t *testing.T, n *Node, service string, lines ...string) string {
	t.Helper()
	network, address := addr(t, n, service)
	conn, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // the next use of conn reports any error
	_, _ = io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n")
	replies, err := io.ReadAll(conn)
	if err != nil {
		t.Fatalf("%v after %s", err, replies)
	}
	return string(replies)
}

// loginReplies returns what each protocol replies to a login of Alice that fails.
func loginReplies(t *testing.T, n *Node, password string) map[string]string {
	t.Helper()
	plain := plainResponse(aliceAddr, password)
	b := browse(t, n, "http")
	dav, err := http.NewRequestWithContext(t.Context(), "PROPFIND", b.base+"/dav/", http.NoBody)
	dav.SetBasicAuth(aliceAddr, password)
	return map[string]string{
		"imap":        dial(t, n, "imap").say("a1 LOGIN "+aliceAddr+" "+password, "a1 NO"),
		"pop3":        dial(t, n, "pop3").say("USER "+aliceAddr, "+OK", "PASS "+password, "-ERR"),
		"submission":  dial(t, n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plain, "535"),
		"managesieve": converseRaw(t, n, "managesieve", `AUTHENTICATE "PLAIN" "`+plain+`"`, "LOGOUT"),
		"dav":         b.do(dav, err).text,
		"webmail":     b.logIn(aliceAddr, password).text,
		"console":     newConsoleUser(t, n).post("/login", "user", aliceAddr, "password", password).body,
	}
}

func TestSuspensionDeniesLogins(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Listen.Console, cfg.Listen.ManageSieve = []string{"127.0.0.1:0"}, []string{"127.0.0.1:0"}
	n := withUsers(t, cfg)
	link := call(t, n, ops.UserInvite, admin.InviteRequest{Address: "bob@example.org"})
	secret := secretIn(t, link.URL)
	setSuspended(t, n, "example.org", "on")

	for protocol, reply := range loginReplies(t, n, "secret") {
		if !strings.Contains(reply, "domain is suspended") {
			t.Errorf("%s, correct password: %s", protocol, reply)
		}
	}
	browse(t, n, "http").choose(secret, "a new password", "a new password").expect(t, "domain is suspended")
	send(t, n, "still arrives")
	if u := call(t, n, ops.UserShow, admin.Name{Name: aliceAddr}); !u.DomainSuspended || u.Disabled || u.Messages != 1 {
		t.Errorf("while suspended: %+v", u)
	}
	for protocol, reply := range loginReplies(t, n, "wrong") {
		if strings.Contains(reply, "suspended") {
			t.Errorf("%s, wrong password: %s", protocol, reply)
		}
	}

	setSuspended(t, n, "example.org", "off")
	imap(t, n, "imap")
	if err := openInvitation(t, n, secret); err != nil {
		t.Errorf("the invitation did not survive: %v", err)
	}
}

func TestSuspensionEndsSessionsOnAllNodes(t *testing.T) {
	t.Parallel()
	a, b, _ := twoNodes(t, func(c *Config) { *c = onTheWeb(*c) })
	addUsers(t, a)
	zoe := addNeighbor(t, a)
	call(t, a, ops.UserShare, admin.Share{Address: aliceAddr, Delegate: zoe})
	call(t, a, ops.UserShare, admin.Share{Address: zoe, Delegate: aliceAddr})
	if err := b.engine.directory.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	var ending, staying []*dialogue
	for _, n := range []*Node{a, b} {
		for _, name := range []string{aliceAddr, aliceAddr + "*" + zoe, zoe + "*" + aliceAddr, zoe} {
			d := dial(t, n, "imap")
			d.say(`a1 LOGIN "`+name+`" secret`, "a1 OK", "a2 SELECT INBOX", "a2 OK")
			if name == zoe {
				staying = append(staying, d)
			} else {
				ending = append(ending, d)
			}
		}
	}
	active, idle := browse(t, a, "http"), browse(t, a, "http")
	active.logIn(aliceAddr, "secret").expect(t, "Your inbox is empty.")
	idle.logIn(aliceAddr, "secret").expect(t, "Your inbox is empty.")

	setSuspended(t, a, "example.org", "on")
	for _, d := range ending {
		d.expect("* BYE")
	}
	for _, d := range staying {
		d.say("a3 NOOP", "a3 OK")
	}
	dial(t, a, "imap").say(`a1 LOGIN "`+aliceAddr+"*"+zoe+`" secret`, "a1 NO")
	if p := active.get("/"); p.at.Path != "/login" {
		t.Errorf("webmail is still open at %s", p.at)
	}

	setSuspended(t, a, "example.org", "off")
	if err := b.engine.directory.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	if p := idle.get("/"); p.at.Path != "/login" {
		t.Errorf("the webmail session came back at %s", p.at)
	}
	active.logIn(aliceAddr, "secret").expect(t, "Your inbox is empty.")
	dial(t, a, "imap").say(`a1 LOGIN "`+aliceAddr+"*"+zoe+`" secret`, "a1 OK")
}

func TestSuspensionKeepsPushSubscriptions(t *testing.T) {
	t.Parallel()
	service := pushtest.New(t)
	n := runWithPush(t, config(t.TempDir()), service)
	addUsers(t, n)
	zoe := addNeighbor(t, n)
	alices, zoes := subscribeDevice(t, n, service, aliceAddr, "alice"), subscribeDevice(t, n, service, zoe, "zoe")
	setSuspended(t, n, "example.org", "on")
	sendBy(t, n, "smtp", aliceAddr, "During")
	for _, subject := range []string{"First", "Second"} { // by the second, Alice's turn has passed
		sendBy(t, n, "smtp", zoe, subject)
		zoes.await(subject)
	}
	if got := service.Received(alices.endpoint); len(got) != 0 {
		t.Errorf("notified while suspended: %+v", got)
	}
	setSuspended(t, n, "example.org", "off")
	sendBy(t, n, "smtp", aliceAddr, "After")
	alices.await("After")
}

func TestSuspensionDeniesAdmins(t *testing.T) {
	t.Parallel()
	n, operator := withConsole(t)
	zoe := addNeighbor(t, n)
	both := []string{"example.org", "other.example"}
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.DomainAdmin, Domains: both})
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: zoe, Role: admin.DomainAdmin, Domains: both})
	withToken := func(name string, domains ...string) *consoleUser {
		token := call(t, n, ops.TokenCreate, admin.TokenRequest{Name: name, Role: admin.DomainAdmin, Domains: domains})
		u := newConsoleUser(t, n)
		u.header.Set("Authorization", "Bearer "+token.Secret)
		return u
	}
	one, two := withToken("one", "other.example"), withToken("two", both...)
	bobs, zoes := newConsoleUser(t, n).logIn("bob"), newConsoleUser(t, n).post("/login", "user", zoe, "password", "secret")
	operator.logIn("alice")
	earlier, err := n.control.AccountCaller(t.Context(), accountOf(t, n, zoe).ID, netip.Addr{})
	if err != nil {
		t.Fatal(err)
	}

	setSuspended(t, n, "other.example", "on")
	one.get("/api/v1/accounts").expect(403, "suspended")
	two.get("/api/v1/accounts").expect(200, aliceAddr, "!"+zoe)
	two.send(http.MethodPatch, "/api/v1/accounts/"+zoe, "application/json", strings.NewReader(`{"disabled": true}`)).expect(403)
	bobs.get("/accounts").expect(200, aliceAddr, "!"+zoe)
	if _, err := control.Run(control.WithCaller(t.Context(), earlier), n.control, ops.UserShow, admin.Name{Name: aliceAddr}); err == nil {
		t.Error("an admin whose own account is suspended still administers another domain")
	}
	operator.get("/accounts/show?address="+url.QueryEscape(zoe)).expect(200, "The domain is suspended.")

	setSuspended(t, n, "other.example", "off")
	zoes.expectLoggedOut("after a suspension")
	one.get("/api/v1/accounts").expect(200, zoe)
	bobs.get("/accounts").expect(200, aliceAddr, zoe)
}

func TestSuspendingAnOperatorNamesTheWayBack(t *testing.T) {
	t.Parallel()
	n, operator := withConsole(t)
	operator.logIn("alice")
	var notices []string
	client := admin.NewClient(n.cfg.Node.Data)
	defer client.Close()
	ctx := notice.With(t.Context(), func(text string) { notices = append(notices, text) })
	_, err := ops.DomainSet.Call(ctx, client, admin.DomainRequest{Domain: "example.org", Options: map[string]string{option.Suspended: "on"}})
	namesCommand := func(text string) bool {
		return strings.Contains(text, "`covey domain set example.org --suspended=off`")
	}
	if err != nil || !slices.ContainsFunc(notices, namesCommand) {
		t.Fatalf("got %v and the notices %q", err, notices)
	}
	operator.expectLoggedOut("while its operator is suspended")
	setSuspended(t, n, "example.org", "off")
	operator.logIn("alice").get("/accounts").expect(200, "bob@example.org")
}

func TestSuspensionKeepsWhatAnAdminHasStarted(t *testing.T) {
	t.Parallel()
	n, _ := withConsole(t)
	zoe := addNeighbor(t, n)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: zoe, Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	caller, err := n.control.AccountCaller(t.Context(), accountOf(t, n, zoe).ID, netip.Addr{})
	if err != nil {
		t.Fatal(err)
	}
	link, err := control.Run(control.WithCaller(t.Context(), caller), n.control, ops.UserInvite, admin.InviteRequest{Address: "bob@example.org"})
	if err != nil {
		t.Fatal(err)
	}
	setSuspended(t, n, "other.example", "on")
	if err := openInvitation(t, n, secretIn(t, link.URL)); err != nil { // a mail copy checks its issuer in the same way
		t.Errorf("with the issuer suspended: %v", err)
	}
	setSuspended(t, n, "example.org", "on")
	if err := openInvitation(t, n, secretIn(t, link.URL)); !errors.Is(err, directory.ErrSuspended) {
		t.Errorf("with the account suspended: %v", err)
	}
}
