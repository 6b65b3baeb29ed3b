package node

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

func TestConsoleEditsRules(t *testing.T) {
	t.Parallel()
	n, u := withSpamConsole(t)
	rules := func() (list []admin.Rule) {
		for _, r := range call(t, n, ops.RuleList, admin.Empty{}).Rules {
			list = append(list, r.Rule)
		}
		return list
	}
	u.get("/rules").expect(200, "no rules yet", "New rule")
	u.post("/rules/edit", "name", "empty", "action", "junk", "log_only", "on").expect(422, "at least one condition", `value="empty"`, `"junk" selected`, `name="log_only" checked`)
	u.post("/rules/edit", "name", "big", "action", "junk", "larger", "huge", "helo", "<b>\r\nb").expect(422, "is not a size", `value="huge"`, "&lt;b&gt;\r\nb</textarea>")

	u.post("/rules/edit", "name", "all", "direction", "both", "action", "reject", "text", "No <b>", "log_only", "on", "tls", "no", "larger", "10000001",
		"senders", "a@example.net\r\n\r\n *@b.example ", "headers", "Subject: a, b", "attachments", "*.exe", "clients", "192.0.2.0/24", "helo", "*.example", "accounts", "*@example.org", "spam", "*")
	u.expect(200, "The rule all was saved", "Log only", "No &lt;b&gt;", "attachment *.exe")
	u.post("/rules/edit", "name", "first", "action", "allow", "text", "left over", "recipients", "bob@example.org", "before", "all").expect(200, "was saved")
	want := []admin.Rule{
		{Name: "first", Direction: "incoming", Action: "allow", RuleConditions: admin.RuleConditions{Recipients: []string{"bob@example.org"}}},
		{Name: "all", Direction: "both", Action: "reject", Text: "No <b>", LogOnly: true, RuleConditions: admin.RuleConditions{
			Senders: []string{"a@example.net", "*@b.example"}, Headers: []string{"Subject: a, b"}, Attachments: []string{"*.exe"}, Clients: []string{"192.0.2.0/24"},
			HELO: []string{"*.example"}, Accounts: []string{"*@example.org"}, Spam: []string{"*"}, TLS: "no", Larger: 10000001,
		}},
	}
	if diff := cmp.Diff(want, rules()); diff != "" {
		t.Fatalf("rules (-want +got):\n%s", diff)
	}
	u.post("/rules/edit", "name", "all", "action", "junk", "helo", "x").expect(409, `value="all"`)

	u.get("/rules/edit?edit=all").expect(200, "a@example.net\n*@b.example</textarea>", `value="10000001"`, `name="log_only" checked`, `"both" selected`, `"no" selected`, "Before first", "!Before all")
	u.post("/rules/edit?edit=first", "action", "junk", "helo", "x").expect(200, "The rule first was saved")
	if got := rules(); len(got) != 2 || got[0].Action != "junk" || got[0].Recipients != nil {
		t.Errorf("after editing the first rule: %+v", got)
	}
	u.get("/rules/edit?edit=none").expect(404)

	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.ReadOnly})
	bob := newConsoleUser(t, n).logIn("bob")
	bob.get("/rules").expect(403)
	bob.get("/rules/edit").expect(403)
	bob.post("/rules/remove?name=all", "confirmed", "yes").expect(403)

	u.post("/rules/remove?name=all").expect(200, "Remove the rule all?")
	u.post("/rules/remove?name=all", "confirmed", "yes").expect(200, "was removed", "!attachment *.exe")
	u.post("/rules/remove?name=all", "confirmed", "yes").expect(404, "New rule")
}

func TestConsoleTraceOffersActionsByRole(t *testing.T) {
	t.Parallel()
	const remove, block = "Remove from all mailboxes", "Block this sender"
	n, u := withSpamConsole(t)
	call(t, n, ops.RuleAdd, admin.RuleRequest{Rule: admin.Rule{Name: "watch-eve", Action: "junk", LogOnly: true, RuleConditions: admin.RuleConditions{Senders: []string{"eve@example.net"}}}})
	sendAs(t, n, "mx.example.net", "eve@example.net", "From: eve@example.net\r\nSubject: No ID\r\n\r\nHello\r\n")
	sendAs(t, n, "mx.example.net", "", "From: daemon@example.net\r\nMessage-ID: <bounce@example.net>\r\n\r\nHello\r\n")
	u.awaitTrace("bounce@example.net", remove).expect(200, "!"+block)
	u.submit(remove).expect(200, "Found 1 message", "daemon@example.net")
	u.awaitTrace("eve@example.net", remove).expect(200, block, "watch-eve")
	u.submit(remove).expect(200, "Found 1 message", "No ID")
	u.get("/rules/edit?block=eve@example.net").expect(200, `value="block-eve-example.net"`, ">eve@example.net</textarea>", `"watch-eve" selected`)

	bob := newConsoleUser(t, n)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	bob.logIn("bob").get("/trace?q=alice@example.org").expect(200, remove, "!"+block, `!href="/rules"`)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.ReadOnly})
	bob.logIn("bob").get("/trace?q=alice@example.org").expect(200, "eve@example.net", "!"+remove, "!"+block, `!href="/mail"`)
	for _, path := range []string{"/mail", "/mail/remove", "/mail/undo"} {
		bob.post(path, "query", "from:eve", "scope", "all").expect(403)
	}
	bob.get("/mail").expect(403)
}

// awaitTrace reloads a trace until it has a text, because the mail log is written in the background.
func (u *consoleUser) awaitTrace(query, text string) *consoleUser {
	u.t.Helper()
	servertest.WaitFor(u.t, "the trace shows "+text, func() bool { return strings.Contains(u.get("/trace?q="+query).body, text) })
	return u
}
