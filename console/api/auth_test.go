package api

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/logon"
	"github.com/covey-mail/covey/node/admin"
	nodecluster "github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/folder"
	noderoute "github.com/covey-mail/covey/node/route"
)

// maxFailures is the number of failed logins after which a testAPI blocks its client.
const maxFailures = 10

// A testAPI is a Server with a real directory, token verification and authorization, but without
// mail or other nodes. An operation that needs those panics, and the response has status 500.
type testAPI struct {
	*Server
	t      *testing.T
	dir    *directory.Service
	quorum *directorytest.Proposer
	now    time.Time // the clock by which tokens expire
}

// newTestAPI returns an API for two customers' domains. Each has the accounts ann and ben, and the
// alias team.
func newTestAPI(t *testing.T) *testAPI {
	a := &testAPI{t: t, now: time.Now()}
	a.dir, a.quorum = directorytest.Open(t)
	for _, domain := range []string{"own.example", "rival.example"} {
		directorytest.Add(t, a.dir, "ann@"+domain, "")
		directorytest.Add(t, a.dir, "ben@"+domain, "")
		directorytest.Alias(t, a.dir, "team@"+domain, "ann@"+domain)
	}
	logins, err := logon.New(logon.Config{Directory: a.dir, Delay: -1, PerAddr: maxFailures, Now: func() time.Time { return a.now }})
	a.must(err)
	a.Server = New(Config{
		Control: control.New(control.Config{
			Directory: a.dir, Logon: logins, Table: noderoute.NewTable(),
			Folder: &folder.Folder{ID: directorytest.Node}, Links: &nodecluster.Links{Net: new(peer.Net)}, Logger: slog.New(slog.DiscardHandler),
		}),
		ClientOf: func(context.Context) httpd.Client { return httpd.Client{Remote: netip.MustParseAddr("192.0.2.1")} },
	})
	return a
}

func (a *testAPI) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// token creates a token that is named after its role and is valid for a day. It returns the value
// of the Authorization header.
func (a *testAPI) token(role admin.Role, domains ...string) string {
	a.t.Helper()
	t, err := a.cfg.Control.CreateToken(a.t.Context(), admin.TokenRequest{Name: string(role), Role: role, Domains: domains, Expires: a.now.Add(24 * time.Hour)})
	a.must(err)
	return "Bearer " + t.Secret
}

// send serves a request such as "GET /domains".
func (a *testAPI) send(authorization, request string, body io.Reader) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(a.t.Context(), method, basePath+path, body)
	r.Header.Set("Authorization", authorization)
	r.Header.Set("Content-Type", "application/json")
	a.ServeHTTP(w, r)
	return w
}

// want is like send, and checks the status.
func (a *testAPI) want(status int, authorization, request, body string) *httptest.ResponseRecorder {
	a.t.Helper()
	w := a.send(authorization, request, strings.NewReader(body))
	if w.Code != status {
		a.t.Errorf("%s %s: status %d, want %d: %s", request, body, w.Code, status, w.Body)
	}
	return w
}

// wantNoChange checks, when the test ends, that no command was applied to the directory since.
func (a *testAPI) wantNoChange() {
	before := a.dir.Applied()
	a.t.Cleanup(func() {
		if n := a.dir.Applied() - before; n > 0 {
			a.t.Errorf("%d commands were applied to the directory", n)
		}
	})
}

// A testRequest is a valid request for one route, which concerns rival.example if it names an object.
type testRequest struct{ id, request, body string }

func (r testRequest) reads() bool { return strings.HasPrefix(r.request, "GET ") }

func (r testRequest) under(prefixes ...string) bool {
	_, path, _ := strings.Cut(r.request, " ")
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(path, p) })
}

func (r testRequest) operatorOnly() bool {
	return r.under("/nodes", "/cluster", "/backups", "/tokens", "/rules")
}

