package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/sign"
)

func plan(t testing.TB) Plan {
	t.Helper()
	key, err := sign.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	return Plan{
		Domain: "example.org",
		Hosts: []Host{
			{"mail1.example.org", []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}},
			{"mail2.example.org", []netip.Addr{netip.MustParseAddr("192.0.2.2")}},
		},
		Keys: []*sign.Signer{{Domain: "example.org", Selector: "covey1", Key: key}},
	}
}

// publishAll has a DNS server say what the records do.
func publishAll(s *dnsstub.Server, list []Record) {
	all := make(map[[2]string][]string)
	for _, r := range list {
		q := [2]string{r.Name, r.Type}
		all[q] = append(all[q], r.Data)
	}
	for q, data := range all {
		s.Set(q[0], q[1], data...)
	}
}

func TestRecords(t *testing.T) {
	p := plan(t)
	var got []string
	for _, r := range Records(p) {
		data, _, _ := strings.Cut(r.Data, " k=rsa")
		got = append(got, fmt.Sprintf("%s: %s %s %s", r.Purpose, r.Name, r.Type, data))
	}
	want := []string{
		"MX: example.org MX 10 mail1.example.org.", "MX: example.org MX 10 mail2.example.org.",
		"address: mail1.example.org A 192.0.2.1", "address: mail1.example.org AAAA 2001:db8::1", "address: mail2.example.org A 192.0.2.2",
		`SPF: example.org TXT "v=spf1 ip4:192.0.2.1 ip6:2001:db8::1 ip4:192.0.2.2 ~all"`,
		`DKIM: covey1._domainkey.example.org TXT "v=DKIM1;`,
		`DMARC: _dmarc.example.org TXT "v=DMARC1; p=none"`,
		"PTR: 1.2.0.192.in-addr.arpa PTR mail1.example.org.",
		"PTR: 1.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa PTR mail1.example.org.",
		"PTR: 2.2.0.192.in-addr.arpa PTR mail2.example.org.",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("records (-want +got):\n%s", diff)
	}
}

