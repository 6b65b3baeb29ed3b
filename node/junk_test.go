package node

import (
	"net/url"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node/admin"
)

func TestJunkListsAndFiling(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Outbound.Resolver, cfg.Inbound.Trusted = []string{dnsstub.Start(t, time.Minute).Addr()}, []string{}
	n := withUsers(t, cfg)
	const alice, password = "alice@example.org", "secret"
	call(t, n, ops.JunkSetList, admin.JunkListRequest{List: "block", Senders: []string{"bad.example"}})
	dial(t, n, "pop3").say("USER "+alice, "+OK", "PASS "+password, "+OK", "QUIT", "+OK")
	if s := call(t, n, ops.JunkFiling, admin.JunkFilingRequest{Name: alice}); s.Filed || !s.POP3Only {
		t.Errorf("after a POP3 login: %+v", s)
	}
	sendChecked(t, n, "From: x@bad.example", "250")
	sendChecked(t, n, "From: y@example.net", "250")
	sendChecked(t, n, "From: z@example.net", "250")
	imap(t, n, "imap").say("a3 SELECT INBOX", "a3 OK", "a4 UID MOVE 2 Junk", "a4 OK", "a5 CLOSE", "a5 OK", "a6 DELETE Junk", "a6 OK")

	b := browse(t, n, "https")
	b.logIn(alice, password)
	b.get("/message?folder=INBOX&uid=1").expect(t, "may be spam: your administrator blocked bad.example")
	b.get("/message?folder=INBOX&uid=3").expect(t, "Block sender", `name="sender" value="z@example.net"`)
	block := url.Values{"do": {"block"}, "sender": {"z@example.net"}, "next": {"/"}}
	b.post("/settings/spam", block).expect(t, "Blocked z@example.net")
	if p := b.post("/settings/spam", url.Values{"do": {"allow"}, "sender": {"<b>"}}); p.status != 400 {
		t.Errorf("an invalid entry: status %d", p.status)
	}
	for _, from := range []string{"x@bad.example", "y@example.net", "z@example.net"} {
		sendChecked(t, n, "Subject: again\r\nFrom: "+from, "250")
	}
	wantFolder(t, n, "Junk", map[string]int{"reason=operator-block; action=junk": 1, "reason=marked; action=junk": 1, "reason=blocked; action=junk": 1})
	b.get("/?folder=Junk").expect(t, "Not spam", "in Spam for 30 days")
	b.get("/message?folder=Junk&uid=2").expect(t, "in Spam because you reported an earlier message")
	b.post("/act", url.Values{"do": {"inbox"}, "folder": {"Junk"}, "uid": {"2"}})
	b.get("/settings/spam").expect(t, "z@example.net").without(t, "y@example.net")
	b.post("/settings/spam", url.Values{"remove": {"z@example.net"}})
	b.post("/settings/spam", url.Values{"do": {"allow"}, "sender": {"x@bad.example"}}).expect(t, "your administrator blocked bad.example")
	b.post("/settings/spam", url.Values{"remove": {"x@bad.example"}})
	b.post("/settings/spam", url.Values{"do": {"filing"}})
	if list := call(t, n, ops.JunkList, admin.Name{Name: alice}); len(list) != 0 {
		t.Errorf("lists: %+v", list)
	}
	if s := call(t, n, ops.JunkFiling, admin.JunkFilingRequest{Name: alice}); s.Filed || s.POP3Only || s.Filing != "off" {
		t.Errorf("after the user turned filing off: %+v", s)
	}
}
