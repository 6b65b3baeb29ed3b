package auth

import (
	"cmp"
	"net/netip"
	"strings"
	"testing"

	"github.com/emersion/go-msgauth/dkim"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

func TestSignals(t *testing.T) {
	r := newRig(t)
	on := true
	r.checker.settings.signals = func() bool { return on }
	r.checker.settings.local = func(domain string) bool { return domain == "our.test" }
	r.txt("our.test", "v=spf1 ip4:192.0.2.1 -all")
	r.txt("firm.test", "v=spf1 ip4:192.0.2.1 ip4:192.0.2.9 -all")
	r.txt("soft.test", "v=spf1 ~all")
	r.txt("small.test", "no SPF record")
	r.publishKey("firm.test")
	r.dns.Set("our.test", "A", "192.0.2.80")
	for ip, name := range map[string]string{"1": "mx.firm.test", "2": "mx.relay.test", "3": "dsl-3-2-0-192.isp.test"} {
		r.dns.Set(ip+".2.0.192.in-addr.arpa", "PTR", name+".")
		r.dns.Set(name, "A", "192.0.2."+ip)
	}
	r.dns.Fail("4.2.0.192.in-addr.arpa", "PTR", dnsstub.ServFail)
	r.dns.Fail("down.test", "TXT", dnsstub.ServFail)
	r.dns.Fail("s._domainkey.down.test", "TXT", dnsstub.ServFail)

	const date = "Date: Sun, 27 Dec 2026 11:11:26 +0000\r\n"
	dated := func(from string) string { return date + mail(from) }
	program := func(from string) string {
		return date + "From: " + from + "\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n" +
			"Content-Disposition: attachment; filename*=utf-8''invoice.pdf.ex%65\r\n\r\nMZ\r\n--b--\r\n"
	}
	check := func(client, helo, domain, text string) string {
		e := &inbound.Envelope{Client: netip.MustParseAddr(client), Helo: helo, Reserve: func(int64) error { return nil }}
		if domain != "" {
			e.From = covey.Address{Local: "a", Domain: domain}
		}
		s := r.checker.Begin(t.Context(), e)
		s.Write([]byte(text))
		var v inbound.Verdict
		var err error
		if e.Summary, err = message.Parse(strings.NewReader(text)); cmp.Or(err, s.Finish(t.Context(), &v)) != nil {
			t.Fatal("the check failed")
		}
		got := string(v.Decision().Reason)
		for _, s := range v.Signals {
			got += " " + s.Name
		}
		return got
	}
	for _, c := range []struct{ name, client, helo, sender, message, want string }{
		{"good server", "192.0.2.1", "mx.firm.test", "firm.test", dated("a@firm.test"), "none"},
		{"forwarded", "192.0.2.2", "mx.relay.test", "firm.test", dated("a@firm.test"), "none spf-fail"},
		{"signed, through a neglected forwarder", "192.0.2.7", "relay", "firm.test", sign(dated("a@firm.test"), "firm.test"), "none no-rdns bad-helo"},
		{"own mail forwarded back", "192.0.2.7", "mx.relay.test", "our.test", dated("a@our.test"), "none no-rdns spf-fail local-domain"},
		{"small server", "192.0.2.9", "EXCHANGE", "firm.test", mail("a@firm.test"), "none no-rdns bad-helo"},
		{"cron job", "192.0.2.7", "localhost.localdomain", "vps.test", mail("root@vps.test"), "none no-rdns bad-helo no-domain"},
		{"softfail", "192.0.2.7", "relay", "soft.test", dated("a@soft.test"), "none no-rdns bad-helo"},
		{"printer", "192.168.1.20", "NPI4F2A", "our.test", mail("scanner@our.test"), "none"},
		{"printer on IPv6", "fd00::20", "NPI4F2A", "our.test", mail("scanner@our.test"), "none"},
		{"test client", "127.0.0.1", "localhost", "our.test", dated("a@our.test"), "none no-rdns spf-fail local-domain"},
		{"own web server", "192.0.2.80", "our.test", "our.test", dated("form@our.test"), "none no-rdns spf-fail local-domain"},
		{"address literal", "192.0.2.7", "[IPv6:2001:db8::1]", "", dated("daemon@small.test"), "none no-rdns"},
		{"installer from a supplier", "192.0.2.9", "mx.firm.test", "firm.test", program("a@firm.test"), "none no-rdns attachment"},
		{"ticket system", "192.0.2.9", "tickets", "firm.test", dated(`"pat@x.test" <a@firm.test>`), "none no-rdns bad-helo"},
		{"reverse zone down", "192.0.2.4", "pc", "firm.test", dated("a@firm.test"), "none bad-helo spf-fail"},
		{"SPF record unavailable", "192.0.2.7", "our.test", "down.test", mail("a@our.test"), "none no-rdns"},
		{"key unavailable", "192.0.2.7", "pc", "firm.test", sign(dated("a@firm.test"), "down.test"), "none no-rdns bad-helo"},

		{"bot", "192.0.2.7", "pc", "firm.test", dated("a@firm.test"), "signals no-rdns bad-helo spf-fail"},
		{"bot on a home line", "192.0.2.3", "192.0.2.3", "small.test", dated("boss@our.test"), "signals generic-rdns bad-helo local-domain"},
		{"uses our name", "192.0.2.7", "OUR.test", "missing.test", dated("a@small.test"), "signals no-rdns forged-helo no-domain"},
		{"misleading name", "192.0.2.7", "pc", "small.test", mail(`"info@bank.test" <a@small.test>`), "signals no-rdns bad-helo name-address"},
		{"malware", "192.0.2.7", "x.test", "firm.test", program("a@firm.test"), "signals no-rdns spf-fail attachment"},
	} {
		if got := check(c.client, c.helo, c.sender, c.message); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
	on = false
	if got := check("192.0.2.7", "pc", "firm.test", program("a@firm.test")); got != "none" {
		t.Errorf("with signals off: %q", got)
	}
}

func TestForwardersAndLists(t *testing.T) {
	r := newBank(t)
	r.checker.settings.exempt = func(domain string) bool { return domain == "relay.test" }
	r.txt("relay.test", "v=spf1 ip4:198.51.100.9 -all")
	r.publishKey("relay.test")
	r.publishKey("lists.test")
	signList := func(text, domain string) string {
		var b strings.Builder
		o := &dkim.SignOptions{Domain: domain, Selector: "s", Signer: testKey, HeaderKeys: []string{"From", "list-id"}}
		if err := dkim.Sign(&b, strings.NewReader(text), o); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	plain := mail("a@bank.test")
	post := "List-Id: Developers <Dev.lists.test>\r\n" + plain
	for _, c := range []struct {
		name            string
		client          netip.Addr
		sender, message string
		want            string // the reason and the list's signer
	}{
		{"forwarder passes SPF", otherIP, "relay.test", plain, "exempt "},
		{"forwarder signs", otherIP, "x.test", sign(plain, "relay.test"), "exempt "},
		{"forged forwarder", bankIP, "relay.test", sign(plain, "relay.test") + "x\r\n", "dmarc "},
		{"forwarder with two authors", otherIP, "relay.test", mail("a@bank.test, b@x.test"), "ambiguous-from "},
		{"list", otherIP, "x.test", signList(post, "lists.test"), "dmarc lists.test"},
		{"list and provider", otherIP, "x.test", signList(signList(post, "evil.test"), "lists.test"), "dmarc lists.test"},
		{"another signer", otherIP, "x.test", signList(post, "evil.test"), "dmarc evil.test"},
		{"List-Id not signed", otherIP, "x.test", sign(post, "lists.test"), "dmarc "},
		{"List-Id added", otherIP, "x.test", "List-Id: <other.lists.test>\r\n" + signList(post, "lists.test"), "dmarc "},
		{"List-Id that a Heading truncates", otherIP, "x.test", signList("List-Id: \"<dev.lists.test>"+strings.Repeat("\r\n x", 1000)+"\" <other.lists.test>\r\n"+plain, "lists.test"), "dmarc "},
		{"changed after signing", otherIP, "x.test", signList(post, "lists.test") + "x\r\n", "dmarc "},
	} {
		d := r.check(c.client, c.sender, c.message).Decision()
		if got := string(d.Reason) + " " + d.ListSigner; got != c.want || d.Authenticated {
			t.Errorf("%s: got %+v, want %q", c.name, d, c.want)
		}
	}
}

func TestAtSignInName(t *testing.T) {
	r := newBank(t)
	allowed := inbound.Personal{Allow: inbound.Match{Reason: inbound.ReasonAllowed}}
	for from, want := range map[string]string{ // for an unknown sender, and for an allowed one
		"Events @ Bank <a@bank.test>":                 "none allowed",
		"Doe, Jo @ Café & Bar Inc. <a@bank.test>":     "none allowed",
		"Events @ Bank (Berlin) <a@bank.test>":        "none allowed",
		"pat@relay(x).test <a@bank.test>":             "ambiguous-from allowed",
		"Jo @ Café & Bar Inc. <a@bank.test>":          "none allowed",
		"pat@relay.test via Tickets <help@bank.test>": "ambiguous-from allowed",
		"=?utf-8?q?pat@relay.test?= <pat@bank.test>":  "ambiguous-from allowed",
		"pat@relay .test <pat@bank.test>":             "ambiguous-from allowed",
		"pat@relay。test <pat@bank.test>":              "ambiguous-from allowed",
		"pat@bank.test <pat@relay.test>":              "ambiguous-from ambiguous-from",
		"pat@relay.test, Pat <pat@bank.test>":         "ambiguous-from ambiguous-from",
		"<pat@relay.test> <pat@bank.test>":            "ambiguous-from ambiguous-from",
	} {
		d := r.check(bankIP, "bank.test", mail(from)).Decision()
		if got := string(d.Reason) + " " + string(d.For(allowed).Reason); got != want {
			t.Errorf("%s: got %q, want %q", from, got, want)
		}
		if d := r.check(otherIP, "bank.test", mail(from)).Decision().For(allowed); !d.Forged() {
			t.Errorf("%s, forged: got %+v", from, d)
		}
	}
}

// Callers may compare Checkers, so this must compile.
var _ map[Checker]bool
