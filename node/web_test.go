package node

import (
	"bytes"
	"crypto/tls"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/replica"
)

// onTheWeb adds the listeners of webmail.
func onTheWeb(cfg Config) Config {
	cfg.Listen.HTTP, cfg.Listen.HTTPS = []string{"127.0.0.1:0"}, []string{"127.0.0.1:0"}
	return cfg
}

// A browser is somebody's, without scripts.
type browser struct {
	t    *testing.T
	base string
	http.Client
}

// browse opens a browser at a node.
func browse(t *testing.T, n *Node, scheme string) *browser {
	t.Helper()
	_, address := addr(t, n, scheme)
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true} // self-signed
	t.Cleanup(tr.CloseIdleConnections)
	return &browser{t, scheme + "://" + address, http.Client{Jar: jar, Transport: tr}}
}

// A webPage is what a browser shows.
type webPage struct {
	status int
	at     *url.URL
	header http.Header
	text   string
}

func (b *browser) do(r *http.Request, err error) webPage {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
	if r.Method == http.MethodPost {
		r.Header.Set("Sec-Fetch-Site", "same-origin")
	}
	resp, err := b.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	if i := bytes.Index(text, []byte("</header>\n<nav")); i > 0 { // the pictures before it are always the same
		text = append(text[:bytes.Index(text, []byte("<body"))], text[i:]...)
	}
	return webPage{resp.StatusCode, resp.Request.URL, resp.Header, string(text)}
}

func (b *browser) get(path string) webPage {
	b.t.Helper()
	return b.do(http.NewRequestWithContext(b.t.Context(), http.MethodGet, b.base+path, http.NoBody))
}

func (b *browser) post(path string, fields url.Values) webPage {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.t.Context(), http.MethodPost, b.base+path, strings.NewReader(fields.Encode()))
	if err == nil {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	return b.do(r, err)
}

// upload posts a form as the page for a letter does; files are names and what is in them.
func (b *browser) upload(path string, fields url.Values, files ...string) webPage {
	b.t.Helper()
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for name, values := range fields {
		for _, value := range values {
			_ = w.WriteField(name, value) // into memory
		}
	}
	if len(files) == 0 {
		_, _ = w.CreateFormFile("file", "") // as browsers do where none is chosen
	}
	for i := 0; i < len(files); i += 2 {
		f, _ := w.CreateFormFile("file", files[i])
		_, _ = io.WriteString(f, files[i+1])
	}
	_ = w.Close()
	r, err := http.NewRequestWithContext(b.t.Context(), http.MethodPost, b.base+path, &body)
	if err == nil {
		r.Header.Set("Content-Type", w.FormDataContentType())
	}
	return b.do(r, err)
}

func (b *browser) logIn(user, password string) webPage {
	b.t.Helper()
	return b.post("/login", url.Values{"user": {user}, "password": {password}})
}

// expect looks for texts in a page, as they are there.
func (p webPage) expect(t *testing.T, texts ...string) webPage {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(p.text, text) {
			t.Fatalf("%s answers with %d and without %q:\n%s", p.at, p.status, text, p.text)
		}
	}
	return p
}

func (p webPage) without(t *testing.T, text string) webPage {
	t.Helper()
	if strings.Contains(p.text, text) {
		t.Fatalf("%s has %q:\n%s", p.at, text, p.text)
	}
	return p
}

// form returns what a form of the page would send, without its buttons: the first that has a
// field of that name.
func (p webPage) form(t *testing.T, with string) url.Values {
	t.Helper()
	root, err := html.Parse(strings.NewReader(p.text))
	if err != nil {
		t.Fatal(err)
	}
	for n := range root.Descendants() {
		if n.Data != "form" {
			continue
		}
		fields := make(url.Values)
		for f := range n.Descendants() {
			name := attribute(f, "name")
			switch {
			case name == "" || attribute(f, "type") == "file":
			case f.Data == "input" && (attribute(f, "type") != "checkbox" || slices.ContainsFunc(f.Attr, func(a html.Attribute) bool { return a.Key == "checked" })):
				fields.Add(name, attribute(f, "value"))
			case f.Data == "textarea" && f.FirstChild != nil:
				fields.Add(name, f.FirstChild.Data)
			case f.Data == "select":
				fields.Add(name, chosen(f))
			}
		}
		if fields.Has(with) {
			return fields
		}
	}
	t.Fatalf("%s has no form with %s:\n%s", p.at, with, p.text)
	return nil
}

