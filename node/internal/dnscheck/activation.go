package dnscheck

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/outbound/publish"
)

// activation says whether a pending domain can be activated, given its checked records. The MX alone is
// not enough, because the domain's owner could have pointed it here for another customer's sign-up.
func activation(ctx context.Context, dns *mx.Resolver, p publish.Plan, records []admin.DNSRecord) *admin.Activation {
	a := &admin.Activation{MX: receivesMail(ctx, dns, p)}
	hasKey := slices.ContainsFunc(records, func(r admin.DNSRecord) bool { return r.Purpose == string(publish.DKIM) && *r.OK })
	a.Ready = a.MX && hasKey
	switch {
	case a.Ready:
		a.Message = fmt.Sprintf("domain %s is pending and ready to be activated, and other domains' mail for it waits until then: "+
			"an operator can run `covey domain set %[1]s --pending=off`", p.Domain)
	case a.MX:
		a.Message = "domain " + p.Domain + " is pending, but its MX record points here, so other domains' mail for it waits: " +
			"publish its DKIM record to prove who owns it"
	default:
		a.Message = "domain " + p.Domain + " is pending: an operator can activate it once its DKIM record is published and its MX record points here"
	}
	return a
}

// receivesMail reports whether a domain's preferred MX is this cluster. It is false if a lookup fails.
func receivesMail(ctx context.Context, dns *mx.Resolver, p publish.Plan) bool {
	names, err := dns.MX(ctx, p.Domain)
	if err != nil || len(names) == 0 {
		return false
	}
	own := slices.Clone(p.MXNames)
	var ownAddrs []netip.Addr
	for _, name := range p.MXNames {
		addrs, _ := dns.Addrs(ctx, name)
		ownAddrs = append(ownAddrs, addrs...)
	}
	for _, h := range p.Hosts {
		own = append(own, h.Name)
		ownAddrs = append(ownAddrs, h.Addrs...)
	}
	if slices.Contains(own, names[0]) {
		return true
	}
	addrs, _ := dns.Addrs(ctx, names[0])
	return slices.ContainsFunc(addrs, func(a netip.Addr) bool { return slices.Contains(ownAddrs, a) })
}
