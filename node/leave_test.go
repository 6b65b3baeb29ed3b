package node

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func awaitMailCopy(t *testing.T, n *Node, c admin.MailCopy) admin.MailCopy {
	t.Helper()
	servertest.WaitFor(t, "the copy has ended", func() bool {
		c = call(t, n, ops.UserCopy, admin.Name{Name: fmt.Sprintf("id:%d", c.Account)})
		return !c.Running()
	})
	return c
}

func TestLeave(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	const carl = "carl@example.org"
	call(t, n, ops.UserAdd, admin.UserRequest{Address: carl, Hash: new(cheapPassword)})
	call(t, n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(0))})
	send(t, n, "before")
	stealAlice(t, n) // sets up everything that an account can have
	call(t, n, ops.UserShare, admin.Share{Address: carl, Delegate: aliceAddr, ReadOnly: true})
	call(t, n, ops.AliasAdd, admin.Alias{Address: "sales@example.org", Targets: []string{aliceAddr}})
	shown := fmt.Sprint(call(t, n, ops.UserLeaving, admin.Name{Name: aliceAddr}).Settings)
	for _, want := range []string{
		"role operator", "list sales@example.org (reaches nobody else)", "read-only access to the mailbox of " + carl, "share " + bobAddr,
		"token backdoor", "forwarding to thief@example.net", "app password phone", "scheduled message to " + bobAddr,
	} {
		if !strings.Contains(shown, want) {
			t.Errorf("no %q in %s", want, shown)
		}
	}

	for _, r := range []admin.LeaveRequest{
		{Remove: true}, {Reply: new("Gone.")}, {Disable: true, Reply: new(strings.Repeat("x", 20_000))}, {Disable: true, CopyTo: aliceAddr},
		{Disable: true, CopyTo: "sales@example.org"}, {Disable: true, Forward: &[]string{"nobody@example.org"}},
	} {
		r.Address = aliceAddr
		if _, err := try(t, n, ops.UserLeave, r); err == nil || credentialsOf(t, n, aliceAddr).Disabled {
			t.Fatalf("%.100v: error %v, or the account was disabled", r, err)
		}
	}

	call(t, n, ops.UserLeave, admin.LeaveRequest{Address: aliceAddr, Disable: true, RemoveTokens: true, Forward: &[]string{bobAddr}, Reply: new("Alice has left.")})
	if tokens := call(t, n, ops.TokenList, admin.Empty{}); len(tokens) != 1 {
		t.Errorf("tokens: %+v", tokens)
	}
	count := func(address string) int64 { return call(t, n, ops.UserShow, admin.Name{Name: address}).Messages }
	dial(t, n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN "+plainAuth(carl), "235", "MAIL FROM:<"+carl+">", "250", "RCPT TO:<"+aliceAddr+">", "250",
		"DATA", "354", "From: "+carl+"\r\nTo: "+aliceAddr+"\r\nSubject: after\r\n\r\nbody\r\n.", "250", "QUIT", "221")
	servertest.WaitFor(t, "the message is forwarded and answered", func() bool { return count(carl) == 1 && count(bobAddr) == 1 })
	if got := dial(t, n, "pop3").say("USER "+carl, "+OK", "PASS secret", "+OK", "RETR 1", "Alice has left."); !strings.Contains(got, "Auto-Submitted: auto-replied") || !strings.Contains(got, "Return-Path: <>") {
		t.Errorf("the reply:\n%s", got)
	}

	call(t, n, ops.UserSet, admin.UserRequest{Address: bobAddr, Quota: new(int64(500))})
	remove := admin.LeaveRequest{Address: aliceAddr, CopyTo: bobAddr, Remove: true}
	failed := func(f admin.Finding) bool { return f.Code == admin.CodeCopyFailed }
	if c := awaitMailCopy(t, n, call(t, n, ops.UserLeave, remove)); c.State != admin.CopyFailed || !slices.ContainsFunc(call(t, n, ops.NodeStatus, admin.Empty{}).Warnings, failed) {
		t.Fatalf("over the quota: %+v, or the status has no warning", c)
	}
	call(t, n, ops.UserSet, admin.UserRequest{Address: bobAddr, Quota: new(int64(0))})
	// The third message is the scheduled one, which the removal moves to Drafts.
	if c := awaitMailCopy(t, n, call(t, n, ops.UserLeave, remove)); c.State != admin.CopyRemoved || c.Messages != 3 || count(bobAddr) != 4 {
		t.Fatalf("copy %+v; the colleague has %d messages", c, count(bobAddr))
	}
	if entries := call(t, n, ops.AuditList, admin.AuditRequest{Operation: admin.UserRemove}).Entries; len(entries) != 1 || entries[0].Target != aliceAddr || entries[0].Via != "cli" {
		t.Errorf("audit entries of the removal: %+v", entries)
	}

	call(t, n, ops.UserAdd, admin.UserRequest{Address: aliceAddr, Hash: new(cheapPassword)})
	if l := call(t, n, ops.UserLeaving, admin.Name{Name: aliceAddr}); len(l.Settings) > 0 || l.Reply != "" || l.Copy.State != "" || l.Account.Messages != 0 {
		t.Errorf("the successor has %+v", l)
	}
	expectQueue(t, n, "after the removal")
}