// requests returns a request for every route in the OpenAPI document, so that a new route is tested too.
func (a *testAPI) requests() (list []testRequest) {
	bodies := map[string]string{
		"create_account":     `{"address":"new@rival.example","password":"a long password"}`,
		"create_alias":       `{"address":"new@rival.example","targets":["ann@own.example"]}`,
		"import_accounts":    `{"file":"Email,Name\nnew@rival.example,New\n"}`,
		"search_mail":        `{"query":"invoice","domain":"rival.example"}`,
		"remove_mail":        `{"query":"invoice","account":"ann@rival.example","refs":["x"]}`,
		"move_account":       `{"shard":1}`,
		"leave":              `{"disable":true}`,
		"change_accounts":    `{"action":"disable","addresses":["ann@rival.example"]}`,
		"rename_account":     `{"address":"new@own.example"}`,
		"set_password":       `{"password":"a long password"}`,
		"set_sender":         `{"list":"block"}`,
		"set_account_sender": `{"list":"block"}`,
		"update_spam_filing": `{"filing":"off"}`,
		"set_share":          `{"send_as":true}`,
		"set_calendar_share": `{"read_only":true}`,
		"update_account":     `{"disabled":true}`,
		"update_settings":    `{"quota_bytes":1}`,
		"update_domain":      `{"language":"de"}`,
		"update_alias":       `{"targets":["ann@own.example"]}`,
	}
	names := strings.NewReplacer(basePath, "", "/aliases/{address}", "/aliases/team@rival.example", "{address}", "ann@rival.example",
		"{target}", "ann@own.example", "{delegate}", "ann@own.example", "{domain}", "rival.example", "{sender}", "bad.example", "{selector}", "s1", "{id}", "1", "{node}", "1")
	var doc struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	a.must(json.Unmarshal(a.want(http.StatusOK, "", "GET /openapi.json", "").Body.Bytes(), &doc))
	for path, methods := range doc.Paths {
		for method, op := range methods {
			list = append(list, testRequest{op.OperationID, strings.ToUpper(method) + " " + names.Replace(path), bodies[op.OperationID]})
		}
	}
	if len(list) == 0 {
		a.t.Fatal("the document has no routes")
	}
	return list
}

func TestEveryRouteNeedsAToken(t *testing.T) {
	a := newTestAPI(t)
	secret := strings.TrimPrefix(a.token(admin.Operator), "Bearer ")
	a.wantNoChange()
	for _, r := range append(a.requests(), testRequest{request: "GET /unknown"}) {
		for _, authorization := range []string{"", "Bearer ", "Basic " + secret, secret} {
			w := a.want(http.StatusUnauthorized, authorization, r.request, r.body)
			if got := w.Header().Get("WWW-Authenticate"); got != `Bearer realm="covey"` {
				t.Errorf("%s: the challenge is %q", r.request, got)
			}
		}
	}
	a.want(http.StatusOK, "bearer "+secret, "GET /whoami", "")
	a.want(http.StatusNotFound, "Bearer "+secret, "GET /unknown", "")
	a.want(http.StatusMethodNotAllowed, "Bearer "+secret, "PUT /whoami", "")
}

// The response does not reveal whether the token has ever existed.
func TestInvalidTokensAreRejectedAlike(t *testing.T) {
	a := newTestAPI(t)
	expired := a.token(admin.ReadOnly)
	a.want(http.StatusOK, expired, "GET /whoami", "")
	a.now = a.now.Add(24 * time.Hour)
	revoked, replaced := a.token(admin.DomainAdmin, "own.example"), a.token(admin.Operator)
	a.want(http.StatusOK, revoked, "GET /whoami", "")
	a.want(http.StatusOK, replaced, "GET /whoami", "")
	a.must(a.dir.RemoveToken(t.Context(), string(admin.DomainAdmin)))
	a.must(a.dir.RemoveToken(t.Context(), string(admin.Operator)))
	valid := a.token(admin.Operator)

	unknown := a.want(http.StatusUnauthorized, "Bearer unknown", "GET /whoami", "")
	checkProblem(t, unknown, http.StatusUnauthorized)
	for name, authorization := range map[string]string{"expired": expired, "revoked": revoked, "replaced": replaced, "truncated": valid[:len(valid)-1]} {
		w := a.send(authorization, "GET /whoami", nil)
		if w.Code != unknown.Code || w.Body.String() != unknown.Body.String() || !strings.Contains(w.Header().Get("WWW-Authenticate"), "invalid_token") {
			t.Errorf("%s token: %d %v %s", name, w.Code, w.Header(), w.Body)
		}
	}
	a.want(http.StatusOK, valid, "GET /whoami", "")
}

func TestFailedLoginsAreRateLimited(t *testing.T) {
	a := newTestAPI(t)
	for i := range maxFailures {
		a.want(http.StatusUnauthorized, "Bearer "+strings.Repeat("x", i+1), "GET /whoami", "")
	}
	if w := a.want(http.StatusTooManyRequests, "Bearer y", "GET /whoami", ""); w.Header().Get("Retry-After") == "" {
		t.Error("the response has no Retry-After")
	}
}

// Without a quorum, a node cannot know whether another node has revoked the token.
func TestTokenIsNotAcceptedWithoutAQuorum(t *testing.T) {
	a := newTestAPI(t)
	operator := a.token(admin.Operator)
	a.want(http.StatusOK, operator, "GET /whoami", "") // a recent confirmation is not enough
	a.quorum.Fail(covey.Unavailable)
	a.want(http.StatusServiceUnavailable, operator, "GET /whoami", "")
	a.quorum.Fail(nil)
	a.want(http.StatusOK, operator, "GET /whoami", "")
}

