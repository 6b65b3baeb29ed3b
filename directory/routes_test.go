package directory

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/dryrun"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/storage/seglog"
)

var (
	equateNetworks = cmpopts.EquateComparable(netip.Prefix{})
	routeOwner     = covey.Address{Local: "owner", Domain: "a.example"}
	sampleHop      = routing.Hop{Host: "relay.example", Port: 587, TLS: routing.StartTLS, User: "u", Password: "sealed"}
	sampleClients  = []netip.Prefix{netip.MustParsePrefix("2001:db8::/64")}
)

func routeWithAllFields() routing.Route {
	r := routing.Route{
		Kind: routing.Split, Match: "m", Hop: sampleHop, Clients: sampleClients,
		Account: 300, AccountCreated: 7, Archive: routeOwner, Domain: "d",
	}
	r.Hop.CA = "ca"
	return r
}

func routeSamples() []Command {
	return []Command{
		SetRoute{Route: routeWithAllFields(), Replace: true}, RemoveRoute{routing.Sender, "m"}, loadRoutes{[]routing.Route{{}}},
		resealRoutes{[]resealedPassword{{"a", "b"}}}, SetOnOldServer{300, true},
		AddAccounts{Accounts: []NewAccount{{Address: routeOwner}}, Time: testTime, OnOldServer: true},
		SetRoute{Route: routing.Route{MatchEnvelope: true}}, SetRoute{Replace: true, Previous: &routing.Route{SpamHeader: true}},
		loadRoutes{[]routing.Route{{}, {SpamHeader: true}}},
	}
}

