package node

import (
	"net/url"
	"slices"
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// replaceBob removes bob and gives his address to a new account. It returns a function that reports
// whether the mail for an address reaches that account.
func replaceBob(t *testing.T, n *Node) (inherits func(address string) bool) {
	call(t, n, ops.UserRemove, admin.Name{Name: bobAddr})
	successor := directorytest.Add(t, n.engine.directory, bobAddr, "")
	return func(address string) bool {
		x, err := n.engine.directory.Expand(t.Context(), directorytest.Address(t, address))
		if err != nil {
			t.Fatal(err)
		}
		return slices.Contains(x.Accounts, successor)
	}
}

func TestConsoleFormsDoNotAddTheNewOwnerOfAnAddress(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	const board, form = "board@example.org", "?address=board@example.org"
	call(t, n, ops.AliasAdd, admin.Alias{Address: board, Targets: []string{aliceAddr, bobAddr}})
	call(t, n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Forward: &admin.Forwarding{To: &[]string{bobAddr}}})
	shown := u.logIn("alice").get("/accounts/show?address=" + aliceAddr).hidden("forward_shown")
	version := u.get("/aliases/show" + form).hidden("version")
	bobsID := u.get("/accounts/show?address=" + bobAddr).hidden("account_id")
	inherits := replaceBob(t, n)

	u.post("/accounts/share?address="+bobAddr, "account_id", bobsID, "delegate", aliceAddr, "access", "full").expect(422, "belongs to another account")
	u.post("/accounts/edit?address="+aliceAddr, "name", "Alice", "forward", shown, "forward_shown", shown, "keep", "on").
		expect(200, "Changes saved", "not forwarded to removed accounts: "+bobAddr)
	u.post("/aliases/edit"+form, "targets", aliceAddr+"\n"+bobAddr, "version", version).expect(409, "have a new owner: "+bobAddr)
	u.post("/aliases/edit"+form, "targets", aliceAddr, "list", "on", "version", u.hidden("version")).expect(200, "Changes saved", "get no mail: "+bobAddr)
	if inherits(aliceAddr) || inherits(board) {
		t.Error("the new owner receives the mail of the previous one")
	}
}

func TestForwardingFormDoesNotAddTheNewOwnerOfAnAddress(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn(aliceAddr, "secret")
	b.post("/settings/forwarding", url.Values{"to": {bobAddr}, "old": {"secret"}})
	fields := b.get("/settings/forwarding").form(t, "shown")
	fields.Set("to", bobAddr)
	fields.Set("old", "secret")
	inherits := replaceBob(t, n)
	b.post("/settings/forwarding", fields).expect(t, "now belongs to someone else")
	if inherits(aliceAddr) {
		t.Error("the new owner receives the mail of the previous one")
	}
}