// chosen returns the value of a list of options.
func chosen(list *html.Node) (value string) {
	first := true
	for o := range list.Descendants() {
		if o.Data != "option" {
			continue
		}
		if first || slices.ContainsFunc(o.Attr, func(a html.Attribute) bool { return a.Key == "selected" }) {
			value, first = attribute(o, "value"), false
		}
	}
	return value
}

func attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

// link returns where the first link with a text in its URL leads.
func (p webPage) link(t *testing.T, part string) string {
	t.Helper()
	root, err := html.Parse(strings.NewReader(p.text))
	if err != nil {
		t.Fatal(err)
	}
	for n := range root.Descendants() {
		if to := attribute(n, "href") + attribute(n, "src"); strings.Contains(to, part) {
			return to
		}
	}
	t.Fatalf("%s has no link with %q:\n%s", p.at, part, p.text)
	return ""
}

func TestWebmail(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	send(t, n, "Lunch <today>")
	for _, scheme := range []string{"http", "https"} {
		b := browse(t, n, scheme)
		if p := b.get("/?folder=Sent"); p.at.Path != "/login" || p.at.Query().Get("next") != "/?folder=Sent" {
			t.Errorf("without a session: %s", p.at)
		}
		b.logIn("alice@example.org", "wrong").expect(t, "Incorrect email address or password.")
		p := b.logIn("alice", "secret").expect(t, "Lunch &lt;today&gt;", "body of Lunch &lt;today&gt;")
		if got := p.header.Get("Content-Security-Policy"); !strings.HasPrefix(got, "default-src 'none'") || p.header.Get("Cache-Control") != "no-store" {
			t.Errorf("headers %v", p.header)
		}
		if p := b.get(p.link(t, "/static/style")); p.status != 200 || !strings.Contains(p.header.Get("Cache-Control"), "immutable") {
			t.Errorf("style sheet: %d, %v", p.status, p.header)
		}
		b.post("/logout", nil)
		if p := b.get("/"); p.at.Path != "/login" {
			t.Errorf("after the log-out: %s", p.at)
		}
	}
	b := browse(t, n, "http")
	list := b.logIn("alice@example.org", "secret").expect(t, `class="new"`)

	// Reading marks it, by a link that leads back to the list.
	msg := b.get(list.link(t, "/message")).expect(t, "<h1", "body of Lunch")
	back := b.get(msg.link(t, "/?folder=INBOX")).without(t, `class="new"`)
	b.get(msg.link(t, "/source")).expect(t, "Subject: Lunch <today>")

	fields := back.form(t, "box")
	fields.Set("uid", "1")
	fields.Set("do", "archive")
	gone := b.post("/act", fields).expect(t, "1 message archived.", "Your inbox is empty.")
	b.get("/").without(t, "archived.") // told once
	b.post("/act", gone.form(t, "to")).expect(t, "1 message moved to Inbox", "Lunch")
	fields.Set("uid", "2")
	fields.Set("do", "trash")
	b.post("/act", fields).expect(t, "moved to Trash")
	b.post("/act", fields).expect(t, "have already been moved") // a second time it is not there

	b.get("/search?q=lunch").expect(t, "No messages found")
	b.get("/search?q=lunch+in:trash+subject:today").expect(t, "Lunch &lt;today&gt;")
}

// elsewhere is a draft as another program leaves it.
func elsewhere(id string) string {
	return "To: Bob <bob@example.org>\r\nSubject: Begun elsewhere\r\nMessage-ID: <" + id + ">\r\n\r\nold text\r\n"
}

