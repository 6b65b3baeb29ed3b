package routes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/accountstate"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/keys"
)

type options = admin.RouteOptions

// A fixture is a Service with the accounts ann@a.test, old@a.test and bob@b.test. It is also its Host.
type fixture struct {
	*Service
	t             *testing.T
	dir           *directory.Service
	proposer      *directorytest.Proposer
	node          Node
	secret        peer.Secret
	ann, old, bob directory.Account
}

func newFixture(t *testing.T) *fixture { return newFixtureAt(t, directory.Level) }

func newFixtureAt(t *testing.T, level uint32) *fixture {
	t.Parallel()
	f := &fixture{t: t, secret: peer.Secret{1}, node: Node{Hostname: "MX.a.test"}}
	f.dir, f.proposer = directorytest.AtLevel(t, level)
	f.Service = New(Config{
		Directory: f.dir, Host: f,
		Keys:   keys.New(keys.Config{Directory: f.dir, Secrets: func() []peer.Secret { return []peer.Secret{f.secret} }, Logger: slog.New(slog.DiscardHandler)}),
		States: accountstate.New(accountstate.Config{Directory: f.dir, SendsHostMail: func(directory.Account) bool { return false }}),
		Peers:  peers.New(peers.Config{Self: directorytest.Node, Links: &cluster.Links{Net: new(peer.Net)}, Directory: f.dir}),
	})
	f.ann = directorytest.Add(t, f.dir, "ann@a.test", "")
	f.old = directorytest.Add(t, f.dir, "old@a.test", "")
	f.bob = directorytest.Add(t, f.dir, "bob@b.test", "")
	return f
}

// Describe implements Host.
func (f *fixture) Describe() Node { return f.node }

// LookUp implements Host.
func (*fixture) LookUp(_ context.Context, name string) []netip.Addr {
	if name != "relay.test" {
		return nil
	}
	return []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
}

func (f *fixture) must(_ any, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// contains checks that each text in got contains its counterpart in want.
func (f *fixture) contains(got []string, want ...string) {
	f.t.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		f.t.Errorf("got  %q\nwant %q", got, want)
	}
}

func request(name string, o options) admin.RouteRequest {
	kind, match, _ := strings.Cut(name, " ")
	r := admin.RouteRequest{Route: admin.Route{RouteKey: admin.RouteKey{Kind: kind, Match: match}, RouteOptions: o}, Replace: true}
	if o.User != "" {
		r.Password = "secret"
	}
	return r
}

// add and remove return the notices and notes of the change.
func (f *fixture) add(name string, o options) (notes []string) {
	f.t.Helper()
	change, err := f.Add(notice.With(f.t.Context(), func(s string) { notes = append(notes, s) }), request(name, o))
	f.must(nil, err)
	if !slices.ContainsFunc(f.List(f.t.Context()), func(r admin.Route) bool { return reflect.DeepEqual(r, change.Route) }) {
		f.t.Errorf("%+v is not listed", change.Route)
	}
	return append(notes, change.Notes...)
}

func (f *fixture) remove(name string) (notes []string) {
	f.t.Helper()
	change, err := f.Remove(notice.With(f.t.Context(), func(s string) { notes = append(notes, s) }), request(name, options{}).RouteKey)
	f.must(nil, err)
	f.contains([]string{change.Name()}, name)
	return append(notes, change.Notes...)
}

func (f *fixture) rejects(r admin.RouteRequest, want string) {
	f.t.Helper()
	_, err := f.Add(f.t.Context(), r)
	f.contains([]string{fmt.Sprint(err)}, want)
}

func (f *fixture) leaveOnOldServer() {
	f.must(f.dir.RouteEditor().SetOnOldServer(f.t.Context(), directory.SetOnOldServer{Account: f.old.ID, On: true}))
}

func TestInvalidRequests(t *testing.T) {
	f := newFixture(t)
	f.rejects(request("split a.test", options{Via: "unknown.test"}), "cannot find the IP address")
	f.rejects(request("split a.test", options{Via: "h", Clients: []string{"x"}}), `"x" is not an IP address`)
	f.rejects(request("sender a.test", options{Via: "h:0"}), "h:0")
	f.rejects(request("journal a.test", options{To: "nobody"}), "nobody")
	f.rejects(request("journal a.test", options{To: "a@far.test", Account: "ann@a.test"}), "only a device")
	f.rejects(request("device 10.0.0.1", options{Account: "nobody"}), "nobody")
	f.rejects(request("device 10.0.0.1", options{Account: "nobody@a.test"}), "nobody@a.test")
	f.rejects(admin.RouteRequest{Password: "secret"}, "needs both")
	f.rejects(admin.RouteRequest{Route: admin.Route{RouteOptions: options{User: "u"}}}, "needs both")
	if list := f.List(t.Context()); list == nil || len(list) > 0 {
		t.Errorf("got %#v, want an empty list", list)
	}
	gateway := request("gateway 10.0.0.1", options{})
	if _, err := f.Remove(t.Context(), gateway.RouteKey); !errors.Is(err, covey.NotFound) {
		t.Errorf("removing an unknown route: %v", err)
	}
	gateway.Replace = false
	f.must(f.Add(t.Context(), gateway))
	f.rejects(gateway, "already exists")
}

