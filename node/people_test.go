package node

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// addPeople creates accounts, given as pairs of address and name, and returns the values of their
// checkboxes in the console.
func addPeople(t *testing.T, n *Node, pairs ...string) (boxes []string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: pairs[i], Hash: new(cheapPassword)})
		u := call(t, n, ops.UserSet, admin.UserRequest{Address: pairs[i], Info: map[string]string{"name": pairs[i+1]}})
		boxes = append(boxes, strconv.FormatUint(uint64(u.ID), 10)+" "+u.Address)
	}
	return boxes
}

// values returns the values of the page's fields with a name.
func (u *consoleUser) values(name string) (list []string) {
	for _, m := range regexp.MustCompile(`name="`+name+`" value="([^"]*)"`).FindAllStringSubmatch(u.body, -1) {
		list = append(list, html.UnescapeString(m[1]))
	}
	return list
}

func (u *consoleUser) postAccounts(path string, accounts []string, fields ...string) *consoleUser {
	u.t.Helper()
	form := url.Values{"csrf": {u.csrf}, "account": accounts}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	return u.do(http.MethodPost, path, form)
}

func TestConsoleFindsAndPicksPeople(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	addPeople(t, n, "jg@example.org", "José García", "jm@example.org", "Jose <b>Maier", "jr@"+rival, "José Rivera")
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: bobAddr, Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	u.logIn("alice").get("/accounts?q=JOSE").expect(200, "jg@", "&lt;b&gt;Maier", "jr@", "!bob@", "None in 30 days", "!just now")
	u.get("/accounts?q=alice").expect(200, "just now", "!None in 30 days")
	u.get("/accounts/export?q=garcia").expect(200, "José García", "!jm@")

	bob := newConsoleUser(t, n).logIn("bob")
	bob.get("/accounts?q=jose").expect(200, "jg@", "!rival")
	bob.get("/accounts/suggest?q=jos").expect(200, `{"address":"jg@example.org","name":"José García"}`, "!rival", "!<b>")
	const share = "/accounts/share?address=jm@example.org"
	bob.post(share, "delegate", "rivera", "access", "full").expect(422, "No account matches “rivera”", `value="rivera"`)
	bob.post(share, "delegate", "garcia", "access", "full").expect(200, "Choose an account", "José García", `name="access" value="full"`)
	if shares := call(t, n, ops.UserShares, admin.Name{}); len(shares) > 0 {
		t.Errorf("shared before an account was chosen: %v", shares)
	}
	bob.post(share, "delegate", bob.hidden("delegate"), "access", "full").expect(200, "shared with jg@example.org")
	bob.post(share, "delegate", "a@example.org; jose,alice").expect(200, "Choose an account")
	if got := strings.Join(bob.values("delegate"), " "); got != "a@example.org,jg@example.org,alice a@example.org,jm@example.org,alice" {
		t.Errorf("the choices for several entries are %s", got)
	}
}

func TestConsoleChangesSeveralAccounts(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	boxes := addPeople(t, n, "t1@example.org", "Temp", "t2@example.org", "Temp", "t3@example.org", "Temp")
	show := func(local string) admin.User {
		return call(t, n, ops.UserShow, admin.Name{Name: local + "@example.org"})
	}
	u.logIn("alice").get("/accounts")
	everyone := u.values("account")
	u.post("/accounts/bulk", "do", "disable").expect(422, "Select at least one account", "t1@")
	u.postAccounts("/accounts/bulk", everyone, "do", "disable").expect(200, "Disable 4 accounts?", "Your own account is left out")
	if show("t1").Disabled {
		t.Error("disabled without confirmation")
	}
	call(t, n, ops.UserRemove, admin.Name{Name: "t2@example.org"})
	addPeople(t, n, "t2@example.org", "Successor")
	u.postAccounts("/accounts/bulk?do=disable", everyone, "confirmed", "yes").expect(200, "3 of 4 accounts changed", "now belongs to another account")
	if !show("t1").Disabled || show("t2").Disabled || !show("t3").Disabled || show("alice").Disabled {
		t.Error("the wrong accounts are disabled")
	}
	u.postAccounts("/accounts/bulk?do=quota", boxes[:1], "confirmed", "yes", "quota", "5").expect(422, "with a unit", "Set the quota of 1 account?")
	u.postAccounts("/accounts/bulk?do=quota", boxes[:1], "confirmed", "yes", "quota", "5 GiB").expect(200, "1 of 1 account changed")
	u.postAccounts("/accounts/bulk?do=enable", boxes[:1], "confirmed", "yes").expect(200, "Enabled")
	if got := show("t1"); got.Quota != 5<<30 || got.Disabled {
		t.Errorf("the account is %+v", got)
	}
	u.postAccounts("/accounts/bulk?do=remove", boxes, "confirmed", "yes").expect(200, "2 of 3 accounts changed")
	u.get("/accounts").expect(200, "!t1@", "t2@", "!t3@")
}

