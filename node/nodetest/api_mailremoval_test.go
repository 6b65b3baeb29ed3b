package nodetest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/audittext"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// postJSON sends a request that must succeed.
func postJSON[Resp any](c apiClient, path string, request any) (resp Resp) {
	c.t.Helper()
	if err := json.Unmarshal([]byte(c.want(200, "POST "+path, jsonText(request)).text), &resp); err != nil {
		c.t.Fatal(err)
	}
	return resp
}

func jsonText(v any) string {
	b, _ := json.Marshal(v)
	return string(b)
}

// phishQuery finds the message that startPhished delivers.
var phishQuery = admin.MailQuery{Query: "subject:phish", All: true}

// findPhish returns the sorted accounts that have the message, a request that removes it from them, and the
// number of skipped accounts.
func (c apiClient) findPhish() (accounts []string, remove admin.MailRemoveRequest, skipped int) {
	c.t.Helper()
	remove.MailQuery = phishQuery
	for r := (admin.MailSearchRequest{MailQuery: phishQuery}); ; {
		page := postJSON[admin.MailMatches](c, "/mail/search", r)
		for _, m := range page.Matches {
			accounts = append(accounts, m.Account)
			remove.Refs = append(remove.Refs, m.Ref)
		}
		skipped += page.Skipped
		if page.Next == "" {
			slices.Sort(accounts)
			return accounts, remove, skipped
		}
		r.After = page.Next
	}
}

func (c apiClient) wantPhishIn(want ...string) {
	c.t.Helper()
	if got, _, _ := c.findPhish(); !slices.Equal(got, want) {
		c.t.Errorf("the message is in %v, want %v", got, want)
	}
}

func (c apiClient) undoRemoval(id string) (restored int) {
	c.t.Helper()
	for r := (admin.MailUndoRequest{ID: id}); ; {
		page := postJSON[admin.MailRestored](c, "/mail/undo", r)
		restored += page.Restored
		if page.Next == "" {
			return restored
		}
		r.After = page.Next
	}
}

// auditSentences returns a caller's entries for the operations with a prefix, oldest first.
func auditSentences(t *testing.T, n *Node, who, operation string) (list []string) {
	t.Helper()
	for _, e := range slices.Backward(MustRun(t, n, ops.AuditList, admin.AuditRequest{Who: who, Operation: operation}).Entries) {
		list = append(list, audittext.Sentence(e))
	}
	return list
}

const (
	phishedUser    = "u0@example.org"
	phishedAdmin   = "u1@example.org"
	phishedForeign = "ann@other.example"
)

// startPhished returns the clients of an operator and of the admin of example.org.
func startPhished(t *testing.T) (op, own apiClient) {
	c, op := startAPI(t, 1)
	op.want(201, "POST /domains", `{"name":"other.example"}`)
	op.want(201, "POST /accounts", `{"address":"`+phishedForeign+`","no_password":true}`)
	op.want(200, "PUT /accounts/"+phishedAdmin+"/role", `{"role":"read-only"}`)
	for _, user := range []string{phishedUser, phishedAdmin, phishedForeign} {
		c.WaitFor("the message is accepted", func() bool { return op.n.Send(user, "phish") == nil })
	}
	return op, newAPIClient(t, op.n, admin.DomainAdmin, "example.org")
}

func TestAPIDomainAdminRemovesOnlyOwnMail(t *testing.T) {
	pagesize.Set(t, 2) // the pages of a search must share one audit entry
	op, own := startPhished(t)
	if accounts, _, skipped := own.findPhish(); !slices.Equal(accounts, []string{phishedUser}) || skipped != 1 {
		t.Errorf("the domain admin finds %v and skips %d accounts", accounts, skipped)
	}
	unknown := own.want(403, "POST /mail/search", `{"query":"phish","account":"nobody@unknown.example"}`)
	for _, scope := range []string{`"account":"` + phishedForeign + `"`, `"domain":"other.example"`, `"domain":"unknown.example"`} {
		own.want(403, "POST /mail/search", `{"query":"phish",`+scope+`}`, unknown.text)
	}
	own.want(403, "POST /mail/search", `{"query":"phish","account":"`+phishedAdmin+`"}`)

	_, allowed, _ := own.findPhish()
	_, everywhere, _ := op.findPhish()
	for _, ref := range everywhere.Refs {
		if ref != allowed.Refs[0] { // another customer's, or an admin's
			own.want(403, "POST /mail/remove", jsonText(admin.MailRemoveRequest{MailQuery: phishQuery, Refs: []string{ref}}))
		}
	}
	removal := postJSON[admin.MailRemoval](own, "/mail/remove", allowed)
	op.wantPhishIn(phishedForeign, phishedAdmin)
	if restored := own.undoRemoval(removal.ID); removal.Removed != 1 || restored != 1 {
		t.Errorf("the domain admin removed %d messages and restored %d", removal.Removed, restored)
	}
	op.wantPhishIn(phishedForeign, phishedUser, phishedAdmin)
	own.want(422, "POST /mail/search", `{"query":"unknown:x","all":true}`)

	want := []string{
		"Searched example.org for “subject:phish”.",
		"Searched example.org for “subject:phish”.",
		"Tried to request the removal from example.org of mail that matches “subject:phish” (messages selected: 1).",
		"Tried to request the removal from example.org of mail that matches “subject:phish” (messages selected: 1).",
		"Requested the removal from example.org of mail that matches “subject:phish” (messages selected: 1).",
		"Removed 1 message matching “subject:phish” from example.org (removal ID: " + removal.ID + "; messages selected: 1).",
		"Requested that the removal " + removal.ID + " be undone.",
		"Restored 1 message of the removal " + removal.ID + ".",
		"Tried to search example.org for “unknown:x”.",
	}
	if diff := cmp.Diff(want, auditSentences(t, op.n, "domain-admin", "mail")); diff != "" {
		t.Errorf("the audit log (-want +got):\n%s", diff)
	}
	if who := own.list("/audit?operation=mail&", 100, "who"); !slices.Equal(who, slices.Repeat([]string{"domain-admin"}, len(want))) {
		t.Errorf("the domain admin sees the entries of %v", who)
	}
	if !op.n.Logged("nobody@unknown.example") {
		t.Error("the node's log lacks a denied search")
	}
}

