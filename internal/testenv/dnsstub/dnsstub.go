// Package dnsstub is a DNS server on loopback for tests. It answers like a recursive resolver, with
// the records that the test has set for a name and type, preceded by any CNAMEs that lead there.
//
// A name without any records does not exist. A name that has only records of other types gives an
// empty answer. Everything can be changed while the server runs.
package dnsstub

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// A Fault is a simulated failure.
type Fault int

const (
	None      Fault = iota
	NXDomain        // the name does not exist, regardless of its records
	ServFail        // the server replies SERVFAIL
	Silence         // no reply at all
	Truncate        // an empty truncated reply over UDP; the full reply over TCP
	CNAMEOnly       // a CNAME without its target's records
)

// A Server answers over UDP and TCP on the same port. It is safe for concurrent use.
type Server struct {
	addr string
	ttl  uint32

	mu      sync.Mutex // guards the fields below; names are lower case with a trailing dot
	records map[question][]dns.RR
	faults  map[question]Fault
	names   map[string]bool
	queries map[question]int
	signed  []string // zones
}

type question struct {
	name string
	typ  uint16
}

// Start starts a server that stops when the test ends. ttl, in whole seconds, applies to all
// records and negative answers; 0 disables caching.
func Start(t testing.TB, ttl time.Duration) *Server {
	t.Helper()
	return StartAt(t, "127.0.0.1:0", ttl)
}

// StartAt is like Start, but listens on addr. It is for tests that have their own network namespace.
func StartAt(t testing.TB, addr string, ttl time.Duration) *Server {
	t.Helper()
	l, p := listen(t, addr)
	s := &Server{
		addr: l.Addr().String(), ttl: uint32(ttl / time.Second),
		records: make(map[question][]dns.RR), faults: make(map[question]Fault),
		names: make(map[string]bool), queries: make(map[question]int),
	}
	for _, d := range []*dns.Server{{Listener: l}, {PacketConn: p}} {
		started := make(chan struct{})
		d.Handler = dns.HandlerFunc(s.serve)
		d.NotifyStartedFunc = func() { close(started) }
		var serving sync.WaitGroup
		serving.Go(func() {
			if err := d.ActivateAndServe(); err != nil {
				t.Errorf("serve DNS: %v", err)
			}
		})
		<-started
		t.Cleanup(func() {
			if err := d.Shutdown(); err != nil {
				t.Errorf("stop the DNS server: %v", err)
			}
			serving.Wait()
		})
	}
	return s
}

// listen finds a port that is free for both TCP and UDP.
func listen(t testing.TB, addr string) (net.Listener, net.PacketConn) {
	t.Helper()
	var lastErr error
	for range 20 {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		p, err := net.ListenPacket("udp", l.Addr().String())
		if err == nil {
			return l, p
		}
		lastErr = err
		_ = l.Close() // try another port
	}
	t.Fatalf("no port for both UDP and TCP: %v", lastErr)
	return nil, nil
}

// Addr returns the server's host:port.
func (s *Server) Addr() string { return s.addr }

// Set replaces a name's records of one type. Each record is given as the data part of a zone file
// line, such as "10 mx.example.org." or `"v=spf1 " "-all"`. With no data, the name exists but has
// no such records. Set clears any Fault for the same name and type. It panics if a record is
// malformed.
func (s *Server) Set(name, typ string, data ...string) {
	q := newQuestion(name, typ)
	var records []dns.RR
	for _, d := range data {
		rr, err := dns.NewRR(fmt.Sprintf("%s %d IN %s %s", q.name, s.ttl, typ, d))
		if err != nil {
			panic(fmt.Sprintf("dnsstub: %s %s %s: %v", name, typ, d, err))
		}
		records = append(records, rr)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records[q], s.names[q.name] = records, true
	delete(s.faults, q)
}

// Fail makes queries for a name and type fail with f. The records are kept, and None restores them.
func (s *Server) Fail(name, typ string, f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults[newQuestion(name, typ)] = f
}

// Sign makes the server behave as if it had validated a zone and the names below it with DNSSEC. A
// reply has the AD bit if the query asks for it and every name in the CNAME chain is signed.
func (s *Server) Sign(zone string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signed = append(s.signed, dns.CanonicalName(zone))
}

// validated reports whether all names that a reply depends on are in signed zones.
func (s *Server) validated(reply *dns.Msg, q question) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	signed := func(name string) bool {
		return slices.ContainsFunc(s.signed, func(zone string) bool { return dns.IsSubDomain(zone, name) })
	}
	for i, rr := range reply.Answer {
		c, ok := rr.(*dns.CNAME)
		followed := i < len(reply.Answer)-1 || len(reply.Ns) > 0
		if ok && followed && !signed(c.Target) {
			return false
		}
	}
	return signed(q.name)
}

// Queries returns the number of queries received for a name and type, over UDP and TCP.
func (s *Server) Queries(name, typ string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.queries[newQuestion(name, typ)]
}

func newQuestion(name, typ string) question {
	t, ok := dns.StringToType[typ]
	if !ok {
		panic("dnsstub: no type " + typ)
	}
	return question{dns.CanonicalName(name), t}
}

func (s *Server) serve(w dns.ResponseWriter, m *dns.Msg) {
	reply := new(dns.Msg).SetReply(m)
	reply.RecursionAvailable = true
	q := question{strings.ToLower(m.Question[0].Name), m.Question[0].Qtype}
	_, udp := w.RemoteAddr().(*net.UDPAddr)
	switch fault := s.answer(reply, q); {
	case fault == Silence:
		return
	case fault == Truncate && udp:
		reply.Answer, reply.Truncated = nil, true
	}
	reply.AuthenticatedData = m.AuthenticatedData && s.validated(reply, q)
	if udp {
		size := dns.MinMsgSize
		if opt := m.IsEdns0(); opt != nil {
			size = max(size, int(opt.UDPSize()))
		}
		reply.Truncate(size)
	}
	_ = w.WriteMsg(reply) // the client may be gone
}

// answer fills in a reply and returns the query's fault.
func (s *Server) answer(reply *dns.Msg, q question) Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queries[q]++
	fault := s.faults[q]
	negative := fault == NXDomain
	switch fault {
	case ServFail:
		reply.Rcode = dns.RcodeServerFailure
	case NXDomain:
		reply.Rcode = dns.RcodeNameError
	default:
		negative = s.followLocked(reply, q, fault)
	}
	if negative { // RFC 2308 section 2: the SOA gives the negative TTL
		reply.Ns = []dns.RR{&dns.SOA{
			Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeSOA, Class: dns.ClassINET, Ttl: s.ttl},
			Ns:  "ns.invalid.", Mbox: "nobody.invalid.", Minttl: s.ttl,
		}}
	}
	return fault
}

// followLocked adds the CNAME chain and the records at its end, and reports whether it ended
// without records. A loop is traversed once.
func (s *Server) followLocked(reply *dns.Msg, q question, fault Fault) (negative bool) {
	for seen := map[string]bool{}; !seen[q.name]; {
		seen[q.name] = true
		reply.Answer = append(reply.Answer, s.records[q]...)
		if len(s.records[q]) > 0 {
			return false
		}
		alias := s.records[question{q.name, dns.TypeCNAME}]
		if len(alias) == 0 {
			if !s.names[q.name] {
				reply.Rcode = dns.RcodeNameError
			}
			return true
		}
		reply.Answer = append(reply.Answer, alias[0])
		if fault == CNAMEOnly {
			return false
		}
		q.name = dns.CanonicalName(alias[0].(*dns.CNAME).Target)
	}
	return false
}
