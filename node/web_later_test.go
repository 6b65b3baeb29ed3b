package node

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// again is what the form of a page sends if one of its buttons is pressed.
func again(f url.Values, name, value string) url.Values {
	f.Set(name, value)
	return f
}

// What was sent can be taken back for a while, as it was typed, and nobody has it. After that it
// is with all.
func TestWebUndo(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Limits.UndoSend = Duration(time.Minute)
	n := withUsers(t, cfg)
	alice, bob := browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	f := alice.get("/write").form(t, "subject")
	for name, value := range map[string]string{"to": "bob@example.org", "bcc": "alice@example.org", "subject": "Too early", "text": "Dear Bob"} {
		f.Set(name, value)
	}
	sent := alice.upload("/send", f, "plan.txt", "the plan").expect(t, "Sent to ", `data-seconds="`)
	alice.upload("/send", f, "plan.txt", "the plan").expect(t, "Sent to ", `data-seconds="`) // the button, again
	alice.get("/?folder=Sent").expect(t, "1–1 of 1", "Too early")
	alice.get("/?folder=Drafts").expect(t, "No messages in Drafts.")
	bob.get("/").expect(t, "Your inbox is empty.")

	undo := sent.form(t, "letter")
	for range 2 { // a button, again
		back := alice.post("/undo", undo).expect(t, "plan.txt").form(t, "subject")
		for _, name := range []string{"id", "to", "bcc", "subject", "text"} {
			if back.Get(name) != f.Get(name) {
				t.Errorf("%s was %q, is %q", name, f.Get(name), back.Get(name))
			}
		}
		f = back
	}
	alice.get("/?folder=Sent").expect(t, "No messages in Sent.")
	alice.get("/?folder=Drafts").expect(t, "1–1 of 1")
	bob.post("/undo", undo).expect(t, "Too late to undo") // it is not Bob's
	f.Set("subject", "In time")
	undo = alice.upload("/send", f).expect(t, "Sent to ").form(t, "letter")

	// Who begins to send it first has it: the shard's log decides.
	a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	alice.post("/undo", undo).expect(t, "In time")
	if list, err := n.engine.mailboxes.Account(a.ID, a.Shard, 0).Letters(10); err != nil || len(list) != 0 {
		t.Errorf("%d letters wait, error %v", len(list), err)
	}
}

// A letter waits for all its recipients, and is with them a moment after its time.
func TestWebUndoneTooLate(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Limits.UndoSend = Duration(5 * time.Second) // it is there when the page is
	server := outside(t, &cfg)
	n := withUsers(t, cfg)
	alice, bob := browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	f := alice.get("/write").form(t, "subject")
	f.Set("to", "alice@example.org, bob@example.org")
	f.Set("bcc", "carol@outside.example")
	f.Set("subject", "In time")
	undo := alice.upload("/send", f).form(t, "letter")
	for _, b := range []*browser{alice, bob} {
		waitFor(t, "the message is there", func() bool { return strings.Contains(b.get("/").text, "In time") })
	}
	waitFor(t, "it is elsewhere, too", func() bool { return server.Copies("carol@outside.example", "Subject: In time\r\n") == 1 })
	alice.post("/undo", undo).expect(t, "Too late to undo. The message has already been sent.")
	alice.get("/?folder=Sent").expect(t, "1–1 of 1")
	alice.get("/?folder=Drafts").expect(t, "No messages in Drafts.")
}

