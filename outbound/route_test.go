package outbound

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/storage"
)

const unmoved covey.AccountID = 99

type testRoutes struct{ atomic.Pointer[routing.Table] }

func (r *testRoutes) configure(cfg *Config) {
	cfg.Routes = &RouteConfig{
		Table:     r.Load,
		AliasOf:   func(string) string { return "" },
		HostsFile: func(string) netip.Addr { return netip.Addr{} },
		Account: func(_ context.Context, id covey.AccountID) (directory.Account, error) {
			if id != unmoved {
				return directory.Account{}, covey.NotFound
			}
			return directory.Account{Address: covey.Address{Local: "old", Domain: "example.org"}, OnOldServer: true}, nil
		},
	}
}

func via(kind routing.Kind, match, host string) routing.Route {
	return routing.Route{Kind: kind, Match: match, Hop: routing.Hop{Host: host, Port: 25, TLS: routing.NoTLS}}
}

func TestFailingRouteDelaysOnlyItsOwnMail(t *testing.T) {
	const backlog = maxBacklog + 100
	var routes testRoutes
	routes.Store(routing.NewTable(via(routing.Sender, "a.example", "127.0.0.9")))
	inBubble(t, func(s *sky) {
		direct := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		relay := s.serve("relay.example", mxstub.Config{}, "127.0.0.3")
		send := func(from string, n int) {
			s.leave(from, fmt.Sprint(n, from), &storage.Outgoing{Recipients: []storage.Addressee{{Address: "bob@example.net", Domain: "example.net"}}})
		}
		for i := range backlog {
			send("ann@a.example", i)
		}
		send("bea@b.example", 0)
		s.within(50*time.Second, "the other sender's mail", func() bool { return s.left() == backlog })
		<-time.After(time.Minute)
		if s.service.FailingRoutes()["sender a.example"] == "" {
			t.Error("the route is not reported")
		}
		routes.Store(routing.NewTable(via(routing.Sender, "a.example", "127.0.0.9"), via(routing.Recipient, "example.net", "127.0.0.3")))
		s.within(time.Minute, "the backlog, before its retry is due", s.empty)
		s.within(time.Minute, "the end of the warning", func() bool { return len(s.service.FailingRoutes()) == 0 })
		if d, r := len(direct.Mails()), len(relay.Mails()); d != 1 || r != backlog {
			t.Errorf("%d sent directly and %d through the relay", d, r)
		}
	}, routes.configure)
}

func TestRouteThatRefusesToRelayBouncesNothing(t *testing.T) {
	var routes testRoutes
	routes.Store(routing.NewTable(via(routing.Recipient, "example.net", "127.0.0.3")))
	inBubble(t, func(s *sky) {
		s.serve("relay.example", mxstub.Config{}, "127.0.0.3").Script(says("RCPT", "554 5.7.1 Relay access denied"))
		s.submit("1@example.org", "bob@example.net")
		<-time.After(time.Minute)
		if !strings.Contains(s.replies(), "Relay access denied") || len(s.reports) > 0 {
			t.Errorf("replies %q, %d reports", s.replies(), len(s.reports))
		}
	}, routes.configure)
}

func TestOldServerRejectsUnverifiedSender(t *testing.T) {
	var routes testRoutes
	routes.Store(routing.NewTable(via(routing.Split, "example.org", "127.0.0.3")))
	inBubble(t, func(s *sky) {
		old := s.serve("old.example", mxstub.Config{}, "127.0.0.3")
		old.Script(says("RCPT", "550 5.1.1 User unknown"))
		to := storage.Addressee{Address: "old@example.org", Domain: "example.org", Forward: storage.Forward{Via: "old+x@example.org", Member: unmoved}}
		s.leave("eve@example.net", "1@a", &storage.Outgoing{Envelope: storage.Envelope{Expires: time.Now()}, Recipients: []storage.Addressee{to}})
		<-time.After(time.Hour)
		old.Script(nil)
		s.within(3*time.Hour, "the copy is sent", s.empty)
		got := old.Mails()
		if len(got) != 1 || !strings.Contains(got[0].From, "<eve@example.net>") || !strings.Contains(got[0].To[0], "old+x@") {
			t.Fatalf("got %+v", got)
		}
		header := got[0].Data
		if loopDelay(header, "old+x@example.org") != time.Hour || loopDelay(header, "other@example.org") != 0 {
			t.Errorf("the copy would not be a loop for only its own recipient:\n%s", header)
		}
	}, routes.configure)
}

