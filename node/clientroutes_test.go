package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

func receivedFrom(client, protocol string) string {
	return "Received: from pc.test (unknown [" + client + "])\n\tby relay.test (Postfix) with " + protocol + " id 1\n"
}

// viaRedirect is what a Sieve redirect adds on a server with Postfix and Dovecot.
const viaRedirect = "Received: by relay.test (Postfix, from userid 5000)\nReceived: from relay.test\n\tby relay.test with LMTP\n\tid 1\n"

// lastHeader returns the header of the newest message in a folder of alice.
func (e *edge) lastHeader(folder string) (header string) {
	c := e.dial("imaps", edgeStranger)
	defer c.Close()
	_ = c.PrintfLine("a LOGIN %s secret\r\nb EXAMINE %s\r\nz FETCH * BODY[HEADER]", aliceAddr, folder) // the read fails too
	for {
		line, err := c.ReadLine()
		if err != nil || strings.HasPrefix(line, "z ") {
			return header
		}
		header += line + "\n"
	}
}

func TestDeviceSendsAsItsAccount(t *testing.T) {
	t.Parallel()
	e := newEdge(t, "192.0.2", "refuse")
	c, _ := e.greet("devices", edgeDevice)
	send := func(from, to string, want int) {
		t.Helper()
		if got := c.send(from, to, "From: Scanner <alice@example.org>\nBcc: hidden@far.test"); got != want {
			t.Fatalf("from %s to %s: got %d, want %d", from, to, got, want)
		}
	}
	send(aliceAddr, "x@far.test", 250)
	send("scanner", "root", 250)
	waitFor(t, "the device's mail", func() bool { return len(e.next.Mails()) == 1 })
	m := e.next.Mails()[0]
	if !strings.Contains(m.From, "<bob@example.org>") {
		t.Errorf("the sender is %s", m.From)
	}
	for _, header := range []string{string(m.Data), e.lastHeader("INBOX")} {
		if !strings.Contains(header, "From: Scanner <bob@example.org>") || !strings.Contains(header, "Message-ID:") || strings.Contains(header, "hidden") {
			t.Errorf("header:\n%s", header)
		}
	}
	call(t, e.n, ops.UserSet, admin.UserRequest{Address: "bob@example.org", Disabled: new(true)})
	send("", "x@far.test", 550)
	call(t, e.n, ops.UserSet, admin.UserRequest{Address: "bob@example.org", Disabled: new(false)})
	send("", "x@far.test", 250)
	call(t, e.n, ops.RouteRemove, e.routes[0].RouteKey)
	send("", "x@far.test", 550)
	call(t, e.n, ops.RouteAdd, admin.RouteRequest{Route: e.routes[0]})
	send("scanner", "alice", 250)
	if code := c.code("STARTTLS"); code != 220 {
		t.Errorf("STARTTLS after a message: %d", code)
	}
	call(t, e.n, ops.UserRemove, admin.Name{Name: "bob@example.org"})
	c, _ = e.greet("devices", edgeDevice)
	send("", "x@far.test", 550)
}

