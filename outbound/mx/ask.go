package mx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const (
	resolvConf = "/etc/resolv.conf"
	maxServers = 3 // of resolv.conf, as in the C library

	// udpSize is what passes every network in one piece.
	udpSize = 1232

	maxCNAMEs = 8 // that are followed from one name

	// maxAsking is how many questions are with servers at once, each with a socket. Those
	// beyond wait, and fail in the time that a server would have had.
	maxAsking = 512

	// Of an answer that is kept. Larger ones are asked for again.
	maxRecords, maxOctets = 64, 4096

	// For how long answers are kept at most, whatever their TTL: with and without records.
	maxTTL, maxNegativeTTL = 24 * time.Hour, time.Hour
)

// ErrBusy is the cause of a lookup that was never sent because too many others were in flight.
var ErrBusy = fmt.Errorf("%d questions are waiting for replies", maxAsking)

// A question is a name, lower case with a dot at the end, and a type.
type question struct {
	name string
	typ  uint16
}

// An answer is what there is at the end of a name's CNAMEs. Callers share it: it is not
// changed.
type answer struct {
	records []dns.RR // of the type that was asked for, each with its data
	exists  bool     // the name does, perhaps without such records
	until   time.Time
}

// lookup answers from the cache, or asks. Only one caller asks the same at a time. name is
// as ASCII returns it.
func (r *Resolver) lookup(ctx context.Context, name string, typ uint16) (answer, error) {
	q := question{name + ".", typ}
	return r.flight.Do(ctx, q, func() (answer, error) {
		r.mu.Lock()
		a, ok := r.cache.Load(q)
		r.mu.Unlock()
		if ok && r.cfg.Now().Before(a.until) {
			return a, nil
		}
		w, err := r.follow(ctx, q)
		if err != nil {
			return answer{}, err
		}
		a = answer{records: w.records, exists: w.exists, until: r.cfg.Now().Add(w.ttl)}
		if w.ttl > 0 && len(a.records) <= maxRecords && w.octets <= maxOctets {
			r.mu.Lock()
			r.cache.Store(q, a)
			r.mu.Unlock()
		}
		return a, nil
	})
}

// follow asks for a name, and for what its CNAMEs lead to if a reply does not tell.
func (r *Resolver) follow(ctx context.Context, q question) (*walk, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout*time.Duration(r.cfg.Tries))
	defer cancel()
	w := &walk{question: q, ttl: maxTTL}
	for {
		reply, err := r.ask(ctx, w.question)
		if err != nil {
			return nil, err
		}
		if done, err := w.read(reply); done || err != nil {
			return w, err
		}
	}
}

// A walk is the way from a name to its records.
type walk struct {
	question // the name it has come to
	cnames   int
	ttl      time.Duration // the least on the way

	records []dns.RR
	octets  int
	exists  bool
}

// read takes from a reply what it says of the name, and of those that its CNAMEs lead
// to. It returns false if the last of them has to be asked for.
func (w *walk) read(reply *dns.Msg) (done bool, err error) {
	from := w.name
	for {
		target := w.pick(reply.Answer)
		if len(w.records) > 0 {
			w.exists = true
			return true, nil
		}
		if target == "" {
			break
		}
		if w.cnames++; w.cnames > maxCNAMEs {
			return false, fmt.Errorf("more than %d CNAMEs, or a loop of them", maxCNAMEs)
		}
		w.name = target
	}
	ttl, told := negativeTTL(reply)
	if !told && reply.Rcode == dns.RcodeSuccess && w.name != from {
		return false, nil
	}
	w.exists = reply.Rcode == dns.RcodeSuccess // of the last name (RFC 6604 section 2.1)
	w.ttl = min(w.ttl, ttl)
	return true, nil
}

// pick takes the records that were asked for, or returns the name that this one is an
// alias of.
func (w *walk) pick(rrs []dns.RR) (target string) {
	for _, rr := range rrs {
		h := rr.Header()
		if _, bare := rr.(*dns.RR_Header); bare || h.Class != dns.ClassINET || !strings.EqualFold(h.Name, w.name) {
			continue
		}
		c, alias := rr.(*dns.CNAME)
		switch {
		case h.Rrtype == w.typ:
			w.records = append(w.records, rr)
			w.octets += dns.Len(rr)
		case alias:
			target = dns.CanonicalName(c.Target)
		default:
			continue
		}
		w.ttl = min(w.ttl, time.Duration(h.Ttl)*time.Second)
	}
	return target
}

