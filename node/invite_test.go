package node

import (
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

const (
	chosenPassword = "marble tundra oboe"
	noorAddr       = "noor@example.org"
	microsoftList  = "Display name,User principal name,Block credential,Proxy addresses\r\n" +
		"=Noor Haddad,noor@acme.onmicrosoft.com,False,SMTP:noor@example.org\r\nBob,bob@example.org,False,\r\nGone,gone@example.org,True,\r\n"
)

// secretIn returns the secret of the first invitation link in a text.
func secretIn(t *testing.T, text string) string {
	t.Helper()
	m := regexp.MustCompile(`/invite\?token=([0-9A-Z-]+)`).FindStringSubmatch(text)
	if m == nil {
		t.Fatalf("no link in:\n%s", text)
	}
	return m[1]
}

func (b *browser) choose(secret, password, again string) webPage {
	b.t.Helper()
	return b.post("/invite", url.Values{"token": {secret}, "new": {password}, "again": {again}})
}

// openInvitation is what the page does first.
func openInvitation(t *testing.T, n *Node, secret string) error {
	_, _, err := n.control.OpenInvitation(t.Context(), logon.Conn{Remote: netip.MustParseAddr("192.0.2.1"), Protocol: "invitation", Secure: true}, secret)
	return err
}

func TestInvitation(t *testing.T) {
	t.Parallel()
	cfg, logs := onTheWeb(config(t.TempDir())), new(logBuffer)
	remote := outside(t, &cfg)
	cfg.Logger = logs.logger()
	n := withUsers(t, cfg)
	for _, r := range []admin.InviteRequest{
		{To: bobAddr}, {To: "two@outside.example, addresses@outside.example"}, {FullName: "a\nb"}, {Account: 99},
		{Expires: time.Now().Add(-time.Hour)}, {Expires: time.Now().AddDate(0, 0, 32)},
	} {
		r.Address = noorAddr
		_, err := try(t, n, ops.UserInvite, r)
		if _, showErr := try(t, n, ops.UserShow, admin.Name{Name: noorAddr}); err == nil || showErr == nil {
			t.Fatalf("%+v: %v; showing the account: %v", r, err, showErr)
		}
	}
	i := call(t, n, ops.UserInvite, admin.InviteRequest{Address: noorAddr, FullName: "Noor Haddad", To: "home@outside.example"})
	if !i.Created || i.URL != "" || i.Warning != "" || !call(t, n, ops.UserShow, admin.Name{Name: noorAddr}).InvitationExpires.Equal(i.Expires) {
		t.Errorf("invitation %+v", i)
	}
	waitFor(t, "the link arrives", func() bool { return remote.Copies("home@outside.example", "\nhttps://mail.example.org:") == 1 })
	secret, b := secretIn(t, string(remote.Mails()[0].Data)), browse(t, n, "https")

	for range 2 {
		p := b.get("/invite?token="+secret).expect(t, noorAddr, "Set password")
		if p.header.Get("Referrer-Policy") != "strict-origin" || p.header.Get("Cache-Control") != "no-store" {
			t.Errorf("header %v", p.header)
		}
	}
	b.choose(secret, "short", "short").expect(t, "too short", secret)
	b.choose(secret, "NoorHaddad1", "NoorHaddad1").expect(t, "name or address")
	b.choose(secret, chosenPassword, "another").expect(t, "do not match")
	b.choose(secret, chosenPassword, chosenPassword).expect(t, "Your password is set")
	if p := b.get("/"); p.at.Path != "/login" {
		t.Errorf("the link has started a session at %s", p.at)
	}
	b.choose(secret, "a thief's choice", "a thief's choice").expect(t, "no longer works").without(t, noorAddr)
	b.logIn(noorAddr, chosenPassword).expect(t, "Inbox")

	// A reset ends the sessions, and keeps the second factor.
	noor, _ := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "noor", Domain: "example.org"})
	if err := addSecondFactor(t, n, noor); err != nil {
		t.Fatal(err)
	}
	reset := secretIn(t, call(t, n, ops.UserInvite, admin.InviteRequest{Address: noorAddr}).URL)
	b.choose(reset, "{SHA} is not a hash", "{SHA} is not a hash").expect(t, "Your password is set")
	b.logIn(noorAddr, "{SHA} is not a hash").expect(t, "Code from your authenticator app")
	if p := b.get("/"); p.at.Path != "/login" {
		t.Errorf("a session is open at %s", p.at)
	}

	recorded := fmt.Sprint(call(t, n, ops.AuditList, admin.AuditRequest{}), logs.String())
	if !strings.Contains(recorded, "user.invite.accept") || strings.Contains(recorded, secret) || strings.Contains(recorded, reset) || strings.Contains(recorded, chosenPassword) {
		t.Errorf("the logs lack the use of the link, or have a secret:\n%s", recorded)
	}
}

