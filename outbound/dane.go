package outbound

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/covey-mail/covey/outbound/client"
	"github.com/covey-mail/covey/outbound/mx"
)

// A mailHost is an MX host and its TLSA records.
type mailHost struct {
	mx.Host
	dane *mx.DANE // nil if DANE does not apply
}

// authenticatedByDANE reports whether the host has usable TLSA records. They take precedence over
// MTA-STS (RFC 8461 section 2).
func (h mailHost) authenticatedByDANE() bool { return h.dane != nil && len(h.dane.Records) > 0 }

// mailHosts returns a domain's MX hosts, at least one, or an error. It omits those whose TLSA lookup
// fails.
func (c *Config) mailHosts(ctx context.Context, domain string) (list []mailHost, err error) {
	route, err := c.route(ctx, domain)
	if err != nil {
		return nil, err
	}
	hosts := route.Hosts
	records, errs := make([]*mx.DANE, len(hosts)), make([]error, len(hosts))
	var wg sync.WaitGroup
	for i, h := range hosts {
		wg.Go(func() { records[i], errs[i] = c.Resolver.DANE(ctx, route, h, c.Port) })
	}
	wg.Wait()
	for i, h := range hosts {
		if errs[i] == nil {
			list = append(list, mailHost{h, records[i]})
		} else if ctx.Err() == nil {
			c.Metrics.dane.WithLabelValues("lookup_failed").Inc()
		}
	}
	if len(list) == 0 {
		return nil, cmp.Or(errs...)
	}
	return list, nil
}

// countDANE counts the result of connecting to a server that has TLSA records.
func (m *Metrics) countDANE(to client.Server, err error) {
	switch {
	case to.DANE == nil:
	case err == nil && to.TLS == client.DANE:
		m.dane.WithLabelValues("verified").Inc()
	case err == nil:
		m.dane.WithLabelValues("unusable").Inc()
	case errors.Is(err, client.ErrHandshake), errors.Is(err, client.ErrNoTLS):
		m.dane.WithLabelValues("failed").Inc()
	}
}
