package node

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/node/admin"
)

func rejectRecipients(direction mailrule.Direction, patterns ...string) mailrule.Rule {
	return mailrule.Rule{Name: "closed", Direction: direction, Conditions: mailrule.Conditions{Recipients: patterns}, Action: mailrule.Reject}
}

// wantCopies checks that an account has a message once in the given folder, and not in the other.
func (r ruleRig) wantCopies(token, user, folder string) {
	r.t.Helper()
	for _, name := range []string{"INBOX", "Junk"} {
		if found := findText(r.folder(user, name), token) != ""; found != (name == folder) {
			r.t.Errorf("%s in %s of %s: %v", token, name, user, found)
		}
	}
}

func (r ruleRig) wantText(got string, want ...string) {
	r.t.Helper()
	for _, text := range want {
		if !strings.Contains(got, text) {
			r.t.Errorf("missing %q in:\n%s", text, got)
		}
	}
}

func TestRulesFileRelayedMailInJunkOnlyForTheirRecipients(t *testing.T) {
	t.Parallel()
	r := newRuleRig(t)
	r.addAlias("relay@firm.test", signupOutsider)
	r.addAlias("team@example.org", aliceAddr, bobAddr)
	r.addForwarder("forwards@firm.test", signupOutsider)
	r.addScripted("away@firm.test", `vacation "Away"; redirect "`+signupOutsider+`";`)
	call(t, r.n, ops.DomainAdd, admin.Name{Name: "app.test"})
	call(t, r.n, ops.RouteAdd, routeTo("application", "app.test", admin.RouteOptions{Via: r.mx.Listen("127.0.0.1:0").String(), TLS: "none"}))
	r.addUser("postmaster@app.test")
	call(t, r.n, ops.UserAdd, admin.UserRequest{Address: "unmoved@split.test", Hash: new(cheapPassword), OnOldServer: new(true)})
	to := []string{aliceAddr, "team@example.org", "relay@firm.test", "forwards@firm.test", "away@firm.test", "list@app.test", "unmoved@split.test"}
	everyone := mailrule.Rule{Name: "closed", Conditions: mailrule.Conditions{Senders: []string{signupOutsider}}, Action: mailrule.Junk}
	for i, tt := range []struct {
		service, client string
		rule            mailrule.Rule
		alice           string
	}{
		{"lmtp", "", rejectRecipients(mailrule.Incoming, to[1:]...), "INBOX"},
		{"smtp", signupGateway, rejectRecipients(mailrule.Incoming, to[1:]...), "INBOX"},
		{"lmtp", "", rejectRecipients(mailrule.Incoming, to...), "Junk"},
		{"smtp", signupTrusted, everyone, "Junk"},
	} {
		token := fmt.Sprint("relayed", i)
		r.setRules(tt.rule)
		if failures := r.smtp(ruleMail{service: tt.service, client: tt.client, from: signupOutsider, to: to, subject: token}); failures != "" {
			t.Fatalf("%s: %s", token, failures)
		}
		r.awaitEmptyQueue()
		r.wantCopies(token, aliceAddr, tt.alice)
		for _, user := range []string{bobAddr, signupCEO, "forwards@firm.test", "away@firm.test", "postmaster@app.test"} {
			r.wantCopies(token, user, "Junk")
		}
		sent := r.relayed()
		if len(sent) != i+1 {
			t.Fatalf("%s: only the old server should get mail: %q", token, sent)
		}
		r.wantText(sent[i], "<unmoved@split.test>", "X-Spam-Flag: YES")
	}
}

