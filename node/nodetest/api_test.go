package nodetest

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestAPIDomainsAccountsAndAliases(t *testing.T) {
	takesLong(t)
	_, op := startAPI(t, 1)
	op.want(201, "POST /domains", `{"name":"Bücher.example"}`)
	op.want(409, "POST /domains", `{"name":"bücher.example"}`)
	op.want(200, "PATCH /domains/xn--bcher-kva.example", `{"require_two_factor":true}`, `"require_two_factor":true`)
	op.want(204, "DELETE /domains/B%C3%BCcher.example", "")
	op.want(404, "GET /domains/xn--bcher-kva.example", "")
	op.want(200, "GET /domains/example.org/dns", "", `"purpose":"MX"`, `"status":"unchecked"`)
	op.want(200, "GET /domains/example.org/dns?check=true", "", `"advice"`)
	selector := fmt.Sprint(op.want(201, "POST /domains/example.org/keys", "").json["selector"])
	op.want(200, "GET /domains/example.org/keys", "", selector)

	for _, address := range []string{"a+b@example.org", "a/b@example.org", "a%2Fb@example.org", "Upper@Example.ORG", "jörg@example.org", "a?b#c@example.org"} {
		created := op.want(201, "POST /accounts", fmt.Sprintf(`{"address":%q,"password":"a long password"}`, address))
		id := fmt.Sprintf(`"id":%.0f,`, created.json["id"])
		op.want(200, "GET "+strings.TrimPrefix(created.header.Get("Location"), "/api/v1"), "", id)
		op.want(200, "GET /accounts/"+url.PathEscape(address), "", id)
	}
	all := op.list("/accounts?", 1000, "address")
	if paged := op.list("/accounts?", 3, "address"); len(all) != 14 || !slices.Equal(paged, all) {
		t.Errorf("the pages have %v, and the whole list %v", paged, all)
	}
	if got := op.list("/accounts?prefix=UP&", 1, "address"); len(got) != 1 {
		t.Errorf("the search finds %v", got)
	}
	op.want(201, "POST /domains", `{"name":"example.org.example"}`)
	op.want(201, "POST /accounts", `{"address":"u1@example.org.example","no_password":true}`)
	for prefix, want := range map[string]int{"u1@exam": 2, "u1@example.org": 1, "u1@": 2, "@exam": 15, "u1@unknown": 0} {
		if got := op.list("/accounts?prefix="+prefix+"&", 1, "address"); len(got) != want {
			t.Errorf("the search for %s finds %v", prefix, got)
		}
	}
	op.want(409, "POST /accounts", `{"address":"u1@example.org","password":"a long password"}`)
	op.want(422, "POST /accounts", `{"address":"u1@unknown.example","password":"a long password"}`)
	op.want(200, "PATCH /accounts/u1@example.org", `{"quota_bytes":5000,"profile":{"name":"Ann"},"forwarding":{"to":["u2@example.org"]}}`,
		`"quota_bytes":5000`, `"name":"Ann"`, `"to":["u2@example.org"]`)
	op.want(204, "PUT /accounts/a+b@example.org/password", `{"password":"secret"}`)
	conn, err := op.n.Login("a+b@example.org")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	op.want(200, "GET /accounts/a+b@example.org/sessions", "", `"protocol":"imap"`)
	op.want(204, "DELETE /accounts/a+b@example.org/sessions", "")
	op.want(200, "PUT /accounts/u1@example.org/role", `{"role":"domain-admin","domains":["example.org"]}`)
	op.want(200, "GET /admins", "", "u1@example.org")
	op.want(204, "DELETE /accounts/u1@example.org/role", "")
	op.want(200, "POST /accounts/u1@example.org/rename", `{"address":"ann@example.org"}`, `"address":"ann@example.org"`)
	to := fmt.Sprint(3 - op.n.Shard("ann@example.org"))
	op.want(200, "POST /accounts/ann@example.org/move", `{"shard":`+to+`}`)
	op.want(200, "GET /accounts/ann@example.org", "", `"shard":`+to)

	op.want(201, "POST /aliases", `{"address":"@example.org","targets":["u2@example.org"]}`)
	op.want(201, "POST /aliases", `{"address":"team@example.org","targets":["u2@example.org"]}`)
	op.want(204, "PUT /aliases/team@example.org/targets/u3@example.org", "")
	op.want(204, "DELETE /aliases/team@example.org/targets/u2@example.org", "")
	op.want(200, "PATCH /aliases/team@example.org", `{"list":true}`, `"targets":["u3@example.org"]`, `"list":true`)
	op.want(200, "PATCH /aliases/team@example.org", `{"everyone":true,"senders":["u3@example.org"]}`, `"targets":["u3@example.org","@example.org"]`, `"members_only":true`, `"named_senders":true`)
	op.want(204, "PUT /aliases/team@example.org/senders/u2@example.org", "")
	op.want(204, "DELETE /aliases/team@example.org/senders/u3@example.org", "")
	op.want(200, "GET /aliases/team@example.org/members?search=u2", "", `"items":[{"address":"u2@example.org","kind":"account","automatic":true}]`)
	if got := op.list("/aliases/team@example.org/members?", 1, "address"); len(got) < 2 || !slices.IsSorted(got) || !slices.Contains(got, "u3@example.org") {
		t.Errorf("members: %q", got)
	}
	op.want(200, "PATCH /aliases/team@example.org", `{"except":["u2@example.org"]}`, `"except":["u2@example.org"]`)
	op.want(200, "PATCH /aliases/team@example.org", `{"except":[]}`, `"everyone":true,"named_senders"`)
	op.want(200, "PATCH /aliases/team@example.org", `{"everyone":false}`, `"targets":["u3@example.org"]`, `"senders":["u2@example.org"]`)
	op.want(200, "PATCH /aliases/team@example.org", `{"named_senders":false}`, `"named_senders":false`)
	if got := op.list("/aliases?", 1, "address"); !slices.Equal(got, []string{"@example.org", "team@example.org", "u1@example.org"}) {
		t.Errorf("the aliases are %v", got)
	}
	op.want(204, "DELETE /aliases/@example.org", "")
	op.want(404, "GET /aliases/@example.org", "")

	if got := op.list("/audit?who=operator&operation=user.add&", 2, "via"); len(got) < 8 || got[0] != "api" {
		t.Errorf("the audit log has %v", got)
	}
	if r := op.want(200, "GET /audit?limit=1000", ""); strings.Contains(r.text, "a long password") || op.n.Logged("a long password") {
		t.Error("a password was logged")
	}
}

