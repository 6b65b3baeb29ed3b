package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/internal/sendlimit"
)

// A plannedDomain is a node whose domain example.org has a plan. Outbound mail stays in the queue.
type plannedDomain struct {
	*tenants
	admin context.Context // of example.org, and of free.example, which has no plan
}

func newPlannedDomain(t *testing.T) plannedDomain {
	t.Parallel()
	f := plannedDomain{tenants: &tenants{t: t, n: withOutboundAndConsole(t)}}
	call(t, f.n, ops.QueueHold, admin.HoldRequest{Hold: true})
	call(t, f.n, ops.DomainAdd, admin.Name{Name: "free.example"})
	f.setPlan(option.MaxAccounts, "10")
	f.admin = f.as(admin.DomainAdmin, "example.org", "free.example")
	return f
}

func (f plannedDomain) setPlan(name, text string) {
	call(f.t, f.n, ops.DomainSet, admin.DomainRequest{Domain: "example.org", Options: map[string]string{name: text}})
}

func adminCall[Req, Resp any](f plannedDomain, op ops.Op[Req, Resp], req Req) Resp {
	f.t.Helper()
	resp, err := control.Run(f.admin, f.n.control, op, req)
	if err != nil {
		f.t.Fatalf("%s as the domain's admin: %v", op, err)
	}
	return resp
}

func adminDenied[Req, Resp any](f plannedDomain, op ops.Op[Req, Resp], req Req) {
	f.t.Helper()
	if _, err := control.Run(f.admin, f.n.control, op, req); !errors.Is(err, covey.Denied) {
		f.t.Fatalf("%s %+v as the domain's admin: got %v, want Denied", op, req, err)
	}
}

// adminChanges applies a change to the whole queue, and returns the number of messages that it affected.
func (f plannedDomain) adminChanges(r admin.OutgoingRequest) (messages int) {
	f.t.Helper()
	for r.Shard = 1; int(r.Shard) <= f.n.cfg.Cluster.Shards; r.Shard++ {
		messages += len(adminCall(f, ops.OutgoingMail, r).Messages)
	}
	return messages
}

func (f plannedDomain) wantQueueLocked() {
	f.t.Helper()
	for _, change := range []admin.OutgoingChange{admin.HoldOutgoing, admin.ReleaseOutgoing, admin.RetryOutgoing, admin.BounceOutgoing, admin.DropOutgoing} {
		if n := f.adminChanges(admin.OutgoingRequest{From: "example.org", Change: change}); n != 0 {
			f.t.Fatalf("the domain's admin could %s %d messages", change, n)
		}
	}
	if n := len(leaving(f.t, f.n, admin.OutgoingRequest{})); n != 1 {
		f.t.Fatalf("%d messages are queued, want 1", n)
	}
}

func (f plannedDomain) wantHoldLocked(name string) {
	f.t.Helper()
	adminDenied(f, ops.SendingRelease, admin.Name{Name: name})
	adminDenied(f, ops.SendingRemove, admin.Name{Name: name})
	if h := adminCall(f, ops.SendingShow, admin.Name{Name: name}).Hold; h == nil || h.PlacedBy != admin.HeldByOperator {
		f.t.Fatalf("the hold on %s is %+v", name, h)
	}
}

func (f plannedDomain) holdAs(by directory.HoldOrigin) {
	id := call(f.t, f.n, ops.UserShow, admin.Name{Name: aliceAddr}).ID
	if _, err := sendlimit.Hold(f.t.Context(), f.n.engine.directory, id, "a reason", by); err != nil {
		f.t.Fatal(err)
	}
}

