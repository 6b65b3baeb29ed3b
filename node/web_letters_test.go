package node

import (
	"bytes"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// Whoever presses Send several times before the first answer comes, or when the copy is filed away, sends once.
func TestWebSendAtOnce(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	alice, bob := browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	f := alice.get("/write").form(t, "subject")
	f.Set("to", "bob@example.org")
	f.Set("bcc", `"Böb,  himself" <bob@example.org>;Bob <bob@example.org>, "A name so long that the line is folded" <bob@example.org>`)
	f.Set("subject", "Once")
	var wg sync.WaitGroup
	for range 6 {
		wg.Go(func() {
			body, media := letterBody(f)
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, alice.base+"/send", body)
			if err != nil {
				t.Error(err)
				return
			}
			r.Header.Set("Content-Type", media)
			resp, err := alice.Do(r)
			if err != nil {
				t.Error(err)
				return
			}
			_ = resp.Body.Close() // the folders tell
		})
	}
	wg.Wait()
	alice.get("/?folder=Drafts").expect(t, "No messages in Drafts.")
	alice.get("/?folder=Sent").expect(t, "1–1 of 1")
	act := alice.get("/?folder=Sent").form(t, "box")
	act.Set("uid", "1")
	alice.post("/act", again(act, "do", "archive")).expect(t, "No messages in Sent.")
	alice.upload("/send", f).expect(t, "Sent to ")
	alice.get("/?folder=Sent").expect(t, "No messages in Sent.")
	alice.upload("/send", again(maps.Clone(f), "bcc", "bob@example.org, bob@example.org, bob@example.org")).expect(t, "Sent to ")
	for _, other := range [][2]string{{"text", "And more"}, {"cc", "carol@example.org"}, {"bcc", "carol@example.org"}, {"bcc", f.Get("bcc") + ", carol"}} {
		alice.upload("/send", again(maps.Clone(f), other[0], other[1])).expect(t, "A different version of this message has already been sent.")
	}
	bob.logIn("bob@example.org", "secret").expect(t, "1–1 of 1")
}

// letterBody returns a form as browsers send that of a letter.
func letterBody(f url.Values) (body *bytes.Buffer, media string) {
	body = new(bytes.Buffer)
	w := multipart.NewWriter(body)
	for name := range f {
		_ = w.WriteField(name, f.Get(name)) // into memory, as Close does
	}
	_ = w.Close()
	return body, w.FormDataContentType()
}

// What somebody writes while the session ends is not lost: the browser has it, and sends it
// again after a log-in.
func TestWebLetterWithoutSession(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "alice@example.org")
	f.Set("subject", "Long work")
	call(t, n, ops.UserLogout, admin.Name{Name: "alice@example.org"})
	for range 2 { // with a cookie, and without one
		if p := b.upload("/send", f).expect(t, "Your session has expired", `href="/login"`); p.status != http.StatusForbidden || p.at.Path != "/send" {
			t.Errorf("%d at %s", p.status, p.at)
		}
	}
	b.logIn("alice@example.org", "secret")
	b.upload("/send", f).expect(t, "Sent to ", "Long work")
}

// The header of a letter may be long, and nothing of what is for its writer alone goes out.
func TestWebLongHeader(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	ids := strings.Repeat("<"+strings.Repeat("i", 890)+"@x> ", 64)
	f.Set("inreplyto", ids)
	f.Set("references", ids)
	for _, name := range []string{"to", "cc", "bcc"} {
		f.Set(name, strings.Repeat("alice@example.org, ", 1000))
	}
	f.Set("subject", "Many")
	f.Set("text", "Short text")
	b.upload("/send", f).expect(t, "Sent to ")
	msg := b.get(b.get("/").expect(t, "1–1 of 1").link(t, "/message"))
	source := b.get(msg.link(t, "/source")).without(t, "Covey-Draft").without(t, "Bcc")
	if _, body, _ := strings.Cut(source.text, "\r\n\r\n"); body != "Short text\r\n" {
		t.Errorf("the body has %d octets", len(body))
	}
}

// A letter is not stored without a file that it should keep.
func TestWebKeepsFiles(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "alice@example.org")
	f = b.upload("/save", f, "plan.txt", "the plan").expect(t, "plan.txt").form(t, "subject")
	f.Set("keep", "other.txt")
	b.upload("/send", f).expect(t, "The attachments are no longer available.")
	b.get("/").expect(t, "Your inbox is empty.")
}

// A program that logs in again and again, and never logs out, can still log in.
func TestWebManySessions(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	mail := n.engine.mailboxes.Account(a.ID, a.Shard, 0)
	for i := 0; i < storage.MaxRecords; i += 100 {
		changes := make([]storage.RecordChange, 100)
		for j := range changes {
			changes[j] = storage.RecordChange{Kind: storage.SessionRecord, Key: strconv.Itoa(i + j), Expires: time.Now().Add(time.Hour)}
		}
		if err := mail.PutRecords(t.Context(), changes...); err != nil {
			t.Fatal(err)
		}
	}
	browse(t, n, "http").logIn("alice@example.org", "secret").expect(t, "Your inbox is empty.")
}

// What another program wrote into a draft is not destroyed by one that has less of it.
func TestWebKeepsForeignDraft(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	text := elsewhere("x@client.example")
	imap(t, n, "imap").say("a3 APPEND Drafts (\\Draft) {"+strconv.Itoa(len(text))+"}", "+", text, "a3 OK")
	f := b.get(b.get("/?folder=Drafts").link(t, "/write?draft=")).form(t, "subject")
	f = b.upload("/save", f).form(t, "subject")
	b.upload("/save", f).expect(t, "Draft saved.")
	b.get("/?folder=Drafts").expect(t, "1–1 of 1")
	b.get("/?folder=Trash").expect(t, "1–1 of 1", "Begun elsewhere")
}

