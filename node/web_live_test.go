package node

import (
	"bufio"
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// A pageStream is what an open page hears.
type pageStream struct {
	t     *testing.T
	lines *bufio.Scanner
}

// listen opens a stream of events, as a page does.
func (b *browser) listen() *pageStream {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.t.Context(), servertest.Timeout)
	b.t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, b.base+"/events", http.NoBody)
	if err != nil {
		b.t.Fatal(err)
	}
	resp, err := b.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { _ = resp.Body.Close() })
	if got := resp.Header.Get("Content-Type"); resp.StatusCode != http.StatusOK || got != "text/event-stream" {
		b.t.Fatalf("%s with %q", resp.Status, got)
	}
	return &pageStream{b.t, bufio.NewScanner(resp.Body)}
}

// hear waits for an event.
func (s *pageStream) hear(want string) {
	s.t.Helper()
	for s.lines.Scan() {
		if data, ok := strings.CutPrefix(s.lines.Text(), "data: "); ok && data == want {
			return
		}
	}
	s.t.Fatalf("the stream ended without %q: %v", want, s.lines.Err())
}

// An open page hears of new mail, and at once when its session ends, in whatever way.
func TestWebStream(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	for _, scheme := range []string{"http", "https"} {
		b := browse(t, n, scheme)
		b.listen().hear("over")
		b.logIn("alice@example.org", "secret")
		s := b.listen()
		s.hear("news")
		send(t, n, "Hello")
		s.hear("news")
		b.get("/?fresh=1").expect(t, "<title>(", "Hello", `id="folders"`).without(t, "<body")
		b.post("/logout", nil)
		s.hear("over")
	}
	b := browse(t, n, "http")
	password := "another"
	for name, end := range map[string]func(){
		"log-out by an operator": func() { call(t, n, ops.UserLogout, admin.Name{Name: "alice@example.org"}) },
		"another password": func() {
			call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Password: &password})
		},
	} {
		t.Log(name)
		b.logIn("alice@example.org", "secret")
		if p := b.get("/"); p.at.Path != "/" {
			b.logIn("alice@example.org", password)
		}
		s := b.listen()
		s.hear("news")
		end()
		s.hear("over")
	}
}

// A node that stops does not wait for open pages.
func TestWebStreamEndsWithNode(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	s := b.listen()
	s.hear("news")
	ctx, cancel := context.WithTimeout(t.Context(), servertest.Timeout)
	defer cancel()
	if err := n.servers.web.Shutdown(ctx); err != nil || ctx.Err() != nil {
		t.Errorf("with a page open: %v, %v", err, ctx.Err())
	}
}

// Folders are made, renamed and deleted, and the Trash is emptied.
func TestWebFolders(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	for _, subject := range []string{"One", "Two", "Three"} {
		send(t, n, subject)
	}
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	do := func(what string, fields ...string) webPage {
		t.Helper()
		f := url.Values{"do": {what}, "next": {"/folders"}}
		for i := 0; i < len(fields); i += 2 {
			f.Set(fields[i], fields[i+1])
		}
		return b.post("/folders", f)
	}
	do("make", "name", " Work ").expect(t, "Folder “Work” created.")
	do("make", "name", "Work").expect(t, "Folder “Work” already exists.")
	do("make", "name", "2025", "in", "Work").expect(t, "“Work/2025” created", `class="d1"`)
	do("make", "name", "a//b").expect(t, "mailbox name may have", `value="a//b"`)
	do("rename", "folder", "Work", "to", "Projects").expect(t, "“Work” renamed to “Projects”.", "/?folder=Projects%2F2025").without(t, "/?folder=Work")
	do("rename", "folder", "Work", "to", "Projects").expect(t, "“Work” renamed to “Projects”.") // it came twice
	do("rename", "folder", "Sent", "to", "Gone").expect(t, "Sent is a system folder")

	// All of a folder, with an undo; then the folder with its mail.
	fields := b.get("/").form(t, "box")
	fields.Set("all", "2") // what came later stays
	fields.Set("do", "move")
	fields.Set("to", "Projects/2025")
	moved := b.post("/act", fields).expect(t, "2 messages moved to Projects/2025.", "Three").without(t, "Two")
	b.post("/act", moved.form(t, "to")).expect(t, "2 messages moved to Inbox", "Two")
	fields = b.get("/").form(t, "box")
	fields.Set("all", "99")
	fields.Set("do", "move")
	fields.Set("to", "Projects/2025")
	b.post("/act", fields).expect(t, "3 messages moved")
	gone := do("delete", "folder", "Projects").expect(t, "“Projects” moved to Trash.", "/?folder=Trash%2FProjects%2F2025").without(t, "/?folder=Projects")
	b.post("/folders", gone.form(t, "to")).expect(t, "/?folder=Projects%2F2025").without(t, "/?folder=Trash%2FProjects")
	do("delete", "folder", "Projects")

	b.get("/folders?folder=Trash").expect(t, "3 messages and 2 folders will be deleted.", "for up to 7 days")
	b.get("/folders?folder=Trash/Projects").expect(t, "3 messages and 1 folder will be deleted.", "Delete folder").without(t, "forever")
	f := b.get("/folders?folder=Trash").form(t, "upto")
	do("empty", "folder", "Trash", "upto", f.Get("upto"), "box", f.Get("box")).expect(t, "Trash emptied: 3 messages and 2 folders deleted.").without(t, "/?folder=Trash%2F")
	if left := messages(t, n); left != 0 {
		t.Errorf("%d messages are left", left)
	}
	do("empty", "folder", "INBOX", "upto", "9").expect(t, "You do not have permission to do that.")
	send(t, n, "Four")
	do("read", "folder", "INBOX", "upto", "99").expect(t, "All messages in Inbox marked as read.").without(t, `class="has"`)
}
