package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/admin/settings/settingstest"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// An optionRig changes the options of carol@example.org and of example.org through each front end.
type optionRig struct {
	t   *testing.T
	n   *Node
	cfg Config

	domain string // whose options it changes

	apis     map[admin.Role]*consoleUser
	consoles map[admin.Role]*consoleUser
}

const optionsAddr = "carol@example.org"

var optionRoles = map[admin.Role]string{admin.Operator: "alice", admin.DomainAdmin: "bob", admin.ReadOnly: "dave"}

// newOptionRigWithCustomer changes the options of a second domain, because a suspension or a plan would
// also apply to the admins and to carol.
func newOptionRigWithCustomer(t *testing.T) *optionRig {
	r := newOptionRig(t, directory.Level, "customer.example")
	r.domain = "customer.example"
	return r
}

func newOptionRig(t *testing.T, level uint32, otherDomains ...string) *optionRig {
	t.Parallel()
	r := &optionRig{t: t, cfg: config(t.TempDir()), domain: "example.org", apis: map[admin.Role]*consoleUser{}, consoles: map[admin.Role]*consoleUser{}}
	r.cfg.Listen = ListenConfig{Console: []string{"127.0.0.1:0"}}
	r.cfg.Outbound.Resolver = []string{dnsstub.Start(t, 0).Addr()}
	sys := realSystem()
	sys.Level = level
	r.n = runOn(t, r.cfg, sys)
	addUsers(t, r.n)
	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: optionsAddr, NoPassword: true})
	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: "dave@example.org", Password: new("secret")})
	for _, name := range otherDomains {
		call(t, r.n, ops.DomainAdd, admin.Name{Name: name})
		call(t, r.n, ops.UserAdd, admin.UserRequest{Address: "erin@" + name, NoPassword: true})
	}
	for role, name := range optionRoles {
		var domains []string
		if role == admin.DomainAdmin {
			domains = append(otherDomains, "example.org")
		}
		call(t, r.n, ops.RoleSet, admin.RoleRequest{Address: name + "@example.org", Role: role, Domains: domains})
		token := call(t, r.n, ops.TokenCreate, admin.TokenRequest{Name: name, Role: role, Domains: domains})
		r.apis[role] = newConsoleUser(t, r.n)
		r.apis[role].header.Set("Authorization", "Bearer "+token.Secret)
		r.consoles[role] = newConsoleUser(t, r.n).logIn(name)
	}
	return r
}

func (r *optionRig) described(table settings.Table) admin.Options {
	if table.Source == admin.FromDomain {
		return call(r.t, r.n, ops.DomainSearch, ops.DomainQuery{Only: []string{r.domain}, Limit: 1}).Domains[0].Options.All()
	}
	return call(r.t, r.n, ops.UserShow, admin.Name{Name: optionsAddr}).Options
}

func (r *optionRig) want(when string, row settingstest.Row, text string) {
	r.t.Helper()
	if got := row.Type.Format(row.Table.Own(row.Setting, r.described(row.Table))); got != text {
		r.t.Errorf("%s: %s is %q, want %q", when, row, got, text)
	}
}

func (r *optionRig) set(table settings.Table, texts map[string]string) (err error) {
	if table.Source == admin.FromDomain {
		_, err = try(r.t, r.n, ops.DomainSet, admin.DomainRequest{Domain: r.domain, Options: texts})
	} else {
		_, err = try(r.t, r.n, ops.UserSet, admin.UserRequest{Address: optionsAddr, Options: texts})
	}
	return err
}

func (r *optionRig) bySocket(row settingstest.Row, text string) bool {
	return r.set(row.Table, map[string]string{row.Name: text}) == nil
}

func (r *optionRig) byFile(row settingstest.Row, text string) bool {
	file := fmt.Sprintf("[[account]]\naddress = %q\n%s = %q", optionsAddr, row.Name, text)
	if row.Table.Source == admin.FromDomain {
		file = fmt.Sprintf("[[domain]]\nname = %q\n%s = %q", r.domain, row.Name, text)
	}
	doc, err := setupfile.Source{Name: "file"}.Parse([]byte(file))
	if err != nil {
		return false
	}
	result, err := try(r.t, r.n, setupfile.Apply, setupfile.Request{Document: doc})
	if err != nil {
		return false
	}
	if len(result.Changes) != 1 || !strings.HasSuffix(result.Changes[0].Detail, " -> "+text) || call(r.t, r.n, setupfile.Apply, setupfile.Request{Document: doc}).Changed {
		r.t.Errorf("%s: the file made the changes %+v, or did not converge", row, result)
	}
	return true
}

