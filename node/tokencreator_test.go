package node

import (
	"testing"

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
