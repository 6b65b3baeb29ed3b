// Package mx finds out where mail for a domain goes: which hosts take it, in which
// order, and at which addresses (RFC 5321 section 5.1). It asks resolvers, which look
// everything up for it, over UDP, and over TCP what did not fit.
//
// It tells what is so from what could not be found out: a server that fails or is
// silent never means that a domain has no MX records. Addresses that mail from the
// Internet must not be led to are left out; Guard says which.
//
// DNSSEC is not looked at.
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

// Config is what a Resolver needs. The zero Config asks the resolvers of this machine.
type Config struct {
	// Servers are asked in turn, as host:port. Empty: those of /etc/resolv.conf, as it
	// is at each question.
	Servers []string

	// ResolvConf is the file with the default servers and the search list; "": /etc/resolv.conf.
	ResolvConf string

	// Timeout is how long a server has for a reply, TCP included; 0: 5 s. Tries is how
	// many times a server is asked before a look-up fails; 0: 3. Both together bound a
	// look-up, with all CNAMEs, to Timeout × Tries.
	Timeout time.Duration
	Tries   int

	// Cache is how many answers are kept; 0: 4096. One takes 10 KiB at most.
	Cache int

	// Own returns the names of this cluster's own hosts. It is called for each domain,
	// as nodes come and go. Nil: there is none.
	Own func() []string

	// Allow are networks that mail may go to although Guard refuses them.
	Allow []netip.Prefix

	// Source shuffles hosts of equal preference. It need not be safe for concurrent
	// use, but may not be used elsewhere. Nil: a random one.
	Source rand.Source

	Now func() time.Time // nil: time.Now
}

// A Resolver is safe for concurrent use.
type Resolver struct {
	cfg    Config
	flight flight.Group[question, answer]
	first  atomic.Uint32 // index of the server that answered last: it is asked first
	asking chan struct{} // holds a token for each question that is with a server

	mu    sync.Mutex // guards the following
	cache *recent.Map[question, answer]
	rand  *rand.Rand
}

// New returns a Resolver. It does no I/O. The error is that of a Config which makes no
// sense.
func New(cfg Config) (*Resolver, error) {
	for _, s := range cfg.Servers {
		if host, port, err := net.SplitHostPort(s); err != nil || host == "" || port == "" {
			return nil, covey.Errorf(covey.Invalid, "DNS server %q: want host:port", s)
		}
	}
	if cfg.Timeout < 0 || cfg.Tries < 0 || cfg.Cache < 0 || cfg.Cache == 1 {
		return nil, covey.Errorf(covey.Invalid, "limits of the DNS resolver: %v, %d tries, %d answers", cfg.Timeout, cfg.Tries, cfg.Cache)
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
		cfg:    cfg,
		asking: make(chan struct{}, maxAsking),
		cache:  recent.New[question, answer](cfg.Cache),
		rand:   rand.New(cfg.Source),
	}, nil
}
