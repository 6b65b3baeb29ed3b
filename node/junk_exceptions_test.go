package node

import (
	"crypto/ed25519"
	"encoding/base64"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

// checkingNode starts a node that checks mail from loopback. Its outbound mail stays in the queue.
func checkingNode(t *testing.T) (*Node, *dnsstub.Server) {
	dns := dnsstub.Start(t, time.Minute)
	dns.Set("firm.test", "TXT", `"v=spf1 -all"`)
	dns.Set("_dmarc.firm.test", "TXT", `"v=DMARC1; p=reject"`)
	dns.Fail("firm.test", "MX", dnsstub.ServFail)
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Outbound.Disabled, cfg.Outbound.Resolver, cfg.Inbound.Trusted = false, []string{dns.Addr()}, []string{}
	return withUsers(t, cfg), dns
}

// sendAs sends a message with CRLF line endings to alice.
func sendAs(t *testing.T, n *Node, helo, sender, text string) {
	t.Helper()
	dial(t, n, "smtp").say("EHLO "+helo, "250 ", "MAIL FROM:<"+sender+">", "250", "RCPT TO:<alice@example.org>", "250", "DATA", "354", text+".", "250", "QUIT", "221")
}

func TestExceptionsToDMARC(t *testing.T) {
	t.Parallel()
	n, dns := checkingNode(t)
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	dns.Set("lists.test", "TXT", `"v=spf1 +all"`)
	dns.Set("s._domainkey.lists.test", "TXT", `"v=DKIM1; k=ed25519; p=`+base64.StdEncoding.EncodeToString(key.Public().(ed25519.PublicKey))+`"`)
	post := func(list string) {
		var b strings.Builder
		text := "From: pat@firm.test\r\nList-Id: A list <" + list + ".lists.test>\r\n\r\nHello\r\n"
		if err := dkim.Sign(&b, strings.NewReader(text), &dkim.SignOptions{Domain: "lists.test", Selector: "s", Signer: key}); err != nil {
			t.Fatal(err)
		}
		sendAs(t, n, "mx.lists.test", "bounces@lists.test", b.String())
	}
	post("dev")
	b := browse(t, n, "https")
	b.logIn("alice@example.org", "secret")
	b.get("/message?folder=Junk&uid=1").expect(t, "Allow this mailing list", `name="list" value="dev.lists.test"`, `name="domain" value="lists.test"`)
	form := url.Values{"do": {"allow-list"}, "list": {"dev.lists.test"}, "domain": {"lists.test"}, "next": {"/"}}
	b.post("/settings/spam", form).expect(t, "Allowed new mail from the list dev.lists.test")
	b.get("/settings/spam").expect(t, "dev.lists.test, signed by lists.test")
	post("dev")
	post("other")
	b.get("/message?folder=INBOX&uid=1").expect(t, "could not verify").without(t, "Allow this mailing list")
	b.post("/settings/spam", url.Values{"do": {"remove-list"}, "list": {"dev.lists.test"}, "domain": {"lists.test"}})
	if p := b.post("/settings/spam", url.Values{"do": {"allow-list"}, "domain": {"lists.test"}}); p.status != 400 {
		t.Errorf("a user exempts a whole domain: status %d", p.status)
	}
	post("dev")
	call(t, n, ops.JunkExempt, admin.JunkException{Domain: "Lists.test"})
	post("third")
	wantFolder(t, n, "INBOX", map[string]int{"reason=exempt": 2, "detail=dev.lists.test": 1, "detail=lists.test": 1, " from=pass": 0})
	wantFolder(t, n, "Junk", map[string]int{"reason=dmarc": 3})
}

func TestBounceOfOwnMail(t *testing.T) {
	t.Parallel()
	n, _ := checkingNode(t)
	dial(t, n, "submission").say("EHLO client.example.net", "250 ", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00alice@example.org\x00secret")), "235",
		"MAIL FROM:<alice@example.org>", "250", "RCPT TO:<nobody@firm.test>", "250", "DATA", "354",
		"From: alice@example.org\r\nMessage-ID: <offer@example.org>\r\n\r\nHello\r\n.", "250", "QUIT", "221")
	for _, id := range []string{"offer", "forged"} {
		sendAs(t, n, "mx.firm.test", "", strings.ReplaceAll("From: MAILER-DAEMON@mx.firm.test\nContent-Type: multipart/report; boundary=b\n\n"+
			"--b\nContent-Type: message/delivery-status\n\nFinal-Recipient: rfc822; nobody@firm.test\n\n"+
			"--b\nContent-Type: message/rfc822\n\nMessage-ID: <"+id+"@example.org>\n\n"+strings.Repeat("A large message.\n", 20000)+"--b--\n", "\n", "\r\n"))
	}
	for folder, want := range map[string]string{"INBOX": "reason=delivery-report", "Junk": "reason=dmarc"} {
		if got := imap(t, n, "imap").say("a3 EXAMINE "+folder, "a3 OK", "a4 FETCH 1:* BODY[HEADER]", "a4 OK"); strings.Count(got, want) != 1 {
			t.Errorf("%s should have one message with %s:\n%s", folder, want, got)
		}
	}
}

func TestReportedForgeryDoesNotBlockTheSender(t *testing.T) {
	t.Parallel()
	n, dns := checkingNode(t)
	dns.Set("supplier.test", "TXT", `"v=spf1 +all"`)
	send := func(sender string) { sendAs(t, n, "mx.relay.test", sender, "From: lee@supplier.test\r\n\r\nHello\r\n") }
	report := func() { imap(t, n, "imap").say("a3 SELECT INBOX", "a3 OK", "a4 MOVE 1 Junk", "a4 OK") }
	send("x@relay.test")
	report()
	send("y@relay.test")
	send("lee@supplier.test")
	wantFolder(t, n, "INBOX", map[string]int{"reason=none; from=pass": 1, "X-Covey-Spam": 1})
	report()
	send("lee+2@supplier.test")
	wantFolder(t, n, "Junk", map[string]int{"reason=marked": 2})
}

func TestSpamSignals(t *testing.T) {
	t.Parallel()
	n, _ := checkingNode(t)
	const text = "From: a@x.test\r\nContent-Type: application/octet-stream; name=invoice.exe\r\nMessage-ID: "
	sendAs(t, n, "pc", "a@x.test", text+"<1@x.test>\r\n\r\nMZ\r\n")
	if err := n.engine.directory.SetText(t.Context(), "spam-signals", ""); err != nil { // as in an upgraded cluster
		t.Fatal(err)
	}
	sendAs(t, n, "pc", "a@x.test", text+"<2@x.test>\r\n\r\nMZ\r\n")
	wantFolder(t, n, "Junk", map[string]int{"reason=signals": 1, `detail="no-rdns bad-helo no-domain attachment"`: 1})
	wantFolder(t, n, "INBOX", map[string]int{"<2@x.test>": 1})
	if !call(t, n, ops.NodeStatus, admin.Empty{}).Junk.SignalsUndecided {
		t.Error("the status does not say that signals are off")
	}
	verdicts := ""
	for _, e := range call(t, n, ops.Trace, admin.TraceRequest{Name: "alice@example.org"}).Entries {
		verdicts += e.Verdict + "\n"
	}
	if !strings.Contains(verdicts, "signals: no reverse DNS, invalid HELO name, sender domain does not exist, dangerous attachment") {
		t.Errorf("trace:\n%s", verdicts)
	}
}
