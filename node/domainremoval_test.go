package node

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// newLeavingTenant returns a node on which rival has five accounts, and outbound mail is held.
func newLeavingTenant(t *testing.T) *tenants {
	cfg := config(t.TempDir())
	outside(t, &cfg)
	f := &tenants{t, withUsers(t, cfg), make(map[string]covey.AccountID)}
	call(t, f.n, ops.QueueHold, admin.HoldRequest{Hold: true})
	call(t, f.n, ops.DomainAdd, admin.Name{Name: rival})
	for _, local := range []string{"ann", "b", "c", "d", "info"} {
		name := local + "@" + rival
		f.ids[name] = call(t, f.n, ops.UserAdd, admin.UserRequest{Address: name, Hash: new(cheapPassword)}).ID
	}
	return f
}

func TestRemoveDomainWithAccounts(t *testing.T) {
	pagesize.Set(t, 2)
	f := newLeavingTenant(t)
	n := f.n
	const second, third = "second.example", "third.example"
	call(t, n, ops.DomainAdd, admin.Name{Name: second})
	call(t, n, ops.DomainAdd, admin.Name{Name: third})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "@" + second, Targets: []string{"@" + rival}})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "@" + third, Targets: []string{"@" + rival}})
	for _, name := range []string{"@" + rival, "x@" + rival, "y@" + rival, "z@" + second} {
		call(t, n, ops.AliasAdd, admin.Alias{Address: name, Targets: []string{rivalUser}})
	}
	call(t, n, ops.UserShare, admin.Share{Address: bobAddr, Delegate: rivalUser})
	call(t, n, ops.UserShare, admin.Share{Address: rivalUser, Delegate: aliceAddr})
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: aliceAddr, Role: admin.DomainAdmin, Domains: []string{rival}})
	token := f.as(admin.DomainAdmin, rival)
	f.submit(aliceAddr, "friend@example.net") // another customer's mail is no obstacle

	want := ops.RemovedDomain{Domain: rival, Accounts: 5, Aliases: 4, DomainAliases: []string{second, third}, Recoverable: true}
	for _, dryRun := range []bool{true, false} {
		got := call(t, n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: strings.ToUpper(rival), DryRun: dryRun})
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("dry run %t (-want +got):\n%s", dryRun, diff)
		}
	}
	if left := call(t, n, ops.DomainList, admin.Empty{}); len(left) != 1 || left[0].Accounts != 2 {
		t.Errorf("domains left: %+v", left)
	}
	if removed := call(t, n, ops.UserRemoved, admin.RemovedPage{}); len(removed) != 5 {
		t.Errorf("recoverable accounts: %+v", removed)
	}
	if log := call(t, n, ops.AuditList, admin.AuditRequest{Operation: string(ops.DomainRemoveAll)}); len(log.Entries) != 1 {
		t.Errorf("audit entries: %+v", log.Entries)
	}

	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	call(t, n, ops.UserAdd, admin.UserRequest{Address: rivalUser, Hash: new(cheapPassword)})
	if _, err := control.Run(token, n.control, ops.UserShow, admin.Name{Name: rivalUser}); !errors.Is(err, covey.Denied) {
		t.Errorf("the former customer's token shows the new owner's account: %v", err)
	}
	if roles := call(t, n, ops.RoleList, admin.Empty{}); len(roles) != 1 || len(roles[0].Domains) != 0 {
		t.Errorf("roles: %+v", roles)
	}
	if shares := call(t, n, ops.UserShares, admin.Name{}); len(shares) != 0 {
		t.Errorf("shares: %+v", shares)
	}
}

func TestRemoveDomainChecksFirst(t *testing.T) {
	pagesize.Set(t, 2)
	f := newLeavingTenant(t)
	n := f.n
	const last = "info@" + rival
	rejects := func(force bool, want string) {
		t.Helper()
		_, err := try(t, n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival, Force: force})
		if !errors.Is(err, covey.InUse) || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want InUse with %q", err, want)
		}
		if removed := call(t, n, ops.UserRemoved, admin.RemovedPage{Prefix: rival}); len(removed) > 0 {
			t.Fatalf("%s, but it removed %+v", want, removed)
		}
	}
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: last, Role: admin.Operator})
	rejects(true, "is an operator")
	call(t, n, ops.RoleRemove, admin.Name{Name: last})

	journal := admin.RouteKey{Kind: "journal", Match: "example.org"}
	call(t, n, ops.RouteAdd, admin.RouteRequest{Route: admin.Route{RouteKey: journal, RouteOptions: admin.RouteOptions{To: last}}})
	rejects(true, "journal example.org")
	call(t, n, ops.RouteRemove, journal)

	call(t, n, ops.DomainAdd, admin.Name{Name: "second.example"})
	call(t, n, ops.UserAdd, admin.UserRequest{Address: "own@second.example", Hash: new(cheapPassword)})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "@second.example", Targets: []string{"@" + rival}})
	rejects(true, "has accounts of its own")
	call(t, n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: "second.example"})

	f.submit(rivalUser, "friend@example.net")
	rejects(false, "outbound queue")
	call(t, n, ops.DomainSet, admin.DomainRequest{Domain: rival, Options: map[string]string{"suspended": "on"}})
	if r := call(t, n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival, Force: true}); !r.Queued || r.Accounts != 5 {
		t.Errorf("forced removal: %+v", r)
	}
	call(t, n, ops.QueueHold, admin.HoldRequest{})
	queue, err := n.control.OutboundQueue().List(f.as(admin.Operator), admin.OutgoingRequest{}, 10)
	if err != nil || len(queue.Messages) != 1 || queue.Messages[0].Recipients[0].State != "held" {
		t.Errorf("the suspended domain's mail is not on hold: %+v, %v", queue, err)
	}
}

