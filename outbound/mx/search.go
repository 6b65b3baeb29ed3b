package mx

import (
	"cmp"
	"context"
	"net/netip"
	"strings"

	"github.com/miekg/dns"
)

// maxSearch bounds the search domains that are tried, as Kubernetes does.
const maxSearch = 32

// Search is Addrs for a host name from the configuration, which may be relative to the search
// list in resolv.conf. Names from DNS or from mail must never be searched (RFC 5321 section 2.3.5).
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
	// A name with a dot is tried as it is first, whatever ndots says, so that a wildcard record
	// in a search domain cannot capture mail for a public host.
	dots := strings.Count(name, ".")
	if dots > 0 {
		names = append([]string{name}, names...)
	} else {
		names = append(names, name)
	}
	var failed error
	for _, one := range names {
		addrs, err := r.Addrs(ctx, one)
		if len(addrs) > 0 || err != nil && one == name && dots >= max(conf.Ndots, 1) {
			return addrs, err
		}
		failed = cmp.Or(failed, err)
	}
	return nil, failed
}
