package node

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/setupfile"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
)

// newPlanRig returns a node whose domain example.org has a plan, and four accounts without a quota.
func newPlanRig(t *testing.T, plan map[string]string) *optionRig {
	r := newOptionRig(t, directory.Level)
	call(t, r.n, ops.DomainSet, admin.DomainRequest{Domain: "example.org", Options: plan})
	return r
}

func TestPlanLimitsReachEveryAdmin(t *testing.T) {
	r := newPlanRig(t, map[string]string{option.MaxAccounts: "6", option.MaxAliases: "0", option.TotalQuota: "3GiB", option.DefaultQuota: "1GiB"})
	var added atomic.Int32
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			u, err := try(t, r.n, ops.UserAdd, admin.UserRequest{Address: fmt.Sprintf("u%d@example.org", i), NoPassword: true})
			if err == nil && u.Quota == 1<<30 {
				added.Add(1)
			} else if !errors.Is(err, covey.Limit) {
				t.Errorf("account %d: %+v, %v", i, u, err)
			}
		})
	}
	wg.Wait()
	if added.Load() != 2 {
		t.Fatalf("%d accounts were added, want 2", added.Load())
	}
	const full = "example.org has 6 of 6 accounts; remove an account, or ask for a larger plan"
	for _, role := range []admin.Role{admin.Operator, admin.DomainAdmin} {
		send := func(method, path, body string) *consoleUser {
			return r.apis[role].send(method, "/api/v1"+path, "application/json", strings.NewReader(body))
		}
		send(http.MethodPost, "/accounts", `{"address":"new@example.org","password":"correct horse battery"}`).expect(422, full+`"`)
		send(http.MethodPost, "/aliases", `{"address":"info@example.org","targets":["carol@example.org"]}`).expect(422, "example.org has 0 of 0 aliases")
		send(http.MethodPatch, "/accounts/"+optionsAddr, `{"quota_bytes":2147483648}`).expect(422, "has assigned 2.0 GiB of its total quota of 3.0 GiB")
		r.consoles[role].post("/accounts/edit?address="+optionsAddr, "quota", "2 GiB", "shown_quota", "unlimited").expect(422, "of its total quota")
	}
	call(t, r.n, ops.ClusterSet, admin.Settings{WebmailURL: new("https://mail.example.org")})
	if _, err := try(t, r.n, ops.UserInvite, admin.InviteRequest{Address: "new@example.org"}); !errors.Is(err, covey.Limit) {
		t.Errorf("an invitation: %v", err)
	}
	result := call(t, r.n, ops.UserImport, admin.ImportRequest{Lines: []string{"new@example.org", "other@example.org secret"}, NoPassword: []bool{true, false}})
	if result.Failed != 2 || strings.Count(strings.Join(result.Errors, "\n"), full) != 2 {
		t.Errorf("an import: %+v", result)
	}
}

