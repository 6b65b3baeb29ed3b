package smtpd

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/smtpd/internal/received"
)

// Gateways and the old servers of split domains pass on mail from others, so their mail is checked once the
// header shows who that was. They have no more right to relay than any other client.

func (s *Server) routes() *routing.Table {
	if s.svc.Routes == nil {
		return nil
	}
	return s.svc.Routes.Routes()
}

// clientRoute returns the route that lists the client for this listener, or nil.
func (s *session) clientRoute() *routing.Route {
	if s.device != nil {
		return new(s.device.route)
	}
	route, listed := s.c.srv.routes().ForRelay(s.c.raw.Remote())
	if !listed || s.c.kind != MX {
		return nil
	}
	s.c.raw.Trust() // the limit per address would apply to the whole Internet
	return new(route)
}

// checkRelayed starts the checks for a relay's message, given its first bytes. For mail from a user of an old
// server, it sets the verdict instead.
func (s *session) checkRelayed(start []byte) {
	tx, table, relay := s.tx, s.c.srv.routes(), s.c.raw.Remote()
	if tx.verdict = s.colleagueVerdict(table, start); tx.verdict != nil {
		tx.spoofed = false
		return
	}
	checker := s.c.srv.svc.Inbound
	if checker == nil || tx.route.Kind == routing.Split && checker.Trusts(relay) {
		return
	}
	client, helo := s.relayedClient(table, start)
	tx.checks = checker.Begin(s.c.ctx, inbound.Envelope{ID: tx.id, Client: client, Helo: helo, From: tx.from, TLS: s.c.secure, Relayed: true})
}

// relayedClient returns the client to check in place of the relay, or zero values if it is unknown.
func (s *session) relayedClient(table *routing.Table, start []byte) (client netip.Addr, helo string) {
	relay := s.c.raw.Remote()
	origin := received.Find(start, func(a netip.Addr) bool {
		_, listed := table.ForRelay(a)
		return listed
	})
	s.tx.untraced = origin == received.Origin{}
	helo, _ = parseHello(origin.Helo)
	isRelay := func(a netip.Addr) bool { return a == relay }
	switch {
	case origin.Internal && (origin.Client.IsValid() || received.Find(start, isRelay).Internal):
		return relay, s.helo // SPF lists the server, not the places where its users log in
	case origin.ViaCovey && s.canPassDMARC(cmp.Or(s.tx.from.Domain, helo), nil):
		return netip.Addr{}, "" // a forgery that we sent to an old server would return with an SPF pass
	}
	return origin.Client, helo
}

// colleagueVerdict returns a verdict if the client is the old server of the author's domain, and the message
// comes from one of its users. That server vouches for no other domain.
func (s *session) colleagueVerdict(table *routing.Table, start []byte) *inbound.Verdict {
	fields, body := splitHeader(start)
	o, err := parseOriginators(fields)
	if err != nil || len(o.from) != 1 || !bytes.HasPrefix(body, []byte("\r\n")) {
		return nil
	}
	routeOf := func(a covey.Address) routing.Route {
		route, _ := table.ForDomain(routing.Split, cmp.Or(s.c.srv.svc.Routes.AliasOf(a.Domain), a.Domain))
		return route
	}
	route := routeOf(o.from[0])
	if !route.HasClient(s.c.raw.Remote()) || !received.Find(start, route.HasClient).Internal {
		return nil
	}
	otherDomain := func(a covey.Address) bool { return !a.IsZero() && !routeOf(a).HasClient(s.c.raw.Remote()) }
	if slices.ContainsFunc(append(o.sender, s.tx.from), otherDomain) {
		return nil
	}
	return &inbound.Verdict{DMARC: inbound.DMARC{Result: inbound.Pass, Domain: route.Match}, Authenticated: true, SenderVerified: !s.tx.from.IsZero()}
}
