package node

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/submission"
)

// ruleKinds has a condition of each kind that matches every test message for which it has a meaning.
var ruleKinds = []struct {
	name string
	mailrule.Conditions
}{
	{"client", mailrule.Conditions{Clients: []string{signupStranger, signupTrusted, signupDevice, "198.51.100.0/24"}}},
	{"helo", mailrule.Conditions{HELO: []string{"CLIENT.*"}}},
	{"clear", mailrule.Conditions{TLS: "no"}},
	{"tls", mailrule.Conditions{TLS: "yes"}},
	{"account", mailrule.Conditions{Accounts: []string{"*@example.org"}}},
	{"sender", mailrule.Conditions{Senders: []string{"*@outside.example", "*@example.org"}}},
	{"recipient", mailrule.Conditions{Recipients: []string{signupCEO, "*@outside.example"}}},
	{"header", mailrule.Conditions{Headers: []string{"Subject: prize *"}}},
	{"attachment", mailrule.Conditions{Attachments: []string{"*.exe"}}},
	{"size", mailrule.Conditions{Larger: 100}},
	{"spam", mailrule.Conditions{Spam: []string{"dmarc", "upstream"}}},
}

// A ruleFate is what becomes of a message.
type ruleFate string

const (
	fateInbox    ruleFate = "in the Inbox"
	fateJunk     ruleFate = "in Junk because of a rule"
	fateSpam     ruleFate = "in Junk for another reason"
	fateSent     ruleFate = "sent to another server"
	fateRejected ruleFate = "rejected with the rule's text"
	fateKept     ruleFate = "kept in the mailbox"
)

// A rulePath is a way in or out.
type rulePath struct {
	name string

	// send sends a message that contains the token, and returns the error that its sender sees, if any.
	// The rules have seen the message when it returns.
	send func(token string, spam bool) string

	exempt   string   // the kinds of rule that cannot match
	rejected ruleFate // what a rule that rejects does
}

// Exemptions that several paths have.
const (
	exemptAnonymous = " account tls"                                                                    // nobody logs in, and the test's clients do not use STARTTLS
	exemptSubmitted = " spam"                                                                           // users' mail gets no spam check
	exemptNotSMTP   = " helo clear tls"                                                                 // there is no SMTP session
	exemptPassedOn  = exemptSubmitted + exemptNotSMTP + " client account sender header attachment size" // only rules on recipients apply
	exemptAll       = exemptPassedOn + " recipient"
)

func (p rulePath) obeys(kind string) bool { return !slices.Contains(strings.Fields(p.exempt), kind) }

// incomingPaths lead to signupCEO from other servers.
func (r ruleRig) incomingPaths() []rulePath {
	via := func(service, client string) func(string, bool) string {
		return func(token string, spam bool) string {
			return r.smtp(ruleMail{service: service, client: client, from: token + "@outside.example", to: []string{signupCEO}, subject: token, spam: spam})
		}
	}
	return []rulePath{
		{"port 25", via("smtp", signupStranger), exemptAnonymous, fateRejected},
		{"remote client", via("smtp", ruleProxy), exemptAnonymous, fateRejected},
		{"trusted network", via("smtp", signupTrusted), exemptAnonymous, fateRejected},
		{"gateway", via("smtp", signupGateway), exemptAnonymous, fateJunk},
		{"old server", via("smtp", ruleOldServer), exemptAnonymous, fateJunk},
		{"LMTP", via("lmtp", ""), exemptAnonymous + " client", fateJunk}, // a Unix socket has no address
	}
}

// accountPaths lead from an account to an address.
func (r ruleRig) accountPaths(address string, alice *browser) []rulePath {
	to := func(token string) string { return strings.Replace(address, "@", "+"+token+"@", 1) }
	via := func(service, client, from string) func(string, bool) string {
		return func(token string, spam bool) string {
			return r.smtp(ruleMail{service: service, client: client, from: from, to: []string{to(token)}, subject: token, spam: spam})
		}
	}
	webmail := func(token string, _ bool) string {
		f := alice.get("/write").form(r.t, "subject")
		f.Set("to", to(token))
		f.Set("subject", "Prize "+token)
		return regexp.MustCompile(`Not sent: [^<]*`).FindString(alice.upload("/send", f, "run.exe", "MZ").text)
	}
	hostMail := func(token string, _ bool) string {
		m := ruleMail{from: "host@example.org", to: []string{to(token)}, subject: token}
		e := drop.Envelope{Sender: m.from, Recipients: []drop.Recipient{{Address: m.to[0]}}}
		if _, err := drop.Write(r.n.cfg.Node.Drop, e, strings.NewReader(m.text()), 10_000); err != nil {
			r.t.Fatal(err)
		}
		waitFor(r.t, "the pickup", func() bool {
			names, _ := filepath.Glob(filepath.Join(r.n.cfg.Node.Drop, "*"+drop.MessageSuffix))
			return len(names) == 0
		})
		return "" // the postmaster gets a bounce
	}
	meeting := func(token string, _ bool) string {
		from, _ := covey.ParseAddress(aliceAddr)
		guest, _ := covey.ParseAddress(to(token))
		account, err := r.n.engine.directory.Lookup(r.t.Context(), from)
		if err == nil {
			err = meetingSenderConfig(r.n).Send(r.t.Context(), account, submission.CalendarMessage{
				ID: token, From: from, To: []covey.Address{guest}, Date: time.Now(), Subject: "Prize " + token, Method: "PUBLISH",
				Calendar: []byte("BEGIN:VCALENDAR\nEND:VCALENDAR\n"),
			})[0]
		}
		return covey.BoundOf(err, "")
	}
	return []rulePath{
		{"submission", via("submission", "", aliceAddr), exemptSubmitted + " tls", fateRejected},
		{"submission with TLS", via("submissions", "", aliceAddr), exemptSubmitted + " clear", fateRejected},
		{"scheduled", via("submission", "", aliceAddr+" HOLDFOR=1"), exemptSubmitted + " tls", fateRejected},
		{"device", via("devices", signupDevice, bobAddr), exemptSubmitted + " tls", fateRejected},
		{"webmail", webmail, exemptSubmitted + exemptNotSMTP, fateRejected},
		{"host mail", hostMail, exemptSubmitted + exemptNotSMTP + " client", fateRejected},
		{"meeting invitation", meeting, exemptSubmitted + exemptNotSMTP + " client attachment", fateRejected},
	}
}