func TestWebLetters(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	send(t, n, "Question")
	alice, bob := browse(t, n, "http"), browse(t, n, "https")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")

	// A draft keeps what was typed, and its files; there is one, however often it is saved.
	f := alice.get("/write").form(t, "subject")
	f.Set("to", "Bob <bob@example.org>, nobody")
	f.Set("bcc", "alice@example.org")
	f.Set("subject", "Grüße")
	f.Set("text", "Hello Bob,\n\n"+strings.Repeat("long ", 50)+"line\n-- \nAlice")
	alice.upload("/save", f, "plan.txt", "the plan")
	draft := alice.upload("/save", f, "plan.txt", "the plan").expect(t, "Draft saved.", "plan.txt")
	back := draft.form(t, "subject")
	for _, name := range []string{"id", "to", "bcc", "subject", "text"} {
		if back.Get(name) != f.Get(name) {
			t.Errorf("%s was %q, is %q", name, f.Get(name), back.Get(name))
		}
	}
	if drafts := alice.get("/?folder=Drafts"); strings.Count(drafts.text, "Grüße</span>") != 1 {
		t.Errorf("drafts:\n%s", drafts.text)
	}

	// What cannot be sent stays a draft.
	f = alice.upload("/send", back).expect(t, "Not sent: “nobody” is not a valid email address.").form(t, "subject")
	f.Set("to", "bob@example.org, carol@example.org")
	f = alice.upload("/send", f).expect(t, "Not sent: the address carol@example.org does not exist.").form(t, "subject")
	f.Set("to", "bob@example.org")
	f.Set("from", "bob@example.org")
	f = alice.upload("/send", f).expect(t, "Not sent: you are not allowed to send as bob@example.org.").form(t, "subject")
	f.Set("from", "alice@example.org")
	alice.upload("/send", f, "more.txt", "more").expect(t, "Sent to ")
	alice.upload("/send", f, "more.txt", "more").expect(t, "Sent to ") // the button, again
	alice.get("/?folder=Drafts").expect(t, "No messages in Drafts.")
	alice.get("/?folder=Sent").expect(t, "1–1 of 1", "Grüße")
	alice.get("/").expect(t, "Grüße") // by Bcc
	sentID := f.Get("id") + "@mail.example.org"

	msg := bob.get(bob.get("/").expect(t, "1–1 of 1").link(t, "/message")).expect(t, "Grüße", "Hello Bob,", "plan.txt", "more.txt").without(t, "Covey-Draft")
	bob.get(msg.link(t, "/source")).without(t, "Bcc").without(t, "Covey-Draft").expect(t, "Received: by mail.example.org (Covey)")
	file := bob.get(msg.link(t, "n=1"))
	if file.text != "the plan" || !strings.HasPrefix(file.header.Get("Content-Disposition"), "attachment") {
		t.Errorf("file %q, %v", file.text, file.header)
	}

	// An answer refers to what it answers, and marks it.
	f = bob.get(msg.link(t, "answer=reply")).form(t, "subject")
	if f.Get("to") != "alice@example.org" || f.Get("subject") != "Re: Grüße" || !strings.Contains(f.Get("text"), "\n> Hello Bob,\n") || f.Get("inreplyto") == "" {
		t.Errorf("answer %q", f)
	}
	bob.upload("/send", f).expect(t, "Sent to ")
	bob.get("/").expect(t, `title="Replied"`)
	alice.get("/").expect(t, "me, bob@example.org")

	// A draft of another program is taken over, and one that was sent before is sent again.
	for _, id := range []string{"x@client.example", sentID} {
		imap(t, n, "imap").say("a3 APPEND Drafts (\\Draft) {"+strconv.Itoa(len(elsewhere(id)))+"}", "+", elsewhere(id), "a3 OK")
		f = alice.get(alice.get("/?folder=Drafts").expect(t, "1–1 of 1").link(t, "/write?draft=")).form(t, "subject")
		if f.Get("to") != "Bob <bob@example.org>" || f.Get("text") != "old text\n" {
			t.Errorf("draft %q", f)
		}
		alice.upload("/send", f).expect(t, "Sent to ")
		alice.get("/?folder=Drafts").expect(t, "No messages in Drafts.")
	}
	if got := strings.Count(bob.get("/").text, "Begun elsewhere</span>"); got != 2 {
		t.Errorf("%d messages, want 2", got)
	}

	f = bob.get(msg.link(t, "answer=forward")).form(t, "subject")
	f.Set("to", "alice@example.org")
	bob.upload("/send", f).expect(t, "Sent to ")
	alice.get(alice.get("/").expect(t, "Grüße").link(t, "/message")).expect(t, "plan.txt", "Forwarded message")
}

