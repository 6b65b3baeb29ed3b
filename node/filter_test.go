package node

import (
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// filterForm returns the form of a filter with one condition, as a browser sends it.
func filterForm(p webPage, t *testing.T, part, text string) url.Values {
	f := p.form(t, "text")
	f["part"], f["how"], f["text"] = []string{part, "0"}, []string{"has", "has"}, []string{text, ""}
	f.Set("do", "save")
	return f
}

// What a user sets on the page, new mail follows: it comes by SMTP, and lies in its folder by IMAP.
func TestFilters(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	send(t, n, "Invoice 1")
	imap(t, n, "imap").say("a3 CREATE Paper/Bills", "a3 OK")

	f := filterForm(b.get("/settings/filters?edit=0"), t, "3", "INVOICE")
	f.Set("to", "Paper/Bills")
	f.Set("star", "1")
	f.Set("here", "1")
	b.post("/settings/filters", f).expect(t, "Filter saved and applied: 1 message", "Subject contains “INVOICE”", "move to Paper/Bills, star")
	b.post("/settings/filters", f).expect(t, "This item was changed in another tab") // the button, again
	send(t, n, "Your invoice")
	send(t, n, "Lunch")
	d := imap(t, n, "imap")
	if got := d.say("a3 SEARCH SUBJECT lunch", "a3 OK"); !strings.Contains(got, "* SEARCH 2") && !strings.Contains(got, "* SEARCH 1") {
		t.Errorf("lunch is not in the Inbox: %s", got)
	}
	if got := d.say("a4 SELECT Paper/Bills", "a4 OK", "a5 FETCH 1:* (FLAGS)", "a5 OK"); strings.Count(got, `\Flagged`) != 2 {
		t.Errorf("want two messages with a star: %s", got)
	}

	// Without its folder the mail stays in the Inbox, and the page says so.
	d.say("a6 UNSELECT", "a6 OK", "a7 DELETE Paper/Bills", "a7 OK")
	send(t, n, "Invoice 3")
	b.get("/").expect(t, "Invoice 3")
	b.get("/settings/filters").expect(t, "The folder Paper/Bills no longer exists")

	// One for mail like this message is the last that is looked at, when it was moved up.
	fromCarol := func(subject string) {
		dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@example.net>", "250", "RCPT TO:<alice@example.org>", "250",
			"DATA", "354", "From: Carol <carol@example.net>\r\nSubject: "+subject+"\r\n\r\nhello\r\n.", "250", "QUIT", "221")
	}
	fromCarol("Invoice 4")
	msg := b.get(b.get("/").link(t, "/message"))
	suggested := b.get(msg.link(t, "/settings/filters")).expect(t, `value="carol@example.net"`)
	f = filterForm(suggested, t, "0", "carol@example.net")
	f.Set("read", "1")
	page := b.post("/settings/filters", f).expect(t, "Filter saved.", "mark as read")
	f = page.form(t, "version")
	f.Set("n", "2")
	f.Set("do", "up")
	page = b.post("/settings/filters", f)
	if first, second := strings.Index(page.text, "carol@"), strings.Index(page.text, "INVOICE"); first < 0 || first > second {
		t.Errorf("the order is not changed:\n%s", page.text)
	}
	fromCarol("Invoice 5")
	d = imap(t, n, "imap")
	if got := d.say("a3 SEARCH SEEN UNFLAGGED SUBJECT \"Invoice 5\"", "a3 OK"); !strings.Contains(got, "* SEARCH ") {
		t.Errorf("it is not marked as read: %s", got)
	}

	// An operator can turn the filters off. They are kept.
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", NoFilters: true})
	fromCarol("Invoice 6")
	if got := imap(t, n, "imap").say("a3 SEARCH UNSEEN UNFLAGGED SUBJECT \"Invoice 6\"", "a3 OK"); !strings.Contains(got, "* SEARCH ") {
		t.Errorf("a filter ran after it was turned off: %s", got)
	}
	page = b.get("/settings/filters").expect(t, "carol@", "INVOICE")
	for range 2 {
		f = page.form(t, "version")
		f.Set("n", "1")
		f.Set("do", "delete")
		page = b.post("/settings/filters", f).expect(t, "Filter deleted.")
	}
	page.expect(t, "You have no filters yet.")
	b.post("/settings/filters", filterForm(b.get("/settings/filters?edit=0"), t, "3", " ")).expect(t, "Enter the text that the filter should match.")
}

// Who writes to somebody who is away gets one reply, here and elsewhere.
func TestVacation(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	server := outside(t, &cfg)
	n := withUsers(t, cfg)
	waitFor(t, "mail leaves", n.outboundEnabled)
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/settings/vacation").form(t, "subject")
	f.Set("on", "1")
	f.Set("last", "yesterday")
	f.Set("text", "Back in August.\r\nAlice")
	b.post("/settings/vacation", f).expect(t, "Enter dates in the format")
	f.Set("first", "2020-01-01")
	f.Set("last", "2199-12-31")
	b.post("/settings/vacation", f).expect(t, "The vacation reply is on.", `value="2020-01-01"`, `value="2199-12-31"`, "Back in August.\nAlice")

	write := func(sender, fields string) {
		dial(t, n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<"+sender+">", "250", "RCPT TO:<alice@example.org>", "250",
			"DATA", "354", "To: alice@example.org\r\nSubject: Question\r\nMessage-ID: <q@client.example>\r\n"+fields+"\r\nhello\r\n.", "250", "QUIT", "221")
	}
	for range 2 {
		write("carol@outside.example", "")
		write("bob@example.org", "")
		write("list@outside.example", "List-Id: <list.outside.example>\r\n")
	}
	waitFor(t, "carol has a reply", func() bool { return server.Copies("carol@outside.example", "Subject: Auto: Question") == 1 })
	bob := browse(t, n, "http")
	bob.logIn("bob@example.org", "secret")
	waitFor(t, "bob has a reply", func() bool { return strings.Contains(bob.get("/").text, "Auto: Question") })
	msg := bob.get(bob.get("/").expect(t, "1–1 of 1").link(t, "/message")).expect(t, "Back in August.")
	bob.get(msg.link(t, "/source")).expect(t, "Return-Path: <>", "Auto-Submitted: auto-replied", "In-Reply-To: <q@client.example>")
	if got := server.Copies("carol@outside.example", "") + server.Copies("list@outside.example", ""); got != 1 {
		t.Errorf("%d replies left, want 1", got)
	}
}