// The gateway is also in [inbound] trusted, and reject_dmarc is set.
func TestChecksUseTheClientOfARelay(t *testing.T) {
	t.Parallel()
	e := newEdge(t, "192.0.2", "mark")
	genuine := receivedFrom("198.51.100.1", "ESMTP")
	forged := receivedFrom("203.0.113.9", "ESMTP")
	for _, host := range []int{edgeGateway, edgeOldServer} {
		c, _ := e.greet("smtp", host)
		for i, row := range []struct{ trace, folder, want string }{
			{genuine, "INBOX", "spf=pass"},
			{receivedFrom("127.0.0.1", "ESMTP") + receivedFrom(e.host(edgeGateway), "ESMTP") + genuine, "INBOX", "spf=pass"},
			{viaRedirect + genuine, "INBOX", "spf=pass"},
			{viaRedirect + forged + genuine, "Junk", "spf=fail"},
			{forged + genuine, "Junk", "spf=fail"},
			{"Received: by relay.test with SMTP\n" + genuine, "Junk", "spf=none"},
			{"Received: by relay.test (Postfix, from userid 0)\n", "Junk", "policy.iprev=" + e.host(host)},
			{"", "Junk", "spf=none"},
		} {
			subject := fmt.Sprint("Subject: ", host, i)
			code := c.send("pat@firm.test", aliceAddr, row.trace+"From: pat@firm.test\n"+subject)
			header := e.lastHeader(row.folder)
			if code != 250 || !strings.Contains(header, subject) || !strings.Contains(header, row.want) {
				t.Errorf("%s: want %s in %s, got %d and\n%s", subject, row.want, row.folder, code, header)
			}
		}
	}
	waitFor(t, "a note in the trace of each message without an SPF result", func() bool {
		notes := 0
		for _, entry := range call(t, e.n, ops.Trace, admin.TraceRequest{Name: aliceAddr}).Entries {
			notes += strings.Count(entry.Verdict, "Received field could not be read")
		}
		return notes == 4
	})
	c, _ := e.greet("smtp", edgeStranger)
	if code := c.send("pat@firm.test", aliceAddr, genuine+"From: pat@firm.test"); code != 550 {
		t.Errorf("a Received field from an unlisted host: %d", code)
	}
}

// Members-only lists and local_senders both have to tell colleagues from outsiders.
func TestColleaguesOnTheOldServer(t *testing.T) {
	t.Parallel()
	const carol = "carol@example.org"
	const viaNode = "Received: from x.test ([203.0.113.9]) by mail.example.org (Covey) with ESMTP id 1\n"
	login := receivedFrom("203.0.113.9", "ESMTPSA")
	for policy, to := range map[string]string{"mark": "team@example.org", "refuse": aliceAddr} {
		e := newEdge(t, "192.0.2", policy)
		call(t, e.n, ops.DomainAdd, admin.Name{Name: "second.test"})
		call(t, e.n, ops.UserAdd, admin.UserRequest{Address: "dan@second.test", Hash: new(cheapPassword)})
		call(t, e.n, ops.AliasAdd, admin.Alias{Address: "team@example.org", Targets: []string{aliceAddr, carol, "dan@second.test"}, MembersOnly: new(true)})
		for _, row := range []struct {
			name        string
			host        int
			from, trace string
			want        int
		}{
			{"login", edgeOldServer, carol, login, 250},
			{"webmail", edgeOldServer, carol, receivedFrom("127.0.0.1", "ESMTP"), 250},
			{"cron", edgeOldServer, carol, "Received: by old.test (Postfix, from userid 0)\n", 250},
			{"outsider", edgeOldServer, carol, receivedFrom("203.0.113.9", "ESMTP") + login, 550},
			{"redirect", edgeOldServer, carol, viaRedirect + login, 250},
			{"redirect alone", edgeOldServer, carol, viaRedirect, 550},
			{"no trace", edgeOldServer, carol, "", 550},
			{"returned forgery", edgeOldServer, carol, receivedFrom("198.51.100.1", "ESMTP") + viaNode, 550},
			{"returned after the route's login", edgeOldServer, carol, receivedFrom("198.51.100.1", "ESMTPSA") + viaNode, 550},
			{"spam", edgeOldServer, carol, "X-Spam-Flag: YES\n" + login, map[string]int{"mark": 550, "refuse": 250}[policy]},
			{"other domain", edgeOldServer, "dan@second.test", login, 550},
			{"gateway", edgeGateway, carol, login, 550},
			{"stranger", edgeStranger, carol, login, 550},
		} {
			c, _ := e.greet("smtp", row.host)
			subject := "Subject: " + row.name
			if got := c.send(row.from, to, row.trace+"From: "+row.from+"\n"+subject); got != row.want {
				t.Errorf("%s, %s: got %d, want %d", policy, row.name, got, row.want)
			}
			header := e.lastHeader("INBOX")
			wantInbox := row.want == 250 && row.name != "spam"
			if strings.Contains(header, subject) != wantInbox || !strings.Contains(header, " from=pass") {
				t.Errorf("%s, %s: the Inbox has\n%s", policy, row.name, header)
			}
		}
	}
}