func TestRouteNeitherLoopsNorOpensARelay(t *testing.T) {
	f := newFixture(t)
	f.node.SMTP = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.9:25"), netip.MustParseAddrPort("[2001:db8::1]:26")}
	f.node.Proxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.8/30")}
	f.must(nil, f.dir.SetClientHostname(t.Context(), "mail.a.test"))
	for _, via := range []string{"mx.a.test", "mail.a.test", "192.0.2.9", "relay.test:26"} {
		f.rejects(request("sender a.test", options{Via: via}), "would loop")
	}
	f.must(nil, f.dir.SetClientHostname(t.Context(), "relay.test"))
	for _, via := range []string{"mx.a.test:1", "unknown.test", "192.0.2.9:26", "relay.test"} {
		f.add("sender a.test", options{Via: via})
	}
	for _, name := range []string{"device 10.0.0.0/24", "device 10.0.0.9"} {
		f.rejects(request(name, options{Account: "ann@a.test"}), "overlaps the proxies")
	}
	f.add("device 10.0.0.12", options{Account: "ann@a.test"})
	f.add("gateway 10.0.0.9", options{})
}

func TestChangesSayWhatIsLeftToDo(t *testing.T) {
	f := newFixture(t)
	f.contains(f.add("split a.test", options{Via: "relay.test"}), "each node as clients", "no account is on the old server")
	f.contains(f.List(t.Context())[0].Clients, "192.0.2.1/32", "2001:db8::1/128")
	f.contains(f.remove("split a.test"))
	f.contains(f.add("sender a.test", options{Via: "unknown.test"}), "has no IP address")
	f.contains(f.add("device 10.0.0.1", options{Account: "ann@a.test"}), "[listen] devices")
	f.node.Devices = true
	f.contains(f.add("device 10.0.0.1", options{Account: "bob@b.test"}))
	f.leaveOnOldServer()
	f.contains(f.remove("sender a.test"))
	for _, domain := range []string{"a.test", "A.test."} {
		f.contains(f.add("split "+domain, options{Via: "192.0.2.1", Clients: []string{"192.0.2.2"}}))
		f.contains(f.remove("split "+domain), "still on the old server: 1")
		f.contains(f.add("journal "+domain, options{To: "ann@a.test"}))
		f.contains(f.add("journal "+domain, options{To: "bob@b.test"}), "ann@a.test is no longer an archive")
		f.contains(f.remove("journal "+domain), "bob@b.test is no longer an archive")
	}
}

func TestStatusNamesBrokenRoutes(t *testing.T) {
	f := newFixture(t)
	warns := func(want ...string) {
		t.Helper()
		var status admin.Status
		f.AddStatus(t.Context(), &status)
		f.contains(status.Problems, want...)
		if len(status.Warnings) != len(want) {
			t.Errorf("got %v", status.Warnings)
		}
	}
	warns()
	f.add("device 10.0.0.1", options{Account: "old@a.test"})
	warns("device 10.0.0.1/32 has no listener")
	f.add("journal a.test", options{To: "old@a.test"})
	f.add("sender a.test", options{Via: "relay.test"})
	warns("has no listener")
	f.node = Node{Devices: true, Failing: map[string]string{"sender a.test": "421 busy"}}
	warns("sender a.test is deferring mail (421 busy)")
	f.node.Failing = nil
	f.leaveOnOldServer()
	warns("journal a.test has an archive that is being migrated")
	f.must(nil, f.dir.SetAccount(t.Context(), f.old.Address, nil, new(true)))
	warns("removed or disabled", "being migrated")
	f.must(f.dir.RemoveAccount(t.Context(), f.old.Address))
	warns("removed or disabled", "removed or disabled")
	f.node.Devices = false
	for i := range 4 {
		f.add(fmt.Sprint("device 10.0.1.", i), options{Account: "ann@a.test"})
	}
	warns(slices.Repeat([]string{"route device"}, 5)...)
}