func TestLeavingReplyReachesRemoteSendersUntilEnabled(t *testing.T) {
	t.Parallel()
	cfg := config(t.TempDir())
	remote := outside(t, &cfg)
	n := withUsers(t, cfg)
	call(t, n, ops.UserLeave, admin.LeaveRequest{Address: aliceAddr, Disable: true, Reply: new("Gone."), Forward: &[]string{"home@outside.example"}})
	dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@outside.example>", "250", "RCPT TO:<"+aliceAddr+">", "250",
		"DATA", "354", "From: carol@outside.example\r\nTo: "+aliceAddr+"\r\nSubject: order\r\n\r\nbody\r\n.", "250", "QUIT", "221")
	servertest.WaitFor(t, "the message is answered and forwarded", func() bool {
		return remote.Copies("carol@outside.example", "Gone.") == 1 && remote.Copies("home@outside.example", "Subject: order") == 1
	})
	for _, want := range []string{"Gone.", ""} {
		if got := call(t, n, ops.UserLeaving, admin.Name{Name: aliceAddr}).Reply; got != want {
			t.Errorf("reply %q, want %q", got, want)
		}
		call(t, n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Disabled: new(false)})
	}
}

func TestDomainAdminCopiesToOwnMailbox(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	call(t, n, ops.UserAdd, admin.UserRequest{Address: boss, Hash: new(cheapPassword)})
	for _, address := range []string{bobAddr, boss} {
		call(t, n, ops.RoleSet, admin.RoleRequest{Address: address, Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	}
	caller, err := n.control.AccountCaller(t.Context(), credentialsOf(t, n, bobAddr).ID, netip.Addr{})
	if err != nil {
		t.Fatal(err)
	}
	for to, want := range map[string]error{bobAddr: nil, boss: covey.Denied} {
		if _, err := control.Run(control.WithCaller(t.Context(), caller), n.control, ops.UserLeave, admin.LeaveRequest{Address: aliceAddr, CopyTo: to}); !errors.Is(err, want) {
			t.Errorf("copy to %s: %v, want %v", to, err, want)
		}
	}
}

func TestConsoleLeaving(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	const page = "/accounts/leave?address=" + bobAddr
	id := credentialsOf(t, n, bobAddr).ID
	u.logIn("alice").get(page).expect(http.StatusOK, "What this person has", "Disable the account")
	u.post(page, "remove", "on", "reply", "<b>Gone</b>").expect(http.StatusUnprocessableEntity, "Choose a colleague", "&lt;b&gt;Gone")
	u.post(page, "disable", "on", "reply", "Gone", "forward", aliceAddr).expect(http.StatusOK, "will be forwarded to "+aliceAddr, "!will be removed")
	u.post(page, "disable", "on", "reply", "Gone", "forward", aliceAddr, "confirmed", "yes").expect(http.StatusOK, "Changes saved", ">Gone</textarea>", "!Disable the account")
	u.post(page, "colleague", aliceAddr, "remove", "on", "confirmed", "yes").expect(http.StatusOK, "The copy was started")
	awaitMailCopy(t, n, admin.MailCopy{Account: id})
	u.get(fmt.Sprint(page, "&id=", uint64(id))).expect(http.StatusOK, "The copy is verified, and the account was removed", "!Hand over")
}

func TestCopyNeedsItsRequestersAuthority(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	call(t, n, ops.DomainAdd, admin.Name{Name: rival})
	call(t, n, ops.UserAdd, admin.UserRequest{Address: boss, Hash: new(cheapPassword)})
	job := directory.MailCopy{From: credentialsOf(t, n, aliceAddr).ID, To: credentialsOf(t, n, bobAddr).ID, Folder: aliceAddr}
	account := directory.Issuer{Via: "console", Name: boss, Account: credentialsOf(t, n, boss).ID, Stamp: time.Time{}.String()}
	for _, tt := range []struct {
		by     directory.Issuer
		domain string
		want   admin.CopyState
	}{
		{account, "example.org", admin.CopyVerified},
		{directory.Issuer{Via: "api", Name: "revoked"}, "example.org", admin.CopyFailed},
		{account, rival, admin.CopyFailed},
	} {
		call(t, n, ops.RoleSet, admin.RoleRequest{Address: boss, Role: admin.DomainAdmin, Domains: []string{tt.domain}})
		job.By = tt.by
		if err := n.engine.directory.StartMailCopy(t.Context(), job); err != nil {
			t.Fatal(err)
		}
		if c := awaitMailCopy(t, n, admin.MailCopy{Account: job.From}); c.State != tt.want || c.State == admin.CopyFailed && !strings.Contains(c.Problem, "no longer allowed") {
			t.Errorf("by %s, with an admin of %s: %+v", tt.by.Name, tt.domain, c)
		}
	}
}

func TestFailedCopyKeepsRemovedAccount(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	const carl = "carl@example.org"
	call(t, n, ops.UserAdd, admin.UserRequest{Address: carl, Hash: new(cheapPassword)})
	dir, alice, other := n.engine.directory, credentialsOf(t, n, aliceAddr), credentialsOf(t, n, carl)
	if err := dir.StartMailCopy(t.Context(), directory.MailCopy{From: alice.ID, To: credentialsOf(t, n, bobAddr).ID, State: directory.CopyFailed}); err != nil {
		t.Fatal(err)
	}
	call(t, n, ops.UserRemove, admin.Name{Name: aliceAddr})
	call(t, n, ops.UserRemove, admin.Name{Name: carl})
	call(t, n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(0))})
	servertest.WaitFor(t, "the account that was removed later is purged", func() bool {
		_, err := dir.RetainedByID(other.ID)
		return errors.Is(err, covey.NotFound)
	})
	reported := func() bool {
		return slices.ContainsFunc(call(t, n, ops.NodeStatus, admin.Empty{}).Warnings, func(f admin.Finding) bool { return f.Code == admin.CodeCopyFailed })
	}
	if _, err := dir.RetainedByID(alice.ID); err != nil || !reported() {
		t.Fatalf("the account is purged (%v), or the status has no warning", err)
	}
	if _, err := try(t, n, ops.UserRemove, admin.Name{Name: bobAddr}); err == nil || !strings.Contains(err.Error(), "recover or purge") {
		t.Fatalf("removing the colleague: %v", err)
	}
	call(t, n, ops.UserPurge, admin.Name{Name: fmt.Sprintf("id:%d", alice.ID)})
	if reported() {
		t.Error("the warning outlasts the purge")
	}
	call(t, n, ops.UserRemove, admin.Name{Name: bobAddr})
}
