package node

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/node/admin"
)

// newestMail returns the decoded parts of the newest message in a browser's inbox by media type, the last of each.
func newestMail(t *testing.T, b *browser) map[string]string {
	t.Helper()
	page := b.get(b.get("/").link(t, "/message"))
	source := b.get(page.link(t, "/source")).text
	sum, err := message.Parse(strings.NewReader(source))
	if err != nil || sum.Flags&(message.BareLF|message.BareCR) != 0 || sum.LongestLine > 998 {
		t.Fatalf("summary %+v, error %v", sum, err)
	}
	parts := make(map[string]string)
	var walk func(p *message.Part)
	walk = func(p *message.Part) {
		for _, child := range p.Parts {
			walk(child)
		}
		r, _ := message.NewTransferReader(strings.NewReader(source[p.BodyOffset():][:p.BodySize]), p.Encoding)
		text, _ := io.ReadAll(r) // from memory
		parts[p.Media] = string(text)
	}
	walk(sum.Root)
	return parts
}

func wantInPart(t *testing.T, parts map[string]string, media string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(parts[media], text) {
			t.Errorf("%s lacks %q:\n%s", media, text, parts[media])
		}
	}
}

// Without scripts, a reply or forward has the original's HTML and images below the user's text, also after it was a draft, was
// scheduled and was taken back, and after the original is gone.
func TestWebQuotesOriginalHTML(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	d, alice, bob := imap(t, n, "imap"), browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	for i, how := range []string{"forward", "reply"} {
		keep(t, d, "INBOX", "From: bob@example.org\nSubject: Order "+how+"\nMessage-ID: <"+how+"@x>\nContent-Type: multipart/related; boundary=b\n\n--b\nContent-Type: text/html\n\n"+
			"<p>Price: <s>$120</s> $95.<script>evil()</script></p>\n<table border=1><tr><th>Item<th>Shipped<th>Cancelled<tr><td>Pipe<td><td>40</table><img src=cid:_1_0F31>\n"+
			"--b\nContent-Type: image/png\nContent-ID: <_1_0F31>\nContent-Transfer-Encoding: base64\n\niVBORw0KGgowMTIzNDU2Nzg5\n--b--\n")
		uid := fmt.Sprint(i + 1)
		f := again(alice.get("/write?folder=INBOX&uid="+uid+"&answer="+how).form(t, "subject"), "to", "bob@example.org")
		f = alice.upload("/save", again(f, "text", "first words\n"+f.Get("text"))).expect(t, "Draft saved.").form(t, "subject")
		alice.post("/act", url.Values{"folder": {"INBOX"}, "uid": {uid}, "do": {"trash"}})
		alice.post("/schedule", again(alice.upload("/later", f).form(t, "at"), "when", "tomorrow"))
		f = alice.post("/undo", again(alice.get("/scheduled").form(t, "letter"), "do", "edit")).form(t, "subject")
		f.Set("text", strings.Replace(f.Get("text"), "first words", "  second <words>", 1))
		alice.post("/schedule", again(alice.upload("/later", f).form(t, "at"), "when", "tomorrow"))
		alice.post("/undo", again(alice.get("/scheduled").form(t, "letter"), "do", "now")).expect(t, "Sent to bob@example.org.")

		parts := newestMail(t, bob)
		wantInPart(t, parts, "text/plain", "  second <words>", "~~$120~~ $95", "Item | Shipped | Cancelled", "Pipe | | 40")
		wantInPart(t, parts, "text/html", "second &lt;words&gt;", "<s>$120</s>", "<td>Pipe</td><td></td><td>40</td>", `<img src="cid:_1_0F31"`)
		wantInPart(t, parts, "image/png", "\x89PNG")
		if html := parts["text/html"]; strings.Contains(html, "evil") || strings.Contains(html, "first") || strings.Count(html, "$95") != 1 {
			t.Errorf("%s: %s", how, html)
		}
	}
}

func TestWebForwardsAsAttachment(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	d, alice, bob := imap(t, n, "imap"), browse(t, n, "http"), browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	bob.logIn("bob@example.org", "secret")
	for i, tt := range []struct{ text, want string }{
		{"\nplain\n", "\r\nplain\r\n"},
		{"Content-Type: text/plain; charset=utf-8\n\nGrüße\n", "\r\nGrüße\r\n"},
		{"\n" + strings.Repeat("x", 2000) + "\n", "quoted-printable"},
		{"To: " + strings.Repeat("somebody.with.a.long.name@example.org,\n ", 600) + "a@b.c\n\nmany\n", "\r\nmany\r\n"},
	} {
		subject := fmt.Sprintf("Subject: Original %d", i)
		keep(t, d, "INBOX", subject+"\nBcc: hidden@example.org\n"+tt.text)
		page := alice.get(fmt.Sprintf("/message?folder=INBOX&uid=%d", i+1)).expect(t, "Forward as attachment")
		f := again(alice.get(page.link(t, "answer=attachment")).form(t, "subject"), "to", "bob@example.org")
		alice.upload("/send", alice.upload("/save", f).form(t, "subject")).expect(t, "Sent to ")
		parts := newestMail(t, bob)
		if wantInPart(t, parts, "message/rfc822", subject, tt.want); strings.Contains(parts["message/rfc822"], "hidden") {
			t.Errorf("%s has its Bcc field", subject)
		}
	}
}

// Attachments keep their names in a draft, also when the message's summary has no room for them.
func TestWebKeepsManyLongNames(t *testing.T) {
	t.Parallel()
	alice := browse(t, withUsers(t, onTheWeb(config(t.TempDir()))), "http")
	alice.logIn("alice@example.org", "secret")
	var names, files []string
	for i := range 200 {
		names = append(names, fmt.Sprintf("%s %03d.txt", strings.Repeat("я", 120), i))
		files = append(files, names[i], "x")
	}
	f := alice.upload("/save", alice.get("/write").form(t, "subject"), files...).form(t, "subject")
	if f = alice.upload("/save", f).form(t, "subject"); !slices.Equal(f["keep"], names) {
		t.Errorf("the attachments are %q", f["keep"])
	}
}

// A message that is taken back or sent early counts once against the hourly limit, and stays scheduled if it cannot be sent now.
func TestWebUndoAndTheHourlyLimit(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Limits.OutboundRecipients, cfg.Limits.UndoSend = 2, Duration(time.Minute)
	outside(t, &cfg)
	n := withUsers(t, cfg)
	alice := browse(t, n, "http")
	alice.logIn("alice@example.org", "secret")
	schedule := func(to string) url.Values {
		t.Helper()
		f := again(alice.get("/write").form(t, "subject"), "to", to)
		alice.post("/schedule", again(alice.upload("/later", f).form(t, "at"), "when", "tomorrow")).expect(t, "will be sent on")
		return alice.get("/scheduled").form(t, "letter")
	}
	const two = "a@remote.test, b@remote.test"
	alice.post("/undo", again(schedule(two), "do", "stop"))
	undo := alice.post("/undo", again(schedule(two), "do", "now")).expect(t, "Sent to ").form(t, "letter")
	alice.post("/undo", undo)
	stop := again(schedule(two), "do", "stop")
	alice.upload("/send", again(alice.get("/write").form(t, "subject"), "to", "c@remote.test")).expect(t, "external recipients per hour")
	alice.post("/undo", stop)

	now := again(schedule("bob@example.org"), "do", "now")
	call(t, n, ops.UserRemove, admin.Name{Name: "bob@example.org"})
	alice.post("/undo", now).expect(t, "the address bob@example.org does not exist. The message is still scheduled.")
	alice.get("/scheduled").expect(t, "bob@example.org")
}