func TestAPIQueueTraceAndUndelete(t *testing.T) {
	takesLong(t)
	c, op := startAPI(t, 1)
	for i, user := range Users() {
		op.queueMail(user, fmt.Sprintf("bob@d%d.example", i%2))
	}
	ids := op.list("/queue?", 1000, "id")
	if paged := op.list("/queue?", 3, "id"); len(ids) < 8 || !slices.Equal(paged, ids) {
		t.Fatalf("the pages have %v, and the whole list %v", paged, ids)
	}
	op.want(200, "GET /queue/"+ids[0], "", "bob@d")
	op.want(200, "POST /queue/"+ids[0]+"/hold", "", `"messages":1`)
	op.want(200, "POST /queue/"+ids[0]+"/release", "", `"messages":1`)
	op.want(200, "POST /queue/"+ids[0]+"/retry", "")
	op.want(204, "DELETE /queue/"+ids[0], "")
	op.want(404, "POST /queue/"+ids[0]+"/hold", "")
	for _, body := range []string{`{}`, `{"ids":[]}`, `{"to":""}`, `{"to":null}`, `{"too":"d0.example"}`, `{"all":true,"to":"d0.example"}`} {
		op.want(422, "POST /queue/delete", body)
	}
	op.want(200, "POST /queue/hold", `{"account":"`+Users()[2]+`"}`)
	if own := op.list("/queue?account="+Users()[1]+"&", 10, "id"); len(own) > 1 {
		t.Errorf("one account has queued %v", own)
	}
	op.want(422, "POST /queue/delete", `{"account":"nobody@example.org"}`)
	op.want(200, "POST /queue/delete", `{"to":"d0.example"}`)
	if len(op.list("/queue?to=d0.example&", 10, "id")) != 0 || len(op.list("/queue?to=d1.example&", 10, "id")) < 3 {
		t.Error("the filter did not select exactly the mail for d0.example")
	}

	c.WaitFor("the trace has every message", func() bool { return len(op.list("/trace?query=bob@d1.example&", 1000, "time")) >= 4 })
	c.WaitFor("the pages of the trace match the whole list", func() bool { // the log is written in the background
		return slices.Equal(op.list("/trace?", 2, "time"), op.list("/trace?", 1000, "time"))
	})

	for i := range 3 {
		c.WaitFor("a message is delivered", func() bool { return op.n.Send("u0@example.org", fmt.Sprint("m", i)) == nil })
	}
	conn, err := op.n.Maildrop("u0@example.org")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.Write("DELE 1\r\nDELE 2\r\nDELE 3\r\nQUIT"); err != nil {
		t.Fatal(err)
	}
	c.WaitFor("the deleted messages are listed", func() bool { return len(op.list("/accounts/u0@example.org/deleted?", 2, "folder")) == 3 })
	op.want(422, "POST /accounts/u0@example.org/undelete", `{"to_inbox":true,"into":"u1@example.org"}`)
	op.want(200, "POST /accounts/u0@example.org/undelete", `{"to_inbox":true,"dry_run":true}`, `"messages":3`)
	op.want(200, "POST /accounts/u0@example.org/undelete", "", `"messages":3`)
	op.want(204, "DELETE /accounts/u1@example.org", "")
	op.want(204, "DELETE /accounts/u2@example.org", "")
	if got := op.list("/removed-accounts?", 1, "address"); len(got) != 2 {
		t.Errorf("the removed accounts are %v", got)
	}
	op.want(200, "POST /accounts/u1@example.org/undelete", "", `"account_recovered":true`)
	op.want(200, "GET /accounts/u1@example.org", "")
}

