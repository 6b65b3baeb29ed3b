package nodetest

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/internal/virus"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// transmit sends a message to a service, and returns the reply to its data.
func transmit(t *testing.T, n *Node, service, from, to, text string) string {
	t.Helper()
	d, err := n.Dial(service)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	commands := []string{"EHLO client.example.net"}
	switch service {
	case "lmtp":
		commands[0] = "LHLO client.example.net"
	case "submission":
		commands = append(commands, "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+from+"\x00secret")))
	}
	if _, err := d.Ask(append(commands, "MAIL FROM:<"+from+">", "RCPT TO:<"+to+">", "DATA")...); err != nil {
		t.Fatal(err)
	}
	reply, _ := d.Ask("From: " + from + "\r\n" + text + ".")
	return reply
}

// postWithFile submits the compose form with an attachment, and returns the page that follows.
func (w *writer) postWithFile(path string, number int, subject string, file []byte) string {
	w.t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name, value := range map[string]string{"id": fmt.Sprintf("%032x", number), "from": Users()[0], "to": Users()[1], "subject": subject, "text": "body"} {
		_ = form.WriteField(name, value) // into memory, as below
	}
	part, _ := form.CreateFormFile("file", "sample.bin")
	_, _ = part.Write(file)
	_ = form.Close()
	_, page := w.ask(http.MethodPost, path, form.FormDataContentType(), body.Bytes())
	return page
}

func TestVirusIsRejectedEverywhere(t *testing.T) {
	takesLong(t)
	if !thirdparty.Executable(thirdparty.Clamd) {
		t.Skip("needs Debian's clamav-daemon")
	}
	clamd, err := thirdparty.StartClamd(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer clamd.Stop()
	dns := dnsstub.Start(t, time.Minute)
	dns.Set("firm.example", "TXT", `"v=spf1 ip4:127.0.0.0/8 -all"`)
	c := New(t, Options{Configure: func(cfg *node.Config) {
		cfg.Listen.HTTP, cfg.Outbound = []string{servertest.Address(t)}, node.OutboundConfig{Resolver: []string{dns.Addr()}}
		cfg.Inbound.Clamd, cfg.Limits.UndoSend = clamd.Addr["clamd"], 0
	}})
	strict, trusting, passing := c.Node(), c.Node(), c.Node()
	strict.Config.Inbound.Trusted = []string{}
	for _, n := range c.Nodes() {
		n.Start()
	}
	c.AddUsers()
	c.Settle()
	ann, colleague, pat := Users()[0], Users()[1], "pat@firm.example"
	want := func(what, got, text string) {
		t.Helper()
		if !strings.Contains(got, text) {
			t.Errorf("%s: want %q in:\n%s", what, text, got)
		}
	}
	traced := func(name string, match func(admin.Traced) bool) bool {
		return slices.ContainsFunc(MustRun(t, trusting, ops.Trace, admin.TraceRequest{Name: name}).Entries, match)
	}

	want("clean submission", transmit(t, strict, "submission", ann, pat, "Subject: Hello\r\n\r\nhello\r\n"), "250 ")
	want("clean mail", transmit(t, strict, "smtp", pat, ann, "Subject: Clean\r\n\r\nhello\r\n"), "250 ")
	c.WaitFor("pat counts as a correspondent", func() bool {
		return traced(pat, func(e admin.Traced) bool { return strings.Contains(e.Verdict, "correspondent") })
	})
	c.WaitFor("the bounce arrives, so that it is not forwarded", func() bool { return times(t, strict, ann, "Not delivered: Hello") == 1 })
	MustRun(t, strict, ops.UserSet, admin.UserRequest{Address: ann, Forward: &admin.Forwarding{To: &[]string{colleague}}})

	const rejection = "Message contains a virus (" + thirdparty.ClamdSignature + ")"
	for _, size := range []int64{0, 600_000} { // the larger one is replicated while it arrives
		text, _ := io.ReadAll(virus.TestMessage(size))
		want("port 25", transmit(t, strict, "smtp", pat, ann, string(text)), "554 5.7.1 "+rejection)
		want("trusted client", transmit(t, trusting, "smtp", pat, ann, string(text)), "554 5.7.1 "+rejection)
		want("LMTP", transmit(t, trusting, "lmtp", pat, ann, string(text)), "554 5.7.1 <"+ann+"> "+rejection)
		want("submission", transmit(t, passing, "submission", ann, colleague, string(text)), "554 5.7.1 "+rejection)
	}
	if !traced(pat, func(e admin.Traced) bool {
		return e.Code == 554 && strings.Contains(e.Reason, thirdparty.ClamdSignature)
	}) {
		t.Error("covey trace does not name the virus")
	}

	const notSent = "Not sent: the message contains a virus (" + thirdparty.ClamdSignature + ")"
	w := &writer{t: t, Client: strict.browse(t, ann).Client, nodes: c.Nodes()}
	want("webmail", w.postWithFile("/send", 1, "Infected", virus.TestFile()), notSent)
	draft := regexp.MustCompile(`name="draft" value="(\d+)"`).FindStringSubmatch(w.postWithFile("/later", 2, "Postponed", virus.TestFile()))
	if draft == nil {
		t.Fatal("no form to schedule the draft")
	}
	_, page := w.post("/schedule", url.Values{"draft": {draft[1]}, "id": {fmt.Sprintf("%032x", 2)}, "when": {"tomorrow"}})
	want("scheduling", page, notSent)
	want("clean webmail", w.postWithFile("/send", 3, "Harmless", []byte("harmless")), "Sent to")

	clamd.Stop()
	want("webmail without clamd", w.postWithFile("/send", 4, "Unscanned", []byte("harmless")), "Not sent: the virus scanner is unavailable")
	for _, subject := range []string{"Infected", "Postponed", "Unscanned"} {
		if !w.has("Drafts", subject) || w.has("Sent", subject) {
			t.Errorf("%s is not just a draft", subject)
		}
	}
	want("port 25 without clamd", transmit(t, strict, "smtp", pat, ann, "Subject: Deferred\r\n\r\nhello\r\n"), "451 4.7.1 Virus scanner unavailable")
	want("status", strings.Join(strict.Status().Problems, "\n"), "virus scan on this node failed")

	passing.Stop()
	passing.Config.Inbound.ClamdDown = "pass"
	passing.Start()
	c.Settle()
	want("clamd_down = pass", transmit(t, passing, "smtp", pat, colleague, "Subject: Passed\r\n\r\nhello\r\n"), "250 ")
	if !traced(colleague, func(e admin.Traced) bool { return e.Event == "not scanned for viruses" }) {
		t.Error("covey trace does not show that a message was not scanned")
	}
	c.WaitFor("the clean message arrives", func() bool { return times(t, strict, colleague, "Harmless") == 1 })
	if times(t, strict, ann, "Clean") != 1 || times(t, strict, ann, "Virus scanner test") != 0 || times(t, strict, ann, "Deferred") != 0 {
		t.Error("want only the clean message from pat in the Inbox")
	}
	wantInbox(t, strict, colleague, "Harmless", "Passed")
}
