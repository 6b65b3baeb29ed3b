package receivers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/receiver"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/mx"
)

const lookupTimeout = 10 * time.Second

// resolve returns the name of the receiver that the operator means. For example, gmail.com and
// aspmx.l.google.com both mean google.com. It rejects a name to which no mail would be sent.
func (s *Service) resolve(ctx context.Context, typed string) (string, error) {
	name := strings.TrimSuffix(strings.Join(strings.Fields(strings.ToLower(typed)), " "), ".")
	if _, ok := s.stored()[name]; ok { // even if its route or DNS records are gone, so that it can be removed
		return name, nil
	}
	if kind, match, ok := strings.Cut(name, " "); ok {
		return s.routeNamed(routing.Kind(kind), match)
	}
	reports := s.reports(ctx)
	for _, r := range reports {
		if host := r.smarthostName(); host != "" && (name == host || strings.EqualFold(name, r.Smarthost)) {
			return host, nil
		}
		// The domain of a provider's MX hosts need not receive mail itself, or may receive it elsewhere.
		if slices.ContainsFunc(r.Pauses, func(p admin.Pause) bool { return p.Receiver == name }) {
			return name, nil
		}
	}
	domain, err := routing.NormalizeMatch(routing.Recipient, name)
	if err != nil {
		return "", covey.Errorf(covey.Invalid, "%.80q is not a domain, an MX host, the smarthost or a route", typed)
	}
	if (directory.Hosting{Directory: s.cfg.Directory}).Delivers(domain) {
		return "", covey.Errorf(covey.Invalid, "%s is a local domain, not a receiver of outbound mail", domain)
	}
	if route, ok := s.cfg.Directory.Routes().ForDomain(routing.Recipient, domain); ok {
		notice.Add(ctx, fmt.Sprintf("mail for %s takes the route %s", domain, route.Name()))
		return route.Name(), nil
	}
	if host := s.onlySmarthost(reports); host != "" {
		return "", covey.Errorf(covey.Invalid, "mail for %s goes through the smarthost, so set a limit for %s instead", domain, host)
	}
	return s.providerOf(ctx, domain)
}

func (s *Service) routeNamed(kind routing.Kind, match string) (string, error) {
	if kind != routing.Sender && kind != routing.Recipient {
		return "", covey.Errorf(covey.Invalid, "only sender and recipient routes can have limits")
	}
	match, err := routing.NormalizeMatch(kind, match)
	if err != nil {
		return "", err
	}
	route, ok := s.cfg.Directory.Routes().Get(kind, match)
	if !ok {
		return "", covey.Errorf(covey.NotFound, "unknown route %s %s: see `covey route list`", kind, match)
	}
	return route.Name(), nil
}

// smarthostName returns the smarthost's name as a receiver, or "" if the node has none.
func (r nodeReport) smarthostName() string {
	host, _, _ := hostport.Split(r.Smarthost)
	return strings.ToLower(host)
}

// onlySmarthost returns the name of a smarthost if every sending node is known to use one.
func (s *Service) onlySmarthost(reports map[covey.NodeID]nodeReport) (host string) {
	for _, id := range s.cfg.Directory.Senders() {
		host = reports[id].smarthostName()
		if host == "" {
			break
		}
	}
	return host
}

// providerOf returns the receiver of a domain's preferred MX host. A name without MX records is itself
// treated as an MX host.
func (s *Service) providerOf(ctx context.Context, domain string) (string, error) {
	if receiver.IsProvider(domain) {
		name := receiver.Of(domain).Name
		if name != domain {
			notice.Add(ctx, fmt.Sprintf("%s belongs to the receiver %s, whose limits apply to all the domains that it hosts", domain, name))
		}
		return name, nil
	}
	resolver, err := s.cfg.Resolver()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hosts, err := resolver.MX(ctx, domain)
	switch {
	case err != nil:
		return "", err
	case len(hosts) == 0:
		return providerOfHost(ctx, resolver, domain)
	case hosts[0] == "": // RFC 7505
		return "", covey.Errorf(covey.Invalid, "%s accepts no mail: specify a recipient domain or one of its MX hosts", domain)
	}
	name := receiver.Of(hosts[0]).Name
	if name != domain {
		notice.Add(ctx, fmt.Sprintf("mail for %s goes to the receiver %s, whose limits apply to all the domains that it hosts", domain, name))
	}
	for _, host := range hosts[1:] {
		if other := receiver.Of(host).Name; host != "" && other != name {
			notice.Add(ctx, fmt.Sprintf("%s also has MX hosts at %s, which is a separate receiver", domain, other))
		}
	}
	return name, nil
}

func providerOfHost(ctx context.Context, resolver *mx.Resolver, host string) (string, error) {
	addrs, err := resolver.Addrs(ctx, host)
	if err != nil {
		return "", err
	}
	if len(addrs) == 0 {
		return "", covey.Errorf(covey.Invalid, "%s has no MX records and no IP address: specify a recipient domain or one of its MX hosts", host)
	}
	name := receiver.Of(host).Name
	notice.Add(ctx, fmt.Sprintf("%s has no MX records, so it is treated as an MX host of the receiver %s", host, name))
	return name, nil
}