func TestOnlyServersMakeARouteFail(t *testing.T) {
	for reply, want := range map[string]bool{"421 4.3.2 shutting down": true, "": false, senderStoppedReply: false, unreadableReply: false} {
		if got := isDeferredByServer(storage.OutgoingRecipient{Tries: 1, Reply: reply}); got != want {
			t.Errorf("%q: got %v", reply, got)
		}
	}
}

func TestDeferredReportBlamesTheArchivesRoute(t *testing.T) {
	journal := routing.Route{Kind: routing.Journal, Match: "a.example", Archive: parseStoredAddress("in@vault.example")}
	var routes testRoutes
	routes.Store(routing.NewTable(journal, via(routing.Sender, "a.example", "127.0.0.2"), via(routing.Recipient, "vault.example", "127.0.0.3")))
	cfg := &Config{Local: func(string) bool { return false }}
	routes.configure(cfg)
	m := &storage.OutgoingMessage{Recipients: []storage.OutgoingRecipient{{Tries: 1, Reply: "421 busy"}}}
	m.Sender = "ann@a.example"
	m.Recipients[0].Forward.Journal = &storage.Journal{Domain: "a.example"}
	failing := make(routeFailures)
	failing.add(cfg, m)
	if len(failing) != 1 || failing["recipient vault.example"] == "" {
		t.Errorf("got %v", failing)
	}
}

func TestSenderRouteMatchesTheEnvelope(t *testing.T) {
	t.Parallel()
	matching := func(domain string) routing.Route {
		r := via(routing.Sender, domain, "127.0.0.2")
		r.MatchEnvelope = true
		return r
	}
	table := routing.NewTable(matching("brand.test"), matching("own.test"), matching("xn--bcher-kva.test"),
		via(routing.Sender, "example.org", "127.0.0.3"), via(routing.Sender, "plain.test", "127.0.0.4"), via(routing.Recipient, "far.test", "127.0.0.5"))
	cfg := &Config{Local: func(string) bool { return false }}
	new(testRoutes).configure(cfg)
	cfg.Routes.AliasOf = func(domain string) string {
		return map[string]string{"alias.test": "brand.test", "own.test": "brand.test"}[domain]
	}
	remote := storage.Addressee{Domain: "example.net"}
	forward := storage.Addressee{Domain: "example.net", Forward: storage.Forward{Via: "old@example.org", Account: unmoved}}
	for _, tc := range []struct {
		sender string
		to     storage.Addressee
		want   string
	}{
		{"bob@Brand.test", remote, "sender brand.test"},
		{"bob@alias.test", remote, "sender brand.test"},
		{"bob@own.test", remote, "sender own.test"},
		{"bob@bücher.test", remote, "sender xn--bcher-kva.test"},
		{"bob@plain.test", remote, "sender example.org"},
		{"bob@unrouted.test", remote, "sender example.org"},
		{"", remote, "sender example.org"},
		{"unverified@brand.test", forward, "sender example.org"},
		{"bob@brand.test", storage.Addressee{Domain: "far.test"}, "recipient far.test"},
	} {
		m := &storage.OutgoingMessage{Sender: tc.sender, Envelope: storage.Envelope{Account: unmoved}}
		if got := cfg.routeOf(table, m, &storage.OutgoingRecipient{Addressee: tc.to}).name(); got != tc.want {
			t.Errorf("from %q to %s: got %q, want %q", tc.sender, tc.to.Domain, got, tc.want)
		}
	}
}

func TestUnreadableDomainAliasDefersMail(t *testing.T) {
	var routes testRoutes
	routes.Store(routing.NewTable(via(routing.Sender, "a.example", "127.0.0.3")))
	var repaired atomic.Bool
	configure := func(cfg *Config) {
		routes.configure(cfg)
		cfg.Routes.LookupAlias = func(string) (string, error) {
			if !repaired.Load() {
				return "", covey.Corrupt
			}
			return "a.example", nil
		}
	}
	inBubble(t, func(s *sky) {
		direct := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		relay := s.serve("relay.example", mxstub.Config{}, "127.0.0.3")
		s.leave("ann@alias.example", "1", &storage.Outgoing{Recipients: []storage.Addressee{{Address: "bob@example.net", Domain: "example.net"}}})
		<-time.After(10 * time.Second)
		repaired.Store(true)
		s.within(time.Hour, "the retry", s.empty)
		if d, r := len(direct.Mails()), len(relay.Mails()); d != 0 || r != 1 {
			t.Errorf("%d sent directly and %d through the relay", d, r)
		}
	}, configure)
}