func TestWhoEndsAHold(t *testing.T) {
	alice := admin.HoldAccountRequest{Address: aliceAddr}
	var (
		operator       = func(f plannedDomain) { call(f.t, f.n, ops.SendingHold, alice) }
		domainAdmin    = func(f plannedDomain) { adminCall(f, ops.SendingHold, alice) }
		operatorSecure = func(f plannedDomain) { call(f.t, f.n, ops.UserSecure, admin.SecureRequest{Address: aliceAddr}) }
		adminSecure    = func(f plannedDomain) { adminCall(f, ops.UserSecure, admin.SecureRequest{Address: aliceAddr}) }
		limit          = func(f plannedDomain) { f.holdAs(directory.HeldByLimit) }
		unknown        = func(f plannedDomain) { f.holdAs("") }
		noPlan         = func(f plannedDomain) { f.setPlan(option.MaxAccounts, "unlimited") }
	)
	type steps []func(plannedDomain)
	f := newPlannedDomain(t)
	for _, tt := range []struct {
		name   string
		steps  steps
		locked bool
	}{
		{"domain admin", steps{domainAdmin}, false},
		{"limit", steps{limit}, false},
		{"operator", steps{operator}, true},
		{"unknown", steps{unknown, domainAdmin}, true},
		{"operator first", steps{operator, domainAdmin}, true},
		{"operator second", steps{domainAdmin, operator}, true},
		{"operator after a limit", steps{limit, operator}, true},
		{"secured by the domain admin", steps{adminSecure}, false},
		{"secured by an operator", steps{domainAdmin, operatorSecure, adminSecure}, true},
		{"no plan", steps{operator, noPlan}, false},
	} {
		t.Log(tt.name)
		for _, step := range tt.steps {
			step(f)
		}
		if tt.locked {
			f.wantHoldLocked(aliceAddr)
			call(t, f.n, ops.SendingRelease, admin.Name{Name: aliceAddr})
		} else {
			adminCall(f, ops.SendingRelease, admin.Name{Name: aliceAddr})
		}
	}
}

func TestOperatorsHoldOutlastsTheAccount(t *testing.T) {
	f := newPlannedDomain(t)
	holdAndSubmit(t, f.n, "spam")
	f.wantQueueLocked()

	const renamed = "alicia@example.org"
	adminDenied(f, ops.UserRename, admin.RenameRequest{Address: aliceAddr, To: "alice@free.example"})
	adminCall(f, ops.UserRename, admin.RenameRequest{Address: aliceAddr, To: renamed})
	f.wantHoldLocked(renamed)

	id := adminCall(f, ops.UserRemove, admin.Name{Name: renamed}).ID
	f.wantHoldLocked(fmt.Sprint("id:", id))
	f.wantQueueLocked()

	adminDenied(f, ops.UserRevive, admin.ReviveRequest{ID: id, Address: "alice@free.example"})
	adminCall(f, ops.UserRevive, admin.ReviveRequest{ID: id})
	f.wantHoldLocked(renamed)
	adminCall(f, ops.UserPurge, admin.Name{Name: renamed})
	f.wantQueueLocked()
}

