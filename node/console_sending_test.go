package node

import (
	"fmt"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestConsoleSending(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	const bob, query = "bob@example.org", "?address=bob@example.org"
	u.logIn("alice").get("/sending").expect(200, "No account is on hold")
	u.post("/sending/limits", "name", bob, "daily", "many").expect(422, "as a number")
	u.post("/sending/limits", "name", bob, "daily", "0").expect(422, "0 is not a limit")
	u.post("/sending/limits", "name", bob, "daily", "12345").expect(200, "12,345")
	u.get("/sending?name="+bob).expect(200, `name="hourly" value=""`, `name="daily" value="12345"`)
	u.get("/sending/account"+query).expect(200, "12,345", "1,000", "Hold outbound mail")
	for _, action := range []string{"release", "remove"} {
		u.post("/sending/hold"+query, "reason", "<b>odd").expect(200, "&lt;b&gt;odd", "!<b>odd")
		u.get("/").expect(200, bob+" is on hold", `href="/sending"`)
		u.get("/sending").expect(200, "&lt;b&gt;odd")
		u.post("/sending/"+action+query).expect(200, "0 held messages?")
		u.post("/sending/"+action+query, "confirmed", "yes").expect(200, "The hold has ended")
	}
	u.post("/sending/release"+query, "confirmed", "yes").expect(409, "not on hold")
	u.post("/sending/limits?name="+bob).expect(200, "No account or domain has its own limits")

	call(t, n, ops.RoleSet, admin.RoleRequest{Address: bob, Role: admin.ReadOnly})
	viewer := newConsoleUser(t, n).logIn("bob")
	viewer.get("/sending/account"+query).expect(200, "!Hold outbound mail")
	viewer.post("/sending/hold" + query).expect(403)
}

func TestConsoleHeldMailOfARemovedAccount(t *testing.T) {
	t.Parallel()
	n := withOutboundAndConsole(t)
	u := newConsoleUser(t, n)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: bobAddr, Role: admin.Operator})
	holdAndSubmit(t, n, "spam")
	u.logIn("bob").get("/sending/account?address="+aliceAddr).expect(200, "/queue?account=alice")
	u.get("/queue?account="+aliceAddr).expect(200, "/queue/change?account=alice")
	u.get("/queue?account="+bobAddr).expect(200, "No queued mail matches")

	id := fmt.Sprint("id:", call(t, n, ops.UserRemove, admin.Name{Name: aliceAddr}).ID)
	u.get("/sending").expect(200, "(removed, "+id+")", "/sending/remove?address=id")
	u.post("/sending/remove?address="+id).expect(200, "1 held message?", "!able to send again")
	u.post("/sending/remove?address="+id, "confirmed", "yes").expect(200, "1 message deleted", "No account is on hold")
}