func (r *optionRig) apiPath(table settings.Table) string {
	if table.Source == admin.FromDomain {
		return "/api/v1/domains/" + r.domain
	}
	return "/api/v1/accounts/" + optionsAddr
}

func (r *optionRig) patch(role admin.Role, table settings.Table, body string) *consoleUser {
	return r.apis[role].send(http.MethodPatch, r.apiPath(table), "application/json", strings.NewReader(body))
}

func apiField(row settingstest.Row, text string) string {
	value, err := row.Type.Parse(text)
	if err != nil {
		value, _ = json.Marshal(text)
	}
	return fmt.Sprintf("%q:%s", row.APIField(), value)
}

func (r *optionRig) byAPI(role admin.Role) func(settingstest.Row, string) bool {
	return func(row settingstest.Row, text string) bool {
		field := apiField(row, text)
		if r.patch(role, row.Table, "{"+field+"}").status != http.StatusOK {
			return false
		}
		r.apis[role].expect(200, field)
		return true
	}
}

func (r *optionRig) optionPages(table settings.Table) (show, save string) {
	if table.Source == admin.FromDomain {
		return "/domains/show?name=" + r.domain, "/domains/options?name=" + r.domain
	}
	return "/accounts/show?address=" + optionsAddr, "/accounts/options?address=" + optionsAddr
}

func (r *optionRig) byConsole(role admin.Role) func(settingstest.Row, string) bool {
	return func(row settingstest.Row, text string) bool {
		show, save := r.optionPages(row.Table)
		u := r.consoles[role].get(show)
		if hidden := row.Table.Source == admin.FromDomain && row.OperatorOnly && role != admin.Operator; hidden {
			u.expect(200, "!shown_"+row.Name) // TestConsoleShowsThePlan has what they see of a plan
		} else {
			u.expect(200, row.Label)
		}
		fields := []string{row.Name, text, "shown_" + row.Name, u.hidden("shown_" + row.Name)}
		if u.post(save, fields...).status == http.StatusOK && row.Warning != "" {
			u.expect(200, row.Warning, "!Changes saved")
			u.post(save, append(fields, "confirmed", "yes")...)
		}
		return strings.Contains(u.body, "Changes saved")
	}
}

func (r *optionRig) frontEnds() map[string]func(settingstest.Row, string) bool {
	return map[string]func(settingstest.Row, string) bool{
		"socket": r.bySocket, "set-up file": r.byFile, "API": r.byAPI(admin.Operator), "console": r.byConsole(admin.Operator),
	}
}

func TestEveryOptionInEveryFrontEnd(t *testing.T) {
	r := newOptionRigWithCustomer(t)
	for _, row := range settingstest.Rows() {
		for name, change := range r.frontEnds() {
			for _, text := range []string{row.Sample, row.Default} {
				if !change(row, text) || change(row, "no such value") {
					t.Errorf("%s: %s rejected %q, or accepted an invalid value", row, name, text)
				}
				r.want(name, row, text)
				if logged := call(t, r.n, ops.AuditList, admin.AuditRequest{Limit: 2}).Entries; logged[0].Request[row.Name] != text && logged[1].Request[row.Name] != text {
					t.Errorf("%s: %s logged %+v", row, name, logged)
				}
			}
		}
		for role, allowed := range map[admin.Role]bool{admin.DomainAdmin: !row.OperatorOnly, admin.ReadOnly: false} {
			for _, change := range []func(settingstest.Row, string) bool{r.byAPI(role), r.byConsole(role)} {
				if change(row, row.Sample) != allowed {
					t.Errorf("%s: allowed for %s: %v", row, role, !allowed)
				}
				r.want(string(role), row, map[bool]string{true: row.Sample, false: row.Default}[allowed])
				r.bySocket(row, row.Default)
			}
			r.apis[role].get(r.apiPath(row.Table)).expect(200, apiField(row, row.Default))
		}
		schema := r.apis[admin.Operator].get("/api/v1/openapi.json").body
		if strings.Count(schema, row.Help) < 2 {
			t.Errorf("%s is missing from the schema of the response or of the request", row)
		}
	}
}

