package outbound

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/storage"
)

// routedConfig hosts example.org and its alias alias.test. Account 1 has moved, and account 2 is removed.
func routedConfig(list ...routing.Route) *Config {
	var routes testRoutes
	routes.Store(routing.NewTable(list...))
	cfg := &Config{Local: func(domain string) bool { return domain == "example.org" }}
	routes.configure(cfg)
	cfg.Routes.AliasOf = func(domain string) string { return map[string]string{"alias.test": "example.org"}[domain] }
	cfg.Routes.Account = func(_ context.Context, id covey.AccountID) (directory.Account, error) {
		if id == 2 {
			return directory.Account{}, covey.NotFound
		}
		return directory.Account{Address: parseStoredAddress("a@example.org"), OnOldServer: id == unmoved}, nil
	}
	return cfg
}

func queuedFor(domain string, f storage.Forward) storage.OutgoingRecipient {
	return storage.OutgoingRecipient{Addressee: storage.Addressee{Domain: domain, Forward: f}}
}

func TestRouteFollowsWhoCausesTheMail(t *testing.T) {
	t.Parallel()
	cfg := routedConfig(via(routing.Sender, "example.org", "h"), via(routing.Sender, "b.test", "h"), via(routing.Split, "example.org", "h"))
	remote := queuedFor("far.test", storage.Forward{})
	for name, tc := range map[string]struct {
		account covey.AccountID
		sender  string
		to      storage.OutgoingRecipient
		want    string
	}{
		"account":         {1, "x@b.test", remote, "sender example.org"},
		"removed account": {2, "x@b.test", remote, "sender b.test"},
		"bounce":          {0, "", remote, ""},
		"local recipient": {1, "", queuedFor("example.org", storage.Forward{}), ""},
		"alias":           {1, "", queuedFor("far.test", storage.Forward{Via: "x@b.test"}), "sender b.test"},
		"domain alias":    {0, "x@b.test", queuedFor("far.test", storage.Forward{Via: "x@alias.test"}), "sender example.org"},
		"forward":         {0, "", queuedFor("far.test", storage.Forward{Via: "x@b.test", Account: 1}), "sender example.org"},
		"unmoved member":  {1, "", queuedFor("b.test", storage.Forward{Member: unmoved}), "split example.org"},
		"moved member":    {1, "", queuedFor("b.test", storage.Forward{Member: 1}), ""},
		"removed member":  {1, "", queuedFor("b.test", storage.Forward{Member: 2}), ""},
		"removed domain":  {1, "", queuedFor("far.test", storage.Forward{Resolution: new(storage.Resolution)}), ""},
	} {
		m := &storage.OutgoingMessage{Sender: tc.sender, Envelope: storage.Envelope{Account: tc.account}}
		if got := cfg.routeOf(cfg.routes(), m, &tc.to).name(); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestDueMailIsGroupedByRoute(t *testing.T) {
	t.Parallel()
	relay := via(routing.Sender, "b.test", "h")
	cfg := routedConfig(relay, via(routing.Split, "example.org", "h"))
	direct := queuedFor("d", storage.Forward{})
	relayed := queuedFor("d", storage.Forward{Via: "x@b.test"})
	old := queuedFor("d", storage.Forward{Member: unmoved})
	messages := []storage.OutgoingMessage{
		{Number: 1, Recipients: []storage.OutgoingRecipient{relayed, direct, old, relayed, old}},
		{Number: 2, Recipients: []storage.OutgoingRecipient{relayed, relayed}},
	}
	var got []string
	for _, d := range cfg.byRouteAndLane([]dueMail{{domain: "d", messages: messages}, {domain: "e", messages: messages[1:]}}) {
		text := fmt.Sprintf("%s (%s) %d:", d.domain, d.route.name(), d.recipients)
		for _, m := range d.messages {
			text += fmt.Sprintf(" #%d to %d", m.Number, len(m.Recipients))
		}
		got = append(got, text)
	}
	want := []string{"d (sender b.test) 4: #1 to 2 #2 to 2", "d () 1: #1 to 1", "d (split example.org) 2: #1 to 1 #1 to 1", "e (sender b.test) 2: #2 to 2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for i, want := range []bool{false, true} {
		var j job
		j.Message = messages[i]
		j.Route = keyOf(relay)
		if got, err := cfg.stillRouted(&j); err != nil || got != want {
			t.Errorf("message %d: want still routed = %v", i+1, want)
		}
	}
	if none := routedConfig(); !cfg.sharesQueue("d") || none.sharesQueue("d") || !none.sharesQueue(string(keyOf(relay))) {
		t.Error("a queue is shared exactly if the site is a route, or there are sender routes")
	}
}

func TestNextHopProtectsTheConnection(t *testing.T) {
	t.Parallel()
	nextHop := func(stored, queued routing.Hop) (client.Server, error) {
		cfg := routedConfig(routing.Route{Kind: routing.Sender, Match: "a.test", Hop: stored})
		cfg.Routes.HostsFile = func(string) netip.Addr { return netip.MustParseAddr("192.0.2.9") }
		cfg.Routes.Password = func(sealed string) (string, error) {
			if sealed != "sealed" {
				return "", covey.Denied
			}
			return "clear", nil
		}
		return cfg.nextHop(keyOf(routing.Route{Kind: routing.Sender, Match: "a.test", Hop: queued}))
	}
	for mode, want := range map[routing.TLSMode]client.Server{
		routing.StartTLS: {TLS: client.Verified}, routing.ImplicitTLS: {TLS: client.Verified, FromStart: true},
		routing.Opportunistic: {TLS: client.Opportunistic}, routing.NoTLS: {TLS: client.Clear},
	} {
		hop := routing.Hop{Host: "192.0.2.1", Port: 26, TLS: mode}
		want.Name = hop.Host
		want.Addr = netip.MustParseAddrPort("192.0.2.1:26")
		if got, err := nextHop(hop, hop); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", mode, got, err)
		}
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: servertest.TLS(t, "h").Certificates[0].Certificate[0]})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	hop := routing.Hop{Host: "h", Port: 587, CA: string(ca), User: "u", Password: "sealed"}
	got, err := nextHop(hop, hop)
	if err != nil || got.Addr.String() != "192.0.2.9:587" || !roots.Equal(got.Roots) || !reflect.DeepEqual(got.Login, &client.Login{User: "u", Password: "clear"}) {
		t.Errorf("got %+v, %v", got, err)
	}
	other := hop
	other.Password = "other"
	if _, err := nextHop(other, hop); !errors.Is(err, covey.Unavailable) {
		t.Errorf("after a correction: %v", err)
	}
	if _, err := nextHop(other, other); !errors.Is(err, covey.Denied) {
		t.Errorf("with an unreadable password: %v", err)
	}
}

func TestUnreadableAccountIsNotTreatedAsRemoved(t *testing.T) {
	cfg := routedConfig(via(routing.Sender, "example.org", "h"), via(routing.Split, "example.org", "h"))
	cfg.Routes.Account = func(context.Context, covey.AccountID) (directory.Account, error) {
		return directory.Account{}, covey.Corrupt
	}
	for _, f := range []storage.Forward{{}, {Member: unmoved}, {Via: "x@b.test", Account: 1}} {
		var j job
		j.Message.Account = 1
		j.Message.Recipients = []storage.OutgoingRecipient{queuedFor("far.test", f)}
		if routed, err := cfg.stillRouted(&j); routed || !errors.Is(err, covey.Corrupt) {
			t.Errorf("%+v: got %v, %v", f, routed, err)
		}
	}
}