func TestInvitationInTheDomainsLanguage(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	remote := outside(t, &cfg)
	n := withUsers(t, cfg)
	call(t, n, ops.DomainLanguage, admin.LanguageRequest{Domain: "example.org", Language: "fr"})
	call(t, n, ops.UserInvite, admin.InviteRequest{Address: noorAddr, To: "home@outside.example"})
	waitFor(t, "a French invitation arrives", func() bool { return remote.Copies("home@outside.example", "Content-Language: fr") == 1 })
}

func TestInvitationNeedsItsIssuer(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	f, dir := &tenants{t: t, n: n}, n.engine.directory
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	setRole := func(address string, role admin.Role, domains ...string) {
		call(t, n, ops.RoleSet, admin.RoleRequest{Address: address, Role: role, Domains: domains})
	}
	asAlice := func() context.Context {
		call(t, n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Disabled: new(false)})
		setRole(aliceAddr, admin.DomainAdmin, "example.org")
		c, err := n.control.AccountCaller(t.Context(), call(t, n, ops.UserShow, admin.Name{Name: aliceAddr}).ID, netip.Addr{})
		if err != nil {
			t.Fatal(err)
		}
		return control.WithCaller(t.Context(), c)
	}
	asToken := func() context.Context { return f.as(admin.Operator) }
	revoke := func() { call(t, n, ops.TokenRevoke, admin.Name{Name: string(admin.Operator)}) }
	call(t, n, ops.UserAdd, admin.UserRequest{Address: noorAddr, NoPassword: true})
	call(t, n, ops.UserShare, admin.Share{Address: bobAddr, Delegate: noorAddr})
	for _, tt := range []struct {
		name   string
		issuer func() context.Context
		change func()
	}{
		{"token revoked", asToken, revoke},
		{"token replaced", asToken, func() { revoke(); asToken() }},
		{"role removed", asAlice, func() { call(t, n, ops.RoleRemove, admin.Name{Name: aliceAddr}) }},
		{"read-only", asAlice, func() { setRole(aliceAddr, admin.ReadOnly) }},
		{"another domain", asAlice, func() { setRole(aliceAddr, admin.DomainAdmin, rival) }},
		{"disabled", asAlice, func() { call(t, n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Disabled: new(true)}) }},
		{"secured", asAlice, func() { call(t, n, ops.UserSecure, admin.SecureRequest{Address: aliceAddr}) }},
		{"the shared mailbox is now an admin's", asAlice, func() { setRole(bobAddr, admin.Operator) }},
	} {
		i, err := control.Run(tt.issuer(), n.control, ops.UserInvite, admin.InviteRequest{Address: noorAddr})
		if err == nil {
			err = openInvitation(t, n, secretIn(t, i.URL))
		}
		if err != nil {
			t.Fatalf("%s: before the change: %v", tt.name, err)
		}
		tt.change()
		if err := openInvitation(t, n, secretIn(t, i.URL)); !errors.Is(err, covey.Denied) {
			t.Errorf("%s: %v", tt.name, err)
		}
	}

	if _, err := dir.Sync(t.Context(), directory.External{Address: covey.Address{Local: "sql", Domain: "example.org"}}); err != nil {
		t.Fatal(err)
	}
	if _, err := try(t, n, ops.UserInvite, admin.InviteRequest{Address: "sql@example.org"}); err == nil || !strings.Contains(err.Error(), "SQL or LDAP") {
		t.Errorf("inviting an external account: %v", err)
	}
	if list := call(t, n, ops.UserInviteAll, admin.InviteAllRequest{Addresses: []string{"sql@example.org", bobAddr, noorAddr, noorAddr, "nobody@example.org"}}); len(list) != 1 {
		t.Errorf("invited %+v, want only noor", list)
	}
}

// confirmImport imports the file that is being previewed, and waits for the result.
func (u *consoleUser) confirmImport() *consoleUser {
	u.t.Helper()
	u.post("/accounts/import", "file", u.hidden("file"))
	waitFor(u.t, "the import ends", func() bool {
		return !strings.Contains(u.body, "is running") || !strings.Contains(u.get("/accounts/import/status?job="+u.importJob()).body, "is running")
	})
	return u
}

func (u *consoleUser) importJob() string {
	return regexp.MustCompile(`\?job=([\w-]+)`).FindStringSubmatch(u.body)[1]
}

