package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

// typedRecords returns how many records there are of letters that alice is typing.
func typedRecords(t *testing.T, n *Node) int {
	t.Helper()
	a, err := n.engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	list, err := n.engine.mailboxes.Account(a.ID, a.Shard, 0).Records(t.Context(), storage.LetterRecord)
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

// did checks that a script was told nothing but that it worked.
func (p webPage) did(t *testing.T) {
	t.Helper()
	if p.status != http.StatusNoContent {
		t.Fatalf("%s: %d %s", p.at, p.status, p.text)
	}
}

// What is typed is found on another device, with its files; the button ends it.
func TestWebTyping(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	desk, phone := browse(t, n, "http"), browse(t, n, "https")
	desk.logIn("alice@example.org", "secret")
	phone.logIn("alice@example.org", "secret")
	f := desk.get("/write").form(t, "subject")
	f.Set("to", "bob@example.org")
	f.Set("subject", "Begun")
	f.Set("text", "first")
	desk.upload("/keep", f).did(t)
	f.Set("text", "second")
	desk.upload("/keep", f).did(t)
	if got := typedRecords(t, n); got != 1 {
		t.Errorf("%d records, want 1", got)
	}

	// A file comes while the text goes on.
	var files []struct{ Name string }
	if p := desk.upload("/attach", f, "plan.txt", "the plan"); json.Unmarshal([]byte(p.text), &files) != nil || len(files) != 1 || files[0].Name != "plan.txt" {
		t.Fatalf("attached: %s", p.text)
	}
	if got := typedRecords(t, n); got != 0 {
		t.Errorf("%d records stay with the draft", got)
	}
	f.Set("text", "third, without knowing of the file")
	desk.upload("/keep", f).did(t)

	open := phone.get(phone.get("/?folder=Drafts").expect(t, "1–1 of 1", "third, without").link(t, "/write?draft=")).expect(t, "plan.txt")
	g := open.form(t, "subject")
	if g.Get("text") != f.Get("text") || g.Get("id") != f.Get("id") || g.Get("keep") != "plan.txt" {
		t.Errorf("on the phone: %q", g)
	}
	g.Set("text", "fourth")
	g.Del("keep")
	g.Set("had", "plan.txt")
	phone.upload("/keep", g).did(t)
	g = desk.get("/write?letter="+f.Get("id")).expect(t, "fourth").without(t, "<span>plan.txt").form(t, "subject")
	desk.post("/settle", url.Values{"id": {f.Get("id")}}).did(t)
	imap(t, n, "imap").say("a3 SELECT Drafts", "* 1 EXISTS")

	desk.upload("/keep", g).did(t)
	desk.upload("/send", g).expect(t, "Sent to ")
	desk.upload("/keep", g).did(t) // one that was late
	desk.get("/?folder=Drafts").expect(t, "No messages in Drafts.")
	if got := typedRecords(t, n); got != 0 {
		t.Errorf("%d records stay after the letter was sent", got)
	}
	desk.get("/write?letter="+f.Get("id")).expect(t, "Your message was sent.").without(t, `name="subject"`)
}

// Long letters have several records, very long ones become drafts at once.
func TestWebTypingLong(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/write").form(t, "subject")
	noise := func(words int) string {
		var text strings.Builder
		for i := range words {
			fmt.Fprintf(&text, "%x ", uint32(i+1)*2654435761)
		}
		return text.String()
	}
	for _, tt := range []struct{ words, least, most int }{{10_000, 2, 31}, {3000, 1, 2}, {150_000, 0, 0}, {10, 1, 1}} {
		text := noise(tt.words)
		f.Set("text", text)
		b.upload("/keep", f).did(t)
		if got := typedRecords(t, n); got < tt.least || got > tt.most {
			t.Errorf("%d words: %d records", tt.words, got)
		}
		if got := b.get("/write?letter="+f.Get("id")).form(t, "subject").Get("text"); strings.TrimSpace(got) != strings.TrimSpace(text) {
			t.Errorf("%d words came back as %d octets, want %d", tt.words, len(got), len(text))
		}
	}
	// What is discarded comes back whole.
	p := b.upload("/discard", f).expect(t, "Draft moved to Trash")
	b.post("/act", p.form(t, "to"))
	if got := b.get(b.get("/?folder=Drafts").link(t, "/write?draft=")).form(t, "subject").Get("text"); strings.TrimSpace(got) != strings.TrimSpace(noise(10)) {
		t.Errorf("after Undo: %.200q", got)
	}
}

// A mailbox that is full costs nobody a letter.
func TestWebTypingWithoutRoom(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	quota := int64(10)
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Quota: &quota})
	f := b.get("/write").form(t, "subject")
	f.Set("text", "much work")
	b.upload("/keep", f).did(t)
	if p := b.post("/settle", url.Values{"id": {f.Get("id")}}); p.status != http.StatusServiceUnavailable || !strings.Contains(p.text, "your mailbox is full") {
		t.Errorf("%d %s", p.status, p.text)
	}
	b.get("/?folder=Drafts").expect(t, "A message you started is missing from Drafts. The draft could not be saved because your mailbox is full")
	b.get("/write?letter="+f.Get("id")).expect(t, "much work")
	f.Set("to", "bob@example.org")
	f.Set("subject", "Sent from a full mailbox")
	b.upload("/send", f).expect(t, "No copy was saved because your mailbox is full.")
	b.upload("/send", f).expect(t, "Sent to ") // the button, again
	for _, folder := range []string{"Drafts", "Sent"} {
		b.get("/?folder="+folder).expect(t, "No messages in "+folder)
	}
	bob := browse(t, n, "http")
	bob.logIn("bob@example.org", "secret").expect(t, "1–1 of 1", "Sent from a full mailbox")
	if p := b.upload("/keep", url.Values{"id": {"x"}}); p.status != http.StatusBadRequest || !strings.HasPrefix(p.text, `{"error":`) {
		t.Errorf("%d %s", p.status, p.text)
	}
}

