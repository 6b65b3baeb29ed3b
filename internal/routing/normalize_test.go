package routing

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func TestNormalizeMatch(t *testing.T) {
	for kind, cases := range map[Kind]map[string]string{
		Sender: {
			" Example.ORG. ": "example.org", "BÜCHER.example": "xn--bcher-kva.example", "a_b.example": "a_b.example",
			"": "", "*.example.org": "", ".example.org": "", "a@example.org": "", "192.0.2.1": "", "[192.0.2.1]": "", "a..b": "",
		},
		Device: {
			"192.0.2.1": "192.0.2.1/32", "::ffff:192.0.2.0/120": "192.0.2.0/24", "::ffff:192.0.2.1": "192.0.2.1/32",
			"[2001:DB8::]/64": "2001:db8::/64",
			"192.0.2.1/24":    "", "fe80::1%eth0": "", "192.0.2": "", "printer": "", "010.0.0.1": "",
		},
		"other": {"example.org": ""},
	} {
		for in, want := range cases {
			if got, err := NormalizeMatch(kind, in); got != want || errors.Is(err, covey.Invalid) != (want == "") {
				t.Errorf("%s %q: got %q, %v; want %q", kind, in, got, err, want)
			}
		}
	}
}

func via(h Hop) Route { return Route{Kind: Sender, Match: "example.org", Hop: h} }

func TestNormalizeHop(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	withKey := cert + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	for in, want := range map[Hop]Hop{
		{Host: "[Relay.Example.]"}:            {Host: "relay.example", Port: 25, TLS: StartTLS},
		{Host: "::ffff:192.0.2.1", Port: 465}: {Host: "192.0.2.1", Port: 465, TLS: ImplicitTLS},
		{Host: "h", TLS: "Implicit"}:          {Host: "h", Port: 465, TLS: ImplicitTLS},
		{Host: "h", User: "u", CA: withKey}:   {Host: "h", Port: 587, TLS: StartTLS, User: "u", CA: cert},
	} {
		if got, err := Normalize(via(in)); err != nil || got.Hop != want {
			t.Errorf("%+v: got %+v, %v; want %+v", in, got.Hop, err, want)
		}
	}
}

func TestNormalizeNamesTheCause(t *testing.T) {
	for want, r := range map[string]Route{
		"needs a next hop":       via(Hop{}),
		"a login needs":          via(Hop{Host: "h", TLS: Opportunistic, User: "u"}),
		"needs a user":           via(Hop{Host: "h", Password: "p"}),
		"unknown TLS mode":       via(Hop{Host: "h", TLS: "ssl"}),
		"no certificate in PEM":  via(Hop{Host: "h", CA: "text"}),
		"the limit is /16":       {Kind: Device, Match: "40.92.0.0/14", Account: 1},
		"the limit is /48":       {Kind: Device, Match: "::/0", Account: 1},
		"the limit is /8":        {Kind: Gateway, Match: "::ffff:0:0/96"},
		"needs an account":       {Kind: Device, Match: "192.0.2.1"},
		"cannot have an account": {Kind: Gateway, Match: "192.0.2.1", Account: 1},
		"needs an archive":       {Kind: Journal, Match: "example.org"},
		"full host name":         {Kind: Hostname, Match: "mail", Domain: "example.org"},
	} {
		if _, err := Normalize(r); !errors.Is(err, covey.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", r, err, want)
		}
	}
}

func TestOnlyNetworksOfOneKindMayOverlap(t *testing.T) {
	table := NewTable(Route{Kind: Gateway, Match: "10.1.0.0/16"}, Route{Kind: Gateway, Match: "10.1.1.0/24"},
		Route{Kind: Split, Match: "example.org", Clients: []netip.Prefix{netip.MustParsePrefix("2001:db8::5/128")}})
	for network, ok := range map[string]bool{
		"10.2.0.0/16": true, "2001:db8::6/128": true, "10.1.0.0/16": false, "10.1.9.9/32": false, "2001:db8::/64": false,
	} {
		if err := table.With(Route{Kind: Device, Match: network}).Validate(); (err == nil) != ok {
			t.Errorf("device %s: %v", network, err)
		}
	}
}

func TestTableIsBounded(t *testing.T) {
	for limit, ca := range map[int]string{maxRoutes: "", maxBytes / MaxCA: strings.Repeat("x", MaxCA)} {
		var routes []Route
		for i := range limit + 1 {
			routes = append(routes, Route{Kind: Recipient, Match: fmt.Sprint(i), Hop: Hop{CA: ca}})
		}
		full := NewTable(routes[1:]...)
		if err := full.With(routes[1]).Validate(); err != nil {
			t.Errorf("replacing one of %d routes: %v", limit, err)
		}
		if err := full.With(routes[0]).Validate(); !errors.Is(err, covey.Limit) {
			t.Errorf("adding to %d routes: %v", limit, err)
		}
	}
}

func FuzzNormalize(f *testing.F) {
	for _, text := range []string{"Bücher.example.", "[::ffff:192.0.2.0]/120", "１.２", "a。"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, r := range []Route{
			via(Hop{Host: text}), via(Hop{Host: "h", CA: text}), {Kind: Gateway, Match: text},
			{Kind: Journal, Match: text, Archive: covey.Address{Local: text, Domain: text}},
		} {
			once, err := Normalize(r)
			if err != nil {
				continue
			}
			if twice, err := Normalize(once); err != nil || !reflect.DeepEqual(once, twice) {
				t.Errorf("%+v becomes %+v, %v", once, twice, err)
			}
		}
	})
}
