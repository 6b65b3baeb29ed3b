package routing

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/servertest"
)

func networks(texts ...string) (list []netip.Prefix) {
	for _, text := range texts {
		list = append(list, netip.MustParsePrefix(text))
	}
	return list
}

var validHop = Hop{Host: "h", Port: 25, TLS: StartTLS}

func split(clients ...netip.Prefix) Route {
	return Route{Kind: Split, Match: "example.org", Hop: validHop, Clients: clients}
}

func checkValid(t *testing.T, r Route, want bool) {
	t.Helper()
	err := r.Validate()
	if (err == nil) != want || errors.Is(err, covey.Invalid) == want {
		t.Errorf("%.300s: got %v, want valid = %v", fmt.Sprintf("%+v", r), err, want)
	}
}

func TestEachKindHasOnlyItsFields(t *testing.T) {
	t.Parallel()
	const match, hop, clients, account, archive, domain, envelope, spam = 1, 2, 4, 8, 16, 32, 64, 128
	for kind, tc := range map[Kind]struct {
		match, local       string
		required, optional int
	}{
		Recipient: {"a.test", "", hop, 0},
		Sender:    {"a.test", "a.test", hop, envelope},
		Split:     {"a.test", "a.test", hop, clients | spam},
		Device:    {"10.0.0.1/32", "", account, 0},
		Gateway:   {"10.0.0.1/32", "", 0, spam},
		Journal:   {"a.test", "a.test", archive, account},
		Hostname:  {"a.test", "b.test", domain, 0},
	} {
		for fields := range 2 * spam {
			r := Route{Kind: kind, MatchEnvelope: fields&envelope != 0, SpamHeader: fields&spam != 0}
			for field, set := range map[int]func(){
				match:   func() { r.Match = tc.match },
				hop:     func() { r.Hop = validHop },
				clients: func() { r.Clients = networks("10.0.0.1/32") },
				account: func() { r.Account = 1 },
				archive: func() { r.Archive = covey.Address{Local: "in", Domain: "vault.test"} },
				domain:  func() { r.Domain = "b.test" },
			} {
				if fields&field != 0 {
					set()
				}
			}
			valid := fields&^tc.optional == match|tc.required
			checkValid(t, r, valid)
			if valid && r.LocalDomain() != tc.local {
				t.Errorf("%s belongs to %q, want %q", r.Name(), r.LocalDomain(), tc.local)
			}
		}
	}
	checkValid(t, Route{Kind: "other", Match: "a.test"}, false)
	checkValid(t, Route{Kind: Hostname, Match: "a_b.test", Domain: "a.test"}, false)
}

func TestHopRules(t *testing.T) {
	t.Parallel()
	for mode, verified := range map[TLSMode]bool{StartTLS: true, ImplicitTLS: true, Opportunistic: false, NoTLS: false} {
		checkValid(t, via(Hop{Host: "h", Port: 1, TLS: mode}), true)
		checkValid(t, via(Hop{Host: "h", Port: 1, TLS: mode, User: "u"}), verified)
		checkValid(t, via(Hop{Host: "h", Port: 1, TLS: mode, CA: "ca"}), verified)
		checkValid(t, via(Hop{Host: "h", TLS: mode}), false)
		checkValid(t, via(Hop{Port: 1, TLS: mode}), false)
	}
	for _, user := range []string{"a\x00", "a\r", "a\n"} {
		checkValid(t, via(Hop{Host: "h", Port: 1, TLS: StartTLS, User: user}), false)
	}
}