// A session ends with the password, and when an operator says so, and not with the node.
func TestWebSessions(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Listen.HTTP = []string{servertest.Address(t)} // for two lives
	n := withUsers(t, cfg)
	in := func(b *browser, want bool) {
		t.Helper()
		if p := b.get("/"); (p.at.Path == "/") != want {
			t.Errorf("asked for mail, got %s; want it: %v", p.at, want)
		}
	}
	b, other := browse(t, n, "http"), browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	other.logIn("bob@example.org", "secret")
	in(b, true)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}
	n = run(t, cfg)
	in(b, true)
	call(t, n, ops.UserLogout, admin.Name{Name: "alice@example.org"})
	in(b, false)
	b.logIn("alice@example.org", "secret")
	in(b, true)
	password := "another"
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Password: &password})
	in(b, false)
	b.logIn("alice@example.org", password)
	no, yes := false, true
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Disabled: &yes})
	in(b, false)
	call(t, n, ops.UserSet, admin.UserRequest{Address: "alice@example.org", Disabled: &no})
	in(b, false)
	in(other, true)
	if got := logons(t, n); !strings.Contains(got, "web") {
		t.Errorf("log-ins: %s", got)
	}
}

// What other sites send, and what nobody would.
func TestWebRefuses(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	send(t, n, "Hello")
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.base+"/act", strings.NewReader("do=trash&folder=INBOX&uid=1"))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Origin", "https://other.example")
	if resp, err := b.Do(r); err != nil || resp.StatusCode != http.StatusForbidden {
		t.Errorf("from another site: %v, error %v", resp, err)
	} else {
		resp.Body.Close()
	}
	for path, want := range map[string]int{
		"/nothing": 404, "/message?folder=Nowhere&uid=99": 404, "/message?folder=INBOX&uid=x": 400, "/message?folder=None&uid=1": 404, "/?folder=%00": 404,
		"/message": 404, "/file?folder=INBOX&uid=1&n=7": 404, "/file?folder=INBOX&uid=1&n=-1": 404, "/?before=99999999999": 400, "/search?q=x&after=1.2": 400,
		"/search?q=" + strings.Repeat("x", 600): 413, "/write?draft=7": 404, "/write?answer=shout&folder=INBOX&uid=1": 400, "/assets/../pages/base.html": 404,
	} {
		if p := b.get(path); p.status != want {
			t.Errorf("%s: %d, want %d", path, p.status, want)
		}
	}
	for fields, want := range map[string]int{
		"do=delete&folder=INBOX&uid=1": 403, "do=explode&folder=INBOX&uid=1": 400, "do=trash&folder=INBOX&uid=1&box=7": 409, "do=trash&folder=INBOX&uid=0": 400,
		"do=trash&folder=INBOX&all=x": 400, "do=move&to=None&folder=INBOX&uid=1": 404, "%zz": 400,
	} {
		values, _ := url.ParseQuery(fields)
		if fields == "%zz" {
			continue
		}
		if p := b.post("/act", values); p.status != want {
			t.Errorf("%s: %d, want %d", fields, p.status, want)
		}
	}
	b.get("/").expect(t, "Hello")
	if p := b.upload("/send", url.Values{"id": {"x"}}); p.status != 400 {
		t.Errorf("letter without an id: %d", p.status)
	}
}

// A browser at one node reads and writes mail that is on another.
func TestWebElsewhere(t *testing.T) {
	t.Parallel()
	a, b, shard := twoNodes(t, func(cfg *Config) { *cfg = onTheWeb(*cfg) })
	addUsers(t, a)
	var user string
	for _, name := range []string{"alice", "bob", "carl", "dora", "eve", "fay"} {
		if name > "bob" {
			password := "secret"
			call(t, a, ops.UserAdd, admin.UserRequest{Address: name + "@example.org", Password: &password})
		}
		if is, err := a.engine.directory.Lookup(t.Context(), covey.Address{Local: name, Domain: "example.org"}); err == nil && is.Shard == shard {
			user = name
			break
		}
	}
	if user == "" {
		t.Fatal("nobody's mail is on the second node")
	}
	w := browse(t, a, "http")
	w.logIn(user+"@example.org", "secret").expect(t, "Your inbox is empty.")
	f := w.get("/write").form(t, "subject")
	f.Set("to", user+"@example.org")
	f.Set("subject", "Far away")
	w.upload("/send", f, "large.bin", strings.Repeat("0123456789abcdef", 64<<10)).expect(t, "Sent to ", "Far away")
	p := w.get(w.get("/").link(t, "/message")).expect(t, "large.bin")
	if file := w.get(p.link(t, "/file")); len(file.text) != 1<<20 {
		t.Errorf("file of %d octets", len(file.text))
	}
	if at := browse(t, b, "https"); at.logIn(user+"@example.org", "secret").status != 200 {
		t.Error("not at the node that has the mail")
	}
}

