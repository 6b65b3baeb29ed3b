package routing

import (
	"net/netip"
	"reflect"
	"testing"
)

// nameOf returns the name of the route that a lookup has found, or "".
func nameOf(r Route, found bool) string {
	if !found {
		return ""
	}
	return r.Name()
}

func TestLookups(t *testing.T) {
	t.Parallel()
	table := NewTable(
		Route{Kind: Split, Match: "b.test", Clients: networks("192.0.2.2/32"), SpamHeader: true},
		Route{Kind: Split, Match: "a.test", Clients: networks("192.0.2.0/30", "fe80::/64")},
		Route{Kind: Sender, Match: "a.test"}, Route{Kind: Sender, Match: "a_b.test"},
		Route{Kind: Sender, Match: "b.test", MatchEnvelope: true}, Route{Kind: Sender, Match: "c.test", MatchEnvelope: true},
		Route{Kind: Recipient, Match: "xn--bcher-kva.test"}, Route{Kind: Device, Match: "198.51.100.1/32"},
		Route{Kind: Gateway, Match: "10.0.0.0/8"}, Route{Kind: Gateway, Match: "10.0.0.1/32"}, Route{Kind: Gateway, Match: "2001:db8::/29"},
	)
	for client, want := range map[string]string{
		"10.0.0.1": "gateway 10.0.0.1/32", "::ffff:10.0.0.1": "gateway 10.0.0.1/32", "10.0.0.2": "gateway 10.0.0.0/8",
		"2001:db9::1": "gateway 2001:db8::/29", "11.0.0.0": "", "198.51.100.1": "", "192.0.2.4": "",
		"::ffff:192.0.2.1": "split a.test", "fe80::1%eth0": "split a.test", "192.0.2.2": "split b.test",
	} {
		if got := nameOf(table.ForRelay(netip.MustParseAddr(client))); got != want {
			t.Errorf("client %s: got %q, want %q", client, got, want)
		}
	}
	for _, tc := range []struct{ from, to, want string }{
		{"a.test", "Bücher.test", "recipient xn--bcher-kva.test"},
		{"", "bücher.test", "recipient xn--bcher-kva.test"},
		{"A.test", "sub.bücher.test", "sender a.test"},
		{"A_B.test", "far.test", "sender a_b.test"},
		{"sub.a.test", "far.test", ""},
		{"bücher.test", "a.test", ""},
	} {
		if got := nameOf(table.Outbound(tc.from, tc.to)); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
	for _, tc := range []struct{ domain, aliasOf, want string }{
		{"a.test", "", ""}, {"", "b.test", ""}, {"a.test", "b.test", "sender b.test"}, {"c.test", "b.test", "sender c.test"},
	} {
		if got := nameOf(table.ForEnvelope(tc.domain, func(string) string { return tc.aliasOf })); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestNilTableIsEmpty(t *testing.T) {
	t.Parallel()
	var table *Table
	found := nameOf(table.Outbound("a", "b")) + nameOf(table.ForRelay(netip.IPv6Loopback())) + nameOf(table.ForEnvelope("a", nil))
	if found != "" || table.Has(Sender) || table.All() != nil {
		t.Errorf("found %q in %v", found, table.All())
	}
}

func TestTableIsImmutable(t *testing.T) {
	t.Parallel()
	a, b, c := Route{Kind: Journal, Match: "z"}, Route{Kind: Sender, Match: "a"}, Route{Kind: Sender, Match: "b"}
	changed := Route{Kind: Sender, Match: "b", MatchEnvelope: true}
	given := []Route{c, a}
	first := NewTable(given...)
	second := first.With(changed, b)
	got := [][]Route{given, first.All(), second.All(), second.Of(Sender)}
	if want := [][]Route{{c, a}, {a, c}, {a, b, changed}, {b, changed}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