// The limits are spelled out, because nodes of different versions must agree on them.
func TestLimitsAreExact(t *testing.T) {
	t.Parallel()
	for excess, valid := range []bool{true, false} {
		text := func(n int) string { return strings.Repeat("x", n+excess) }
		for _, h := range []Hop{{User: text(255)}, {User: "u", Password: text(2048)}, {CA: text(32 << 10)}} {
			checkValid(t, via(Hop{"h", 25, StartTLS, h.CA, h.User, h.Password}), valid)
		}
		checkValid(t, split(slices.Repeat(networks("10.0.0.1/32"), 256+excess)...), valid)
		for addr, bits := range map[string]int{"10.0.0.0/": 16, "2000::/": 48} {
			checkValid(t, Route{Kind: Device, Match: fmt.Sprint(addr, bits-excess), Account: 1}, valid)
		}
		for addr, bits := range map[string]int{"10.0.0.0/": 8, "2000::/": 29} {
			checkValid(t, Route{Kind: Gateway, Match: fmt.Sprint(addr, bits-excess)}, valid)
			checkValid(t, split(networks("192.0.2.1/32", fmt.Sprint(addr, bits-excess))...), valid)
		}
		large := slices.Repeat([]Route{{Hop: Hop{CA: strings.Repeat("x", 1024)}}}, 16<<10)
		large[0] = Route{Hop: Hop{Password: text(512)}, Clients: networks("10.0.0.1/32", "10.0.0.2/32")}
		for _, routes := range [][]Route{large, make([]Route, 20_000+excess)} {
			if err := index(routes).Validate(); errors.Is(err, covey.Limit) == valid {
				t.Errorf("%d routes, %d over the limit: %v", len(routes), excess, err)
			}
		}
	}
}

func TestStoredNetworksAreCanonical(t *testing.T) {
	t.Parallel()
	for _, match := range []string{"printer", "10.0.0.1/24", "::ffff:10.0.0.1/128"} {
		checkValid(t, Route{Kind: Gateway, Match: match}, false)
	}
	given := networks("10.0.0.9/32", "::ffff:10.0.0.0/128", "10.0.0.9/32", "10.0.0.0/24")
	got, err := Normalize(split(given...))
	if err != nil || !slices.Equal(got.Clients, networks("10.0.0.0/24", "10.0.0.0/32", "10.0.0.9/32")) || given[0] != given[2] {
		t.Errorf("got %v from %v, %v", got.Clients, given, err)
	}
	for text, valid := range map[string]bool{" [10.0.0.1] ": true, "[10.0.0.1": false, "110.0.0.1]": false, "[10.0.0.1]1": false} {
		if p, err := ParseNetwork(text); (err == nil) != valid {
			t.Errorf("%q: got %v, %v", text, p, err)
		}
	}
}

func TestEveryFieldIsNormalized(t *testing.T) {
	t.Parallel()
	journal := func(local, domain string) Route {
		return Route{Kind: Journal, Match: "a.test", Archive: covey.Address{Local: local, Domain: domain}}
	}
	hostname := func(domain string) Route { return Route{Kind: Hostname, Match: "a.test", Domain: domain} }
	block := func(kind string, data []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: data}))
	}
	cert := block("CERTIFICATE", servertest.TLS(t, "h").Certificates[0].Certificate[0])
	for _, pair := range [][2]Route{
		{journal("In", "Bücher.test."), journal("In", "xn--bcher-kva.test")},
		{hostname("B.test."), hostname("b.test")},
		{via(Hop{Host: "[2001:DB8::1]", Port: 465, TLS: NoTLS}), via(Hop{Host: "2001:db8::1", Port: 465, TLS: NoTLS})},
		{via(Hop{Host: "h", User: "u", TLS: ImplicitTLS}), via(Hop{Host: "h", User: "u", Port: 465, TLS: ImplicitTLS})},
		{via(Hop{Host: "h", Port: 1, CA: "\ufeff" + cert + block("KEY", nil) + cert}), via(Hop{Host: "h", Port: 1, TLS: StartTLS, CA: cert + cert})},
	} {
		if got, err := Normalize(pair[0]); err != nil || !reflect.DeepEqual(got, pair[1]) {
			t.Errorf("got %+v, %v; want %+v", got, err, pair[1])
		}
	}
	for want, routes := range map[string][]Route{
		"is a pattern":        {hostname("*.test"), hostname(".test"), journal("in", "*.test"), via(Hop{Host: "*"}), {Kind: Sender, Match: "*"}},
		"host bits":           {split(networks("10.0.0.1/24")...)},
		"international":       {hostname("ü_.test")},
		"invalid certificate": {via(Hop{Host: "h", CA: cert + block("CERTIFICATE", nil)})},
		"domain":              {via(Hop{Host: "fe80::1%eth0"}), hostname(strings.Repeat("ü.", 40) + "test")},
		"":                    {journal("a\nb", "b.test")},
	} {
		for _, r := range routes {
			if _, err := Normalize(r); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", r, err, want)
			}
		}
	}
}
