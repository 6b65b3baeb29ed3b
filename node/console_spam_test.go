package node

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

// withSpamConsole starts a node that checks all mail, and logs its operator, alice, in to the console.
func withSpamConsole(t *testing.T) (*Node, *consoleUser) {
	cfg := config(t.TempDir())
	cfg.Listen.Console = []string{"127.0.0.1:0"}
	cfg.Outbound.Resolver, cfg.Inbound.Trusted = []string{dnsstub.Start(t, time.Minute).Addr()}, []string{}
	n := withUsers(t, cfg)
	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "alice@example.org", Role: admin.Operator})
	return n, newConsoleUser(t, n).logIn("alice")
}

// nextPage follows the pager's link.
func (u *consoleUser) nextPage() *consoleUser {
	u.t.Helper()
	u.expect(200, `rel="next"`)
	return u.get(html.UnescapeString(regexp.MustCompile(`href="([^"]*)" rel="next"`).FindStringSubmatch(u.body)[1]))
}

func TestConsoleSpamFilter(t *testing.T) {
	t.Parallel()
	n, u := withSpamConsole(t)
	u.get("/spam").expect(200, "The spam filter is off", "needs 100 of each", "!..", "No account has taught", `name="spam_signals"`, `name="spam_autolearn"`, `!name="replicas"`)
	u.post("/spam", "junk_expiry", "off", "shown_junk_expiry", "on").expect(200, "Changes saved", "Lessons by account")
	if *call(t, n, ops.ClusterSet, admin.Settings{}).JunkExpiry {
		t.Error("Junk expiry is still on")
	}

	appendSpam := func(subject string) {
		text := "From: x@example.net\r\nMessage-ID: <" + subject + "@example.net>\r\nSubject: " + subject + "\r\n\r\nBuy cheap pills now\r\n"
		imap(t, n, "imap").say(fmt.Sprintf("a3 APPEND Junk {%d+}\r\n%s", len(text), text), "a3 OK")
	}
	appendSpam("one")
	u.post("/spam/train", "account", "nobody@example.org").expect(404, `value="nobody@example.org"`)
	u.post("/spam/train", "account", "alice@example.org").expect(200, "from alice@example.org", "It has learned 0 good and 1 spam")
	u.post("/spam/reset?address=alice@example.org").expect(200, "Forget what the filter learned from alice@example.org?")
	u.get("/spam").expect(200, "It has learned 0 good and 1 spam")
	u.post("/spam/reset?address=alice@example.org", "confirmed", "yes").expect(200, "forgot 0 good and 1 spam")
	u.post("/spam/train-all").expect(200, "learned 0 good and 1 spam messages from all accounts")
	u.post("/spam/reset", "all", "yes", "confirmed", "yes").expect(200, "It has learned 0 good and 0 spam")
}

func TestConsoleSpamListsAndVerdicts(t *testing.T) {
	t.Parallel()
	n, u := withSpamConsole(t)
	u.post("/spam/lists/senders", "list", "block", "senders", "<b>").expect(422, "!<b>")
	u.post("/spam/lists/senders", "list", "block", "senders", "bad.example, x@worse.example").expect(200, "Remove bad.example", "Remove x@worse.example")
	sendChecked(t, n, "From: x@bad.example\r\nSubject: a private subject", "250")
	sendChecked(t, n, "From: x@good.example", "250")
	u.get("/spam/verdicts").expect(200, "carol@example.net", "Filed in Junk", "Blocked by an admin<small>bad.example", "!private", "!Delivered")
	u.get("/spam/verdicts?q=bob@example.org").expect(200, "No verdict matches")
	u.post("/spam/lists/senders", "remove", "bad.example").expect(200, "!Remove bad.example", "Remove x@worse.example")

	var many []string
	for i := range 60 {
		many = append(many, fmt.Sprintf("d%02d.example", i))
	}
	u.post("/spam/lists/senders", "list", "allow", "senders", strings.Join(many, " ")).expect(200, "Remove d49.example", "!Remove d50.example")
	u.nextPage().expect(200, "!Remove d49.example", "Remove d50.example")
	u.get("/spam/lists?q=D59").expect(200, "Remove d59.example", "!Remove d00.example")

	u.post("/spam/lists/exempt", "domain", "alumni.example").expect(200, "Remove alumni.example")
	u.post("/spam/lists/unexempt?domain=alumni.example").expect(200, "There are no exceptions")
}

func TestConsoleSpamRoles(t *testing.T) {
	t.Parallel()
	n, _ := withSpamConsole(t)
	call(t, n, ops.DomainAdd, admin.Name{Name: "rival.example"})
	for _, address := range []string{"carol@example.org", "rita@rival.example"} {
		call(t, n, ops.UserAdd, admin.UserRequest{Address: address, Hash: new(cheapPassword)})
	}
	const carol = "?address=carol@example.org"
	block := []string{"list", "block", "senders", "bad.example"}
	pages := []string{"/spam", "/spam/lists", "/spam/verdicts"}

	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.ReadOnly})
	bob := newConsoleUser(t, n).logIn("bob")
	for _, path := range append(pages, "/accounts/spam"+carol) {
		bob.get(path).expect(200, `!method="post" action="/spam`, `!method="post" action="/accounts`)
	}
	bob.post("/spam/lists/senders", block...).expect(403)

	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	for _, path := range append(pages, "/accounts/spam?address=rita@rival.example") {
		bob.get(path).expect(403, `!href="/spam"`)
	}
	for _, path := range []string{"/spam/lists/senders", "/accounts/spam/senders", "/accounts/spam/senders?address=rita@rival.example", "/spam/train-all"} {
		bob.post(path, block...).expect(403)
	}
	bob.post("/spam/lists/exempt", "domain", "bad.example").expect(403)
	bob.get("/accounts/spam?address=alice@example.org").expect(200, `!method="post" action="/accounts`)
	bob.post("/accounts/spam/senders"+carol, block...).expect(200, "Remove bad.example", "An admin")
	bob.post("/accounts/spam/exempt"+carol, "domain", "lists.example", "list_id", "dev.lists.example").expect(200, "Signed by lists.example")
	bob.post("/accounts/spam/filing"+carol, "filing", "off").expect(200, "Spam stays in the Inbox.")
	if list := call(t, n, ops.JunkList, admin.Name{}); len(list) > 0 {
		t.Errorf("a domain admin changed the cluster's lists: %v", list)
	}
}