func TestInvitationsAcrossNodes(t *testing.T) {
	t.Parallel()
	configure := func(cfg Config) Config {
		cfg.Listen.Console = []string{"127.0.0.1:0"}
		return onTheWeb(cfg)
	}
	a := withUsers(t, configure(config(t.TempDir())))
	b := run(t, configure(joining(t, a)))
	awaitSettled(t, 1, a, b)
	for _, address := range []string{aliceAddr, bobAddr} {
		call(t, a, ops.RoleSet, admin.RoleRequest{Address: address, Role: admin.Operator})
	}
	waitFor(t, "the second node is ready", func() bool { return b.readyErr() == nil && len(b.engine.directory.Admins()) == 2 })
	u := newConsoleUser(t, b).logIn("alice")
	u.previewImport(microsoftList).confirmImport().expect(200, "2 created", "Download invitation links")
	job := u.importJob()

	newConsoleUser(t, a).logIn("bob").get("/accounts/import/status?job="+job).expect(200, "no longer known")
	u.base = newConsoleUser(t, a).base
	u.header.Set("Host", "localhost") // links must not use it
	u.logIn("alice").get("/accounts/import/status?job="+job).expect(200, "2 created")
	rows, err := csv.NewReader(strings.NewReader(u.post("/accounts/import/invitations?job=" + job).body)).ReadAll()
	if err != nil || len(rows) != 2 || rows[1][0] != noorAddr || rows[1][1] != "'=Noor Haddad" || !strings.HasPrefix(rows[1][2], "https://mail.example.org:") {
		t.Fatalf("links %q, %v", rows, err)
	}

	// Both nodes have verified the link before either uses it.
	var accepts []func(context.Context, string) error
	for _, n := range []*Node{a, b} {
		_, accept, err := n.control.OpenInvitation(t.Context(), logon.Conn{Secure: true}, secretIn(t, rows[1][2]))
		if err != nil {
			t.Fatal(err)
		}
		accepts = append(accepts, accept)
	}
	passwords, results := []string{chosenPassword, "another choice"}, make([]error, 2)
	var wg sync.WaitGroup
	for i, accept := range accepts {
		wg.Go(func() { results[i] = accept(t.Context(), passwords[i]) })
	}
	wg.Wait()
	winner := slices.Index(results, nil)
	if winner < 0 || !errors.Is(results[1-winner], covey.Denied) {
		t.Fatalf("results %v, want one success", results)
	}
	browse(t, a, "https").logIn(noorAddr, passwords[winner]).expect(t, "Inbox")
	u.post("/accounts/import/invitations?job="+job).expect(422, "No account in this file needs a link")

	if err := b.Stop(); err != nil {
		t.Fatal(err)
	}
	u.get("/accounts/import/status?job="+job).expect(200, "is not responding", "import the same file again")
}

func TestInvitationsInConsoleAndAPI(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	u.logIn("alice").post("/accounts/new", "address", bobAddr, "invite", "on").expect(409, "already exists")
	u.post("/accounts/new", "address", "ann@example.org", "name", "Ann", "invite", "on").expect(200, "was created", "http://localhost:", "only on the server itself")
	first := secretIn(t, u.body)
	call(t, n, ops.ClusterSet, admin.Settings{WebmailURL: new("https://webmail.example.org/")})
	u.get("/accounts/security?address=ann@example.org").expect(200, "An unused link expires")
	id := u.hidden("account_id")
	u.post("/accounts/invite?address=ann@example.org", "account_id", id).expect(200, "https://webmail.example.org/invite?token=", "!"+first)
	u.post("/accounts/uninvite?address=ann@example.org").expect(200, "The link was canceled", "!An unused link")
	call(t, n, ops.UserRemove, admin.Name{Name: "ann@example.org"})
	u.post("/accounts/invite?address=ann@example.org", "account_id", id).expect(404)

	u.header.Set("Authorization", "Bearer "+call(t, n, ops.TokenCreate, admin.TokenRequest{Name: "hr", Role: admin.DomainAdmin, Domains: []string{"example.org"}}).Secret)
	api := func(method, path, body string) *consoleUser {
		return u.send(method, "/api/v1"+path, "application/json", strings.NewReader(body))
	}
	api(http.MethodPost, "/accounts/"+aliceAddr+"/invitation", "").expect(403)
	api(http.MethodPost, "/accounts/eve@example.org/invitation", `{"name":"Eve"}`).expect(201, `"account_created":true`, "/invite?token=")
	api(http.MethodGet, "/accounts/eve@example.org", "").expect(200, "invitation_expires_at", `"Eve"`)
	api(http.MethodDelete, "/accounts/eve@example.org/invitation", "").expect(204)
	api(http.MethodGet, "/accounts/eve@example.org", "").expect(200, "!invitation_expires_at")
	api(http.MethodPost, "/imports", fmt.Sprintf(`{"file":%q,"invite":true}`, microsoftList)).expect(200, `"created":2`, `expires\r\nnoor@example.org,`, "!gone@", "!bob@")
	if err := openInvitation(t, n, secretIn(t, u.body)); err != nil {
		t.Errorf("the link from the import: %v", err)
	}
}
