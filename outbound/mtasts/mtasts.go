// Package mtasts knows which domains want their mail only over verified TLS, and only at
// which hosts: MTA-STS (RFC 8461), the side of the sender.
//
// A domain announces its policy in DNS and publishes it at an HTTPS host. The policy is
// fetched when the announcement is new and kept for as long as it says, also when neither
// can be had any more: who is able to disturb them could otherwise turn the policy off. A
// domain whose policy could never be had counts as one without (section 3.3), unless the cause
// is local: then the mail has to wait.
//
// A Cache holds policies in memory; Entries and Restore carry them elsewhere.
package mtasts

import (
	"cmp"
	"context"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/flight"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/outbound/mx"
)

const (
	// renewAfter is the age at which a policy is fetched again although its announcement
	// is the same, so that it does not run out (RFC 8461 section 3.3).
	renewAfter = 24 * time.Hour

	// pause is for how long a domain's policy is not fetched again after that failed.
	pause = 5 * time.Minute

	defaultSize = 4096
)

// Config is what a Cache needs.
type Config struct {
	Resolver *mx.Resolver   // required
	Allow    []netip.Prefix // as in mx.Config: networks where policy hosts may be

	// Roots are the authorities that certify policy hosts. Nil: those of the system.
	Roots *x509.CertPool

	// Dial connects to an address and port of a policy host, both numbers. Nil: a
	// net.Dialer does.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// Size is of how many domains something is kept, at least 2; 0: 4096. One takes 16
	// KiB at most.
	Size int

	Logger *slog.Logger     // nil: silent
	Now    func() time.Time // nil: time.Now
}

// A Cache is safe for concurrent use.
type Cache struct {
	cfg    Config
	client *http.Client
	flight flight.Group[string, Policy]

	checkRoots func() error

	mu   sync.Mutex // guards kept
	kept *recent.Map[string, kept]
}

// An Entry is a policy as it was fetched. It counts until its MaxAge has passed.
type Entry struct {
	Domain  string // as mx.ASCII returns it
	ID      string // of the announcement that it was fetched for
	Policy  Policy
	Fetched time.Time
}

func (e Entry) counts(now time.Time) bool { return now.Sub(e.Fetched) < e.Policy.MaxAge }

// kept is what is known of a domain. The Entry is zero if its policy was never fetched.
type kept struct {
	Entry
	pause time.Time // not fetched before
}

// New returns an empty Cache. It does no I/O.
func New(cfg Config) *Cache {
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	if cfg.Size == 0 {
		cfg.Size = defaultSize
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	return &Cache{cfg: cfg, client: newClient(cfg), checkRoots: sync.OnceValue(CheckRoots), kept: recent.New[string, kept](max(2, cfg.Size))}
}

// Policy returns the policy of a recipient's domain, the zero one if it has none. It looks
// at the domain's announcement each time, and may take a minute when that is new. The error
// is that of ctx or of a local failure: nothing is known then, and the mail has to wait.
func (c *Cache) Policy(ctx context.Context, domain string) (Policy, error) {
	return c.policy(ctx, domain, renewAfter)
}

// Renew is Policy for a domain whose mail has just met no host that its policy allows: it
// fetches the policy again unless it did so within the last minutes. Some change their hosts
// and policy, and forget the announcement.
func (c *Cache) Renew(ctx context.Context, domain string) (Policy, error) {
	return c.policy(ctx, domain, pause)
}

// policy has policies that are older than an age fetched again.
func (c *Cache) policy(ctx context.Context, domain string, age time.Duration) (Policy, error) {
	name, err := mx.ASCII(domain)
	if err != nil { // such as an address literal
		return Policy{}, nil
	}
	return c.flight.Do(ctx, name, func() (Policy, error) {
		p, err := c.current(ctx, name, age)
		return p, cmp.Or(ctx.Err(), err)
	})
}

func (c *Cache) current(ctx context.Context, domain string, age time.Duration) (Policy, error) {
	now := c.cfg.Now()
	c.mu.Lock()
	k, _ := c.kept.Load(domain)
	c.mu.Unlock()
	if !k.counts(now) {
		k.Entry = Entry{}
	}
	records, err := c.cfg.Resolver.TXT(ctx, "_mta-sts."+domain)
	if err != nil && ctx.Err() == nil && k.ID == "" {
		if failedLocally(err) {
			return Policy{}, unknownPolicy(domain, err)
		}
		c.cfg.Logger.Warn("MTA-STS lookup failed: assuming that the domain has no policy", "domain", domain, "err", err)
	}
	id := parseID(records)
	if err != nil || id == "" || now.Before(k.pause) || id == k.ID && now.Sub(k.Fetched) < age {
		return k.Policy, nil
	}
	if c.cfg.Roots == nil && k.Policy.Mode != Enforce {
		if err := c.checkRoots(); err != nil {
			return Policy{}, unknownPolicy(domain, err)
		}
	}
	p, err := fetch(ctx, c.client, domain)
	switch {
	case err == nil:
		k = kept{Entry: Entry{Domain: domain, ID: id, Policy: p, Fetched: now}}
	case ctx.Err() != nil: // the caller's fault
		return k.Policy, nil
	case failedLocally(err) && k.Policy.Mode != Enforce:
		return Policy{}, unknownPolicy(domain, err)
	default:
		k.pause = c.cfg.Now().Add(pause)
		c.cfg.Logger.Warn("MTA-STS policy not fetched", "domain", domain, "kept", k.Policy.Mode.String(), "err", err)
	}
	c.mu.Lock()
	c.kept.Store(domain, k)
	c.mu.Unlock()
	return k.Policy, nil
}

// unknownPolicy returns the error for a local failure. It does not wrap its cause, which must
// not be mistaken for a permanent DNS error.
func unknownPolicy(domain string, cause error) error {
	return covey.Errorf(covey.Unavailable, "the MTA-STS policy of %s cannot be checked on this node: %v", domain, cause)
}

// Entries returns the policies that count now, in no order.
func (c *Cache) Entries() []Entry {
	now := c.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Entry
	for _, k := range c.kept.All() {
		if k.counts(now) {
			out = append(out, k.Entry)
		}
	}
	return out
}

// Restore takes in what Entries returned, here or on another node, as far as it still
// counts and is newer than what is there. Entries beyond the limits of a policy are passed
// over.
func (c *Cache) Restore(entries []Entry) {
	now := c.cfg.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if e.Fetched.After(now) { // by another clock
			e.Fetched = now
		}
		k, _ := c.kept.Load(e.Domain)
		if e.counts(now) && e.Fetched.After(k.Fetched) && e.Policy.MaxAge <= maxAge && len(e.Policy.MX) <= maxPatterns {
			c.kept.Store(e.Domain, kept{Entry: e})
		}
	}
}
