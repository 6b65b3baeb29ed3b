package node

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
)

// submit clicks the first button with a label: it posts the hidden fields of its form, and the given pairs.
func (u *consoleUser) submit(label string, fields ...string) *consoleUser {
	u.t.Helper()
	before, _, found := strings.Cut(u.body, ">"+label+"</button>")
	if !found {
		u.t.Fatalf("%s has no button %q\n%s", u.path, label, u.body)
	}
	markup := before[strings.LastIndex(before, "<form"):]
	form := url.Values{}
	for _, m := range regexp.MustCompile(`(?:"hidden"|<button) name="([^"]*)" value="([^"]*)"`).FindAllStringSubmatch(markup, -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	return u.do(http.MethodPost, html.UnescapeString(regexp.MustCompile(`action="([^"]*)"`).FindStringSubmatch(markup)[1]), form)
}

const markupMessage = "From: \"<i>Eve\" <eve@example.net>\r\nSubject: <b>Pay now\r\nMessage-ID: <%d@example.net>\r\n\r\nsecret body\r\n"

func TestConsoleRemovesOnlyWhatItShowed(t *testing.T) {
	t.Parallel()
	n, u := withSpamConsole(t)
	sendAs(t, n, "mx.example.net", "eve@example.net", fmt.Sprintf(markupMessage, 1))
	u.get("/mail").expect(200, "PDF and Office", "Undo a removal")
	u.submit("Search", "query", "form:eve", "scope", "domain", "name", "example.org").expect(422, `value="form:eve"`, `"domain" selected`, `value="example.org"`)
	u.submit("Search", "query", "from:eve", "scope", "all", "name", "example.org").expect(422, "leave the name empty")
	u.submit("Search", "query", "from:eve", "scope", "account", "name", "bob@example.org").expect(200, "Found 0 messages", "!/mail/remove")
	u.submit("Search", "query", "older_than:30m", "scope", "all", "name", "").expect(200, "Found 0 messages", "m means months")
	u.submit("Search", "query", "from:eve", "scope", "domain", "name", "example.org")
	u.expect(200, "Found 1 message", "&lt;b&gt;Pay now", "!<b>Pay", "!<i>", "!secret body", "Unread", "!permanent", "!incomplete", "!More accounts")

	sendAs(t, n, "mx.example.net", "eve@example.net", fmt.Sprintf(markupMessage, 2))
	again := *u
	u.submit("Remove 1 message").expect(200, "Removed 1 message", "Undo until", "!incomplete", "!More accounts")
	again.submit("Remove 1 message").expect(200, "Removed") // a double click shows only this page
	if got := messages(t, n); got != 1 {
		t.Fatalf("%d messages are left, want the one that arrived after the search", got)
	}
	id := again.hidden("undo")
	u.get("/mail").submit("Undo", "undo", "no ID").expect(422, `value="no ID"`)
	u.submit("Undo", "undo", id).expect(200, "Restored 1 message")
	if got := messages(t, n); got != 2 {
		t.Errorf("%d messages after the undo, want 2", got)
	}

	call(t, n, ops.RoleSet, admin.RoleRequest{Address: "bob@example.org", Role: admin.DomainAdmin, Domains: []string{"example.org"}})
	newConsoleUser(t, n).logIn("bob").post("/mail", "query", "from:eve", "scope", "all").expect(200, "Found 0 messages", "whose mail you may not search")
}

func TestConsoleRemovesPermanently(t *testing.T) {
	t.Parallel()
	n, u := withSpamConsole(t)
	call(t, n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(0))})
	sendAs(t, n, "mx.example.net", "eve@example.net", fmt.Sprintf(markupMessage, 1))
	u.post("/mail", "query", "from:eve", "scope", "all").expect(200, "Remove permanently")
	u.submit("Remove 1 message").expect(422, "could not be undone")
	u.submit("Search", "query", "from:eve", "scope", "all").submit("Remove 1 message", "permanent", "on").expect(200, "Removed 1 message", "!Undo")
	if got := messages(t, n); got != 0 {
		t.Errorf("%d messages are left", got)
	}
}

func TestConsoleRemovesInRoundsUnderOneID(t *testing.T) {
	const total = 7
	pagesize.Set(t, 2)
	n, u := withSpamConsole(t)
	for i := range total {
		sendAs(t, n, "mx.example.net", "eve@example.net", fmt.Sprintf(markupMessage, i))
	}
	// As if an earlier round had missed a shard. Every later page must still say so.
	u.post("/mail", "query", "from:eve", "scope", "all", "incomplete", "yes").expect(200, "More accounts remain")
	for range total {
		u.expect(200, "The result is incomplete")
		if label := regexp.MustCompile(`Remove \d+ messages?`).FindString(u.body); label != "" {
			u.submit(label).expect(200, "The result is incomplete")
		}
		if !strings.Contains(u.body, "More accounts remain") {
			break
		}
		u.submit("Continue")
	}
	if got := messages(t, n); got != 0 {
		t.Fatalf("%d messages are left after the last round", got)
	}
	sendAs(t, n, "mx.example.net", "eve@example.net", fmt.Sprintf(markupMessage, total))
	u.submit("Search again").expect(200, "!incomplete", "added to the removal")
	u.submit("Remove 1 message").submit("Undo").expect(200, fmt.Sprintf("Restored %d messages", total+1))
}