func TestOperatorsHoldPassesToARecreatedAccount(t *testing.T) {
	f := newPlannedDomain(t)
	call(t, f.n, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	for _, create := range []func(){
		func() {
			adminCall(f, ops.UserAdd, admin.UserRequest{Address: "Alice@example.org", Hash: new(cheapPassword)})
		},
		func() {
			adminCall(f, ops.UserImport, admin.ImportRequest{First: 1, Lines: []string{aliceAddr + ":" + cheapPassword}})
		},
		func() { adminCall(f, ops.UserRename, admin.RenameRequest{Address: bobAddr, To: aliceAddr}) },
	} {
		adminCall(f, ops.UserPurge, admin.Name{Name: aliceAddr})
		create()
		f.wantHoldLocked(aliceAddr)
	}
}

func TestWhoEndsAHoldInTheQueue(t *testing.T) {
	f := newPlannedDomain(t)
	hold, release := admin.OutgoingRequest{Change: admin.HoldOutgoing}, admin.OutgoingRequest{Change: admin.ReleaseOutgoing}
	f.submit(aliceAddr, "friend@far.example")
	if held, released := f.adminChanges(hold), f.adminChanges(release); held != 1 || released != 1 {
		t.Fatalf("the domain's admin held %d messages and released %d, want 1", held, released)
	}

	f.adminChanges(hold)
	leaving(t, f.n, hold)
	f.wantQueueLocked()
	adminCall(f, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	adminCall(f, ops.SendingRemove, admin.Name{Name: aliceAddr})
	f.wantQueueLocked()
	leaving(t, f.n, release)

	f.setPlan(option.MaxAccounts, "unlimited")
	leaving(t, f.n, hold)
	if n := f.adminChanges(release); n != 1 {
		t.Fatalf("without a plan, the domain's admin released %d messages, want 1", n)
	}
	f.adminChanges(hold) // whose origin is not recorded
	f.setPlan(option.MaxAccounts, "10")
	f.wantQueueLocked()
}

func TestDomainAdminLearnsOfAnOperatorsHold(t *testing.T) {
	f := newPlannedDomain(t)
	token := call(t, f.n, ops.TokenCreate, admin.TokenRequest{Name: "customer", Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	api := newConsoleUser(t, f.n)
	api.header.Set("Authorization", "Bearer "+token.Secret)
	request := func(method, path, body string) *consoleUser {
		return api.send(method, "/api/v1"+path, "application/json", strings.NewReader(body))
	}
	wantDenied := func() {
		t.Helper()
		path := "/queue/" + leaving(t, f.n, admin.OutgoingRequest{From: aliceAddr})[0].Delivery
		for _, action := range []string{"hold", "release", "retry", "bounce"} {
			request("POST", path+"/"+action, "").expect(403, "operator")
		}
		request("DELETE", path, "").expect(403, "operator")
		request("POST", "/queue/release", `{"all":true}`).expect(403, "1 message")
		request("POST", "/queue/release", `{"account":"`+bobAddr+`"}`).expect(200, "!skipped")
	}
	holdAndSubmit(t, f.n, "spam")
	wantDenied()
	api.get("/api/v1/held-accounts").expect(200, `"placed_by":"operator"`)
	leaving(t, f.n, admin.OutgoingRequest{Change: admin.HoldOutgoing})
	call(t, f.n, ops.SendingRelease, admin.Name{Name: aliceAddr})
	wantDenied()

	f.submit(bobAddr, "friend@far.example")
	request("POST", "/queue/hold", `{"all":true}`).expect(200, `"messages":1`, `"skipped":1`)
	call(t, f.n, ops.RoleSet, admin.RoleRequest{Address: bobAddr, Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	u := newConsoleUser(t, f.n).logIn("bob").get("/queue?from=example.org")
	u.post("/queue/change", "do", "release", "until", fmt.Sprint(time.Now().Add(time.Hour).UnixNano()), "from", "example.org").expect(200, "1 message that an operator holds")
}

func TestWhoLiftsALoginBlock(t *testing.T) {
	f := newPlannedDomain(t)
	dir := f.n.engine.directory
	block := func() {
		c, err := dir.Credentials(t.Context(), directorytest.Address(t, aliceAddr))
		if err == nil {
			err = dir.SetLoginBlock(t.Context(), c, directory.BlockedForPassword)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	unblock := admin.UnblockRequest{Address: aliceAddr, Force: true}
	adminCall(f, ops.UserSecure, admin.SecureRequest{Address: aliceAddr})
	block()
	adminCall(f, ops.UserUnblock, unblock)

	call(t, f.n, ops.UserSecure, admin.SecureRequest{Address: aliceAddr})
	block()
	adminDenied(f, ops.UserUnblock, unblock)
	adminDenied(f, ops.UserSecure, admin.SecureRequest{Address: aliceAddr}) // it would lift the block too
	call(t, f.n, ops.UserUnblock, unblock)
	block()
	f.setPlan(option.MaxAccounts, "unlimited")
	adminCall(f, ops.UserUnblock, unblock)
}

func TestDeniedServicesStayInAPlan(t *testing.T) {
	f := newPlannedDomain(t)
	deny := func(text string) admin.UserRequest {
		return admin.UserRequest{Address: aliceAddr, Options: map[string]string{option.Deny: text}}
	}
	call(t, f.n, ops.UserSet, deny("sending"))
	adminDenied(f, ops.UserSet, deny("none"))
	adminDenied(f, ops.UserSet, deny("pop3"))
	adminCall(f, ops.UserSet, deny("POP3, sending"))
	f.setPlan(option.MaxAccounts, "unlimited")
	adminCall(f, ops.UserSet, deny("none"))
}

func TestConsoleShowsWhoHolds(t *testing.T) {
	f := newPlannedDomain(t)
	call(t, f.n, ops.RoleSet, admin.RoleRequest{Address: bobAddr, Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	u := newConsoleUser(t, f.n).logIn("bob")
	u.get("/").expect(200, "!on hold")
	adminCall(f, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	u.get("/").expect(200, aliceAddr+" is on hold", `href="/sending"`)
	u.get("/sending/account?address="+aliceAddr).expect(200, "by a domain admin", "Release held mail", "!Hold outbound mail")
	call(t, f.n, ops.SendingHold, admin.HoldAccountRequest{Address: aliceAddr})
	u.get("/sending").expect(200, "only an operator can end it")
	u.get("/sending/account?address="+aliceAddr).expect(200, "only an operator can end it", "!Release held mail")
}