func TestBulkChangesHonorRoles(t *testing.T) {
	t.Parallel()
	n, _ := withConsole(t)
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	addPeople(t, n, rivalUser, "Ann")
	f := &tenants{t: t, n: n}
	req := admin.BulkRequest{Action: admin.BulkDisable, Accounts: []admin.BulkAccount{
		{Address: rivalUser}, {Address: "nobody@" + rival}, {Address: rivalUser, ID: 999}, {Address: aliceAddr}, {Address: bobAddr},
	}}
	if _, err := control.Run(f.as(admin.ReadOnly), n.control, ops.UserBulk, req); err == nil {
		t.Error("a read-only admin may change accounts")
	}
	ctx := f.as(admin.DomainAdmin, "example.org")
	outcomes, err := control.Run(ctx, n.control, ops.UserBulk, req)
	if err != nil {
		t.Fatal(err)
	}
	const outside = "You can manage only your own domains"
	for i, want := range []string{outside, outside, outside, "Only an operator can change an admin's account", ""} {
		if o := outcomes[i]; o.Error != want || o.OK != (want == "") {
			t.Errorf("got %+v, want error %q", o, want)
		}
	}
	for _, u := range call(t, n, ops.UserList, admin.Page{}) {
		if u.Disabled != (u.Address == bobAddr) {
			t.Errorf("%s: disabled is %v", u.Address, u.Disabled)
		}
	}
	log, err := control.Run(ctx, n.control, ops.AuditList, admin.AuditRequest{Who: string(admin.DomainAdmin)})
	if err != nil || len(log.Entries) != 1 || log.Entries[0].Operation != admin.UserSet || log.Entries[0].Target != bobAddr {
		t.Errorf("the audit log has %+v, %v", log.Entries, err)
	}
}

func TestConsoleDomainMenus(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	u.logIn("alice").post("/domains", "name", "a.example", "alias_of", "").expect(200, "a.example was added.")
	u.post("/domains", "name", "b.example", "alias_of", "unknown.example").expect(404, "Unknown domain unknown.example")
	u.post("/domains", "name", "b.example", "alias_of", "example.org").expect(200, "was added as an alias of example.org")
	if got := n.engine.directory.AliasOf("b.example"); got != "example.org" {
		t.Errorf("b.example is an alias of %q", got)
	}
	u.get("/domains").expect(200, `<option value="a.example"`, `!<option value="b.example"`)
	u.get("/accounts/new").expect(200, `"example.org" selected`, `<option value="a.example">`, "!b.example")
	u.get("/accounts/new?domain=a.example").expect(200, `"a.example" selected`, `!"example.org" selected`)
	const password = "plum-orbit-lantern-42"
	u.post("/accounts/new", "address", "ann", "domain", "a.example", "password", password).expect(200, "ann@a.example was created")
	u.post("/accounts/new", "address", "ann@example.org", "domain", "a.example", "password", password).expect(200, "ann@example.org was created")
}
