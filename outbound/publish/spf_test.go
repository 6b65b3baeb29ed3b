package publish

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

// spfRecord returns a plan's SPF record, alone.
func spfRecord(p Plan) []Record {
	return slices.DeleteFunc(Records(p), func(r Record) bool { return r.Purpose != SPF })
}

func TestSPFPermerror(t *testing.T) {
	dns := dnsstub.Start(t, 0)
	dns.Set("good.example", "TXT", `"v=spf1 ip4:198.51.100.0/24 -all"`)
	dns.Set("twice.example", "TXT", `"v=spf1 -all"`, `"v=spf1 ~all"`)
	dns.Set("void.example", "TXT", `"v=spf1 a:c.example -all"`)
	dns.Set("six.example", "AAAA", "2001:db8::1")
	dns.Fail("broken.example", "TXT", dnsstub.ServFail)
	var hosts []string
	for i := range maxLookups + 1 {
		hosts = append(hosts, fmt.Sprintf("10 mx%d.example.", i))
	}
	dns.Set("many.example", "MX", hosts...)
	for _, tt := range []struct{ terms, smarthost, want string }{
		{"include:good.example", "", ""},
		{"include:%{i}.macro.example a:a.example mx:b.example", "", ""},
		{"include:stale.example", "", "stale.example, which has no SPF record"},
		{"include:stale.example", "relay.example:587", "stale.example, which has no SPF record"},
		{"include:twice.example", "", "several SPF records"},
		{"a:a.example mx:b.example exists:c.example", "", "void"},
		{"a:a.example a:six.example include:void.example", "", "void"},
		{"mx:many.example", "", "more than 10 hosts"},
		{"redirect=good.example redirect=good.example", "", "more than one redirect"},
		{"include", "", "want a domain"},
		{"ip4:2001:db8::1", "", "wrong address family"},
		{"include:broken.example", "", "try again later"},
	} {
		dns.Set("example.org", "TXT", `"v=spf1 `+tt.terms+` ip4:192.0.2.1 ~all"`)
		p := Plan{Domain: "example.org", Smarthost: tt.smarthost, Hosts: []Host{{"mail.example.org", []netip.Addr{netip.MustParseAddr("192.0.2.1")}}}}
		got := Check(t.Context(), resolver(t, dns), p, spfRecord(p))[0]
		if !strings.Contains(got.Text, tt.want) || (got.Text == "") != (tt.want == "") || got.Unknown != (tt.want == "try again later") {
			t.Errorf("%s: got %+v, want %q", tt.terms, got, tt.want)
		}
	}
}

func TestLongSPFRecordIsSplit(t *testing.T) {
	p := Plan{Domain: "example.org"}
	for i := range 25 {
		p.Hosts = append(p.Hosts, Host{fmt.Sprintf("mail%d.example.org", i), []netip.Addr{netip.MustParseAddr(fmt.Sprintf("2001:db8:1234::%d", i+1))}})
	}
	parts := strings.Split(strings.Trim(spfRecord(p)[0].Data, `"`), `" "`)
	if strings.Join(parts, "") != spfFor(p) || slices.ContainsFunc(parts, func(s string) bool { return len(s) > 255 }) {
		t.Errorf("strings %q", parts)
	}
}
