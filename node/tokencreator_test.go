package node

import (
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func TestTokensShowTheirCreator(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	u.get("/login").logIn("alice").get("/tokens").post("/tokens", "name", "web", "role", "operator", "days", "0")
	script := call(t, n, ops.TokenCreate, admin.TokenRequest{Name: "script", Role: admin.Operator})

	list := call(t, n, ops.TokenList, admin.Empty{})
	if len(list) != 2 || list[0].CreatedVia != "cli" || list[1].CreatedBy != aliceAddr || list[1].CreatedVia != "console" {
		t.Errorf("the tokens are %+v", list)
	}
	u.get("/tokens").expect(200, `"Created by">`+aliceAddr)
	api := newConsoleUser(t, n)
	api.header.Set("Authorization", "Bearer "+script.Secret)
	api.get("/api/v1/tokens").expect(200, `"`+aliceAddr+`"`, "!expires_at")

	// A token from an older version has only its audit entry.
	stored, _ := n.engine.directory.Token("web")
	audited, err := n.engine.directory.AuditedCreators(admin.TokenCreate)
	if stored.Creator.Who != aliceAddr || audited["web"] != stored.Creator || err != nil {
		t.Errorf("the creator is stored as %+v, and audited as %+v, %v", stored.Creator, audited["web"], err)
	}
}

func TestTokensFollowARenamedCreator(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	dir := n.engine.directory
	u.get("/login").logIn("alice").get("/tokens")
	for _, name := range []string{"new", "audited"} {
		u.post("/tokens", "name", name, "role", "operator", "days", "0")
	}
	token, _ := dir.Token("audited")
	if token.CreatorID == 0 {
		t.Fatal("the token has no creator ID")
	}
	call(t, n, ops.TokenRevoke, admin.Name{Name: "audited"})
	addOld := func(name, who string) {
		t.Helper()
		old := directory.Token{Name: name, Grant: token.Grant, Hash: token.Hash, Creator: directory.Creator{Who: who, Via: "console"}}
		if _, err := dir.AddToken(t.Context(), old); err != nil {
			t.Fatal(err)
		}
	}
	addOld("audited", aliceAddr)
	addOld("unaudited", aliceAddr)
	addOld("renamed-long-ago", "former@example.org")
	call(t, n, ops.AliasAdd, admin.Alias{Address: "former@example.org", Targets: []string{aliceAddr}})

	call(t, n, ops.UserRename, admin.RenameRequest{Address: aliceAddr, To: "Ann@example.org"})
	call(t, n, ops.UserRename, admin.RenameRequest{Address: "ann@example.org", To: "anne@example.org"})
	call(t, n, ops.AliasRemove, admin.Name{Name: aliceAddr})
	call(t, n, ops.UserRename, admin.RenameRequest{Address: bobAddr, To: aliceAddr})
	call(t, n, ops.UserSecure, admin.SecureRequest{Address: aliceAddr, RemoveTokens: true})
	if left := dir.Tokens(); len(left) != 4 {
		t.Errorf("securing the next owner of the address left %d tokens, want 4", len(left))
	}
	call(t, n, ops.UserSecure, admin.SecureRequest{Address: "anne@example.org", RemoveTokens: true})
	for _, left := range dir.Tokens() {
		t.Errorf("securing the creator left the token %s", left.Name)
	}
}