func TestNoOptionBeforeTheUpgrade(t *testing.T) {
	r := newOptionRig(t, feature.LevelOptions-1)
	for _, row := range settingstest.Rows() {
		if row.Feature.On(feature.LevelOptions - 1) {
			t.Errorf("%s has no feature", row)
		}
		for name, change := range r.frontEnds() {
			if change(row, row.Sample) {
				t.Errorf("%s: %s accepted it", row, name)
			}
		}
		r.patch(admin.Operator, row.Table, "{"+apiField(row, row.Default)+"}").expect(200)
	}
	r.patch(admin.Operator, settings.DomainOptions(), `{"language":"de","require_two_factor":true,"trash_expiry_seconds":0}`).expect(503, "finish the upgrade")
	r.patch(admin.Operator, settings.AccountOptions(), `{"disabled":true,"send_only":true}`).expect(503, "finish the upgrade")
	r.apis[admin.Operator].get("/api/v1/domains/example.org").expect(200, `"language":"en"`, `"require_two_factor":false`)
	r.apis[admin.Operator].get("/api/v1/accounts/"+optionsAddr).expect(200, `"disabled":false`)
}

func TestEveryOptionFollowsItsOwner(t *testing.T) {
	r := newOptionRigWithCustomer(t)
	rows := settingstest.Rows()
	expect := func(when string, kept func(settingstest.Row) bool) {
		t.Helper()
		for _, row := range rows {
			r.want(when, row, map[bool]string{true: row.Sample, false: row.Default}[row.Table.Source == admin.FromDomain || kept(row)])
		}
	}
	all := func(settingstest.Row) bool { return true }
	var changes sync.WaitGroup
	for _, row := range rows {
		changes.Go(func() { r.bySocket(row, row.Sample) })
	}
	changes.Wait()
	expect("concurrent changes", all)

	if err := r.n.Stop(); err != nil {
		t.Fatal(err)
	}
	r.n = run(t, r.cfg)
	expect("restart", all)

	u := call(t, r.n, ops.UserRename, admin.RenameRequest{Address: optionsAddr, To: "caroline@example.org"})
	call(t, r.n, ops.UserMove, admin.MoveRequest{Address: u.Address, Shard: u.Shard%2 + 1})
	call(t, r.n, ops.UserRename, admin.RenameRequest{Address: u.Address, To: optionsAddr})
	expect("rename and move", all)

	call(t, r.n, ops.UserRemove, admin.Name{Name: optionsAddr})
	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: optionsAddr, NoPassword: true})
	expect("new account", func(settingstest.Row) bool { return false })
	call(t, r.n, ops.UserRemove, admin.Name{Name: optionsAddr})
	call(t, r.n, ops.UserRevive, admin.ReviveRequest{ID: u.ID})
	expect("recovery", all)

	a, err := r.n.engine.directory.ByID(t.Context(), u.ID)
	if err := errors.Join(err, r.n.control.HandOver(t.Context(), a)); err != nil {
		t.Fatal(err)
	}
	expect("next owner", func(row settingstest.Row) bool { return row.NextOwnerKeeps })
	if _, kept := r.described(settings.AccountOptions())["any_sender"]; kept {
		t.Error("the next owner can send as anyone")
	}
}

func TestInheritedOption(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	accounts := settings.AccountOptions()
	expect := func(api, console string) {
		t.Helper()
		show, _ := r.optionPages(accounts)
		r.apis[admin.DomainAdmin].get(r.apiPath(accounts)).expect(200, api)
		r.consoles[admin.DomainAdmin].get(show).expect(200, "In effect: "+console)
	}
	expect(`!"inherited"`, "off (the default)")
	call(t, r.n, ops.ClusterSet, admin.Settings{TrashExpiry: new(int64(86400))})
	expect(`"inherited":{"trash_expiry_seconds":{"value":86400,"from":"cluster"}}`, "1d (set for the cluster)")
	r.patch(admin.DomainAdmin, settings.DomainOptions(), `{"trash_expiry_seconds":0}`).expect(200)
	expect(`{"value":0,"from":"domain"}`, "off (set for the domain)")
	r.patch(admin.DomainAdmin, accounts, `{"trash_expiry_seconds":172800,"deny":null}`).expect(200)
	expect(`!"inherited"`, "2d (set for the account)")
}

func TestConsoleSavesOnlyEditedOptions(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	table := settings.AccountOptions()
	show, save := r.optionPages(table)
	u := r.consoles[admin.Operator].get(show)
	var form []string
	for _, m := range regexp.MustCompile(`name="shown_(\w+)" value="([^"]*)"`).FindAllStringSubmatch(u.body, -1) {
		form = append(form, m[1], m[2], "shown_"+m[1], m[2])
	}
	if err := r.set(table, map[string]string{"deny": "pop3"}); err != nil {
		t.Fatal(err)
	}
	u.post(save, form...).expect(200, "no changes")
	u.post(save, append(form, "send_only", "on")...).expect(200, "Changes saved", `name="deny" value="pop3"`)
	u.post(save, append(form, "deny", "imap")...).expect(409, "Someone else changed")
	u.post(save, append(form, "any_sender", "on", "trash_expiry", "30", "confirmed", "yes")...).expect(422, "as in 30d", `name="trash_expiry" value="30"`)
	if got := r.described(table); len(got) != 2 {
		t.Errorf("the options are %v", got)
	}
}