// Whoever was written to is suggested, by whatever program, and so is the address book.
func TestWebSuggests(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	c := imap(t, n, "imap")
	for i, to := range []string{"Rare <rare@a.example>", "often@a.example", "\"Often, O.\" <Often@a.example>, Third <third@a.example>"} {
		text := "To: " + to + "\r\nSubject: by phone\r\n\r\nx\r\n"
		c.say(fmt.Sprintf("b%d APPEND Sent {%d}", i, len(text)), "+", text, fmt.Sprintf("b%d OK", i))
	}
	f := b.get("/contacts").form(t, "phone")
	f.Set("name", "Zoë")
	f.Set("addresses", "zoe@a.example\nthird@a.example")
	f.Set("do", "save")
	b.post("/contacts", f).expect(t, "Zoë was saved to your contacts.")
	var got []string
	if p := b.get("/people"); json.Unmarshal([]byte(p.text), &got) != nil || p.header.Get("Content-Type") != "application/json" {
		t.Fatalf("%v %s", p.header, p.text)
	}
	want := []string{`"Often, O." <often@a.example>`, "Zoë <third@a.example>", "Rare <rare@a.example>", "bob@example.org", "Zoë <zoe@a.example>"}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestWebAddressBook(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	f := b.get("/contacts").expect(t, "No contacts yet.").form(t, "phone")
	f.Set("addresses", "ann@example.org, nonsense, more of it")
	b.post("/contacts", f).expect(t, "“nonsense” is not a valid email address.", "more of it")
	f.Set("addresses", "")
	b.post("/contacts", f).expect(t, "Enter a name or an email address.")
	f.Set("addresses", "Ann Smith <ann@example.org>")
	b.post("/contacts", f)
	b.post("/contacts", f) // again, and there is one
	list := b.get("/contacts").expect(t, "1 contact", "<b>Ann Smith</b>")
	if got := b.get(list.link(t, "/write?to=")).form(t, "subject").Get("to"); got != "Ann Smith <ann@example.org>" {
		t.Errorf("a letter to %q", got)
	}

	cards := "BEGIN:VCARD\r\nFN:Ann\r\nEMAIL:ANN@example.org\r\nEMAIL:ann@home.example\r\nTEL:123\r\nEND:VCARD\r\n" +
		"BEGIN:VCARD\r\nFN:Bob\r\nEMAIL:bob@example.org\r\nEND:VCARD\r\nBEGIN:VCARD\r\nFN:Plumber\r\nTEL:5\r\nEND:VCARD\r\n"
	b.upload("/contacts/import", nil, "all.vcf", cards).expect(t, "2 contacts added, 1 updated.")
	b.upload("/contacts/import", nil, "all.vcf", cards).expect(t, "0 contacts added. 3 already in your contacts.", "3 contacts")
	out := b.get("/contacts/export").expect(t, "FN:Ann Smith\r\n", "EMAIL:ann@home.example\r\n", "TEL:123\r\n", "FN:Bob\r\n")
	if !strings.HasPrefix(out.header.Get("Content-Disposition"), "attachment") {
		t.Errorf("headers %v", out.header)
	}
	b.get("/contacts?find=BOB").expect(t, "<b>Bob</b>").without(t, "<b>Ann Smith</b>")
	f = b.get(b.get("/contacts?find=bob").link(t, "/contacts?id=")).expect(t, "Edit Bob").form(t, "phone")
	f.Set("do", "delete")
	b.post("/contacts", f).expect(t, "2 contacts").without(t, "<b>Bob</b>")

	var many strings.Builder
	for i := range 1000 {
		many.WriteString("BEGIN:VCARD\r\nEMAIL:p" + strconv.Itoa(i) + "@example.org\r\nEND:VCARD\r\n")
	}
	b.upload("/contacts/import", nil, "many.vcf", many.String()).expect(t, "000 contacts added.")
	b.get("/contacts").expect(t, "002 contacts")
}

// A letter goes out under any address of the user: From is a choice.
func TestWebSenders(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	call(t, n, ops.AliasAdd, admin.Alias{Address: "info@example.org", Targets: []string{"alice@example.org"}})
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	p := b.get("/write").expect(t, `<option value="info@example.org">`)
	f := p.form(t, "subject")
	if f.Get("from") != "alice@example.org" {
		t.Errorf("From is %q", f.Get("from"))
	}
	f.Set("from", "info@example.org")
	f.Set("to", "alice+shop@example.org")
	b.upload("/send", f).expect(t, "Sent to ")
	answer := b.get(b.get(b.get("/").link(t, "/message")).expect(t, "info@example.org").link(t, "answer=reply")).form(t, "subject")
	if answer.Get("from") != "alice+shop@example.org" {
		t.Errorf("the answer is from %q", answer.Get("from"))
	}
}
