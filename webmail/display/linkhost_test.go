package display

import (
	"regexp"
	"strings"
	"testing"
)

const (
	personalHeader   = "From: Help Desk <it@helpdesk.test>\nTo: bea@provider.test\nContent-Type: text/html; charset=utf-8\n"
	shopHeader       = "From: Shop <news@mail.shop.example>\nTo: bea@provider.test\nContent-Type: text/html; charset=utf-8\n"
	newsletterHeader = "List-Unsubscribe: <https://mailer.example/u/1>\n" + shopHeader
)

var hostNote = regexp.MustCompile(`>links to ([^<]*)</span>`)

func notedHosts(t *testing.T, text string) string {
	t.Helper()
	page, _ := frame(t, parse(t, text), Options{})
	var hosts []string
	for _, m := range hostNote.FindAllStringSubmatch(page, -1) {
		hosts = append(hosts, m[1])
	}
	return strings.Join(hosts, " ")
}

func TestLinkShowsRealHost(t *testing.T) {
	const safeLinks = "https://eur01.safelinks.protection.outlook.com/?url="
	for _, tt := range []struct{ header, text, target, want string }{
		{personalHeader, "https://mail.provider.test/keep", "https://helpdesk.test/login", "helpdesk.test"},
		{personalHeader, "Log in at <b>WWW.Bank</b>.example now", "http://192.0.2.1:8080/", "192.0.2.1"},
		{personalHeader, " bank.co.uk ", "https://other.co.uk/", "other.co.uk"},
		{personalHeader, "bank.pl/login", "https://other.test/", "other.test"},
		{personalHeader, "ht\u200btps://bank.example", "https://bank.example@other.test/", "other.test"},
		{personalHeader, "https://bank.example", `https:other.test\@bank.example/%`, "other.test"},
		{personalHeader, "https://bank.example", "https://bank.example.other.test/", "bank.example.other.test"},
		{personalHeader, "https://bank.example", "https://bаnk.example/", "xn--bnk-6cd.example"},
		{personalHeader, "https://bank.example", "https://click.other.test/c/?url=https://bank.example", "click.other.test"},
		{personalHeader, "https://bank.example", safeLinks + "https%3A%2F%2Fother.test%2F&amp;data=1", "other.test"},
		{personalHeader, "https://bank.example", "https://www.google.com/amp/s/other.test", "www.google.com"},
		{personalHeader, "https://bank.example", safeLinks + "https://bank.example&amp;url=https://other.test", "eur01.safelinks.protection.outlook.com"},
		{shopHeader, "www.shop.example", "https://other.test/login", "other.test"},
		{newsletterHeader, "https://mail.provider.test/keep", "https://click.mailer.example/c/1a2b", "click.mailer.example"},
		{newsletterHeader, "https://bank.example", "https://click.mailer.example/c?u=https%3A%2F%2Fother.test", "click.mailer.example"},

		{personalHeader, "Keep my mailbox", "https://other.test/", ""},
		{personalHeader, "https://bank.example/a", "http://login.BANK.example.:81/b", ""},
		{personalHeader, "www.bücher.example", "https://xn--bcher-kva.example/", ""},
		{personalHeader, "https://docs.ban...", "https://docs.bank.example/", ""},
		{personalHeader, "README.md", "https://code.example/README.md", ""},
		{personalHeader, "os.path.join", "https://code.example/", ""},
		{personalHeader, "ann@bank.example", "https://people.example/ann", ""},
		{personalHeader, "bank.example", "mailto:ann@other.test", ""},
		{personalHeader, "https://bank.example/a", safeLinks + "https%3A%2F%2Fbank.example%2Fa&amp;data=1", ""},
		{personalHeader, "https://bank.example", safeLinks + "https%3A%2F%2Furldefense.com%2Fv3%2F__https%3A%2F%2Fbank.example__%3B!!a&amp;data=1", ""},
		{personalHeader, "my-bank.example", "https://urldefense.proofpoint.com/v2/url?u=https-3A__my-2Dbank.example_a&amp;d=1", ""},
		{personalHeader, "bank.example", "https://protect-eu.mimecast.com/s/1a2b?domain=bank.example", ""},
		{personalHeader, safeLinks + "https%3A%2F%2Fbank.example", "https://bank.example/", ""},
		{shopHeader, "www.shop.example", "https://u1.ct.sendgrid.net/ls/click?upn=1a2b", ""},
		{newsletterHeader, "www.partner.example", "https://click.mailer.example/1a2b", ""},
		{newsletterHeader, "https://www.shop.example/sale", "https://click.mailer.example/1a2b", ""},
		{newsletterHeader, "https://bank.example/signin", "https://click.mailer.example/1a2b", "click.mailer.example"},
		{newsletterHeader, "partner.example", "https://mailer.example/Zm9vYmFyYmF6cXV4MTIzNDU2", ""},
		{newsletterHeader, "partner.example", "https://mailer.example/out?to=https%3A%2F%2Fwww.partner.example%2F", ""},
	} {
		if got := notedHosts(t, tt.header+"\n<p><a href=\""+tt.target+`">`+tt.text+"</a></p>"); got != tt.want {
			t.Errorf("%s to %s: got %q, want %q", tt.text, tt.target, got, tt.want)
		}
	}
}

func TestUnclosedLinksShowRealHosts(t *testing.T) {
	const body = `<a href="https://one.test">www.bank.example <a href="https://two.test">www.bank.example`
	if got := notedHosts(t, personalHeader+"\n"+body); got != "one.test two.test" {
		t.Errorf("got %q", got)
	}
}

func TestRealHostIsNotQuoted(t *testing.T) {
	m := parse(t, personalHeader+"\n"+`<a href="https://other.test">www.bank.example</a>`)
	s := Choose(m.sum, Want{})
	plain, _, err := Quote(s, m.src, Forward, nil)
	if err != nil {
		t.Fatal(err)
	}
	rich, _, err := RichBody(s, m.src)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(plain+rich, "links to") {
		t.Errorf("got %q and %q", plain, rich)
	}
}

func FuzzRealHost(f *testing.F) {
	f.Add("https://bank.example", "https://urldefense.proofpoint.com/v2/url?u=http-3A__a.test")
	f.Add("bücher.example/…", `https:\\a@[::1]:80/r?u=http://%`)
	f.Fuzz(func(t *testing.T, text, target string) {
		k := linkChecker{newsletter: true}
		if host := k.realHost(text, target); len(host) > maxHostLength+len("…") {
			t.Errorf("got %d bytes", len(host))
		}
	})
}
