package node

import (
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

const inBobs = "/shared/bob@example.org"

// sharedByBob returns browsers without JavaScript for alice and bob. Bob has one unread message,
// and alice has opened his mailbox with the given access.
func sharedByBob(t *testing.T, access admin.Share) (n *Node, alice, bob *browser) {
	t.Helper()
	servertest.TakesLong(t)
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Limits.UndoSend = 0
	n = withUsers(t, cfg)
	alice, bob = browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	alice.upload("/send", again(again(alice.get("/write").form(t, "subject"), "to", "bob@example.org"), "subject", "Printer"))
	shareBobs(t, n, access)
	alice.get(inBobs+"/open").expect(t, "Shared mailbox <b>bob@example.org</b>, opened as alice@example.org", "Printer")
	return n, alice, bob
}

func shareBobs(t *testing.T, n *Node, access admin.Share) {
	t.Helper()
	access.Address, access.Delegate = "bob@example.org", "alice@example.org"
	call(t, n, ops.UserShare, access)
}

func unshareBobs(t *testing.T, n *Node) {
	t.Helper()
	call(t, n, ops.UserUnshare, admin.UnshareRequest{Address: "bob@example.org", Delegate: "alice@example.org"})
}

func TestWebSharedReadOnly(t *testing.T) {
	n, alice, bob := sharedByBob(t, admin.Share{ReadOnly: true})
	bob.upload("/save", again(bob.get("/write").form(t, "subject"), "subject", "Unfinished"))
	list := alice.get(inBobs + "/")
	draft := alice.get(alice.get(inBobs+"/?folder=Drafts").link(t, "draft=")).expect(t, "Unfinished")
	for _, page := range []webPage{list, draft, alice.get(list.link(t, "/message")), alice.get(inBobs + "/folders"), alice.get(inBobs + "/search?q=printer")} {
		for _, control := range []string{`name="do"`, `name="show"`, "/write?answer", "/settings", "/contacts", `class="write"`} {
			page.without(t, control)
		}
	}
	bob.get("/").expect(t, "<title>(1) ")

	shareBobs(t, n, admin.Share{ReadOnly: true, SendAs: true})
	f := alice.get(alice.get(list.link(t, "/message")).link(t, "answer=reply")).without(t, "Save draft").without(t, "Send later").form(t, "subject")
	f.Set("text", "Try turning it on")
	f.Set("draft", "1") // must not replace bob's draft
	alice.upload(inBobs+"/send", again(f, "to", "nobody@example.org")).expect(t, "nobody@example.org does not exist", "Try turning it on")
	f.Set("to", "alice@example.org")
	for range 2 {
		alice.upload(inBobs+"/send", f, "manual.txt", "press the button").expect(t, "Sent to ").without(t, ">Undo</button>")
	}
	alice.get(alice.get("/").expect(t, "1–1 of 1").link(t, "/message")).expect(t, "bob@example.org", "Try turning it on", "manual.txt")
	bob.get("/?folder=Sent").expect(t, "1–1 of 1", "Try turning it on")
	servertest.WaitFor(t, "the trace names alice", func() bool {
		trace := call(t, n, ops.Trace, admin.TraceRequest{Name: "bob@example.org"})
		return slices.ContainsFunc(trace.Entries, func(e admin.Traced) bool { return e.From == "bob@example.org" && e.User == "alice@example.org" })
	})
	bob.get("/?folder=Drafts").expect(t, "Unfinished").without(t, "Printer")
	bob.get("/").expect(t, "<title>(1) ").without(t, "Replied")
}

func TestWebSharedAccessEnds(t *testing.T) {
	n, alice, bob := sharedByBob(t, admin.Share{SendAs: true})
	bob.get("/settings/logins").expect(t, "alice@example.org · ")
	f := again(again(alice.get(inBobs+"/write").form(t, "subject"), "to", "alice@example.org"), "text", "A <long> answer")
	unshareBobs(t, n)
	alice.upload(inBobs+"/send", f).expect(t, "You no longer have access to bob@example.org.", "A &lt;long&gt; answer")
	alice.get(inBobs+"/").expect(t, "You no longer have access to bob@example.org.", "Your inbox is empty.")

	shareBobs(t, n, admin.Share{SendAs: true})
	alice.upload(inBobs+"/send", f).expect(t, "has ended", "A &lt;long&gt; answer")
	for name, end := range map[string]func(){
		"reduced":           func() { shareBobs(t, n, admin.Share{}) },
		"logged out by bob": func() { bob.post("/settings/logins", url.Values{"session": {"others"}}) },
	} {
		alice.get(inBobs+"/open").expect(t, "Printer")
		end()
		if page := alice.get(inBobs + "/"); page.at.Path != "/" || !strings.Contains(page.text, "has ended") {
			t.Errorf("%s: alice is at %s", name, page.at)
		}
	}

	alice.get(inBobs+"/open").expect(t, "Printer")
	elsewhere := browse(t, n, "http")
	elsewhere.logIn("alice@example.org", "secret")
	elsewhere.post("/settings/logins", url.Values{"session": {"others"}})
	if page := alice.get(inBobs + "/"); page.at.Path != "/login" || page.at.Query().Get("next") != inBobs+"/" {
		t.Errorf("after her own session has ended, alice is at %s", page.at)
	}
	if active, _, _ := strings.Cut(bob.get("/settings/logins").expect(t, "Recent logins", "alice@example.org · ").text, "Recent logins"); strings.Contains(active, "alice@") {
		t.Errorf("her session is still listed:\n%s", active)
	}
}

// Without JavaScript too, two people do not overwrite or discard each other's text.
func TestWebSharedUsesOwnViewOptions(t *testing.T) {
	_, alice, bob := sharedByBob(t, admin.Share{ReadOnly: true})
	const pane = `class="panes"`
	alice.post("/show", url.Values{"show": {"pane"}})
	alice.get(inBobs+"/").expect(t, pane)
	bob.get("/").without(t, pane)
	bob.post("/show", url.Values{"show": {"pane"}})
	alice.post("/show", url.Values{"show": {"list"}})
	alice.get(inBobs+"/").without(t, pane)
}

func TestWebSharedDrafts(t *testing.T) {
	_, alice, bob := sharedByBob(t, admin.Share{})
	bobs := bob.upload("/save", again(bob.get("/write").form(t, "subject"), "subject", "First")).form(t, "subject")
	alices := alice.get(alice.get(inBobs+"/?folder=Drafts").link(t, "draft=")).without(t, "/send").form(t, "subject")
	bob.upload("/save", again(bobs, "subject", "By bob"))
	alice.upload(inBobs+"/discard", alices).expect(t, "The draft was not discarded")
	alice.upload(inBobs+"/save", again(alices, "subject", "By alice")).expect(t, "Saved as a separate draft")
	bob.get("/?folder=Drafts").expect(t, "By bob", "By alice")
}

// Undo is offered only in the mailbox where the action took place.
func TestWebSharedNotice(t *testing.T) {
	_, alice, _ := sharedByBob(t, admin.Share{})
	act := again(again(alice.get(inBobs+"/").form(t, "box"), "uid", "1"), "do", "trash")
	alice.post(inBobs+"/act", again(act, "next", "/alive")) // leaves the notice for the next page
	alice.get("/").without(t, ">Undo</button>")
	alice.get(inBobs+"/").expect(t, "moved to Trash", `action="`+inBobs+`/act"`, ">Undo</button>")
}

func TestWebSharedSchedule(t *testing.T) {
	n, alice, bob := sharedByBob(t, admin.Share{SendAs: true})
	f := again(again(alice.get(inBobs+"/write").form(t, "subject"), "to", "alice@example.org"), "subject", "Reminder")
	alice.post(inBobs+"/schedule", again(alice.upload(inBobs+"/later", f).form(t, "at"), "at", time.Now().AddDate(0, 0, 2).Format("2006-01-02T15:04")))
	bob.get("/scheduled").expect(t, "Scheduled by alice@example.org").without(t, "no longer")

	e := &n.engine
	a, err := e.directory.Lookup(t.Context(), covey.Address{Local: "bob", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	queued, err := e.mailboxes.Account(a.ID, a.Shard, 0).Letters(1)
	if len(queued) != 1 {
		t.Fatalf("%d scheduled messages, error %v", len(queued), err)
	}
	service := n.newScheduleCheck()
	if withdrawn, err := service.WithdrawUnauthorized(t.Context(), &queued[0]); withdrawn || err != nil {
		t.Fatalf("while alice may send: %v, error %v", withdrawn, err)
	}
	shareBobs(t, n, admin.Share{})
	bob.get("/scheduled").expect(t, "may no longer send")
	alice.get(inBobs + "/open")
	alice.post(inBobs+"/undo", again(bob.get("/scheduled").form(t, "letter"), "do", "now")).expect(t, "You do not have permission to send")
	if withdrawn, err := service.WithdrawUnauthorized(t.Context(), &queued[0]); !withdrawn || err != nil {
		t.Fatalf("after she has lost the right: %v, error %v", withdrawn, err)
	}
	bob.get("/scheduled").expect(t, "No scheduled messages.")
	bob.get("/?folder=Drafts").expect(t, "Reminder")
	bob.get("/").expect(t, "A scheduled message was not sent", "alice@example.org scheduled this message")
}

// A delegate can also use the shared mailbox's address in their own mailbox.
func TestWebScheduleAsSharedMailbox(t *testing.T) {
	n, alice, _ := sharedByBob(t, admin.Share{SendAs: true})
	f := again(again(alice.get("/write").form(t, "subject"), "to", "alice@example.org"), "from", "bob@example.org")
	alice.post("/schedule", again(alice.upload("/later", f).form(t, "at"), "at", time.Now().AddDate(0, 0, 2).Format("2006-01-02T15:04")))
	alice.get("/scheduled").expect(t, "Send now").without(t, "no longer")
	unshareBobs(t, n)
	a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	queued, err := n.engine.mailboxes.Account(a.ID, a.Shard, 0).Letters(1)
	if len(queued) != 1 {
		t.Fatalf("%d scheduled messages, error %v", len(queued), err)
	}
	if withdrawn, err := n.newScheduleCheck().WithdrawUnauthorized(t.Context(), &queued[0]); !withdrawn || err != nil {
		t.Errorf("after the share was removed: %v, error %v", withdrawn, err)
	}
}

func TestWebSharingPage(t *testing.T) {
	_, alice, bob := sharedByBob(t, admin.Share{ReadOnly: true})
	const page = "/settings/sharing"
	alice.get(page).expect(t, "not shared with anyone", `href="`+inBobs+`/open"`)
	f := url.Values{"do": {"share"}, "delegate": {" Bob@Example.org "}, "access": {"full"}, "send": {"1"}, "old": {"secret"}}
	for address, want := range map[string]string{
		"bob": "Enter the full email address", "alice@example.org": "your own address",
		"nobody@example.org": "There is no account", "bob@example.net": "For other domains, ask your administrator.",
	} {
		alice.post(page, again(again(f, "old", "secret"), "delegate", address)).expect(t, want)
	}
	f.Set("delegate", " Bob@Example.org ")
	alice.post(page, again(f, "old", "wrong")).expect(t, "Incorrect password.", "not shared with anyone")
	alice.post(page, again(f, "old", "secret")).expect(t, "Full access, can send")
	bob.get("/shared/alice@example.org/open").expect(t, "opened as bob@example.org")
	for range 2 {
		alice.post(page, url.Values{"do": {"remove"}, "delegate": {"bob@example.org"}}).expect(t, "not shared with anyone")
	}
	bob.get("/shared/alice@example.org/").expect(t, "You no longer have access")
}

func TestWebSharedNamesColleague(t *testing.T) {
	const label = "Answered by <bdi>alice@example.org</bdi>"
	n, alice, bob := sharedByBob(t, admin.Share{SendAs: true})
	question := alice.get(inBobs+"/").link(t, "/message")
	f := alice.get(alice.get(question).link(t, "answer=reply")).form(t, "subject")
	alice.upload(inBobs+"/save", f)
	alice.get(question).without(t, "Answered by")
	alice.upload(inBobs+"/send", f).expect(t, "Sent to ")
	alice.get(question).expect(t, label)
	bob.get(bob.get("/").link(t, "/message")).expect(t, label)
	alice.get(alice.get("/").link(t, "/message")).without(t, "Answered by")
	alice.get("/source?folder=INBOX&uid=1").expect(t, "Re: Printer").without(t, "Covey-Draft")

	// The same header field proves nothing in a message that arrives by SMTP.
	sent := bob.get("/source?folder=Sent&uid=1")
	sendAs(t, n, "client.example.net", "carol@example.net", strings.Replace(sent.text, "Message-ID: <", "Message-ID: <forged", 1))
	alice.get("/source?folder=INBOX&uid=2").expect(t, "Covey-Draft")
	alice.get("/message?folder=INBOX&uid=2").expect(t, "Printer").without(t, "Answered by")
}
