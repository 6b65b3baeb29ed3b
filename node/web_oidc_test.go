package node

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/sso"
	"github.com/covey-mail/covey/sso/ssotest"
)

func addProvider(t *testing.T, n *Node) *ssotest.Provider {
	t.Helper()
	provider := ssotest.New(t)
	call(t, n, ops.OIDCSet, admin.OIDCRequest{Issuer: provider.URL, ClientID: ssotest.ClientID, ClientSecret: ssotest.ClientSecret, Name: "Example <ID>"})
	return provider
}

func TestOIDCInWebmail(t *testing.T) {
	t.Parallel()
	n := run(t, onTheWeb(config(t.TempDir())))
	call(t, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "alice@example.org", Hash: new("{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69")})
	provider := addProvider(t, n)
	const settings = "/settings/password"
	start := func(subject string) (*browser, webPage) {
		provider.SetUser(ssotest.Claims{"sub": subject, "email": "alice@example.org", "email_verified": true})
		b := browse(t, n, "http")
		return b, b.get(sso.StartPath + "?next=" + settings)
	}

	// The email claim alone is not enough. The user links with the password and the second factor.
	b, page := start("1")
	link := page.expect(t, "Link your account").form(t, "link")
	b.get(settings).expect(t, "Log in with Example &lt;ID&gt;")
	b.logIn("alice", "secret")
	secret := logon.NewFactorSecret()
	page = b.post(settings+"/factor", url.Values{"old": {"secret"}, "secret": {secret}, "code": {oneTimeCode(t, secret)}})
	recovery := regexp.MustCompile(`([a-z2-7]{4}-){3}[a-z2-7]{4}`).FindAllString(page.expect(t, "ecovery").text, -1)
	enterCode := func(p webPage) {
		t.Helper()
		form := p.form(t, "proof")
		form.Set("recovery", recovery[len(recovery)-1])
		recovery = recovery[:len(recovery)-1]
		b.post("/login", form).expect(t, "App passwords")
	}
	link.Set("password", "secret")
	prompt := b.post("/login", link)
	b, page = start("1")
	page.expect(t, "Link your account")
	enterCode(prompt)
	b, page = start("1")
	enterCode(page)

	// A user without a password, linked by an operator, creates an app password.
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "bob@example.org", NoPassword: true})
	bob := admin.LinkRequest{Address: "bob@example.org", Subject: "2"}
	call(t, n, ops.UserLink, bob)
	b, page = start("2")
	page.expect(t, "have no password here").without(t, "Current password")
	b.post(settings, url.Values{"do": {"password"}, "new": {"long enough"}, "again": {"long enough"}}).expect(t, "Only your administrator")
	page = b.post(settings, url.Values{"do": {"add"}, "name": {"phone"}, "for": {"pop3"}})
	app := regexp.MustCompile(`class="secret">([^<]+)`).FindStringSubmatch(page.expect(t, `class="secret"`).text)[1]
	_, pop3 := addr(t, n, "pop3")
	c, err := mailclient.Server{Addr: pop3}.Connect()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Ask("USER bob", "PASS "+app, "QUIT"); err != nil {
		t.Errorf("app password: %v", err)
	}
	call(t, n, ops.UserUnlink, bob)
	call(t, n, ops.UserLink, bob)
	b.get(settings).expect(t, "Log in with")

	call(t, n, ops.UserSet, admin.UserRequest{Address: bob.Address, Disabled: new(true)})
	b, page = start("2")
	page.expect(t, "Your account is disabled")

	provider.Close()
	if status := call(t, n, ops.OIDCShow, admin.Empty{}); status.Problem == "" {
		t.Errorf("status during an outage: %+v", status)
	}
	enterCode(b.post("/login", url.Values{"user": {"alice"}, "password": {"secret"}, "next": {settings}}))
}

func TestOIDCInConsole(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen = ListenConfig{Console: []string{"127.0.0.1:0"}}
	n := withUsers(t, cfg)
	provider := addProvider(t, n)
	start := func(subject string) (*browser, webPage) {
		provider.SetUser(ssotest.Claims{"sub": subject, "email": "alice@example.org"})
		b := browse(t, n, "console")
		b.base = strings.Replace(b.base, "console", "http", 1)
		return b, b.get(sso.StartPath + "?next=/accounts")
	}
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "carol@example.org", NoPassword: true})
	for _, name := range []string{"alice", "carol"} {
		call(t, n, ops.RoleSet, admin.RoleRequest{Address: name + "@example.org", Role: admin.Operator})
	}

	b, page := start("alice")
	link := page.form(t, "link")
	link.Set("password", "secret")
	b.post("/login", link).expect(t, "bob@example.org")
	b, page = start("alice")
	page.expect(t, "bob@example.org")
	call(t, n, ops.UserUnlink, admin.LinkRequest{Address: "alice@example.org"})
	b.get("/accounts").expect(t, "Log in with Example")

	call(t, n, ops.UserLink, admin.LinkRequest{Address: "bob@example.org", Subject: "bob"})
	_, page = start("bob")
	page.expect(t, "not an administrator")

	// An operator without a password must still set up the required second factor, and can do so.
	if err := n.engine.directory.RequireTwoFactor(t.Context(), directory.RequireTwoFactor{Required: true}); err != nil {
		t.Fatal(err)
	}
	call(t, n, ops.UserLink, admin.LinkRequest{Address: "carol@example.org", Subject: "carol"})
	b, page = start("carol")
	setup := page.without(t, "bob@example.org").form(t, "secret")
	setup.Set("code", oneTimeCode(t, setup.Get("secret")))
	b.post("/two-factor", setup).expect(t, "recovery codes")
	b, page = start("carol")
	page.form(t, "proof")
	var recorded []string
	for _, e := range call(t, n, ops.AuditList, admin.AuditRequest{Operation: "console", Who: "carol@example.org"}).Entries {
		recorded = append(recorded, strings.Join([]string{e.Operation, e.Target, e.Via, e.Remote, e.Outcome}, " "))
	}
	const rest = " carol@example.org console 127.0.0.1 ok"
	if want := []string{"console.login" + rest, "console.two-factor" + rest, "console.login" + rest}; !slices.Equal(recorded, want) {
		t.Errorf("audit log: %q, want %q", recorded, want)
	}

	provider.Close()
	b.logIn("alice", "secret").expect(t, "You must set up two-factor authentication")
}