func TestTokenRevokedDuringItsRequest(t *testing.T) {
	a := newTestAPI(t)
	operator := a.token(admin.Operator)
	body, client := io.Pipe()
	done := make(chan int)
	go func() {
		defer body.Close()
		done <- a.send(operator, "POST /domains", body).Code
	}()
	_, err := io.WriteString(client, `{"name":"new.example"}`) // returns once the token has been verified
	a.must(err)
	a.must(a.dir.RemoveToken(t.Context(), string(admin.Operator)))
	a.must(client.Close())
	if status := <-done; status/100 != 4 || a.dir.Local("new.example") {
		t.Errorf("status %d; the domain was created: %t", status, a.dir.Local("new.example"))
	}
}

func TestOperatorManagesEveryDomain(t *testing.T) {
	a := newTestAPI(t)
	operator := a.token(admin.Operator)
	a.want(http.StatusCreated, operator, "POST /domains", `{"name":"new.example"}`)
	a.want(http.StatusCreated, operator, "POST /aliases", `{"address":"all@new.example","targets":["ann@own.example","ann@rival.example"]}`)
	a.want(http.StatusOK, operator, "PUT /accounts/ann@rival.example/role", `{"role":"operator"}`)
	a.want(http.StatusOK, operator, "GET /tokens", "")
}

func TestReadOnlyTokenChangesNothing(t *testing.T) {
	a := newTestAPI(t)
	readOnly := a.token(admin.ReadOnly)
	a.wantNoChange()
	for _, r := range a.requests() {
		if !r.reads() || r.operatorOnly() {
			checkProblem(t, a.want(http.StatusForbidden, readOnly, r.request, r.body), http.StatusForbidden)
		}
	}
	for _, path := range []string{"/domains/rival.example", "/aliases/team@rival.example", "/admins", "/audit", "/settings"} {
		a.want(http.StatusOK, readOnly, "GET "+path, "")
	}
}

func TestDomainAdminCannotReachOtherDomains(t *testing.T) {
	a := newTestAPI(t)
	own := a.token(admin.DomainAdmin, "own.example")
	a.wantNoChange()
	for _, r := range a.requests() {
		if r.under("/accounts/bulk") { // it has a result for each account
			if body := a.want(http.StatusOK, own, r.request, r.body).Body.String(); !strings.Contains(body, `"failed":1`) {
				t.Errorf("%s: %s", r.request, body)
			}
			continue
		}
		// These routes select messages instead of rejecting requests; see TestAPIRoles in node/nodetest.
		if !r.under("/queue", "/mail/undo") && (!r.reads() || r.operatorOnly() || r.under("/admins", "/settings", "/spam") || strings.Contains(r.request, "rival")) {
			a.want(http.StatusForbidden, own, r.request, r.body)
		}
	}
	a.want(http.StatusForbidden, own, "POST /aliases", `{"address":"new@own.example","targets":["ann@rival.example"]}`)
	a.want(http.StatusForbidden, own, "POST /accounts/ann@own.example/rename", `{"address":"new@rival.example"}`)
	a.want(http.StatusForbidden, own, "PUT /accounts/ann@own.example/shares/ann@rival.example", `{"send_as":true}`)
	a.want(http.StatusForbidden, own, "PUT /accounts/ann@own.example/role", `{"role":"operator"}`)
	for _, path := range []string{"/whoami", "/domains", "/aliases"} {
		if body := a.want(http.StatusOK, own, "GET "+path, "").Body.String(); strings.Contains(body, "rival") || !strings.Contains(body, "own.example") {
			t.Errorf("%s shows %s", path, body)
		}
	}
	existing, missing := a.send(own, "GET /accounts/ann@rival.example", nil), a.send(own, "GET /accounts/nobody@rival.example", nil)
	if existing.Body.String() != missing.Body.String() {
		t.Errorf("the responses reveal which account exists: %s %s", existing.Body, missing.Body)
	}
}

func TestDomainAdminManagesOwnDomainButNotItsAdmins(t *testing.T) {
	a := newTestAPI(t)
	own := a.token(admin.DomainAdmin, "own.example")
	a.want(http.StatusCreated, own, "POST /aliases", `{"address":"new@own.example","targets":["ben@own.example"]}`)
	a.want(http.StatusOK, a.token(admin.Operator), "PUT /accounts/ann@own.example/role", `{"role":"operator"}`)
	a.wantNoChange()
	a.want(http.StatusForbidden, own, "PUT /accounts/ann@own.example/password", `{"password":"a long password"}`)
	a.want(http.StatusForbidden, own, "DELETE /accounts/ann@own.example/two-factor", "")
	a.want(http.StatusForbidden, own, "DELETE /accounts/ann@own.example", "")
	for _, body := range []string{`{"migrating":true}`, `{"migrating":false}`, `{"Migrating":true}`, `{"no_filters":true}`} {
		a.want(http.StatusForbidden, own, "PATCH /accounts/ben@own.example", body)
	}
	a.want(http.StatusForbidden, own, "POST /aliases", `{"address":"ann+reset@own.example","targets":["ben@own.example"]}`)
}