func TestQuotaBeyondThePlanChangesNothing(t *testing.T) {
	r := newPlanRig(t, map[string]string{option.TotalQuota: "1GiB"})
	carol := func() directory.Credentials {
		c, err := r.n.engine.directory.Credentials(t.Context(), covey.Address{Local: "carol", Domain: "example.org"})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	request := admin.UserRequest{Address: optionsAddr, Password: new("correct horse battery"), Quota: new(int64(2 << 30)), Disabled: new(true)}
	_, err := try(t, r.n, ops.UserSet, request)
	if c := carol(); !errors.Is(err, covey.Limit) || c.Hash != "" || c.Disabled || c.Quota != 0 {
		t.Errorf("got %v, and the account is %+v", err, c)
	}
	request.Quota = new(int64(1 << 30))
	call(t, r.n, ops.UserSet, request)
	if c := carol(); c.Hash == "" || !c.Disabled || c.Quota != 1<<30 {
		t.Errorf("the account is %+v", c)
	}
}

func TestSetupFileFitsThePlanOrChangesNothing(t *testing.T) {
	r := newPlanRig(t, map[string]string{option.MaxAccounts: "4"})
	const entries = `
[[account]]
address = "one@example.org"
[[account]]
address = "two@example.org"
quota = "-1"
[[account]]
address = "carol@example.org"
quota = "2GiB"
[[alias]]
address = "info@example.org"
targets = ["one@example.org"]
`
	apply := func(plan string, dryRun bool) (setupfile.Result, error) {
		doc, err := setupfile.Source{Name: "file"}.Parse([]byte("[[domain]]\nname = 'example.org'\ndefault_quota = '1GiB'\n" + plan + entries))
		if err != nil {
			t.Fatal(err)
		}
		return try(t, r.n, setupfile.Apply, setupfile.Request{Document: doc, DryRun: dryRun})
	}
	for plan, want := range map[string]string{
		"":                                      "has 4 of 4 accounts",
		"max_accounts = '5'":                    "has 5 of 5 accounts",
		"max_accounts = '6'\nmax_aliases = '0'": "has 0 of 0 aliases",
		"max_accounts = '6'\ntotal_quota = '3GiB'": "has assigned 2.0 GiB",
	} {
		for _, dryRun := range []bool{true, false} {
			if _, err := apply(plan, dryRun); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("with %q: got %v, want %q", plan, err, want)
			}
		}
	}
	if plan := (directory.Hosting{Directory: r.n.engine.directory}).Plan("example.org"); plan.MaxAccounts != 4 || plan.DefaultQuota != 0 {
		t.Errorf("a rejected file changed the plan to %+v", plan)
	}
	for _, changes := range []bool{true, false} {
		if result, err := apply("max_accounts = '6'\nmax_aliases = '1'\ntotal_quota = '4GiB'", false); err != nil || result.Changed != changes {
			t.Errorf("got %+v, %v", result, err)
		}
	}
}

func TestDomainAliasStaysUnderThePlan(t *testing.T) {
	r := newOptionRig(t, directory.Level)
	call(t, r.n, ops.DomainAdd, admin.Name{Name: "example.com"})
	token := call(t, r.n, ops.TokenCreate, admin.TokenRequest{Name: "both", Role: admin.DomainAdmin, Domains: []string{"example.com", "example.org"}})
	customer := newConsoleUser(t, r.n)
	customer.header.Set("Authorization", "Bearer "+token.Secret)
	unlink := func() int {
		call(t, r.n, ops.AliasAdd, admin.Alias{Address: "@example.com", Targets: []string{"@example.org"}})
		return customer.send(http.MethodDelete, "/api/v1/aliases/@example.com", "", nil).status
	}
	if status := unlink(); status/100 != 2 {
		t.Fatalf("without a plan: status %d", status)
	}
	call(t, r.n, ops.DomainSet, admin.DomainRequest{Domain: "example.org", Options: map[string]string{option.MaxAccounts: "4"}})
	if status := unlink(); status != http.StatusForbidden {
		t.Errorf("with a plan: status %d", status)
	}
	body := strings.NewReader(`{"address":"new@example.com","password":"correct horse battery"}`)
	customer.send(http.MethodPost, "/api/v1/accounts", "application/json", body).expect(422, "example.org has 4 of 4 accounts")

	// Admins see the numbers that are enforced.
	call(t, r.n, ops.DomainSet, admin.DomainRequest{Domain: "example.org", Options: map[string]string{option.MaxAccounts: "5", option.MaxAliases: "2", option.TotalQuota: "2GiB"}})
	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: "new@example.com", NoPassword: true, Quota: new(int64(1 << 30))})
	call(t, r.n, ops.AliasAdd, admin.Alias{Address: "info@example.com", Targets: []string{"new@example.com"}})
	for _, path := range []string{"/", "/domains/show?name=example.org"} {
		r.consoles[admin.DomainAdmin].get(path).expect(200, "5 of 5 accounts", "1 of 2 aliases", "1.0 GiB of 2.0 GiB assigned", "!example.com")
	}
	customer.get("/api/v1/domains/example.org").expect(200, `"accounts":4`, `"accounts":5,"aliases":1,"assigned_bytes":1073741824`)
}