func TestRemoveDomainTwiceWhileItsAdminAddsAccounts(t *testing.T) {
	pagesize.Set(t, 2)
	f := newLeavingTenant(t)
	customer := f.as(admin.DomainAdmin, rival)
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range 200 { // descending, so that each is behind the removal's cursor
			r := admin.UserRequest{Address: fmt.Sprintf("a%03d@%s", 200-i, rival), Hash: new(cheapPassword)}
			if _, err := control.Run(customer, f.n.control, ops.UserAdd, r); err != nil {
				return
			}
		}
	})
	for range 2 {
		wg.Go(func() {
			_, err := try(t, f.n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival})
			if err != nil && !errors.Is(err, covey.NotFound) && !strings.Contains(err.Error(), "can be repeated") {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if _, err := try(t, f.n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival}); err != nil && !errors.Is(err, covey.NotFound) {
		t.Error(err)
	}
	if left := call(t, f.n, ops.DomainList, admin.Empty{}); len(left) != 1 {
		t.Errorf("domains left: %+v", left)
	}
}

func TestRemoveDomainInConsoleAndAPI(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	ann := call(t, n, ops.UserAdd, admin.UserRequest{Address: rivalUser, Hash: new(cheapPassword)})
	u.logIn("alice").get("/domains/show?name="+rival).expect(200, "/domains/remove-all")
	u.post("/domains/remove-all?name=example.org").expect(409, "is an operator")
	u.post("/domains/remove-all?name="+rival).expect(200, "1 account and 0 aliases will be removed")
	u.post("/domains/remove-all?name="+rival, "confirmed", "yes").expect(200, "was removed, with 1 account")

	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	call(t, n, ops.DomainSet, admin.DomainRequest{Domain: rival, Options: map[string]string{"max_accounts": "10"}})
	revive := fmt.Sprintf("/accounts/revive?id=%d", ann.ID)
	u.post(revive).expect(200, "former customer", "!was recovered")
	u.post(revive, "confirmed", "yes").expect(200, "was recovered")

	api := func(r admin.TokenRequest, query string) *consoleUser {
		u.header.Set("Authorization", "Bearer "+call(t, n, ops.TokenCreate, r).Secret)
		return u.send(http.MethodDelete, "/api/v1/domains/"+rival+query, "application/json", strings.NewReader(""))
	}
	api(admin.TokenRequest{Name: "customer", Role: admin.DomainAdmin, Domains: []string{rival}}, "?with_accounts=true").expect(403)
	api(admin.TokenRequest{Name: "a", Role: admin.Operator}, "?force=true").expect(422, "with_accounts")
	api(admin.TokenRequest{Name: "b", Role: admin.Operator}, "?with_accounts=true").expect(204)
	api(admin.TokenRequest{Name: "c", Role: admin.Operator}, "?with_accounts=true").expect(404)
}

func TestRemovePendingDomainWaitsForMailToIt(t *testing.T) {
	t.Parallel()
	f := newLeavingTenant(t)
	call(t, f.n, ops.DomainSet, admin.DomainRequest{Domain: rival, Options: map[string]string{"pending": "on"}})
	f.submit(aliceAddr, rivalUser)
	if _, err := try(t, f.n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival}); !errors.Is(err, covey.InUse) {
		t.Fatalf("got %v, want InUse", err)
	}
	call(t, f.n, ops.DomainRemoveAll, ops.DomainRemoval{Domain: rival, Force: true})
	queue, err := f.n.control.OutboundQueue().List(f.as(admin.Operator), admin.OutgoingRequest{To: rival}, 10)
	if err != nil || len(queue.Messages) != 1 {
		t.Errorf("the other customer's mail is not queued: %+v, %v", queue, err)
	}
}