func TestRulesKnowOtherNamesOfARecipient(t *testing.T) {
	t.Parallel()
	r := newRuleRig(t)
	call(t, r.n, ops.DomainAdd, admin.Name{Name: "firm.example"})
	r.addAlias("@firm.example", "@firm.test")
	r.addAlias("boss@firm.test", signupCEO)
	r.addAlias("board@firm.test", signupCEO, aliceAddr)
	r.setRules(rejectRecipients(mailrule.Incoming, signupCEO, "postmaster@*"))
	rejected := "550 5.7.1 " + ruleText + "\n"
	for to, want := range map[string]string{
		"CEO+x@FIRM.test": rejected, "ceo@firm.example": rejected, "boss+x@firm.example": rejected,
		"postmaster": rejected, "postmaster@mail.example.org": rejected, "board@firm.test": "",
	} {
		if got := r.smtp(ruleMail{service: "smtp", from: signupOutsider, to: []string{to}, subject: "names"}); got != want {
			t.Errorf("%s: got %q, want %q", to, got, want)
		}
	}
	r.wantText(r.trace(admin.TraceRequest{Name: signupCEO}), "recipient refused", "rejected by rule closed")
	r.wantText(r.trace(admin.TraceRequest{Name: signupCEO, Domains: []string{"firm.test"}}), "rejected by rule closed")

	r.addAlias("relay@firm.test", signupOutsider)
	r.setRules(rejectRecipients(mailrule.Both, signupCEO, signupOutsider))
	for _, tt := range [][3]string{
		{signupOutsider, "ceo@firm.example", "rejected by rule closed: " + ruleText},
		{aliceAddr, signupOutsider, "rejected by rule closed"},
		{signupOutsider, "relay@firm.test", "not forwarded by relay@firm.test"},
	} {
		r.wantText(fmt.Sprint(call(t, r.n, ops.RouteTest, admin.RouteQuery{From: tt[0], To: tt[1]})), tt[2])
	}

	// The rule counts a message once, however many recipients it rejects. A route test does not count.
	r.smtp(ruleMail{service: "submission", from: aliceAddr, to: []string{signupCEO, signupOutsider, bobAddr}, subject: "counted"})
	r.wantCopies("counted", bobAddr, "INBOX")
	_, metrics := get(t, r.n, "/metrics")
	r.wantText(metrics, `covey_rule_matches_total{action="reject",log_only="false",rule="closed"} 1`+"\n")
}

func TestRulesCannotBeEvadedOrForged(t *testing.T) {
	t.Parallel()
	r := newRuleRig(t)
	everyone := mailrule.Conditions{Senders: []string{"*"}}
	r.setRules(mailrule.Rule{Name: "open", Direction: mailrule.Both, Conditions: everyone, Action: mailrule.Allow})
	r.wantText(r.smtp(ruleMail{service: "smtp", from: signupOutsider, to: []string{"dave@elsewhere.example"}}), "Relaying denied")
	for _, client := range []string{signupStranger, signupTrusted} {
		header := "X-Covey-Spam: yes; reason=rule; action=junk\n"
		r.smtp(ruleMail{service: "smtp", client: client, from: signupOutsider, to: []string{bobAddr}, subject: "forged" + client, header: header})
		r.wantCopies("forged"+client, bobAddr, "INBOX")
	}

	// The field comes after many reads, or after the part of the header that rules see.
	r.setRules(mailrule.Rule{Name: "prize", Conditions: mailrule.Conditions{Headers: []string{"Subject: prize late"}}, Action: mailrule.Reject})
	for _, tt := range []struct {
		lines    int
		subject  string
		rejected bool
	}{{1500, "late", true}, {1500, "other", false}, {3000, "late", true}} {
		padding := strings.Repeat("X-Padding: "+strings.Repeat("x", 90)+"\n", tt.lines)
		got := r.smtp(ruleMail{service: "smtp", from: signupOutsider, to: []string{bobAddr}, subject: tt.subject, header: padding})
		if strings.Contains(got, ruleText) != tt.rejected {
			t.Errorf("%+v: %q", tt, got)
		}
	}
	r.wantText(r.trace(admin.TraceRequest{Name: "late@client.example.net"}), "rejected by rule prize")
}

func TestNoRulesCostNoAllocation(t *testing.T) { // not parallel, because it counts allocations
	dir := run(t, onlySMTP(config(t.TempDir()))).engine.directory
	from := delivery.RuleOrigin{Client: netip.IPv6Loopback(), Account: &directory.Account{}}
	allocations := testing.AllocsPerRun(1000, func() {
		check := delivery.BeginRules(dir, from)
		if err := check.Recipient(from.Sender, new(delivery.Recipient)); err != nil || check.LogAttr().Key != "" {
			t.Error("a rule matched")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestOutgoingRulesApplyDespiteALocalRecipient(t *testing.T) {
	t.Parallel()
	r := newRuleRig(t)
	r.setRules(
		mailrule.Rule{Name: "prize", Conditions: mailrule.Conditions{Headers: []string{"Subject: prize *"}}, Action: mailrule.Junk},
		mailrule.Rule{Name: "programs", Direction: mailrule.Outgoing, Conditions: mailrule.Conditions{Attachments: []string{"*.exe"}}, Action: mailrule.Reject})
	r.wantText(r.smtp(ruleMail{service: "submission", from: aliceAddr, to: []string{bobAddr, signupOutsider}, subject: "mixed"}), ruleText)
}