func TestInvalidUpdateChangesNothing(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	profile := make(map[string]string)
	for i := range directory.MaxFields {
		profile[fmt.Sprint("field", i)] = "x"
	}
	before := call(t, r.n, ops.UserSet, admin.UserRequest{Address: optionsAddr, Info: profile})
	for name, invalidate := range map[string]func(*admin.UserRequest){
		"unknown option":  func(q *admin.UserRequest) { q.Options["colour"] = "red" },
		"invalid option":  func(q *admin.UserRequest) { q.Options["trash_expiry"] = "30" },
		"invalid hash":    func(q *admin.UserRequest) { q.Hash = new("{NOSUCH}x") },
		"invalid field":   func(q *admin.UserRequest) { q.Info = map[string]string{"field0": "a\x00b"} },
		"too many fields": func(q *admin.UserRequest) { q.Info = map[string]string{"another": "x"} },
		"unknown target":  func(q *admin.UserRequest) { q.Forward = &admin.Forwarding{To: &[]string{"nobody@example.org"}} },
	} {
		q := admin.UserRequest{Address: optionsAddr, Quota: new(int64(1 << 30)), Room: new(true), Options: map[string]string{"deny": "imap"}}
		invalidate(&q)
		_, err := try(t, r.n, ops.UserSet, q)
		after := call(t, r.n, ops.UserShow, admin.Name{Name: optionsAddr})
		if err == nil || after.Quota != before.Quota || after.Room || after.Options != nil {
			t.Fatalf("%s: got %v, and the account %+v", name, err, after)
		}
	}
	if _, err := try(t, r.n, ops.UserAdd, admin.UserRequest{Address: "new@example.org", NoPassword: true, Options: map[string]string{"deny": "imap"}}); !errors.Is(err, covey.Invalid) {
		t.Errorf("options of a new account: got %v", err)
	}
	domains := settings.DomainOptions()
	r.patch(admin.DomainAdmin, domains, `{"trash_expiry_seconds":0,"colleagues":true,"require_two_factor":true}`).expect(403)
	r.patch(admin.Operator, domains, `{"trash_expiry_seconds":60,"colleagues":true}`).expect(422, "from 1h to 3650d")
	r.patch(admin.Operator, domains, `{"trash_expiry_seconds":0,"language":"tlh"}`).expect(422)
	r.patch(admin.Operator, domains, `{"trash_expiry":0}`).expect(422)
	r.patch(admin.Operator, domains, `{}`).expect(200, `"trash_expiry_seconds":-1`, `"colleagues":false`)
}