func TestAPIDomainAdminCannotReverseAnOperatorsRemoval(t *testing.T) {
	t.Parallel()
	op, own := startPhished(t)
	_, seen, _ := own.findPhish()
	_, everywhere, _ := op.findPhish()
	removal := postJSON[admin.MailRemoval](op, "/mail/remove", everywhere)

	// A second removal must not make the message the domain admin's to restore.
	seen.ID = removal.ID
	own.do("POST /mail/remove", jsonText(seen))
	if restored := own.undoRemoval(removal.ID); restored != 0 {
		t.Errorf("the domain admin restored %d messages", restored)
	}
	own.want(200, "POST /accounts/"+phishedUser+"/undelete", `{}`, `"messages":0`)
	own.want(200, "POST /accounts/"+phishedUser+"/undelete", `{"into":"u2@example.org"}`, `"messages":0`)
	op.wantPhishIn()

	seen.ID = ""
	seen.Permanent = true
	own.want(403, "POST /mail/remove", jsonText(seen), "command line")
	op.want(409, "POST /mail/remove", jsonText(seen), "command line")
	if restored := op.undoRemoval(removal.ID); restored != 3 {
		t.Errorf("the operator restored %d messages, want 3", restored)
	}
}

func TestAPIMailRemovalLimits(t *testing.T) {
	t.Parallel()
	op, own := startPhished(t)
	_, remove, _ := own.findPhish()
	readOnly := newAPIClient(t, op.n, admin.ReadOnly)
	readOnly.want(403, "POST /mail/search", jsonText(phishQuery))
	readOnly.want(403, "POST /mail/remove", jsonText(remove))
	readOnly.want(403, "POST /mail/undo", `{"id":"x"}`)

	remove.Refs = slices.Repeat(remove.Refs, admin.MaxMailRefs+1)
	if r := own.do("POST /mail/remove", jsonText(remove)); r.status/100 != 4 {
		t.Errorf("too many references cause %d", r.status)
	}
	remove.Refs = remove.Refs[1:]
	MustRun(t, op.n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(0))})
	remove.Permanent = true
	own.want(200, "POST /mail/remove", jsonText(remove), `"removed":1`)
	op.wantPhishIn(phishedForeign, phishedAdmin)
}

func TestAPIRules(t *testing.T) {
	t.Parallel()
	_, op := startAPI(t, 1)
	op.want(201, "POST /rules", `{"name":"test","headers":["Subject: *won*"],"action":"reject","text":"No"}`, `"name":"test"`)
	op.want(409, "POST /rules", `{"name":"test","larger":1,"action":"junk"}`)
	op.want(422, "POST /rules", `{"name":"empty","action":"junk"}`, "condition")
	large := admin.Rule{Name: "large", Action: "junk"}
	for i := range 1000 {
		large.Attachments = append(large.Attachments, fmt.Sprintf("%0300d.exe", i))
	}
	op.want(201, "POST /rules", jsonText(large))
	op.want(201, "POST /rules", `{"name":"z","senders":["a@far.example"],"action":"allow","before":"test"}`)
	op.want(201, "POST /rules", `{"name":"z","senders":["b@far.example"],"action":"allow","replace":true}`)
	if got := op.list("/rules?", 1, "name"); !slices.Equal(got, []string{"z", "test", "large"}) {
		t.Errorf("the rules are %v", got)
	}

	message := "From: a@far.example\r\nSubject: you won\r\n\r\n" + strings.Repeat("private text\r\n", 200_000)
	op.want(200, "POST /rules/test", jsonText(admin.RuleQuery{Message: []byte(message)}), `"outcome":"reject"`, `"rule":"test"`)
	if r := op.do("POST /rules/test", strings.Repeat(" ", 8<<20+1), "Expect", "100-continue"); r.status != 413 {
		t.Errorf("a body over the limit causes %d", r.status)
	}
	op.want(204, "DELETE /rules/test", "")
	op.want(404, "DELETE /rules/test", "")

	got := auditSentences(t, op.n, "operator", "rule")
	if want := "Saved the rule test (action: reject; headers: Subject: *won*; text: No)."; len(got) != 8 || got[0] != want {
		t.Errorf("the audit log has %q, want 8 entries that start with %q", got, want)
	}
}
