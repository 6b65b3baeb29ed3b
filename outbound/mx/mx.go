// Package mx finds the hosts that accept mail for a domain, their order and their addresses (RFC
// 5321 section 5.1). It queries recursive resolvers over UDP, and over TCP when a reply is
// truncated.
//
// It has its own stub resolver because the standard library's does not reliably distinguish "no
// such record" from a failed lookup. A DNS server that fails or times out must never be taken to
// mean that a domain has no MX records: mail would bounce or go to the domain's web server.
// Addresses that remote DNS records must not direct us to are omitted; see Guard.
//
// DNSSEC is not validated.
package mx

import (
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/flight"
	"github.com/covey-mail/covey/internal/recent"
)

// Config configures a Resolver. The zero Config uses this machine's resolvers.
type Config struct {
	// Servers lists the DNS servers as host:port, to be tried in turn. If empty, resolv.conf is
	// read for each query.
	Servers []string

	// ResolvConf is the file with the default servers and the search list; "": /etc/resolv.conf.
	ResolvConf string

	// Timeout limits each query, including the TCP fallback; 0: 5 s. Tries is the number of queries
	// before a lookup fails; 0: 3. A whole lookup, including CNAMEs, takes at most Timeout ×
	// Tries.
	Timeout time.Duration
	Tries   int

	// Cache is the number of cached answers; 0: 4096. Each uses at most 10 KiB.
	Cache int

	// Own returns the names of this cluster's hosts. It is called for each domain, because nodes
	// join and leave. It may be nil.
	Own func() []string

	// Allow lists networks that mail may be sent to even though Guard would reject them.
	Allow []netip.Prefix

	// Source shuffles hosts of equal preference. It need not be safe for concurrent use, but must
	// not be used elsewhere. If nil, a randomly seeded source is used.
	Source rand.Source

	Now func() time.Time // nil: time.Now
}

// A Resolver performs and caches DNS lookups. It is safe for concurrent use.
type Resolver struct {
	cfg       Config
	flight    flight.Group[question, answer]
	preferred atomic.Uint32 // index of the server that answered last; it is tried first
	inFlight  chan struct{} // holds a token for each query in flight

	mu    sync.Mutex // guards the fields below
	cache *recent.Map[question, answer]
	rand  *rand.Rand
}

// New returns a Resolver, or an error if cfg is invalid. It does no I/O.
func New(cfg Config) (*Resolver, error) {
	for _, s := range cfg.Servers {
		if host, port, err := net.SplitHostPort(s); err != nil || host == "" || port == "" {
			return nil, covey.Errorf(covey.Invalid, "DNS server %q: want host:port", s)
		}
	}
	if cfg.Timeout < 0 || cfg.Tries < 0 || cfg.Cache < 0 || cfg.Cache == 1 {
		return nil, covey.Errorf(covey.Invalid, "invalid DNS resolver limits: timeout %v, %d tries, cache size %d", cfg.Timeout, cfg.Tries, cfg.Cache)
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = 5 * time.Second
	}
	if cfg.Tries == 0 {
		cfg.Tries = 3
	}
	if cfg.Cache == 0 {
		cfg.Cache = 4096
	}
	if cfg.Own == nil {
		cfg.Own = func() []string { return nil }
	}
	if cfg.Source == nil {
		cfg.Source = rand.NewPCG(rand.Uint64(), rand.Uint64())
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Resolver{
		cfg:      cfg,
		inFlight: make(chan struct{}, maxInFlight),
		cache:    recent.New[question, answer](cfg.Cache),
		rand:     rand.New(cfg.Source),
	}, nil
}
