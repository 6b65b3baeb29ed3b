package node

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func TestNearlyFullAccountIsWarnedAndListed(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	cfg.Listen.Console = []string{"127.0.0.1:0"}
	n := withUsers(t, cfg)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: aliceAddr, Role: admin.Operator})
	for range 10 {
		send(t, n, strings.Repeat("x", 400))
	}
	before := call(t, n, ops.NodeStatus, admin.Empty{})
	used := call(t, n, ops.UserShow, admin.Name{Name: aliceAddr}).Bytes
	call(t, n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Quota: &used, Forward: &admin.Forwarding{To: &[]string{bobAddr}, KeepCopy: new(false)}})
	servertest.WaitFor(t, "the warning is stored", func() bool { return messages(t, n) == 11 })
	if got := pop(t, n).say("RETR 11", "Your mailbox uses"); !strings.Contains(got, "Return-Path: <>") || !strings.Contains(got, "95% full") {
		t.Errorf("the warning:\n%s", got)
	}
	after := call(t, n, ops.NodeStatus, admin.Empty{})
	if before.NearlyFull != nil || after.NearlyFull == nil || len(after.Problems) > len(before.Problems) {
		t.Errorf("status lists %+v, then %+v with the problems %q", before.NearlyFull, after.NearlyFull, after.Problems)
	}
	newConsoleUser(t, n).logIn("alice").get("/accounts/nearly-full").expect(200, ">alice@example.org</a></th>", "<meter", "!bob@")
	call(t, n, ops.DomainAdd, admin.Name{Name: "other.example"})
	for domain, want := range map[string]int{"example.org": 1, "other.example": 0} {
		ctx := (&tenants{t: t, n: n}).as(admin.DomainAdmin, domain)
		list, err := control.Run(ctx, n.control, ops.UserNearlyFull, admin.NearlyFullRequest{})
		if err != nil || len(list.Accounts) != want || list.Total != want {
			t.Errorf("the admin of %s sees %+v, %v; want %d accounts", domain, list, err, want)
		}
		call(t, n, ops.TokenRevoke, admin.Name{Name: string(admin.DomainAdmin)})
	}
}