// A letter can wait for a morning, and be changed or sent before.
func TestWebSendLater(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	alice, bob := browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	f := alice.get("/write").form(t, "subject")
	f.Set("to", "bob@example.org, nobody@example.org")
	f.Set("subject", "Good morning")
	alice.upload("/later", f).expect(t, "Not sent: the address nobody@example.org does not exist.", `value="Good morning"`) // and not only when the time is chosen
	f.Set("to", "bob@example.org")
	when := alice.upload("/later", f, "plan.txt", "the plan").expect(t, "Good morning", "Tomorrow, 8:00").form(t, "at")
	alice.post("/schedule", when).expect(t, "Your message will be sent on ") // at the time that is offered
	when = alice.upload("/later", alice.post("/undo", again(alice.get("/scheduled").form(t, "letter"), "do", "edit")).form(t, "subject")).form(t, "at")
	alice.post("/schedule", again(when, "at", "2001-01-01T08:00")).expect(t, "That time is in the past.")
	alice.post("/schedule", again(when, "at", "soon")).expect(t, "Choose a date and time")
	for range 2 { // the button, again
		alice.post("/schedule", again(when, "when", "tomorrow")).expect(t, "Your message will be sent on ", "08:00.", `href="/scheduled"`)
	}
	alice.get("/later?draft="+when.Get("draft")+"&letter="+when.Get("id")).expect(t, "Your message will be sent on ")
	list := alice.get("/scheduled").expect(t, "Good morning", "bob@example.org")
	alice.get("/?folder=Sent").expect(t, "1–1 of 1", `"place">Scheduled<`)
	bob.get("/").expect(t, "Your inbox is empty.")

	alice.post("/undo", again(list.form(t, "letter"), "do", "stop")).expect(t, "Sending canceled. The message is in Drafts.", "No scheduled messages.")
	alice.get("/?folder=Drafts").expect(t, "Good morning")
	f = alice.post("/undo", again(list.form(t, "letter"), "do", "edit")).expect(t, "It will stay in Drafts until you send it.", "plan.txt").form(t, "subject")
	alice.get("/scheduled").expect(t, "No scheduled messages.")
	f.Set("subject", "Good evening")
	when = alice.upload("/later", f).form(t, "at")
	when.Set("zone", "Pacific/Auckland")
	at := time.Now().Add(48 * time.Hour)
	alice.post("/schedule", again(when, "at", at.Format("2006-01-02T15:04"))).expect(t, at.Format("2 January, at 15:04"))
	alice.post("/undo", again(alice.get("/scheduled").form(t, "letter"), "do", "now")).expect(t, "Sent to bob@example.org.")
	alice.get("/?folder=Sent").expect(t, "1–1 of 1").without(t, "Scheduled")
	msg := bob.get(bob.get("/").expect(t, "1–1 of 1").link(t, "/message")).expect(t, "Good evening", "plan.txt")
	bob.get(msg.link(t, "/source")).without(t, "Covey-Draft")
}

// With an answer that is taken back goes the mark of what it answered, unless that had it before.
func TestWebUndoOfAnAnswer(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Limits.UndoSend = Duration(time.Minute)
	n := withUsers(t, cfg)
	c := imap(t, n, "imap")
	keep(t, c, "INBOX", "From: bob@example.org\nSubject: Boat\nMessage-ID: <1@x>\n\nShall we go?\n")
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	const mark = `title="Replied"`
	answer := func() url.Values {
		t.Helper()
		f := b.get("/write?answer=reply&folder=INBOX&uid=1").form(t, "subject")
		undo := b.upload("/send", f).expect(t, "Sent to ").form(t, "letter")
		b.get("/").expect(t, mark)
		return undo
	}
	undo := answer()
	for range 2 { // the button, again
		b.post("/undo", undo).expect(t, "Re: Boat")
		b.get("/").without(t, mark)
	}
	c.say("a3 SELECT INBOX", "a3 OK")
	c.say(`a4 STORE 1 +FLAGS (\Answered)`, "a4 OK")
	b.post("/undo", answer()).expect(t, "Re: Boat")
	b.get("/").expect(t, mark)
}