func TestAnySenderProtectsTheAccount(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	const other = "erin@example.org"
	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: other, NoPassword: true})
	call(t, r.n, ops.UserShare, admin.Share{Address: optionsAddr, Delegate: other})
	r.patch(admin.Operator, settings.AccountOptions(), `{"any_sender":true}`).expect(200)
	r.consoles[admin.Operator].post("/accounts/options?address=dave@example.org", "any_sender", "on", "confirmed", "yes").expect(200, "set a new password")
	id := call(t, r.n, ops.UserShow, admin.Name{Name: optionsAddr}).ID

	ctx := (&tenants{t: t, n: r.n}).as(admin.DomainAdmin, "example.org")
	denied := func(what string) func(any, error) {
		return func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, covey.Denied) {
				t.Errorf("%s: got %v, want Denied", what, err)
			}
		}
	}
	c := r.n.control
	password := new("a green tandem")
	denied("password")(control.Run(ctx, c, ops.UserSet, admin.UserRequest{Address: optionsAddr, Password: password}))
	denied("delegate's password")(control.Run(ctx, c, ops.UserSet, admin.UserRequest{Address: other, Password: password}))
	denied("option")(control.Run(ctx, c, ops.UserSet, admin.UserRequest{Address: optionsAddr, Options: map[string]string{"deny": "none"}}))
	denied("invitation")(control.Run(ctx, c, ops.UserInvite, admin.InviteRequest{Address: optionsAddr}))
	denied("import")(control.Run(ctx, c, ops.UserImport, admin.ImportRequest{First: 1, Lines: []string{optionsAddr + ":" + cheapPassword}}))
	denied("share")(control.Run(ctx, c, ops.UserShare, admin.Share{Address: optionsAddr, Delegate: bobAddr, SendAs: true}))
	denied("rename")(control.Run(ctx, c, ops.UserRename, admin.RenameRequest{Address: optionsAddr, To: "x@example.org"}))
	denied("alias")(control.Run(ctx, c, ops.AliasAdd, admin.Alias{Address: "carol+x@example.org", Targets: []string{other}}))
	denied("app passwords")(control.Run(ctx, c, ops.UserSet, admin.UserRequest{Address: optionsAddr, NoAppPasswords: true}))
	denied("forwarding")(control.Run(ctx, c, ops.UserSet, admin.UserRequest{Address: optionsAddr, Forward: &admin.Forwarding{To: &[]string{other}}}))
	denied("undelete")(control.Run(ctx, c, ops.Undelete, admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: optionsAddr}, Into: other}))
	r.patch(admin.DomainAdmin, settings.AccountOptions(), `{"any_sender":false}`).expect(403)
	r.consoles[admin.DomainAdmin].get("/accounts/show?address="+optionsAddr).expect(200, "Send with any From address", "!/accounts/edit", "!/accounts/options")
	r.consoles[admin.DomainAdmin].get("/accounts/spam?address=" + optionsAddr).expect(200)
	r.consoles[admin.Operator].get("/accounts/show?address="+optionsAddr).expect(200, "/accounts/edit", "/accounts/options")
	denied("removal")(control.Run(ctx, c, ops.UserRemove, admin.Name{Name: optionsAddr}))
	call(t, r.n, ops.UserRemove, admin.Name{Name: optionsAddr})
	denied("recovery")(control.Run(ctx, c, ops.UserRevive, admin.ReviveRequest{ID: id}))

	call(t, r.n, ops.UserRevive, admin.ReviveRequest{ID: id})
	r.patch(admin.Operator, settings.AccountOptions(), `{"any_sender":false}`).expect(200)
	if _, err := control.Run(ctx, c, ops.UserSet, admin.UserRequest{Address: optionsAddr, Password: password}); err != nil {
		t.Errorf("without the option: %v", err)
	}
}

func TestAPIAcceptsAListOption(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	table := settings.AccountOptions()
	r.patch(admin.Operator, table, `{"deny":["pop3","imap"]}`).expect(200, `"deny":"imap,pop3"`)
	r.patch(admin.Operator, table, `{"deny":["pop"]}`).expect(422, "expected any of")
	r.patch(admin.Operator, table, `{"deny":[1]}`).expect(422)
	r.patch(admin.Operator, table, `{"deny":null}`).expect(200, `"deny":"imap,pop3"`)
	r.patch(admin.Operator, table, `{"deny":[]}`).expect(200, `"deny":""`)
}

func TestRoomLimitChangesNothing(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	dir := r.n.engine.directory
	var wg sync.WaitGroup
	for i := range 1000 {
		wg.Go(func() {
			a, err := dir.Sync(t.Context(), directory.External{Address: covey.Address{Local: fmt.Sprint("room", i), Domain: "example.org"}})
			if err == nil {
				err = directory.Rooms{Directory: dir}.Set(t.Context(), directory.RoomSetting{Account: a.ID, Room: true})
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	_, err := try(t, r.n, ops.UserSet, admin.UserRequest{Address: optionsAddr, Quota: new(int64(12345678)), Room: new(true)})
	if u := call(t, r.n, ops.UserShow, admin.Name{Name: optionsAddr}); !errors.Is(err, covey.Limit) || u.Quota == 12345678 {
		t.Errorf("got %v, and a quota of %d", err, u.Quota)
	}
}

func TestConsoleShowsExternalForwardingReadOnly(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	forward := directory.Forwarding{To: []covey.Address{{Local: "bob", Domain: "example.org"}}, KeepCopy: true}
	if _, err := r.n.engine.directory.Sync(t.Context(), directory.External{Address: covey.Address{Local: "erin", Domain: "example.org"}, Forward: forward}); err != nil {
		t.Fatal(err)
	}
	const query, note = "?address=erin@example.org", "forwarded to bob@example.org. Change this in SQL or LDAP."
	u := r.consoles[admin.Operator]
	u.get("/accounts/leave"+query).expect(200, note, `!name="forward`)
	u.get("/accounts/show"+query).expect(200, note, `!name="forward`, `!name="keep"`)
	u.post("/accounts/edit"+query, "name", "Erin", "quota", "", "shown_quota", "").expect(200, "Changes saved", note)
	u.get("/accounts/show?address="+optionsAddr).expect(200, `name="forward"`, "!SQL or LDAP")
}
