// Package auth checks who sent a message: SPF, DKIM, DMARC, reverse DNS and DNS blocklists. From
// the results it derives the signals, which are evidence of spam that needs no training.
//
// Lookups that depend on the envelope start at MAIL, and the others at the end of the header. A
// failed lookup gives a temperror result, and never counts against the sender. See DESIGN.md.
package auth

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/outbound/mx"
)

// Config configures a Checker.
type Config struct {
	Resolver   *mx.Resolver // required
	Blocklists []Blocklist

	// Timeout limits the wait for DKIM keys in the middle of a large message. It should be the time
	// that the caller allows for Finish. The default is inbound.DefaultTimeout.
	Timeout time.Duration

	// The following are optional, and must not block. Domains are lower-case A-labels.
	Signals func() bool              // whether to look for signals
	Local   func(domain string) bool // whether the cluster hosts a domain
	Exempt  func(domain string) bool // whether the mail that a domain forwards is exempt from DMARC

	Logger *slog.Logger // optional
}

// A Checker implements inbound.Check.
type Checker struct {
	resolver   *mx.Resolver
	timeout    time.Duration
	blocklists *blocklists
	settings   *settings // a pointer, so that Checker stays comparable
}

// settings holds the functions of Config.
type settings struct {
	signals       func() bool
	local, exempt func(domain string) bool
}

// New returns a Checker. It does no I/O.
func New(cfg Config) *Checker {
	none := func(string) bool { return false }
	if cfg.Local == nil {
		cfg.Local = none
	}
	if cfg.Exempt == nil {
		cfg.Exempt = none
	}
	return &Checker{
		settings: &settings{signals: cfg.Signals, local: cfg.Local, exempt: cfg.Exempt},
		resolver: cfg.Resolver, timeout: cmp.Or(cfg.Timeout, inbound.DefaultTimeout),
		blocklists: newBlocklists(cfg.Blocklists, cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))),
	}
}

// A scan is the check of one message.
type scan struct {
	c       *Checker
	ctx     context.Context // ends with the transaction
	signals bool            // the setting at MAIL

	lookupCtx   context.Context
	stopLookups context.CancelFunc
	lookups     sync.WaitGroup // all background lookups except those for DKIM keys

	// The lookups write these fields. They may be read after lookups.Wait.
	spf    inbound.SPF
	iprev  inbound.IPRev
	listed []bool // by blocklist
	policy discovery
	facts  envelopeFacts

	buffer   buffer // the header, and the body until it is streamed
	header   headerEnd
	inBody   bool
	author   author
	listID   string
	verifier verifier
}

// Begin implements inbound.Check.
func (c *Checker) Begin(ctx context.Context, e *inbound.Envelope) inbound.Scan {
	s := &scan{c: c, ctx: ctx, listed: make([]bool, len(c.blocklists.lists))}
	s.buffer.envelope = e
	s.lookupCtx, s.stopLookups = context.WithCancel(ctx)
	client, helo, from := e.Client, e.Helo, e.From
	s.signals = c.settings.signals != nil && c.settings.signals()
	if e.Relayed && !client.IsValid() {
		s.spf = inbound.SPF{Result: inbound.None, Domain: from.Domain, Helo: from.IsZero()}
		return s
	}
	s.start(&s.lookups, func(q *querier) { s.spf = checkSPF(q, client, helo, from) })
	s.start(&s.lookups, func(q *querier) { s.iprev = checkIPRev(q, client) })
	if s.signals {
		s.start(&s.lookups, func(q *querier) { s.facts = c.lookUpEnvelope(q, client, helo, from.Domain) })
	}
	for i := range s.listed {
		s.start(&s.lookups, func(q *querier) { s.listed[i] = c.blocklists.check(q, i, client) })
	}
	return s
}

// start runs a task with cached answers only, which needs no goroutine. If an answer is missing, it
// runs the task again in the background.
func (s *scan) start(wg *sync.WaitGroup, task func(*querier)) {
	q := &querier{ctx: cacheOnly, resolver: s.c.resolver}
	if task(q); q.failed {
		wg.Go(func() { task(&querier{ctx: s.lookupCtx, resolver: s.c.resolver}) })
	}
}

// Write implements inbound.Scan.
func (s *scan) Write(p []byte) {
	if !s.inBody {
		n, found := s.header.find(p)
		if len(s.buffer.data)+n > maxHeader {
			// A From field may follow that was not checked.
			s.inBody, s.author, s.buffer.data = true, author{ambiguous: true}, nil
			s.verifier.skip("header too large")
			return
		}
		if s.buffer.add(p[:n]); !found {
			return
		}
		s.endHeader()
		p = p[n:]
	}
	s.writeBody(p)
}

// endHeader starts the lookups that depend on the header.
func (s *scan) endHeader() {
	s.inBody = true
	h := parseHeader(s.buffer.data)
	if s.author = h.author(); s.author.domain != "" {
		s.start(&s.lookups, func(q *querier) { s.policy = discover(q, s.author.domain) })
	}
	s.listID = h.listID
	s.startDKIM(h)
}

// Finish implements inbound.Scan.
func (s *scan) Finish(ctx context.Context, v *inbound.Verdict) error {
	defer s.stopLookups()
	if !s.inBody { // the message has no body
		s.buffer.add([]byte(s.header.missing()))
		s.endHeader()
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, dnsShare(time.Until(deadline)))
		defer cancel()
	}
	defer context.AfterFunc(ctx, s.stopLookups)()
	v.DKIM = s.finishDKIM()
	s.lookups.Wait()
	v.SPF, v.IPRev = s.spf, s.iprev
	for i, listed := range s.listed {
		if listed {
			v.Blocklists = append(v.Blocklists, s.c.blocklists.lists[i].name)
		}
	}
	q := &querier{ctx: s.lookupCtx, resolver: s.c.resolver}
	v.DMARC, v.Authenticated = checkDMARC(q, s.author, &s.policy, v)
	v.SenderVerified = senderVerified(q, v)
	if v.DMARC.Enforced() {
		v.Forwarder, v.ListSigner = s.c.forwarder(v), s.verifier.listSigner(s.listID)
	}
	if s.signals {
		s.addSignals(v)
	}
	return nil
}

// dnsShare returns the part of the shared timeout that may be spent on DNS. The rest is left to the
// checks that finish later, so that a DNS outage does not look like a scanner outage.
func dnsShare(timeout time.Duration) time.Duration { return timeout * 3 / 4 }

// senderVerified reports whether SPF or an aligned signature vouches for the envelope sender.
func senderVerified(q *querier, v *inbound.Verdict) bool {
	if v.SPF.Helo {
		return false
	}
	if v.SPF.Result == inbound.Pass {
		return true
	}
	for _, sig := range v.DKIM {
		if sig.Result != inbound.Pass {
			continue
		}
		if sig.Domain == v.SPF.Domain {
			return true
		}
		if related(sig.Domain, v.SPF.Domain) {
			if t := walk(q, v.SPF.Domain); t.aligns(q, sig.Domain) == inbound.Pass {
				return true
			}
		}
	}
	return false
}
