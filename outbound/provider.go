package outbound

import (
	"context"
	"strings"
	"sync"

	"golang.org/x/net/publicsuffix"

	"github.com/covey-mail/covey"
)

// A provider takes mail for many domains, and counts what comes from an address for all of
// them together.
type provider struct {
	host     string // the end of its mail hosts' names
	conns    int    // at once
	messages int    // of a connection
}

// providers are those that say, or show, how much they bear.
func providers() []provider {
	return []provider{
		{"google.com", 5, 50}, {"googlemail.com", 5, 50}, {"outlook.com", 5, 50}, {"hotmail.com", 5, 50}, {"mx.microsoft", 5, 50},
		{"yahoodns.net", 10, 20}, {"icloud.com", 10, 5}, {"apple.com", 10, 5}, {"gmx.net", 4, 20}, {"web.de", 4, 20},
		{"qq.com", 4, 8}, {"orange.fr", 2, 100},
	}
}

// others is how much any other server gets.
var others = provider{conns: siteConns, messages: 100}

// providerOf returns whose a mail host is. One that is not known is told by the domain that
// somebody has registered: all of co.uk is not one.
func providerOf(host string) provider {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	for _, p := range providers() {
		if host == p.host || strings.HasSuffix(host, "."+p.host) {
			return p
		}
	}
	p := others
	p.host = host
	if domain, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil && host[0] != '[' {
		p.host = domain
	}
	return p
}

// seats bound the connections to each provider. The zero value has all seats free.
type seats struct {
	mu    sync.Mutex // guards taken
	taken map[string]*seat
}

// A seat is what a provider has of them.
type seat struct {
	free chan struct{} // has something for each that is taken
	here int           // workers that have one or wait for one
}

// errNoSeat: as many workers wait for a provider as it bears connections. More would leave
// none for others.
var errNoSeat = covey.Errorf(covey.Limit, "the provider has enough connections from here")

// wanted reports whether somebody waits for a seat at a provider.
func (s *seats) wanted(p provider) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := s.taken[p.host]
	return at != nil && at.here > p.conns
}

// take waits for a seat and returns what gives it back. The error is errNoSeat or that of
// ctx.
func (s *seats) take(ctx context.Context, p provider) (leave func(), err error) {
	s.mu.Lock()
	if s.taken == nil {
		s.taken = make(map[string]*seat)
	}
	at := s.taken[p.host]
	if at == nil {
		at = &seat{free: make(chan struct{}, p.conns)}
		s.taken[p.host] = at
	}
	if at.here >= 2*p.conns {
		s.mu.Unlock()
		return nil, errNoSeat
	}
	at.here++
	s.mu.Unlock()
	end := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if at.here--; at.here == 0 {
			delete(s.taken, p.host)
		}
	}
	select {
	case at.free <- struct{}{}:
		return func() { <-at.free; end() }, nil
	case <-ctx.Done():
		end()
		return nil, ctx.Err()
	}
}