func TestAPIErrors(t *testing.T) {
	takesLong(t)
	c, op := startAPI(t, 1)
	op.want(404, "GET /docs", "")
	if r := op.want(405, "PUT /accounts", "{}"); r.header.Get("Allow") != "GET, HEAD, POST" {
		t.Errorf("Allow: %s", r.header.Get("Allow"))
	}
	op.want(400, "GET /accounts?prefix=%zz", "")
	for _, query := range []string{"limit=0", "limit=1001", "cursor=x", "prefx=a"} {
		op.want(422, "GET /accounts?"+query, "")
	}
	for body, status := range map[string]int{
		`{"address":"a@example.org","password":"hunter2"`:                     400,
		`{"address":"a@example.org","password":"hunter2` + "\xff" + `"}`:      400,
		`{"password":"hunter2"}`:                                              422,
		`{"address":"a@example.org","password":["hunter2"]}`:                  422,
		`{"address":"a@example.org","passwd":"hunter2"}`:                      422,
		`{"address":"a@example.org","password":"hunter2","quota_bytes":1e30}`: 422,
		`{"address":"a@example.org","password_hash":"{SSHA}hunter2"}`:         422,
		`{"address":"a","password":"hunter2"}`:                                422,
	} {
		if r := op.want(status, "POST /accounts", body); strings.Contains(r.text, "hunter2") || strings.Contains(r.text, "int64") {
			t.Errorf("%s: the response is %s", body, r.text)
		}
	}
	if r := op.do("POST /accounts", strings.Repeat(" ", 1<<20), "Expect", "100-continue"); r.status != 413 {
		t.Errorf("a large body causes %d", r.status)
	}
	if r := op.do("POST /accounts", "a=b", "Content-Type", "text/plain"); r.status != 415 {
		t.Errorf("a body that is not JSON causes %d", r.status)
	}
	if r := op.do("GET /domains", "", "Authorization", "", "Cookie", "token="+op.token); r.status != 401 || r.header.Get("WWW-Authenticate") == "" {
		t.Errorf("a request with only a cookie causes %d %v", r.status, r.header)
	}

	// The response arrives although the body never does.
	conn, err := net.Dial("tcp", op.n.Config.Listen.Console[0])
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_, _ = fmt.Fprint(conn, "POST /api/v1/accounts HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n")
	if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, " 401 ") {
		t.Errorf("got %q, %v", line, err)
	}

	MustRun(t, op.n, ops.TokenRevoke, admin.Name{Name: "operator"})
	op.want(401, "GET /domains", "")
	var limited atomic.Bool
	c.WaitFor("guessing is limited", func() bool {
		var wg sync.WaitGroup
		for i := range 30 {
			wg.Go(func() {
				if r, _ := op.try("GET /domains", "", "Authorization", fmt.Sprint("Bearer guess", i)); r.status == 429 && r.header.Get("Retry-After") == "60" {
					limited.Store(true)
				}
			})
		}
		wg.Wait()
		return limited.Load()
	})
}

