package outbound

import (
	"context"
	"strings"
	"sync"

	"golang.org/x/net/publicsuffix"

	"github.com/covey-mail/covey"
)

// A provider hosts mail for many domains and applies its per-IP limits to all of them together.
type provider struct {
	host     string // suffix of its MX host names
	conns    int    // concurrent connections
	messages int    // messages per connection
}

// providers returns the providers whose limits are published or have been observed.
func providers() []provider {
	return []provider{
		{"google.com", 5, 50}, {"googlemail.com", 5, 50}, {"outlook.com", 5, 50}, {"hotmail.com", 5, 50}, {"mx.microsoft", 5, 50},
		{"yahoodns.net", 10, 20}, {"icloud.com", 10, 5}, {"apple.com", 10, 5}, {"gmx.net", 4, 20}, {"web.de", 4, 20},
		{"qq.com", 4, 8}, {"orange.fr", 2, 100},
	}
}

// defaultProvider holds the limits for all other servers.
var defaultProvider = provider{conns: maxSiteConns, messages: 100}

// providerOf returns the provider that runs an MX host. Unknown hosts are grouped by registered
// domain, using the public suffix list so that co.uk does not count as one provider.
func providerOf(host string) provider {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	for _, p := range providers() {
		if host == p.host || strings.HasSuffix(host, "."+p.host) {
			return p
		}
	}
	p := defaultProvider
	p.host = host
	if domain, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil && host[0] != '[' {
		p.host = domain
	}
	return p
}

// A connLimiter limits the connections to each provider. The zero value is ready to use.
type connLimiter struct {
	mu         sync.Mutex // guards byProvider
	byProvider map[string]*connSlots
}

// connSlots is the semaphore for one provider.
type connSlots struct {
	inUse chan struct{} // holds a token for each slot in use
	users int           // workers that hold or await a slot
}

// errProviderBusy means that as many workers are waiting for a provider as it allows connections.
// If more could wait, no workers would be left for other sites.
var errProviderBusy = covey.Errorf(covey.Limit, "connection limit for this provider reached")

// contended reports whether a worker is waiting for one of the provider's slots.
func (s *connLimiter) contended(p provider) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	slots := s.byProvider[p.host]
	return slots != nil && slots.users > p.conns
}

// acquire waits for a slot and returns a function that releases it. The error is errProviderBusy or
// ctx.Err().
func (s *connLimiter) acquire(ctx context.Context, p provider) (release func(), err error) {
	s.mu.Lock()
	if s.byProvider == nil {
		s.byProvider = make(map[string]*connSlots)
	}
	slots := s.byProvider[p.host]
	if slots == nil {
		slots = &connSlots{inUse: make(chan struct{}, p.conns)}
		s.byProvider[p.host] = slots
	}
	if slots.users >= 2*p.conns {
		s.mu.Unlock()
		return nil, errProviderBusy
	}
	slots.users++
	s.mu.Unlock()
	unref := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if slots.users--; slots.users == 0 {
			delete(s.byProvider, p.host)
		}
	}
	select {
	case slots.inUse <- struct{}{}:
		return func() { <-slots.inUse; unref() }, nil
	case <-ctx.Done():
		unref()
		return nil, ctx.Err()
	}
}