func TestSpamHeaderOfARelay(t *testing.T) {
	t.Parallel()
	const flag, pat, carol, team = "X-Spam-Flag: YES\n", "pat@firm.test", "carol@example.org", "team@example.org"
	e := newEdge(t, "192.0.2", "mark")
	call(t, e.n, ops.AliasAdd, admin.Alias{Address: team, Targets: []string{aliceAddr, carol, pat}, MembersOnly: new(true)})
	sent := 0
	expect := func(host int, from, fields, folder, want string) {
		t.Helper()
		sent++
		subject := fmt.Sprintf("Subject: %d.", sent)
		to := aliceAddr
		if strings.Contains(fields, team) {
			to = team
		}
		c, _ := e.greet("smtp", host)
		code := c.send(from, to, fields+"From: "+from+"\n"+subject)
		header := e.lastHeader(folder)
		if code != 250 || !strings.Contains(header, subject) || !strings.Contains(header, want) {
			t.Errorf("%s want %s in %s, got %d and\n%s", subject, want, folder, code, header)
		}
	}
	genuine := receivedFrom("198.51.100.1", "ESMTP")
	forged := receivedFrom("203.0.113.9", "ESMTP")

	// Another domain on the same old server, whose route comes first and lacks the option
	other := e.routes[4]
	other.Match = "a.test"
	call(t, e.n, ops.DomainAdd, admin.Name{Name: other.Match})
	call(t, e.n, ops.RouteAdd, admin.RouteRequest{Route: other})

	for host, route := range map[int]admin.Route{edgeGateway: e.routes[1], edgeOldServer: e.routes[4]} {
		expect(host, pat, flag+genuine, "INBOX", "reason=none")
		route.SpamHeader = true
		call(t, e.n, ops.RouteAdd, admin.RouteRequest{Route: route, Replace: true})
		expect(host, pat, genuine, "INBOX", "reason=none")
		expect(host, pat, flag+genuine, "Junk", "reason=gateway")
		expect(host, pat, flag+genuine+"To: "+team+"\n", "Junk", "spf=pass")
		expect(host, pat, flag+forged, "Junk", "reason=dmarc")
		expect(host, pat, "X-Spam-Flag: NO\n"+forged, "Junk", "reason=dmarc")
	}
	expect(edgeOldServer, carol, flag+receivedFrom("203.0.113.9", "ESMTPSA")+"To: "+team+"\n", "Junk", "from=pass")
}

func TestAliasUsesTheRouteOfItsDomain(t *testing.T) {
	t.Parallel()
	e := newEdge(t, "192.0.2", "mark")
	relay := mxstub.New(t, mxstub.Config{})
	call(t, e.n, ops.DomainAdd, admin.Name{Name: "brand.test"})
	call(t, e.n, ops.AliasAdd, admin.Alias{Address: "bob@brand.test", Targets: []string{"bob@example.org"}})
	call(t, e.n, ops.RouteAdd, admin.RouteRequest{Route: admin.Route{
		RouteKey:     admin.RouteKey{Kind: "sender", Match: "brand.test"},
		RouteOptions: admin.RouteOptions{Via: relay.Listen("127.0.0.1:0").String(), TLS: "none", MatchEnvelope: true},
	}})
	explained := func(from, client string) string {
		steps := call(t, e.n, ops.RouteTest, admin.RouteQuery{From: from, To: "x@firm.test", Client: client}).Steps
		return steps[len(steps)-1].Route
	}
	if got := explained("bob@brand.test", ""); got != "sender brand.test" {
		t.Errorf("route test for a login: %q", got)
	}
	c, _ := e.greet("devices", edgeDevice)
	for _, tc := range []struct {
		from, route string
		server      *mxstub.Server
	}{
		{"bob@brand.test", "sender brand.test", relay},
		{"unauthorized@brand.test", "sender example.org", e.next},
	} {
		if got := explained(tc.from, e.host(edgeDevice)); got != tc.route {
			t.Errorf("route test for %s: %q", tc.from, got)
		}
		if code := c.send(tc.from, "x@firm.test", "From: "+tc.from); code != 250 {
			t.Fatalf("%s: %d", tc.from, code)
		}
		waitFor(t, "mail through "+tc.route, func() bool { return len(tc.server.Mails()) == 1 })
	}
}