// apiBodies has a valid body for each operation that needs one. All concern example.org.
var apiBodies = map[string]string{
	"create_route":    `{"kind":"gateway","match":"192.0.2.1"}`,
	"test_route":      `{"from":"u0@example.org","to":"a@far.example"}`,
	"leave":           `{"copy_to":"u1@example.org"}`,
	"import_accounts": `{"file":"Email,Name\nimported@example.org,New\n"}`,
	"change_accounts": `{"action":"disable","addresses":["u0@example.org"]}`,
	"set_share":       `{"send_as":true}`,

	"create_rule":       `{"name":"big","larger":1000000,"action":"junk"}`,
	"test_rules":        `{"from":"u0@example.org"}`,
	"search_mail":       `{"query":"body","domain":"example.org"}`,
	"remove_mail":       `{"query":"body","account":"u0@example.org","refs":["x"]}`,
	"undo_mail_removal": `{"id":"x"}`,

	"set_calendar_share":     `{"read_only":true}`,
	"update_receiver_limits": `{"per_hour":600}`,

	"create_domain": `{"name":"new.example"}`, "update_domain": `{"require_two_factor":true}`,
	"create_account": `{"address":"new@example.org","password":"a long password"}`, "update_account": `{"disabled":true}`,
	"set_password": `{"password":"a long password"}`, "set_role": `{"role":"operator"}`,
	"rename_account": `{"address":"mine@other.example"}`, "move_account": `{"shard":1}`,
	"create_alias": `{"address":"new@other.example","targets":["u0@example.org"]}`, "update_alias": `{"list":true}`,
	"hold_queue": `{"all":true}`, "release_queue": `{"all":true}`, "retry_queue": `{"all":true}`, "bounce_queue": `{"all":true}`, "delete_queue": `{"all":true}`,
	"set_sender": `{"list":"block"}`, "set_account_sender": `{"list":"block"}`, "update_spam_filing": `{"filing":"off"}`,
	"replace_node": `{"by":"other"}`, "update_backup_schedule": `{"state":"paused"}`, "restore_mail": `{"address":"u0@example.org"}`,
}