// withRoutes returns a directory with a route of each kind. Account 1 is external if external is set.
func withRoutes(t *testing.T, external bool) local {
	l := newLocal(t, 1, Level)
	l.must(AddDomain{"a.example", testTime}, AddDomain{"bücher.example", testTime})
	if external {
		l.must(SyncAccount{NewAccount: NewAccount{Address: routeOwner}, Time: testTime})
	} else {
		l.must(AddAccounts{Accounts: []NewAccount{{Address: routeOwner}}, Time: testTime})
	}
	for _, r := range []routing.Route{
		{Kind: routing.Recipient, Match: "Remote.example.", Hop: sampleHop},
		{Kind: routing.Sender, Match: "bücher.example", Hop: sampleHop, MatchEnvelope: true},
		{Kind: routing.Split, Match: "xn--bcher-kva.example", Hop: sampleHop, Clients: sampleClients},
		{Kind: routing.Device, Match: "192.0.2.1", Account: 1},
		{Kind: routing.Gateway, Match: "40.92.0.0/14", SpamHeader: true},
		{Kind: routing.Journal, Match: "bücher.example", Archive: covey.Address{Local: "Owner", Domain: "A.example"}},
		{Kind: routing.Hostname, Match: "mail.example", Domain: "bücher.example"},
	} {
		if err := l.RouteEditor().Set(t.Context(), SetRoute{Route: r}); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

func TestRejectedRouteChangesNothing(t *testing.T) {
	l := withRoutes(t, false)
	before := l.Routes()
	plain := sampleHop
	plain.TLS = routing.NoTLS
	for _, tc := range []struct {
		c    Command
		want covey.Kind
	}{
		{SetRoute{Route: before.All()[0]}, covey.Exists},
		{SetRoute{Route: routing.Route{Kind: routing.Sender, Match: "b.example", Hop: sampleHop}}, covey.NotFound},
		{SetRoute{Route: routing.Route{Kind: routing.Sender, Match: "a.example", Hop: plain}}, covey.Invalid},
		{SetRoute{Route: routing.Route{Kind: routing.Recipient, Match: "xn--bcher-kva.example", Hop: sampleHop}}, covey.Invalid},
		{SetRoute{Route: routing.Route{Kind: routing.Gateway, Match: "192.0.2.0/24"}}, covey.Invalid},
		{SetRoute{Route: routing.Route{Kind: routing.Device, Match: "192.0.2.2/32", Account: 2}}, covey.NotFound},
		{SetRoute{Route: routing.Route{Kind: routing.Journal, Match: "a.example", Archive: covey.Address{Local: "x", Domain: "a.example"}}}, covey.NotFound},
		{loadRoutes{[]routing.Route{{Kind: routing.Device, Match: "192.0.2.2/32", Account: 2}}}, covey.Corrupt},
		{SetRoute{Route: routing.Route{Kind: routing.Sender, Match: "a.example", Hop: sampleHop, SpamHeader: true}}, covey.Invalid},
		{SetRoute{Route: routing.Route{Kind: routing.Recipient, Match: "b.example", Hop: sampleHop, MatchEnvelope: true}}, covey.Invalid},
		{RemoveRoute{routing.Sender, "a.example"}, covey.NotFound},
		{AddDomain{"remote.example", testTime}, covey.Denied},
		{SetText{"route:gateway 40.92.0.0/14", "x"}, covey.Invalid},
	} {
		if err := l.submit(t.Context(), tc.c); !errors.Is(err, tc.want) || l.Routes() != before {
			t.Errorf("%+v: got %v, want %v and no change", tc.c, err, tc.want)
		}
	}
	err := l.RouteEditor().Set(dryrun.With(t.Context()), SetRoute{Route: before.All()[0], Replace: true})
	if !errors.Is(err, dryrun.ErrUnchanged) || l.Routes() != before {
		t.Errorf("dry run: %v", err)
	}
}

func TestRoutesGoWithTheirDomain(t *testing.T) {
	l := withRoutes(t, false)
	var events Event
	l.Watch(func(e Event) { events |= e })
	l.must(RemoveDomain{"bücher.example"})
	if got := l.Routes().All(); len(got) != 3 || events&RoutesChanged == 0 {
		t.Errorf("routes %v, events %b", got, events)
	}
	err := l.RouteEditor().Remove(t.Context(), RemoveRoute{routing.Device, "::ffff:192.0.2.1"})
	if err != nil || l.Routes().Has(routing.Device) {
		t.Errorf("the device was not removed: %v", err)
	}
}

func TestRoutesStayWithTheirAccount(t *testing.T) {
	other := covey.Address{Local: "other", Domain: "a.example"}
	restore := func(created time.Time) []Command {
		a := DumpedAccount{ID: 1, Address: DumpedAddress(routeOwner), Created: created}
		return []Command{RemoveAccount{routeOwner, testTime}, Dropped{1}, RestoreAccount{a, other, true, testTime}}
	}
	for name, tc := range map[string]struct {
		commands []Command
		account  covey.AccountID
		archive  covey.Address
	}{
		"renamed":        {[]Command{RenameAccount{routeOwner, other}}, 1, other},
		"revived":        {[]Command{RetainAccount{routeOwner, testTime}, ReviveAccount{1, other}}, 1, other},
		"restored":       {restore(testTime), 1, other},
		"address reused": {[]Command{RemoveAccount{routeOwner, testTime}, AddAccounts{Accounts: []NewAccount{{Address: routeOwner}}}}, 1, routeOwner},
		"ID reused":      {restore(testTime.Add(time.Hour)), routing.LostAccount, routeOwner},
		"withdrawn":      {[]Command{Withdraw{routeOwner}}, routing.LostAccount, routeOwner},
	} {
		l := withRoutes(t, name == "withdrawn")
		l.must(tc.commands...)
		loaded := newLocal(t, 2, Level)
		loaded.load(l.pages(nil))
		device := loaded.Routes().Of(routing.Device)[0]
		journal := loaded.Routes().Of(routing.Journal)[0]
		if device.Account != tc.account || journal.Account != tc.account || journal.Archive != tc.archive {
			t.Errorf("%s: device %+v, journal %+v", name, device, journal)
		}
	}
}

func TestRoutesSurviveSnapshotAndDump(t *testing.T) {
	l := withRoutes(t, false)
	l.must(SetOnOldServer{1, true})
	var many loadRoutes
	for i := range maxLoadEntries {
		many.Routes = append(many.Routes, routing.Route{Kind: routing.Recipient, Match: fmt.Sprintf("d%04d.example", i), Hop: sampleHop})
	}
	l.must(many, SetText{"name", "routes do not count as texts"})
	want := l.Routes().All()

	replica := openState(t, filepath.Join(t.TempDir(), "db"))
	staged, _, err := stage(t, replica, chunks(t, l.state))
	if err := errors.Join(err, replica.Install(staged, nil)); err != nil {
		t.Fatal(err)
	}
	pages := l.pages(func(page int) { l.must(RemoveRoute{routing.Recipient, many.Routes[page].Match}) })
	if pages[0].Head.Version == l.pages(nil)[0].Head.Version {
		t.Error("the next backup would reuse outdated pages")
	}
	loaded := newLocal(t, 2, Level)
	loaded.load(pages)
	for name, s := range map[string]*State{"snapshot": replica, "dump": loaded.state} {
		if diff := cmp.Diff(want, s.routes.Load().All(), equateNetworks); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if e, _, err := s.lookup(routeOwner); err != nil || !e.account.OnOldServer || !e.account.Migrating {
			t.Errorf("%s: %+v, %v", name, e.account, err)
		}
	}
	older := newLocal(t, 1, feature.Routes.Level()-1)
	if err := older.Load(t.Context(), &Dump{Accounts: []DumpedAccount{l.account(1)}}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("loading an account on the old server during an upgrade: %v", err)
	}
}

func TestRecoverPublishesReplayedRoutes(t *testing.T) {
	l := withRoutes(t, false)
	if _, err := l.state.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	err := l.state.Recover(func(after uint64, apply func([]seglog.Command) []any) error {
		apply([]seglog.Command{{Index: after + 1, Data: Encode(RemoveRoute{routing.Device, "192.0.2.1/32"})}})
		return nil
	})
	if got := l.Routes().All(); err != nil || len(got) != 6 {
		t.Errorf("routes %v, %v", got, err)
	}
}

func TestCheckFindsLostRoute(t *testing.T) {
	c := SetRoute{Route: routing.Route{Kind: routing.Gateway, Match: "192.0.2.0/24"}}
	checkFinds(t, []seglog.Command{{Index: 1, Data: Encode(c)}}, "DELETE FROM text", "routes differ")
}

func TestResealKeepsNewerRoutePassword(t *testing.T) {
	l := withRoutes(t, false)
	changed := l.Routes().Of(routing.Sender)[0]
	changed.Hop.Password = "newer"
	err := l.RouteEditor().Reseal(t.Context(), func(string) string {
		l.must(SetRoute{Route: changed, Replace: true})
		return "resealed"
	})
	got := []string{l.Routes().Of(routing.Sender)[0].Hop.Password, l.Routes().Of(routing.Split)[0].Hop.Password}
	if err != nil || !slices.Equal(got, []string{"newer", "resealed"}) {
		t.Errorf("passwords %q, %v", got, err)
	}
}

func TestDumpedRouteKeepsItsEncoding(t *testing.T) {
	const stored = `{"routes":[{"kind":"split","match":"m","host":"relay.example","port":587,"tls":"starttls","ca":"ca",
		"user":"u","sealed":"sealed","clients":["2001:db8::/64"],"account":300,"account_created":7,
		"archive":{"local":"owner","domain":"a.example"},"domain":"d"}],"accounts":[{"on_old_server":true}]}`
	var got Dump
	err := json.Unmarshal([]byte(stored), &got)
	want := Dump{Routes: []DumpedRoute{dumpRoute(routeWithAllFields())}, Accounts: []DumpedAccount{{OnOldServer: true}}}
	if diff := cmp.Diff(want, got, equateNetworks); err != nil || diff != "" || !equalRoutes(got.Routes[0].route(), routeWithAllFields()) {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func TestOnOldServerImpliesMigrating(t *testing.T) {
	l := withRoutes(t, true)
	saved := l.account(1)
	saved.OnOldServer = true
	for _, step := range []struct {
		commands       []Command
		migrating, old bool
	}{
		{[]Command{SetOnOldServer{1, false}}, false, false},
		{[]Command{SetOnOldServer{1, true}}, true, true},
		{[]Command{SetMigrating{1, true}}, true, true},
		{[]Command{SyncAccount{NewAccount: NewAccount{Address: routeOwner, Quota: 5}}}, true, true},
		{[]Command{RetainAccount{routeOwner, testTime}, ReviveAccount{Account: 1}}, true, true},
		{[]Command{SetOnOldServer{1, false}}, true, false},
		{[]Command{SetOnOldServer{1, true}, SetMigrating{1, false}}, false, false},
		{[]Command{RemoveAccount{routeOwner, testTime}, Dropped{1}, RestoreAccount{saved, routeOwner, true, testTime}}, false, false},
	} {
		l.must(step.commands...)
		a, err := l.Lookup(t.Context(), routeOwner)
		if err != nil || a.Migrating != step.migrating || a.OnOldServer != step.old {
			t.Errorf("after %+v: %+v, %v", step.commands, a, err)
		}
		if n, err := l.RouteEditor().CountOnOldServer("A.example"); err != nil || (n == 1) != step.old {
			t.Errorf("after %+v: count %d, %v", step.commands, n, err)
		}
	}
}

func TestOnlyNewAccountsStartOnOldServer(t *testing.T) {
	l := withRoutes(t, false)
	lines := "owner@a.example a long password\nnew@a.example a long password\n"
	if _, err := l.Import(WithOnOldServer(t.Context()), strings.NewReader(lines), 0, nil); err != nil {
		t.Fatal(err)
	}
	if l.account(1).Migrating || !l.account(2).Migrating || !l.account(2).OnOldServer {
		t.Errorf("existing account %+v, new account %+v", l.account(1), l.account(2))
	}
}

func TestRouteIsReplacedOnlyIfUnchanged(t *testing.T) {
	t.Parallel()
	l := withRoutes(t, false)
	read := l.Routes().Of(routing.Split)[0]
	first, second := read, read
	first.SpamHeader = true
	second.Hop.Port++
	l.must(SetRoute{Route: first, Replace: true, Previous: &read})
	err := l.submit(t.Context(), SetRoute{Route: second, Replace: true, Previous: &read})
	if got := l.Routes().Of(routing.Split)[0]; !errors.Is(err, covey.Conflict) || !got.SpamHeader {
		t.Errorf("after a change: %+v, %v", got, err)
	}
	l.must(RemoveRoute{read.Kind, read.Match})
	err = l.submit(t.Context(), SetRoute{Route: second, Replace: true, Previous: &first})
	if !errors.Is(err, covey.Conflict) || l.Routes().Has(routing.Split) {
		t.Errorf("after a removal: %v", err)
	}
}

func TestRouteRowWithoutOptionsKeepsItsEncoding(t *testing.T) {
	t.Parallel()
	row := routeRow(routeWithAllFields())
	if command := fmt.Sprintf(" 138c%x01\n", row); !strings.Contains(readGolden(t, "commands-route.golden"), command) {
		t.Errorf("row %x differs from the route in a command of version 19", row)
	}
}