// negativeTTL returns for how long may be kept that there is nothing, and whether the
// reply says that there is nothing (RFC 2308 sections 2.2 and 5).
func negativeTTL(reply *dns.Msg) (ttl time.Duration, told bool) {
	for _, rr := range reply.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			return min(maxNegativeTTL, time.Duration(min(soa.Hdr.Ttl, soa.Minttl))*time.Second), true
		}
	}
	return 0, false
}

// ask asks the servers in turn, the one that answered last first, until one can tell.
func (r *Resolver) ask(ctx context.Context, q question) (*dns.Msg, error) {
	servers := r.servers()
	first := int(r.first.Load())
	errs := make([]error, len(servers)) // the last of each: people read them in the queue
	for i := range r.cfg.Tries {
		at := (first + i) % len(servers)
		reply, err := r.try(ctx, servers[at], q)
		if err == nil {
			r.first.Store(uint32(at))
			return reply, nil
		}
		errs[at] = fmt.Errorf("ask %s: %w", servers[at], err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// servers returns those to ask, at least one.
func (r *Resolver) servers() []string {
	if len(r.cfg.Servers) > 0 {
		return r.cfg.Servers
	}
	conf, err := dns.ClientConfigFromFile(cmp.Or(r.cfg.ResolvConf, resolvConf))
	if err != nil {
		conf = &dns.ClientConfig{}
	}
	return listed(conf)
}

// listed returns the servers of a resolv.conf; without any it is this machine's.
func listed(conf *dns.ClientConfig) []string {
	servers := []string{"127.0.0.1:53"}
	if len(conf.Servers) > 0 {
		servers = nil
	}
	for _, s := range conf.Servers[:min(len(conf.Servers), maxServers)] {
		servers = append(servers, net.JoinHostPort(s, "53"))
	}
	return servers
}

// try asks one server once, over TCP too if its reply does not fit into a packet. A reply
// that says nothing of the name is an error.
func (r *Resolver) try(ctx context.Context, server string, q question) (*dns.Msg, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	select {
	case r.asking <- struct{}{}:
		defer func() { <-r.asking }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", ErrBusy, ctx.Err())
	}
	m := new(dns.Msg).SetQuestion(q.name, q.typ).SetEdns0(udpSize, false)
	reply, err := exchange(ctx, "udp", server, m)
	if err == nil && reply.Truncated {
		reply, err = exchange(ctx, "tcp", server, m)
	}
	if err != nil {
		return nil, err
	}
	switch {
	case reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError:
		return nil, fmt.Errorf("the server says %s", dns.RcodeToString[reply.Rcode])
	case len(reply.Answer) == 0 && !reply.Authoritative && !reply.RecursionAvailable:
		return nil, errors.New("the server does not look up names for others")
	case reply.Truncated:
		return nil, errors.New("the reply is cut off")
	}
	return reply, nil
}

// exchange sends a question over a connection of its own, whose port nobody can guess,
// and returns the reply to it.
func exchange(ctx context.Context, network, server string, m *dns.Msg) (*dns.Msg, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, server)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })() // ends a read
	conn := &dns.Conn{Conn: c, UDPSize: udpSize}
	if err := conn.WriteMsg(m); err != nil {
		return nil, err
	}
	for {
		reply, err := conn.ReadMsg()
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch {
		case reply != nil && answers(reply, m) && (err == nil || reply.Truncated && network == "udp"):
			return reply, nil
		case reply == nil && err != nil: // the connection's
			return nil, err
		case network != "udp":
			return nil, errors.New("malformed reply, or to another question")
		}
		// A packet that is late, broken or forged: the right one may still come.
	}
}

// answers reports whether a reply is to this question. Some that refuse do not repeat it.
func answers(reply, m *dns.Msg) bool {
	if !reply.Response || reply.Id != m.Id {
		return false
	}
	refuses := reply.Rcode != dns.RcodeSuccess && reply.Rcode != dns.RcodeNameError
	return refuses && len(reply.Question) == 0 || slices.EqualFunc(reply.Question, m.Question, func(a, b dns.Question) bool {
		return a.Qtype == b.Qtype && a.Qclass == b.Qclass && strings.EqualFold(a.Name, b.Name)
	})
}
