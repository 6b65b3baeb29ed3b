package outbound

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/storage"
)

// A RouteConfig supplies what is needed to follow routes. All fields but LookupAlias are required.
type RouteConfig struct {
	Table     func() *routing.Table
	Account   func(context.Context, covey.AccountID) (directory.Account, error)
	AliasOf   func(domain string) string // "" unless it is a domain alias
	Password  func(sealed string) (string, error)
	HostsFile func(name string) netip.Addr // the zero Addr if the name is left to DNS

	// LookupAlias is like AliasOf, but can fail, which defers the mail.
	LookupAlias func(domain string) (string, error)
}

func (c *RouteConfig) aliasOf(domain string) (string, error) {
	if c.LookupAlias == nil {
		return c.AliasOf(domain), nil
	}
	return c.LookupAlias(domain)
}

// A routeKey is the key of a route's site: the kind, the match and a hash of the hop, separated by
// spaces. A corrected route thus inherits no connection or pause. The empty key means no route.
type routeKey string

func keyOf(r routing.Route) routeKey {
	hop := fmt.Append(nil, r.Hop) // older nodes must compute the same key
	if r.LMTP {
		hop = append(hop, "lmtp"...)
	}
	return routeKey(fmt.Sprintf("%s %.8x", r.Name(), sha256.Sum256(hop)))
}

// isRouteKey distinguishes the key of a route's site from a domain.
func isRouteKey(site string) bool { return strings.Contains(site, " ") }

func (k routeKey) isSplit() bool { return strings.HasPrefix(string(k), string(routing.Split)+" ") }

func (k routeKey) isApplication() bool {
	return strings.HasPrefix(string(k), string(routing.Application)+" ")
}

// isInbound reports whether the route is for recipients in a local domain.
func (k routeKey) isInbound() bool { return k.isSplit() || k.isApplication() || k.isLocal() }

// name returns the name of the route.
func (k routeKey) name() string { return string(k[:max(0, strings.LastIndexByte(string(k), ' '))]) }

// in returns the route, unless it has been changed or removed.
func (k routeKey) in(table *routing.Table) (routing.Route, bool) {
	kind, match, _ := strings.Cut(k.name(), " ")
	r, ok := table.Get(routing.Kind(kind), match)
	return r, ok && keyOf(r) == k
}

var routeChanged = failure{text: "the route has changed", untried: true}

func (c *Config) routes() *routing.Table {
	if c.Routes == nil {
		return nil
	}
	return c.Routes.Table()
}

// routeOf is like lookupRoute, but returns no route after an error. That is enough for scheduling and
// reports, because stillRouted is checked before anything is sent.
func (c *Config) routeOf(table *routing.Table, m *storage.OutgoingMessage, to *storage.OutgoingRecipient) routeKey {
	key, _ := c.lookupRoute(table, m, to)
	return key
}

// lookupRoute returns the route that a table has for a queued recipient.
func (c *Config) lookupRoute(table *routing.Table, m *storage.OutgoingMessage, to *storage.OutgoingRecipient) (routeKey, error) {
	var route routing.Route
	var found bool
	local := c.localRouteOf(m, to)
	switch {
	case len(table.All()) == 0:
	case to.ForApplication():
		route, found = table.ForDomain(routing.Application, to.Domain)
		found = found && c.maySign(to.Domain, m) // a domain that was added again may have a new owner
	case to.Forward.Member != 0:
		a, err := c.Routes.Account(context.Background(), to.Forward.Member)
		if err != nil && !errors.Is(err, covey.NotFound) {
			return "", err
		}
		if err == nil && a.OnOldServer {
			route, found = table.ForDomain(routing.Split, a.Address.Domain)
		}
	case local == "" && !c.staysHere(m, to) && !c.Local(to.Domain):
		sender, err := c.senderDomain(table, m, to)
		if err != nil && table.Has(routing.Sender) {
			return "", err
		}
		route, found = table.Outbound(sender, to.Domain)
	}
	if !found {
		return local, nil
	}
	return keyOf(route), nil
}