// TestAPIRoles calls every route in the OpenAPI document on the objects of example.org.
func TestAPIRoles(t *testing.T) {
	takesLong(t)
	_, op := startAPI(t, 1)
	op.want(201, "POST /domains", `{"name":"other.example"}`)
	op.want(201, "POST /aliases", `{"address":"team@example.org","targets":["u0@example.org","u1@example.org"]}`)
	op.want(204, "DELETE /accounts/u7@example.org", "")
	op.queueMail("u0@example.org", "bob@d0.example")
	if r := op.do("POST /accounts/u0@example.org/leave", apiBodies["leave"]); r.status/100 != 2 { // so that there is a copy to show
		t.Fatal(r.text)
	}
	other, readOnly := newAPIClient(t, op.n, admin.DomainAdmin, "other.example"), newAPIClient(t, op.n, admin.ReadOnly)
	other.want(201, "POST /accounts", `{"address":"own@other.example","password":"a long password"}`)
	id := op.list("/queue?", 1, "id")[0]
	names := strings.NewReplacer("/api/v1", "", "/aliases/{address}", "/aliases/team@example.org", "{address}", "u0@example.org", "{target}", "u1@example.org",
		"{delegate}", "u1@example.org", "{domain}", "example.org", "{selector}", "s1", "{id}", id, "{node}", op.n.Name(), "{sender}", "far.example",
		"{kind}", "sender", "{match}", "example.org", "{receiver}", "google.com", "{rule}", "big")
	state := func() (all []string) {
		for _, path := range []string{"/domains", "/accounts/u0@example.org", "/aliases", "/admins", "/queue", "/cluster/rebalance"} {
			all = append(all, op.want(200, "GET "+path, "").text)
		}
		return all
	}
	before := state()

	for path, methods := range op.want(200, "GET /openapi.json", "").json["paths"].(map[string]any) {
		for method, operation := range methods.(map[string]any) {
			request := strings.ToUpper(method) + " " + names.Replace(path)
			body := apiBodies[operation.(map[string]any)["operationId"].(string)]
			under := func(prefixes ...string) bool {
				return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(path, "/api/v1"+p) })
			}
			apiClient{t, op.n, ""}.want(401, request, body)
			if method == "get" {
				op.want(200, request, "")
			}
			operatorOnly := under("/nodes", "/cluster", "/backups", "/tokens", "/routes", "/rules")
			// These two quote the user's filters and signatures.
			if method == "get" && !operatorOnly && !under("/accounts/{address}/review", "/accounts/{address}/leaving") {
				readOnly.want(200, request, "")
			} else {
				readOnly.want(403, request, body)
			}

			var r apiReply
			switch {
			case under("/queue/{id}"):
				r = other.want(404, request, body)
			case under("/accounts/bulk"): // the outcome repeats the address
				other.want(200, request, body, `"failed":1`, "only your own domains")
			case under("/mail/undo"): // the request names no domain; see TestAPIDomainAdminRemovesOnlyOwnMail
				r = other.want(422, request, body)
			case under("/queue/"):
				r = other.want(200, request, body, `"messages":0`)
			case operatorOnly || under("/admins", "/settings", "/dmarc-exceptions", "/spam", "/receiver-") || method != "get" || strings.Contains(path, "{"):
				r = other.want(403, request, body)
			default:
				r = other.want(200, request, body)
			}
			r.text = strings.ReplaceAll(r.text, id, "") // the request has the ID, which starts with the node's
			if !under("/audit") && strings.Contains(r.text, "example.org") || strings.Contains(r.text, "d0.example") || strings.Contains(r.text, op.n.Name()) {
				t.Errorf("%s shows another domain's admin %s", request, r.text)
			}
		}
	}
	if who := slices.Compact(other.list("/audit?", 100, "who")); !slices.Equal(who, []string{"domain-admin"}) {
		t.Errorf("a domain admin sees the audit entries of %v", who)
	}
	if after := state(); !slices.Equal(before, after) {
		t.Errorf("the state changed from\n%s\nto\n%s", before, after)
	}
}

func TestAPIOnThreeNodes(t *testing.T) {
	takesLong(t)
	c, op := startAPI(t, 3)
	on := func(i int) apiClient { return apiClient{t, c.Nodes()[i%3], op.token} }
	for i := range 9 {
		address := fmt.Sprintf("new%d@example.org", i)
		on(i).want(201, "POST /accounts", `{"address":"`+address+`","no_password":true}`)
		on(i+1).want(200, "GET /accounts?prefix="+address, "", address)
		on(i+2).want(204, "DELETE /accounts/"+address, "")
		on(i).want(404, "GET /accounts/"+address, "")
	}
	if got := on(1).list("/nodes?", 2, "id"); len(got) != 3 {
		t.Errorf("the nodes are %v", got)
	}
	on(2).want(200, "GET /cluster", "", `"nodes":3`, `"shards":2`, `"outbound_hold"`)
	on(2).want(202, "POST /cluster/rebalance", "")
	on(1).want(204, "DELETE /cluster/rebalance", "")
	op.want(404, "DELETE /nodes/unknown", "")

	old, spare := c.Nodes()[2], c.Node()
	spare.Start()
	c.Settle()
	if r := op.do("POST /nodes/"+old.Name()+"/drain", ""); r.status != 200 && r.status != 202 {
		t.Fatal(r.text)
	}
	on(1).want(200, "GET /nodes/"+old.Name(), "", `"draining":true`)
	op.want(204, "DELETE /nodes/"+old.Name()+"/drain", "")
	on(1).want(200, "GET /nodes/"+old.Name(), "", `"draining":false`)
	c.WaitFor("the node is replaced", func() bool {
		r := op.do("POST /nodes/"+old.Name()+"/replace", `{"by":"`+spare.Name()+`"}`)
		return r.status == 200 || r.status == 404 // 404 follows an attempt whose outcome was unknown
	})
	op.want(404, "GET /nodes/"+old.Name(), "")
}