// Who deletes a letter that waits, here or with a mail program, has taken it back. Out of the Trash
// it is sent again.
func TestWebDeletedLaterLetter(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "bob@example.org")
	f.Set("subject", "Good morning")
	b.post("/schedule", again(b.upload("/later", f).form(t, "at"), "when", "tomorrow")).expect(t, "Your message will be sent on ")
	waits := func(want string) {
		t.Helper()
		b.get("/scheduled").expect(t, want)
	}
	const none = "No scheduled messages."
	act := b.get("/?folder=Sent").expect(t, `"place">Scheduled<`).form(t, "box")
	act.Set("uid", "1")
	undo := b.post("/act", again(act, "do", "trash")).expect(t, "1 message moved to Trash. Scheduled sending was canceled.").form(t, "to")
	waits(none)
	if list := leaving(t, n, admin.OutgoingRequest{}); len(list) != 1 || !strings.Contains(list[0].Recipients[0].Reply, "will not be sent") {
		t.Errorf("the queue says nothing of it: %+v", list)
	}
	b.post("/act", undo).expect(t, "1 message moved")
	waits("Good morning")
	b.get("/?folder=Sent").expect(t, `"place">Scheduled<`)

	c := imap(t, n, "imap")
	c.say("a3 SELECT Sent", "a3 OK")
	c.say(`a4 STORE 1 +FLAGS (\Deleted)`, "a4 OK")
	waits(none)
	c.say("a5 EXPUNGE", "a5 OK")
	waits(none)
	b.get("/?folder=Sent").expect(t, "No messages in Sent.")
}

// What a user has scheduled goes with the account.
func TestWebLaterLetterOfRemovedUser(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "bob@example.org")
	b.post("/schedule", again(b.upload("/later", f).form(t, "at"), "when", "tomorrow")).expect(t, "Your message will be sent on ")
	a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	waiting := func() int {
		t.Helper()
		r, err := n.engine.shards.Read(t.Context(), a.Shard)
		if err != nil {
			t.Fatal(err)
		}
		messages, _, _, err := r.OutgoingLength()
		if err != nil {
			t.Fatal(err)
		}
		return messages
	}
	before := waiting()
	call(t, n, ops.UserRemove, admin.Name{Name: "alice@example.org"})
	if after := waiting(); before != 1 || after != 0 {
		t.Errorf("%d letters waited, %d when the account was removed; want 1 and 0", before, after)
	}
}

// A copy that was deleted and restored, or filed elsewhere, is still the one that is taken back: with Bcc, and with nothing
// left behind that looks as if it had been sent.
func TestWebMovedLaterLetter(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b, bob := browse(t, n, "http"), browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("bcc", "bob@example.org")
	f.Set("subject", "Good morning")
	b.post("/schedule", again(b.upload("/later", f).form(t, "at"), "when", "tomorrow")).expect(t, "Your message will be sent on ")
	act := b.get("/?folder=Sent").form(t, "box")
	act.Set("uid", "1")
	b.post("/act", b.post("/act", again(act, "do", "trash")).form(t, "to")).expect(t, "1 message moved")
	edit := b.post("/undo", again(b.get("/scheduled").form(t, "letter"), "do", "edit")).form(t, "subject")
	if got := edit.Get("bcc"); got != "bob@example.org" {
		t.Errorf("Bcc is %q", got)
	}
	b.get("/?folder=Sent").expect(t, "No messages in Sent.")
	b.upload("/send", edit).expect(t, "Sent to ")
	bob.get("/").expect(t, "Good morning")
}

// A scheduled letter that is made a draft again, and sent from there, goes once: the one that waited does not follow.
func TestWebLaterLetterFromDrafts(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "bob@example.org")
	f.Set("subject", "Good morning")
	b.post("/schedule", again(b.upload("/later", f).form(t, "at"), "when", "tomorrow")).expect(t, "Your message will be sent on ")
	act := b.get("/?folder=Sent").form(t, "box")
	act.Set("uid", "1")
	act.Set("to", "Drafts")
	b.post("/act", again(act, "do", "move")).expect(t, "Scheduled sending was canceled.")
	draft := b.get(b.get("/?folder=Drafts").link(t, "/write?draft=")).form(t, "subject")
	draft.Set("subject", "Good evening")
	b.upload("/send", draft).expect(t, "Sent to ")
	b.get("/?folder=Sent").expect(t, "Good evening")
	b.get("/scheduled").expect(t, "No scheduled messages.")
	if list := leaving(t, n, admin.OutgoingRequest{}); len(list) != 0 {
		t.Errorf("%+v", list)
	}
}
