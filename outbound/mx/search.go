package mx

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// maxSearch limits the search domains that are tried, as Kubernetes does.
const maxSearch = 32

// Search is like Addrs for a configured host name, which may be relative to the search list in
// resolv.conf. Names from DNS or from mail must never use the search list (RFC 5321 section 2.3.5).
func (r *Resolver) Search(ctx context.Context, name string) ([]netip.Addr, error) {
	conf, err := dns.ClientConfigFromFile(cmp.Or(r.cfg.ResolvConf, resolvConf))
	if err != nil || strings.HasSuffix(name, ".") {
		return r.Addrs(ctx, name)
	}
	var names []string
	for _, domain := range conf.Search[:min(len(conf.Search), maxSearch)] {
		if domain = strings.Trim(domain, "."); domain != "" {
			names = append(names, name+"."+domain)
		}
	}
	// A name with a dot is first tried as is, regardless of ndots, so that a wildcard record in a
	// search domain cannot capture mail for a public host.
	dots := strings.Count(name, ".")
	if dots > 0 {
		names = append([]string{name}, names...)
	} else {
		names = append(names, name)
	}
	var failed error
	for _, candidate := range names {
		addrs, err := r.Addrs(ctx, candidate)
		if len(addrs) > 0 || err != nil && candidate == name && dots >= max(conf.Ndots, 1) {
			return addrs, err
		}
		failed = cmp.Or(failed, err)
	}
	return nil, failed
}