// senderDomain returns the domain of the account or alias that sends or forwards a message, unless a
// route matches the envelope sender of a submission. It is empty for bounces and journal reports.
func (c *Config) senderDomain(table *routing.Table, m *storage.OutgoingMessage, to *storage.OutgoingRecipient) (string, error) {
	id, address := m.Account, m.Sender
	if to.Forwarded() {
		id, address = to.Forward.Account, to.Forward.Via
	}
	domain := parseStoredAddress(address).Domain
	primary, err := c.Routes.aliasOf(domain)
	if err != nil {
		return "", err
	}
	if r, ok := table.ForEnvelope(domain, func(string) string { return primary }); ok && !to.Forwarded() {
		return r.Match, nil
	}
	if id != 0 {
		if a, err := c.Routes.Account(context.Background(), id); !errors.Is(err, covey.NotFound) {
			return a.Address.Domain, err
		}
	}
	return cmp.Or(primary, domain), nil // of an alias, or of an account that has been removed
}

// byRouteAndLane splits each domain's due mail into parts that have one route and one lane.
func (c *Config) byRouteAndLane(due []dueMail) (split []dueMail) {
	type part struct {
		route routeKey
		lane  string
	}
	table := c.routes()
	positions := make(map[part]int)
	for _, mail := range due {
		clear(positions)
		for _, m := range mail.messages {
			for _, to := range m.Recipients {
				key := part{c.routeOf(table, &m, &to), laneOf(&m, &to)}
				if _, seen := positions[key]; !seen {
					positions[key] = len(split)
					split = append(split, dueMail{domain: mail.domain, route: key.route, lane: key.lane, arrival: mail.arrival, overdue: mail.overdue})
				}
				split[positions[key]].add(m, to)
			}
		}
	}
	return split
}

// add adds a recipient. Each copy for an inbound route becomes a job of its own, so that its route is checked
// just before its transaction, and a crash does not repeat the transactions of a whole list.
func (d *dueMail) add(m storage.OutgoingMessage, to storage.OutgoingRecipient) {
	ownJob := d.route.isSplit() || d.route.isApplication()
	if len(d.messages) == 0 || ownJob || d.messages[len(d.messages)-1].Number != m.Number {
		m.Recipients = nil
		d.messages = append(d.messages, m)
	}
	last := &d.messages[len(d.messages)-1]
	last.Recipients = append(last.Recipients, to)
	d.recipients++
}

// sharesQueue reports whether a site's mail may be queued under the same domains as that of other
// sites. While it is paused, its mail must be deferred, or that would stand before theirs.
func (c *Config) sharesQueue(site string) bool {
	return isRouteKey(site) || c.routes().Has(routing.Sender) || c.isPending(site)
}

// stillRouted reports whether the route that the shard's leader chose applies to all of a job.
func (c *Config) stillRouted(j *job) (bool, error) {
	table := c.routes()
	for _, to := range j.Message.Recipients {
		key, err := c.lookupRoute(table, &j.Message, &to)
		if err != nil || key != j.Route {
			return false, err
		}
	}
	return true, nil
}

// nextHop returns the server of a route. Its address is zero if it must be looked up in DNS.
func (c *Config) nextHop(key routeKey) (client.Server, error) {
	route, ok := key.in(c.routes())
	if !ok {
		return client.Server{}, covey.Errorf(covey.Unavailable, "%s", routeChanged.text)
	}
	hop := route.Hop
	addr, err := netip.ParseAddr(hop.Host)
	if err != nil {
		addr = c.Routes.HostsFile(hop.Host)
	}
	to := client.Server{Name: hop.Host, Addr: netip.AddrPortFrom(addr, hop.Port), TLS: client.Verified, FromStart: hop.TLS == routing.ImplicitTLS}
	to.LMTP = route.LMTP
	switch hop.TLS {
	case routing.Opportunistic:
		to.TLS = client.Opportunistic
	case routing.NoTLS:
		to.TLS = client.Clear
	}
	if hop.CA != "" {
		to.Roots = x509.NewCertPool()
		to.Roots.AppendCertsFromPEM([]byte(hop.CA)) // checked when the route was added
	}
	if hop.User == "" {
		return to, nil
	}
	password, err := c.Routes.Password(hop.Password)
	to.Login = &client.Login{User: hop.User, Password: password}
	return to, err
}