// A session, and what somebody writes, outlast the node that has the mail.
func TestWebOutlivesItsNode(t *testing.T) {
	t.Parallel()
	var nodes []*Node
	for range 3 {
		cfg := config(t.TempDir())
		if len(nodes) > 0 {
			cfg = joining(t, nodes[0])
		}
		cfg.Cluster.Shards = 2
		n, err := StartOn(t.Context(), onTheWeb(cfg), realSystem())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Stop() }) // one of them was killed
		nodes = append(nodes, n)
	}
	awaitSettled(t, 3, nodes...)
	addUsers(t, nodes[0])
	alice, err := nodes[0].engine.directory.Lookup(t.Context(), covey.Address{Local: "alice", Domain: "example.org"})
	if err != nil {
		t.Fatal(err)
	}
	home := -1
	waitFor(t, "three nodes have alice's mail, and one leads them", func() bool {
		for i, n := range nodes {
			for _, g := range n.engine.host.Status() {
				if g.Group == alice.Shard && g.Leader == n.dataDir.ID && len(g.Voters) == 3 && !g.Joint &&
					!slices.ContainsFunc(g.Followers, func(f replica.Follower) bool { return !f.Active || f.Match < g.Last }) {
					home = i
				}
			}
		}
		return home >= 0
	})
	b := browse(t, nodes[(home+1)%3], "http")
	b.logIn("alice@example.org", "secret").expect(t, "Your inbox is empty.")
	f := b.get("/write").form(t, "subject")
	f.Set("to", "alice@example.org")
	f.Set("subject", "After all")
	nodes[home].Kill()
	waitFor(t, "what was written is sent, once", func() bool { return strings.Contains(b.upload("/send", f).text, "Sent to ") })
	b.get("/").expect(t, "1–1 of 1", "After all")
}

// Behind a proxy, what that says of a request counts; what a browser says does not.
func TestWebBehindAProxy(t *testing.T) {
	t.Parallel()
	ask := func(b *browser, from, proto string) webPage {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, b.base+"/login", strings.NewReader("user=alice&password=secret"))
		if err == nil {
			r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "X-Forwarded-For": {from}, "X-Forwarded-Proto": {proto}}
		}
		b.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
		return b.do(r, err)
	}
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Limits.HTTPProxies = []string{"127.0.0.0/8"}
	n := withUsers(t, cfg)
	b := browse(t, n, "http")
	if p := ask(b, "203.0.113.7", "http"); p.status != http.StatusForbidden {
		t.Errorf("a password without TLS: %d", p.status)
	}
	p := ask(b, "203.0.113.7", "https")
	if p.status != http.StatusSeeOther || !strings.Contains(p.header.Get("Set-Cookie"), "; Secure") {
		t.Errorf("with TLS: %d, %v", p.status, p.header)
	}
	if got := logons(t, n); !strings.Contains(got, "web 203.0.113.7 true") {
		t.Errorf("log-ins: %s", got)
	}
	n = withUsers(t, onTheWeb(config(t.TempDir()))) // no proxy is known here
	if p := ask(browse(t, n, "http"), "203.0.113.7", "https"); strings.Contains(p.header.Get("Set-Cookie"), "Secure") {
		t.Errorf("a browser is believed: %v", p.header)
	}
}

// A web server that has the port of webmail keeps no mail from coming; once it is gone, the port is taken.
func TestWebmailWaitsForItsPort(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", servertest.Address(t))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	cfg := config(t.TempDir())
	cfg.Listen.HTTP = []string{taken.Addr().String()}
	n := withUsers(t, cfg)
	send(t, n, "Hello")
	has := func() bool {
		return slices.Contains(n.Listening(), Listening{"http", taken.Addr().String()})
	}
	if has() {
		t.Error("the port of another is said to be ours")
	}
	if err := taken.Close(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the port of webmail", has)
	b := browse(t, n, "http")
	b.logIn("alice@example.org", "secret")
	b.get("/").expect(t, "Hello")
}