func resolver(t *testing.T, dns *dnsstub.Server) *mx.Resolver {
	t.Helper()
	r, err := mx.New(mx.Config{Servers: []string{dns.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// What is published is good; each change of it is found, where it matters, and told in
// words.
func TestCheck(t *testing.T) {
	dns := dnsstub.Start(t, 0)
	p := plan(t)
	records := Records(p)
	for _, tt := range []struct {
		name      string
		smarthost string
		set       []string // name, type, data …
		purpose   Purpose  // of the records with advice; empty: there is none
		want      string
	}{
		{name: "as printed"},
		{"no MX", "", []string{"example.org", "MX"}, MX, "no MX record found"},
		{"MX elsewhere", "", []string{"example.org", "MX", "10 old.example.net."}, MX, "mail goes to old.example.net"},
		{"null MX", "", []string{"example.org", "MX", "0 ."}, MX, "accepts no mail"},
		{"MX by another name", "", []string{"example.org", "MX", "10 all.example.org."}, "", ""},
		{"no address", "", []string{"mail2.example.org", "A"}, Address, "does not resolve"},
		{"another address", "", []string{"mail2.example.org", "A", "192.0.2.9"}, Address, "resolves only to 192.0.2.9"},
		{"no SPF", "", []string{"example.org", "TXT", `"something else"`}, SPF, "no SPF record found"},
		{"two SPF", "", []string{"example.org", "TXT", `"v=spf1 mx -all"`, `"v=spf1 -all"`}, SPF, "multiple"},
		{"SPF for one", "", []string{"example.org", "TXT", `"v=spf1 ip4:192.0.2.1/32 ip6:2001:db8::/32 -all"`}, SPF, "does not authorize 192.0.2.2"},
		{"SPF by MX", "", []string{"example.org", "TXT", `"v=spf1 mx -all"`}, "", ""},
		{"SPF by include", "", []string{"example.org", "TXT", `"v=spf1 include:_spf.example.org ~all"`}, "", ""},
		{"SPF by redirect", "", []string{"example.org", "TXT", `"v=spf1 redirect=_spf.example.org"`}, "", ""},
		{"SPF in circles", "", []string{"example.org", "TXT", `"v=spf1 include:example.org ~all"`}, SPF, "more than the 10 DNS lookups"},
		{"SPF misspelt", "", []string{"example.org", "TXT", `"v=spf1 ipv4:192.0.2.1 ~all"`}, SPF, "ipv4:192.0.2.1"},
		{"smarthost", "smtp.example.net:587", nil, SPF, "relayed through smtp.example.net:587"},
		{"no key", "", []string{"covey1._domainkey.example.org", "TXT"}, DKIM, "the key is not published"},
		{"another key", "", []string{"covey1._domainkey.example.org", "TXT", `"v=DKIM1; p=AAAA"`}, DKIM, "a different key"},
		{"no DMARC", "", []string{"_dmarc.example.org", "TXT"}, DMARC, "no DMARC record found"},
		{"another DMARC", "", []string{"_dmarc.example.org", "TXT", `"v=DMARC1; p=reject"`}, "", ""},
		{"no PTR", "", []string{"2.2.0.192.in-addr.arpa", "PTR"}, PTR, "no PTR record"},
		{"PTR elsewhere", "", []string{"2.2.0.192.in-addr.arpa", "PTR", "host2.provider.example."}, PTR, "host2.provider.example, which does not resolve back to it"},
		{"PTR by another name", "", []string{"2.2.0.192.in-addr.arpa", "PTR", "all.example.org."}, "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			publishAll(dns, records)
			dns.Set("all.example.org", "A", "192.0.2.1", "192.0.2.2")
			dns.Set("_spf.example.org", "TXT", `"v=spf1 a:mail1.example.org a:all.example.org/32//128 -all"`)
			if len(tt.set) > 0 {
				dns.Set(tt.set[0], tt.set[1], tt.set[2:]...)
			}
			p := p
			p.Smarthost = tt.smarthost
			found := false
			for i, advice := range Check(t.Context(), resolver(t, dns), p, records) {
				r := records[i]
				if advice.Text == "" {
					continue
				}
				if advice.Unknown {
					t.Errorf("%s %s is unknown, and DNS answers", r.Purpose, r.Name)
				}
				// A host without an address has a PTR record that does not resolve too.
				if r.Purpose == tt.purpose && strings.Contains(advice.Text, tt.want) {
					found = true
				} else if tt.purpose != Address {
					t.Errorf("%s %s: %s", r.Purpose, r.Name, advice.Text)
				}
			}
			if !found && tt.purpose != "" {
				t.Errorf("no advice on %s that has %q", tt.purpose, tt.want)
			}
		})
	}
	t.Run("host without an address", func(t *testing.T) {
		p := Plan{Domain: "example.org", Hosts: []Host{{Name: "mail3.example.org"}}}
		records := Records(p)
		publishAll(dns, records)
		got := Check(t.Context(), resolver(t, dns), p, records)
		if !strings.Contains(got[0].Text, "mail3.example.org does not resolve") || slices.ContainsFunc(got[1:], func(a Advice) bool { return a.Text != "" }) {
			t.Errorf("advice %+v", got)
		}
	})
	t.Run("no public address", func(t *testing.T) {
		dns.Set("mail4.example.org", "A", "10.0.0.4")
		private := Host{Name: "mail4.example.org"}
		for _, hosts := range [][]Host{{private}, {p.Hosts[1], private}} {
			p := Plan{Domain: "example.org", Hosts: hosts}
			for _, published := range []string{"v=spf1 ip4:192.0.2.2 -all", spfFor(p)} {
				dns.Set("example.org", "TXT", `"`+published+`"`)
				got := Check(t.Context(), resolver(t, dns), p, []Record{{Purpose: SPF}})[0]
				if !got.Unknown || !got.NoAddress || !strings.Contains(got.Text, "10.0.0.4, which is not a public address") {
					t.Errorf("%q with %d hosts: %+v", published, len(hosts), got)
				}
			}
		}
	})
	t.Run("no answer", func(t *testing.T) {
		dns.Fail("_dmarc.example.org", "TXT", dnsstub.ServFail)
		for i, got := range Check(t.Context(), resolver(t, dns), p, records) {
			if fails := records[i].Purpose == DMARC; got.Unknown != fails || strings.Contains(got.Text, "try again later") != fails {
				t.Errorf("%s: %+v", records[i].Purpose, got)
			}
		}
	})
}

func FuzzParseSPF(f *testing.F) {
	for _, s := range []string{"v=spf1 +a/24//64 mx:x.example//0 ip4:192.0.2.0/24 ip6:::1 include:y ?exists:%{i}.z -all exp=e redirect=r", "v=spf1 +", "v=spf1 a:/", ""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		terms, err := parseSPF(s)
		for _, m := range terms {
			if err != nil || m.name == "" || m.v4 < 0 || m.v4 > 32 || m.v6 < 0 || m.v6 > 128 {
				t.Errorf("%q has %+v, %v", s, m, err)
			}
		}
	})
}

func TestDAVRecords(t *testing.T) {
	p := Plan{Domain: "example.org", Services: Services{
		DAV: []Service{{Name: "caldavs", Targets: []Target{{"mail.example.org", 443}}}}, DAVPath: "/dav/",
	}}
	records := Optional(p)
	if len(records) != 2 || records[0].Data != "0 1 443 mail.example.org." {
		t.Fatalf("got %+v", records)
	}
	for text, want := range map[string]string{`"path=/dav/"`: "", `"path=/SOGo/"`: "replace it", `"other"`: "no path record"} {
		dns := dnsstub.Start(t, 0)
		publishAll(dns, records)
		dns.Set("_caldavs._tcp.example.org", "TXT", text)
		got := Check(t.Context(), resolver(t, dns), p, records)
		if got[0].Text != "" || !strings.Contains(got[1].Text, want) || want == "" && got[1].Text != "" {
			t.Errorf("%s: got %+v, want %q", text, got, want)
		}
	}
}