// automaticPaths are those on which Covey passes mail on to outside.example, or writes it.
func (r ruleRig) automaticPaths() []rulePath {
	r.addForwarder("forwards@firm.test", signupOutsider)
	r.addAlias("relay@firm.test", signupOutsider)
	r.addAlias("broken@firm.test", "gone@elsewhere.example")
	r.addScripted("redirects@firm.test", `redirect "`+signupOutsider+`";`)
	r.addScripted("away@firm.test", `vacation "Away";`)
	r.addScripted("rejects@firm.test", `reject "No";`)
	call(r.t, r.n, ops.DomainAdd, admin.Name{Name: "journaled.test"})
	r.addUser("user@journaled.test")
	call(r.t, r.n, ops.RouteAdd, routeTo("journal", "journaled.test", admin.RouteOptions{To: signupOutsider}))
	through := func(to string) func(string, bool) string {
		return func(token string, _ bool) string {
			return r.smtp(ruleMail{service: "smtp", from: token + "@outside.example", to: []string{to}, subject: token})
		}
	}
	awaited := func(to string) func(string, bool) string {
		return func(token string, _ bool) string {
			q := admin.TraceRequest{Name: token + "@outside.example", Since: time.Now()}
			failures := through(to)(token, false)
			waitFor(r.t, "an answer from "+to, func() bool {
				return findText(r.relayed(), token) != "" || strings.Contains(r.trace(q), "rejected by rule")
			})
			return failures
		}
	}
	invite := func(token string, _ bool) string {
		return call(r.t, r.n, ops.UserInvite, admin.InviteRequest{Address: "new@firm.test", To: token + "@outside.example"}).Warning
	}
	call(r.t, r.n, ops.ClusterSet, admin.Settings{WebmailURL: new("https://mail.example.org")})
	return []rulePath{
		{"forward", through("forwards@firm.test"), exemptPassedOn, fateKept},
		{"alias", through("relay@firm.test"), exemptPassedOn, fateInbox}, // of the postmaster
		{"redirect", through("redirects@firm.test"), exemptPassedOn, fateKept},
		{"vacation reply", awaited("away@firm.test"), exemptPassedOn, fateKept},
		{"reject notice", awaited("rejects@firm.test"), exemptPassedOn, fateKept},
		{"account invitation", invite, exemptPassedOn, fateRejected},
		{"bounce", awaited("broken@firm.test"), exemptAll, ""},
		{"journal report", through("user@journaled.test"), exemptAll, ""},
	}
}

// A ruleCell is one message of TestRulesOnEveryPath.
type ruleCell struct {
	what, token string
	failure     string // the error that the sender saw
	want        ruleFate
	rule        string // the name of the rule under test
	matches     bool
}

// tryRule sends a message on each path. A rule that allows is followed by one of its stage that rejects.
func (r ruleRig) tryRule(rule mailrule.Rule, kind string, paths []rulePath, cells []ruleCell) []ruleCell {
	rules := []mailrule.Rule{rule}
	if rule.Action == mailrule.Allow {
		backstop := mailrule.Rule{Name: "backstop", Direction: rule.Direction, Action: mailrule.Reject}
		if rule.AtMessage() {
			backstop.Larger = 1
		} else {
			backstop.Recipients = []string{signupCEO, "*@outside.example"}
		}
		rules = append(rules, backstop)
	}
	r.setRules(rules...)
	for _, p := range paths {
		if !p.obeys(kind) && (rule.Action != mailrule.Reject || rule.LogOnly) {
			continue // one action proves an exemption, and some paths take a second
		}
		c := ruleCell{what: rule.Name + " on " + p.name, token: fmt.Sprintf("cell%04d", len(cells)), rule: rule.Name, matches: p.obeys(kind)}
		acts := c.matches && !rule.LogOnly
		switch {
		case acts && rule.Action == mailrule.Reject:
			c.want = p.rejected
		case acts && rule.Action == mailrule.Junk:
			c.want = fateJunk
		case rule.Direction == mailrule.Outgoing:
			c.want = fateSent
		case kind == "spam" && c.matches: // allow skips no spam check
			c.want = fateSpam
		default:
			c.want = fateInbox
		}
		c.failure = p.send(c.token, kind == "spam")
		cells = append(cells, c)
	}
	return cells
}

