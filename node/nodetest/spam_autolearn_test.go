package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestSpamFilterStartsFromReadMail(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: untrustedLoopback(t)})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	appendTopic(t, leader, user, "agenda", 110)
	appendTopic(t, leader, user, "casino", 101)
	runIMAP(t, leader, user, "SELECT INBOX", `UID STORE 6:111 +FLAGS (\Seen)`, "UID MOVE 112:211 Junk")
	waitForLessons(t, others[0], 106, 100)
	runIMAP(t, leader, user, "SELECT INBOX", "UID MOVE 111 Junk")
	waitForLessons(t, others[0], 105, 101)
	wantSpamFiled(t, others[0], Users()[1], 1000)
}

func TestSenderReputation(t *testing.T) {
	takesLong(t)
	dns := dnsstub.Start(t, time.Minute)
	dns.Set("shop.example", "TXT", `"v=spf1 +all"`)
	n := Started(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) {
		cfg.Inbound.Trusted, cfg.Outbound = []string{}, node.OutboundConfig{Resolver: []string{dns.Addr()}}
	}}).Nodes()[0]
	users := Users()
	appendTopic(t, n, users[0], "casino", 100)
	appendTopic(t, n, users[0], "agenda", 100)
	runIMAP(t, n, users[0], "SELECT INBOX", "UID MOVE 1:100 Junk", `UID STORE 101:200 +FLAGS (\Flagged)`)
	good, sent := 100, 1000
	waitForLessons(t, n, good, 100)

	shopMail := func(topic string) string {
		sent++
		return strings.Replace(topicMail(topic, sent), "@example.net", "@shop.example", 1)
	}
	send := func(envelope, user, topic string) {
		t.Helper()
		d, err := n.Dial("smtp")
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		if _, err := d.Ask("EHLO client.example.net", "MAIL FROM:<"+envelope+">", "RCPT TO:<"+user+">", "DATA", shopMail(topic)+"."); err != nil {
			t.Fatal(err)
		}
	}
	flag := func(user string) {
		t.Helper()
		runIMAP(t, n, user, "SELECT INBOX", `STORE * +FLAGS (\Flagged)`)
		good++
		waitForLessons(t, n, good, 100)
	}
	expect := func(envelope, want string) {
		t.Helper()
		trace := func() []admin.Traced { return MustRun(t, n, ops.Trace, admin.TraceRequest{Name: users[0]}).Entries }
		before := len(trace())
		send(envelope, users[0], "casino")
		if got := trace()[before:]; !slices.ContainsFunc(got, func(e admin.Traced) bool { return strings.HasPrefix(e.Verdict, want) }) {
			t.Errorf("after %d lessons, mail from %s is not %q: %+v", good, envelope, want, got)
		}
	}
	const authentic, forged, unknown = "a@shop.example", "a@example.net", "spam (filter: authenticated sender"
	for _, user := range []string{users[1], users[1], users[2]} {
		send(authentic, user, "agenda")
		flag(user)
	}
	send(forged, users[3], "agenda")
	flag(users[3])
	claim := "Authentication-Results: mx; dmarc=pass header.from=shop.example\r\nX-Covey-Spam: no; reason=none; from=pass\r\n" + shopMail("agenda")
	runIMAP(t, n, users[3], fmt.Sprintf("APPEND INBOX {%d+}\r\n%s", len(claim), claim))
	flag(users[3])
	expect(authentic, unknown)

	send(authentic, users[3], "agenda")
	flag(users[3])
	expect(authentic, "not spam (filter: sender trusted by 3 accounts")
	expect(forged, "spam (filter, score")
	MustRun(t, n, ops.JunkSetList, admin.JunkListRequest{List: "block", Senders: []string{"sender" + fmt.Sprint(sent+1) + "@shop.example"}})
	expect(authentic, "spam (operator-block")

	MustRun(t, n, ops.SpamReset, admin.SpamResetRequest{Name: users[1]})
	waitForLessons(t, n, good-2, 100)
	expect(authentic, unknown)
}