// One reloads the page of a draft that another program began, with a file, before it is a draft of ours.
func TestWebForeignDraftKeepsFiles(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	keep(t, imap(t, n, "imap"), "Drafts", "Subject: With a plan\nMIME-Version: 1.0\nContent-Type: multipart/mixed; boundary=b\n\n--b\n\nSee there\n"+
		"--b\nContent-Disposition: attachment; filename=plan.txt\n\nthe plan\n--b--\n")
	f := b.get(b.get("/?folder=Drafts").link(t, "/write?draft=")).expect(t, "plan.txt").form(t, "subject")
	f.Set("text", "See there, and here")
	b.upload("/keep", f).did(t)
	again := b.get("/write?letter="+f.Get("id")).expect(t, "and here").without(t, "no longer available").form(t, "subject")
	again.Set("to", "alice@example.org")
	b.upload("/send", again).expect(t, "Sent to ")
	b.get(b.get("/").link(t, "/message")).expect(t, "plan.txt")
}

// Other programs may delete the folders that letters go through.
func TestWebWithoutFolders(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	d := imap(t, n, "imap")
	for _, name := range []string{"Drafts", "Sent", "Trash"} {
		d.say("d SELECT "+name, "d OK")
		d.say("d UNSELECT", "d OK")
		d.say("d DELETE "+name, "d OK")
	}
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret").without(t, "folder=Sent")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "alice@example.org")
	f.Set("subject", "Tidy")
	b.upload("/keep", f).did(t)
	b.upload("/send", f).expect(t, "Sent to ", "Tidy")
	b.get("/?folder=Sent").expect(t, "1–1 of 1")
}

// Who writes on in a letter that was sent from another window is not told that this was sent, too.
func TestWebWritesOnAfterSending(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "alice@example.org")
	f.Set("subject", "Two windows")
	f.Set("text", "A long first line, which is sent as two of them because it is that long, and more than that.\n\n> a quote\nthe end")
	b.upload("/send", f).expect(t, "Sent to ")
	b.upload("/keep", f).did(t)
	b.upload("/send", f).expect(t, "Sent to ")
	for _, back := range []string{"/write?letter=", "/write?draft=1&letter=", "/later?draft=1&letter="} { // the button of the browser
		if p := b.get(back+f.Get("id")).expect(t, "Your message was sent."); p.status != http.StatusOK {
			t.Errorf("%s: status %d", back, p.status)
		}
	}
	f.Set("text", f.Get("text")+", and a word more")
	if p := b.upload("/keep", f); p.status != http.StatusServiceUnavailable || !strings.Contains(p.text, "This message was sent before you made these changes.") {
		t.Errorf("%d %s", p.status, p.text)
	}
	other := b.upload("/send", f).expect(t, "The version shown here has not been sent.", "and a word more").form(t, "subject")
	b.get("/").expect(t, "1–1 of 1")
	b.upload("/send", other).expect(t, "Sent to ", "1–2 of 2")
	if id := b.upload("/save", f).expect(t, "Draft saved.", "and a word more").form(t, "subject").Get("id"); id == f.Get("id") {
		t.Error("the draft is the letter that was sent")
	}
}

// Some programs answer with In-Reply-To alone.
func TestWebReferences(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	keep(t, imap(t, n, "imap"), "INBOX", "From: bob@example.org\nSubject: Re: Boat\nMessage-ID: <2@x>\nIn-Reply-To: <1@x>\n\nYes\n")
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	if got := b.get("/write?answer=reply&folder=INBOX&uid=1").form(t, "subject").Get("references"); got != "<1@x> <2@x>" {
		t.Errorf("References: %s", got)
	}
}

// An answer comes from the address by which the message came, though its header names another or none: at once, and
// after it has waited for its time.
func TestWebAnswersAsWhoWasReached(t *testing.T) {
	t.Parallel()
	for _, wait := range []time.Duration{0, time.Second} {
		cfg := onTheWeb(config(t.TempDir()))
		cfg.Limits.UndoSend = Duration(wait)
		n := withUsers(t, cfg)
		call(t, n, ops.AliasAdd, admin.Alias{Address: "info@example.org", Targets: []string{"alice@example.org"}})
		alice, bob := browse(t, n, "http"), browse(t, n, "http")
		alice.logIn("alice@example.org", "secret")
		bob.logIn("bob@example.org", "secret")
		for _, to := range []string{"alice+shop@example.org", "info@example.org", "alice@example.org"} {
			f := bob.get("/write").form(t, "subject")
			f.Set("to", "bob@example.org")
			f.Set("bcc", to)
			f.Set("subject", "For "+to)
			bob.upload("/send", f).expect(t, "Sent to ")
			var list webPage
			waitFor(t, "the message for "+to, func() bool {
				list = alice.get("/")
				return strings.Contains(list.text, strings.ReplaceAll("For "+to, "+", "&#43;"))
			})
			answer := alice.get(alice.get(list.link(t, "/message")).link(t, "answer=reply")).form(t, "subject")
			if got := answer.Get("from"); got != to {
				t.Errorf("to %s after %v: the answer is from %q", to, wait, got)
			}
		}
	}
}