func TestRulesOnEveryPath(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	r := newRuleRig(t)
	call(t, r.n, ops.RouteAdd, routeTo("device", signupDevice, admin.RouteOptions{Account: bobAddr}))
	call(t, r.n, ops.HostMailEnable, admin.Name{Name: "host@example.org"})
	alice := browse(t, r.n, "http")
	alice.logIn(aliceAddr, "secret")
	paths := map[mailrule.Direction][]rulePath{
		mailrule.Incoming: append(r.incomingPaths(), r.accountPaths(signupCEO, alice)...),
		mailrule.Outgoing: append(r.accountPaths(signupOutsider, alice), r.automaticPaths()...),
	}
	var cells []ruleCell
	for direction, list := range paths {
		for i, kind := range ruleKinds {
			actions := []mailrule.Action{mailrule.Reject, mailrule.Junk, mailrule.Allow, "log"}
			if servertest.Quick() { // the kinds take turns
				actions = actions[i%len(actions):][:1]
			}
			for _, action := range actions {
				rule := mailrule.Rule{Name: fmt.Sprint(direction, "-", kind.name, "-", action), Direction: direction, Conditions: kind.Conditions, Action: action}
				if action == "log" {
					rule.Action, rule.LogOnly = mailrule.Reject, true
				}
				invalid := action == mailrule.Junk && (direction == mailrule.Outgoing || kind.name == "recipient") ||
					kind.name == "account" && direction == mailrule.Incoming
				if !invalid {
					cells = r.tryRule(rule, kind.name, list, cells)
				}
			}
		}
	}
	r.setRules()
	fates := r.awaitFates()
	traces := r.tracesByToken()
	for _, c := range cells {
		if got := fates(c); !slices.Equal(got, []ruleFate{c.want}) {
			t.Errorf("%s: got %q, want %q; %s\n%s", c.what, got, c.want, c.failure, traces[c.token])
		}
		if named := strings.Contains(traces[c.token], "rule "+c.rule); named != c.matches {
			t.Errorf("%s: the trace names the rule: %v\n%s", c.what, named, traces[c.token])
		}
		if strings.HasPrefix(c.failure, "5") && c.failure != "550 5.7.1 "+ruleText+"\n" {
			t.Errorf("%s: the reply is %q", c.what, c.failure)
		}
	}
}

// awaitFates waits for the queued mail, and returns a function that finds what became of a message.
func (r ruleRig) awaitFates() func(ruleCell) []ruleFate {
	r.awaitEmptyQueue()
	inbox, junk, bounces := r.folder(signupCEO, "INBOX"), r.folder(signupCEO, "Junk"), r.folder(bobAddr, "INBOX")
	kept := slices.Concat(r.folder("forwards@firm.test", "INBOX"), r.folder("redirects@firm.test", "INBOX"), r.folder("rejects@firm.test", "Trash"))
	unanswered, relayed := r.folder("away@firm.test", "INBOX"), r.relayed()
	return func(c ruleCell) (fates []ruleFate) {
		sent, inJunk := findText(relayed, c.token) != "", findText(junk, c.token)
		for fate, applies := range map[ruleFate]bool{
			fateInbox:    findText(inbox, c.token) != "",
			fateJunk:     strings.Contains(inJunk, "reason=rule; action=junk"),
			fateSpam:     inJunk != "" && !strings.Contains(inJunk, "reason=rule"),
			fateSent:     sent,
			fateKept:     findText(kept, c.token) != "" || !sent && findText(unanswered, c.token) != "",
			fateRejected: strings.Contains(cmp.Or(c.failure, findText(bounces, c.token)), ruleText),
		} {
			if applies {
				fates = append(fates, fate)
			}
		}
		return fates
	}
}

// tracesByToken returns the reasons that covey trace shows for each message.
func (r ruleRig) tracesByToken() map[string]string {
	entries := call(r.t, r.n, ops.Trace, admin.TraceRequest{Limit: 10_000}).Entries
	pattern := regexp.MustCompile(`cell\d{4}`)
	tokenOf := func(e admin.Traced) string { return pattern.FindString(fmt.Sprint(e.From, e.To)) }
	byDelivery := make(map[string]string)
	for _, e := range entries {
		if token := tokenOf(e); token != "" && e.Delivery != "" {
			byDelivery[e.Delivery] = token
		}
	}
	traces := make(map[string]string)
	for _, e := range entries {
		traces[cmp.Or(tokenOf(e), byDelivery[e.Delivery])] += e.Event + ": " + cmp.Or(e.Reason, e.Reply, e.Verdict) + "\n"
	}
	return traces
}
