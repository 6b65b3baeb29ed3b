package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/admin/settings/settingstest"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/admin"
)

func (r *optionRig) request(method, path, body string) *consoleUser {
	return r.apis[admin.Operator].send(method, "/api/v1"+path, "application/json", strings.NewReader(body))
}

// adders returns, for each front end, a function that adds a domain with one option.
func (r *optionRig) adders() map[string]func(name string, row settingstest.Row, text string) {
	return map[string]func(string, settingstest.Row, string){
		"api": func(name string, row settingstest.Row, text string) {
			r.request(http.MethodPost, "/domains", `{"name":"`+name+`",`+apiField(row, text)+"}")
		},
		"console": func(name string, row settingstest.Row, text string) {
			r.consoles[admin.Operator].get("/domains").expect(200, `name="`+row.Name+`"`)
			r.consoles[admin.Operator].post("/domains", "name", name, row.Name, text)
		},
		"file": func(name string, row settingstest.Row, text string) {
			file := "[[domain]]\nname = '" + name + "'\n" + row.Name + " = '" + text + "'"
			if doc, err := (setupfile.Source{Name: "file"}).Parse([]byte(file)); err == nil {
				_, _ = try(r.t, r.n, setupfile.Apply, setupfile.Request{Document: doc}) // the caller checks the effect
			}
		},
	}
}

func TestEveryOptionOfANewDomain(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	for _, row := range settingstest.Rows() {
		if row.Table.Source != admin.FromDomain {
			continue
		}
		for frontEnd, add := range r.adders() {
			name := row.Flag() + "." + frontEnd + ".example"
			add(name, row, "no such value")
			if r.n.engine.directory.Local(name) {
				t.Fatalf("%s was added with an invalid option", name)
			}
			add(name, row, row.Sample)
			r.apis[admin.Operator].get("/api/v1/domains/"+name).expect(200, apiField(row, row.Sample))
			logged := call(t, r.n, ops.AuditList, admin.AuditRequest{Target: name, Operation: string(ops.DomainAddWithOptions)}).Entries
			if len(logged) == 0 || logged[0].Request[row.Name] != row.Sample {
				t.Errorf("%s was not added together with its option: %+v", name, logged)
			}
		}
	}
}

func TestNoPendingDomainBeforeTheUpgrade(t *testing.T) {
	r := newOptionRig(t, feature.LevelHosting-1)
	rows := settingstest.Rows()
	trashExpiry, pending := rows[0], rows[1]
	for frontEnd, add := range r.adders() {
		add("a.example", pending, "on")
		if r.n.engine.directory.Local("a.example") {
			t.Fatalf("%s added an active domain", frontEnd)
		}
	}
	r.request(http.MethodPost, "/domains", `{"name":"a.example","pending":false,"max_accounts":-1}`).expect(201)
	r.adders()["file"]("b.example", trashExpiry, trashExpiry.Sample)
	r.apis[admin.Operator].get("/api/v1/domains/b.example").expect(200, apiField(trashExpiry, trashExpiry.Sample))
}

func TestBillingSystemNeedsOneRequestPerTask(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	const plan = `"pending":true,"suspended":false,"max_accounts":10,"max_aliases":-1,"total_quota_bytes":5000001,"default_quota_bytes":1000,"hourly_recipients":50`
	r.request(http.MethodPost, "/domains", `{"name":"c.example",`+plan+"}").expect(201, plan)
	r.request(http.MethodPost, "/domains", `{"name":"c.example","max_accounts":1}`).expect(409)
	r.request(http.MethodPost, "/domains", `{"name":"d.example","alias_of":"c.example","pending":true}`).expect(201, `"alias_of":"c.example"`, `"pending":true`)
	r.request(http.MethodPost, "/domains", `{"name":"e.example","alias_of":"unknown.example","pending":true}`)
	r.request(http.MethodPost, "/domains", `{"name":"e.example","hourly_recipients":0}`).expect(422)
	r.request(http.MethodPost, "/domains", `{"name":"e.example","total_quota":5}`).expect(422)
	r.request(http.MethodGet, "/domains/e.example", "").expect(404)
	r.apis[admin.DomainAdmin].send(http.MethodPost, "/api/v1/domains", "application/json", strings.NewReader(`{"name":"e.example","pending":true}`)).expect(403)

	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: "a@c.example", NoPassword: true, Quota: new(int64(7000))})
	const usage = `"usage":{"used_bytes":0,"accounts":1,"aliases":0,"assigned_bytes":7000,"unlimited_accounts":0,"incomplete":false}`
	r.request(http.MethodGet, "/domains/c.example", "").expect(200, plan, usage)
	r.request(http.MethodGet, "/domains/c.example?usage=false", "").expect(200, `!"usage"`)
	r.request(http.MethodGet, "/domains/example.org", "").expect(200, `!"usage"`)
	r.request(http.MethodGet, "/domains/example.org?usage=true", "").expect(200, `"used_bytes"`)
	r.request(http.MethodGet, "/domains?usage=true&limit=1", "").expect(200, usage, "next_cursor", "!d.example")
	r.request(http.MethodGet, "/domains", "").expect(200, `!"usage"`)
	r.apis[admin.DomainAdmin].get("/api/v1/domains?usage=true").expect(200, `"usage"`, "!c.example")

	for _, change := range []string{`"pending":false`, `"max_accounts":-1`, `"total_quota_bytes":0`, `"suspended":true`, `"suspended":false`} {
		r.request(http.MethodPatch, "/domains/c.example", "{"+change+"}").expect(200, change)
	}
}

func TestConsoleShowsThePlan(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	const page, save = "/domains/show?name=example.org", "/domains/options?name=example.org"
	operator, customer := r.consoles[admin.Operator], r.consoles[admin.DomainAdmin]
	operator.get(page).expect(200, "<details><summary>Host this domain", "!Plan and usage", "!assigned")
	operator.get(page+"&usage=yes").expect(200, "Plan and usage", "0 B used")
	for _, path := range []string{"/", "/domains", page} {
		customer.get(path).expect(200, "!Plan", "!Suspend", "!pending", "!Maximum accounts", "!Storage")
	}

	plan := map[string]string{"pending": "on", "max_accounts": "10", "max_aliases": "5", "total_quota": "50GiB"}
	if err := r.set(settings.DomainOptions(), plan); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{"/", page} {
		customer.get(path).expect(200, "4 of 10 accounts", "0 of 5 aliases", "of 50.0 GiB assigned", "example.org is pending", "!Activate<", "!Save plan")
	}
	operator.get("/domains").expect(200, `warning">Pending`, `!error">Suspended`)
	operator.get(page).expect(200, "4 of 10 accounts", `<button name="pending" value="off">Activate`, `<button name="suspended" value="on">Suspend`, "Save plan")
	operator.post(save, "pending", "off", "shown_pending", "on", "confirmed", "yes").expect(200, "Return to pending", "!is pending")

	call(t, r.n, ops.DomainAddWithOptions, admin.DomainRequest{Domain: "c.example", Options: map[string]string{"suspended": "on"}})
	operator.get("/domains").expect(200, `error">Suspended`, `!warning">Pending`)
	operator.get("/domains/show?name=c.example").expect(200, "c.example is suspended", "Lift suspension")
}