// FuzzAPI sends requests as a domain admin, who cannot stop the node or revoke the token.
func FuzzAPI(f *testing.F) {
	f.Add(uint8(0), "accounts", "prefix=a&limit=1&cursor=eyJrIjoiQCJ9", "")
	f.Add(uint8(0), "trace", "since=2020-01-01T00:00:00Z&query=%3C", "")
	f.Add(uint8(0), "accounts/id:1/deleted", "folder=%00", "")
	f.Add(uint8(1), "accounts", "", `{"address":"a/b@example.org","no_password":true}`)
	f.Add(uint8(1), "aliases", "", `{"address":"@example.org","targets":["",null]}`)
	f.Add(uint8(1), "queue/hold", "", `{"ids":["x"],"since":"0000-01-01T00:00:00Z"}`)
	f.Add(uint8(3), "accounts/a@example.org", "", `{"profile":{"":"\u0000"},"forwarding":{"to":null}}`)
	dns := dnsstub.Start(f, time.Minute)
	n := New(f, Options{Shards: 1, Replicas: 1, Configure: func(cfg *node.Config) {
		cfg.Listen.Console = []string{servertest.Address(f)}
		cfg.Outbound.Resolver, cfg.Outbound.Source = []string{dns.Addr()}, []string{"127.0.0.1"}
	}}).Node()
	n.Start()
	MustRun(f, n, ops.DomainAdd, admin.Name{Name: "example.org"})
	c := newAPIClient(f, n, admin.DomainAdmin, "example.org")
	c.want(201, "POST /accounts", `{"address":"a@example.org","no_password":true}`)
	methods := []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
	f.Fuzz(func(t *testing.T, method uint8, path, query, body string) {
		if len(path)+len(query)+len(body) > 8<<10 || strings.Contains(query, " ") { // net/http would reject it
			return
		}
		request := methods[int(method)%len(methods)] + " " + (&url.URL{Path: "/" + path}).EscapedPath() + "?" + query
		// try checks the form of errors. It fails if the client cannot send the request.
		if r, _ := (apiClient{t, n, c.token}).try(request, body); r.status == http.StatusInternalServerError {
			t.Errorf("%s %s: %s", request, body, r.text)
		}
	})
}

func TestAPIDomainLanguage(t *testing.T) {
	takesLong(t)
	_, op := startAPI(t, 1)
	op.want(201, "POST /domains", `{"name":"other.example"}`, `"language":"en"`)
	own := newAPIClient(t, op.n, admin.DomainAdmin, "other.example")
	own.want(200, "PATCH /domains/other.example", `{"language":"pl"}`, `"language":"pl"`)
	own.want(403, "PATCH /domains/example.org", `{"language":"pl"}`)
	own.want(403, "PATCH /domains/other.example", `{"language":"de","require_two_factor":true}`)
	op.want(422, "PATCH /domains/other.example", `{"language":"tlh","require_two_factor":true}`)
	op.want(200, "GET /domains/other.example", "", `"language":"pl"`, `"require_two_factor":false`)
}

func TestAPICalendarAccess(t *testing.T) {
	takesLong(t)
	_, op := startAPI(t, 1)
	op.want(201, "POST /domains", `{"name":"other.example","colleagues":true}`)
	op.want(200, "GET /domains/other.example", "", `"colleagues":true`)
	op.want(200, "PATCH /domains/other.example", `{"colleagues":false}`, `"colleagues":false`)
	op.want(201, "POST /accounts", `{"address":"ann@other.example","password":"a green tandem"}`)
	const share = "/accounts/u1@example.org/calendar-shares/ann@other.example"
	op.want(404, "PUT "+share+"?calendar=missing", `{}`)
	op.want(200, "PUT "+share+"?calendar=default", `{"read_only":true}`)
	op.want(200, "GET /accounts/ann@other.example/calendar-shares", "", `"calendar":"default"`, `"read_only":true`)

	own := newAPIClient(t, op.n, admin.DomainAdmin, "other.example")
	own.want(403, "PUT /accounts/ann@other.example/password", `{"password":"a yellow tandem"}`) // it would open the calendar
	op.want(204, "DELETE "+share, "")
	own.want(204, "PUT /accounts/ann@other.example/password", `{"password":"a yellow tandem"}`)
}
