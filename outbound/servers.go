package outbound

import (
	"context"
	"net/netip"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mtasts"
	"github.com/covey-mail/covey/outbound/mx"
)

// maxAddresses bounds the addresses of a site that are tried for one message, and of them
// those that a host has of one family: the next host, and IPv4, are to have their turn.
const maxAddresses, maxOfHost = 8, 2

var errNoOther = covey.Errorf(covey.Unavailable, "there is no address of the other family")

// servers returns where mail for the site goes, in the order in which to try. Without an
// error there is at least one.
func (r *route) servers(ctx context.Context, only family) ([]client.Server, error) {
	list, err := r.all(ctx)
	if err != nil {
		return nil, err
	}
	r.s.mu.Lock()
	first := r.site.ipv4
	r.s.mu.Unlock()
	if first {
		slices.SortStableFunc(list, func(a, b client.Server) int {
			return int(familyOf(a.Addr.Addr())) - int(familyOf(b.Addr.Addr()))
		})
	}
	if only != anyFamily {
		list = slices.DeleteFunc(list, func(to client.Server) bool { return familyOf(to.Addr.Addr()) != only })
	}
	if len(list) == 0 {
		return nil, errNoOther
	}
	return list[:min(len(list), maxAddresses)], nil
}

// all returns the servers of the site at all their addresses.
func (r *route) all(ctx context.Context) ([]client.Server, error) {
	cfg := r.s.cfg
	if cfg.Smarthost != nil {
		return r.s.smarthost(ctx)
	}
	hosts, err := cfg.Resolver.Hosts(ctx, r.site.key)
	if err != nil {
		return nil, err
	}
	policy, err := cfg.Policies.Policy(ctx, r.site.key)
	if err != nil {
		return nil, err
	}
	list := allowed(hosts, policy, cfg.Port)
	if len(list) > 0 {
		return list, nil
	}
	if policy, err = cfg.Policies.Renew(ctx, r.site.key); err != nil {
		return nil, err
	}
	if list = allowed(hosts, policy, cfg.Port); len(list) == 0 {
		return nil, covey.Errorf(covey.Unavailable, "%s is not among the hosts that the domain's MTA-STS policy allows", hosts[0].Name)
	}
	return list, nil
}

// allowed returns the servers that a policy lets mail go to.
func allowed(hosts []mx.Host, policy mtasts.Policy, port uint16) (list []client.Server) {
	tls := client.Opportunistic
	if policy.Mode == mtasts.Enforce {
		tls = client.Verified
	}
	for _, h := range hosts {
		if !policy.Allows(h.Name) {
			continue
		}
		for _, a := range fewer(h.Addrs) {
			list = append(list, client.Server{Name: h.Name, Addr: netip.AddrPortFrom(a, port), TLS: tls})
		}
	}
	return list
}

// fewer returns the first addresses of each family.
func fewer(addrs []netip.Addr) (list []netip.Addr) {
	var n [ipv6 + 1]int
	for _, a := range addrs {
		if f := familyOf(a); n[f] < maxOfHost {
			n[f]++
			list = append(list, a)
		}
	}
	return list
}

// smarthost returns the addresses of the server that all mail goes by.
func (s *sender) smarthost(ctx context.Context) (list []client.Server, err error) {
	to := *s.cfg.Smarthost
	if to.Addr.Addr().IsValid() {
		return []client.Server{to}, nil
	}
	addrs, err := s.cfg.Resolver.Search(ctx, to.Name)
	if err == nil && len(addrs) == 0 {
		err = covey.Errorf(covey.Unavailable, "smarthost %s has no address", to.Name)
	}
	for _, a := range addrs {
		one := to
		one.Addr = netip.AddrPortFrom(a, to.Addr.Port())
		list = append(list, one)
	}
	return list, err
}
