package mx

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// documentation has the addresses of these tests, to which nothing is ever sent.
var documentation = networks("192.0.2.0/24", "2001:db8::/32")

// open returns a Resolver of a DNS server that has nothing yet. Its answers are not kept.
func open(t *testing.T, cfg Config) (*Resolver, *dnsstub.Server) {
	t.Helper()
	s := dnsstub.Start(t, 0)
	cfg.Servers = []string{s.Addr()}
	return resolver(t, cfg), s
}

func resolver(t *testing.T, cfg Config) *Resolver {
	t.Helper()
	if cfg.Allow == nil {
		cfg.Allow = documentation
	}
	r, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func reasonOf(t *testing.T, err error) Reason {
	t.Helper()
	var e *Error
	if !errors.As(err, &e) {
		t.Fatalf("err = %v, want an *Error", err)
	}
	return e.Reason
}

func TestHosts(t *testing.T) {
	r, s := open(t, Config{Own: func() []string { return []string{"MX.Covey.example."} }})
	s.Set("one.example", "A", "192.0.2.1")
	s.Set("two.example", "A", "192.0.2.2")
	s.Set("two.example", "AAAA", "2001:db8::2")
	s.Set("alias.example", "CNAME", "two.example.")
	s.Set("private.example", "A", "10.0.0.1")
	s.Set("mx.covey.example", "A", "192.0.2.9")
	s.Set("empty.example", "TXT", "nothing else")

	candidate := Host{"one.example", addrs("192.0.2.1")}
	two := Host{"two.example", addrs("2001:db8::2", "192.0.2.2")}
	for _, tt := range []struct {
		name   string
		mx     []string // of d.example; nil: only what extra sets
		want   []Host
		reason Reason
	}{
		{"by preference", []string{"20 one.example.", "10 TWO.example."}, []Host{two, candidate}, 0},
		{"an alias keeps its name", []string{"10 alias.example."}, []Host{{"alias.example", two.Addrs}}, 0},
		{"null MX", []string{"0 ."}, nil, NullMX},
		{"a dot beside hosts is none", []string{"0 .", "10 one.example."}, []Host{candidate}, 0},
		{"an address is no host", []string{"5 192.0.2.7.", "10 one.example."}, []Host{candidate}, 0},
		{"nothing but an address", []string{"5 192.0.2.7."}, nil, NoAddress},
		{"hosts without address are skipped", []string{"5 empty.example.", "6 gone.example.", "10 one.example."}, []Host{candidate}, 0},
		{"no host has an address", []string{"5 empty.example.", "6 gone.example."}, nil, NoAddress},
		{"private addresses are skipped", []string{"5 private.example.", "10 one.example."}, []Host{candidate}, 0},
		{"nothing but private addresses", []string{"5 private.example."}, nil, Forbidden},
		{"a private address and none", []string{"5 private.example.", "6 gone.example."}, nil, NoAddress},
		{"our host and all behind it", []string{"5 one.example.", "10 mx.covey.example.", "10 two.example.", "20 two.example."}, []Host{candidate}, 0},
		{"our host is the first", []string{"10 mx.covey.example.", "20 one.example."}, nil, Loop},
	} {
		s.Set("d.example", "MX", tt.mx...)
		got, err := r.Hosts(t.Context(), "d.example")
		if diff := cmp.Diff(tt.want, got, cmp.Comparer(func(a, b netip.Addr) bool { return a == b })); diff != "" {
			t.Errorf("%s: -want +got, err %v\n%s", tt.name, err, diff)
		}
		if tt.want == nil && reasonOf(t, err) != tt.reason {
			t.Errorf("%s: err = %v, want reason %d", tt.name, err, tt.reason)
		}
	}
}

func addrs(list ...string) []netip.Addr {
	var out []netip.Addr
	for _, a := range list {
		out = append(out, netip.MustParseAddr(a))
	}
	return out
}

func TestWithoutMXTheDomainItselfCounts(t *testing.T) {
	r, s := open(t, Config{Own: func() []string { return []string{"covey.example"} }})
	s.Set("d.example", "A", "192.0.2.1")
	s.Set("alias.example", "CNAME", "d.example.")
	s.Set("xn--bcher-kva.example", "A", "192.0.2.3")
	s.Set("empty.example", "TXT", "nothing else")
	s.Set("covey.example", "A", "192.0.2.9")
	s.Set("dangling.example", "CNAME", "gone.example.")
	for domain, want := range map[string]Host{
		"D.example":      {"d.example", addrs("192.0.2.1")},
		"alias.example":  {"alias.example", addrs("192.0.2.1")},
		"Bücher.example": {"xn--bcher-kva.example", addrs("192.0.2.3")},
	} {
		got, err := r.Hosts(t.Context(), domain)
		if err != nil || len(got) != 1 || got[0].Name != want.Name || got[0].Addrs[0] != want.Addrs[0] {
			t.Errorf("%s: %v, %v; want %v", domain, got, err, want)
		}
	}
	for domain, want := range map[string]Reason{
		"empty.example": NoHost, "gone.example": NoDomain, "dangling.example": NoDomain,
		"covey.example": Loop, "not a name": BadName, "": BadName,
	} {
		if _, err := r.Hosts(t.Context(), domain); reasonOf(t, err) != want {
			t.Errorf("%s: err = %v, want reason %d", domain, err, want)
		}
	}
}

func TestAddressLiterals(t *testing.T) {
	r, _ := open(t, Config{})
	for domain, want := range map[string]string{
		"[192.0.2.1]": "192.0.2.1", "[IPv6:2001:db8::1]": "2001:db8::1", "[IPv6:::ffff:192.0.2.1]": "192.0.2.1",
	} {
		got, err := r.Hosts(t.Context(), domain)
		if err != nil || len(got) != 1 || len(got[0].Addrs) != 1 || got[0].Addrs[0].String() != want {
			t.Errorf("%s: %v, %v; want %s", domain, got, err, want)
		}
	}
	for domain, want := range map[string]Reason{
		"[127.0.0.1]": Forbidden, "[IPv6:::1]": Forbidden, "[10.0.0.1": BadName, "[example.org]": BadName,
	} {
		if _, err := r.Hosts(t.Context(), domain); reasonOf(t, err) != want {
			t.Errorf("%s: err = %v, want reason %d", domain, err, want)
		}
	}
}

func TestEqualHostsAreShuffled(t *testing.T) {
	r, s := open(t, Config{Source: rand.NewPCG(1, 2)})
	s.Set("d.example", "MX", "10 a.example.", "10 b.example.", "10 c.example.", "5 first.example.", "20 last.example.")
	for _, host := range []string{"a", "b", "c", "first", "last"} {
		s.Set(host+".example", "A", "192.0.2.1")
	}
	second := make(map[string]int)
	for range 30 {
		got, err := r.Hosts(t.Context(), "d.example")
		if err != nil || len(got) != 5 || got[0].Name != "first.example" || got[4].Name != "last.example" {
			t.Fatalf("%v, %v; want five by preference", got, err)
		}
		second[got[1].Name]++
	}
	if len(second) != 3 {
		t.Errorf("of three equal hosts, the first was %v", second)
	}
}

// TestAFailureIsNoAnswer: a server that cannot tell must never have mail go to the domain's
// own address, or back to its sender.
func TestAFailureIsNoAnswer(t *testing.T) {
	r, s := open(t, Config{Timeout: 50 * time.Millisecond, Tries: 2})
	s.Set("d.example", "MX", "10 mx.example.")
	s.Set("d.example", "A", "192.0.2.1")
	s.Set("mx.example", "A", "192.0.2.2")
	for name, fail := range map[string]func(){
		"MX fails":           func() { s.Fail("d.example", "MX", dnsstub.ServFail) },
		"MX is silent":       func() { s.Fail("d.example", "MX", dnsstub.Silence) },
		"address fails":      func() { s.Fail("mx.example", "A", dnsstub.ServFail) },
		"address is silent":  func() { s.Fail("mx.example", "A", dnsstub.Silence) },
		"CNAMEs in a circle": func() { s.Set("mx.example", "A"); s.Set("mx.example", "CNAME", "mx.example.") },
	} {
		fail()
		got, err := r.Hosts(t.Context(), "d.example")
		if got != nil || reasonOf(t, err) != Failed || !errors.Is(err, covey.Unavailable) {
			t.Errorf("%s: %v, %v; want a temporary failure", name, got, err)
		}
		s.Fail("d.example", "MX", dnsstub.None)
		s.Set("mx.example", "CNAME")
		s.Set("mx.example", "A", "192.0.2.2")
	}
}

func TestOneFamilyIsEnough(t *testing.T) {
	r, s := open(t, Config{})
	s.Set("d.example", "A", "192.0.2.1")
	s.Fail("d.example", "AAAA", dnsstub.ServFail)
	if got, err := r.Hosts(t.Context(), "d.example"); err != nil || len(got) != 1 {
		t.Errorf("%v, %v; want the address of IPv4", got, err)
	}
}

func TestAnswersAreKeptForTheirTTL(t *testing.T) {
	s := dnsstub.Start(t, time.Minute)
	now := time.Unix(1e9, 0)
	r := resolver(t, Config{Servers: []string{s.Addr()}, Now: func() time.Time { return now }})
	s.Set("d.example", "TXT", "old")
	want := func(name string, n int, texts ...string) {
		t.Helper()
		got, err := r.TXT(t.Context(), name)
		if err != nil || !cmp.Equal(got, texts) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, texts)
		}
		if got := s.Queries(name, "TXT"); got != n {
			t.Errorf("%s: asked %d times, want %d", name, got, n)
		}
	}
	want("d.example", 1, "old")
	want("gone.example", 1)
	s.Set("d.example", "TXT", "new")
	s.Set("gone.example", "TXT", "back")
	now = now.Add(59 * time.Second)
	want("d.example", 1, "old")
	want("gone.example", 1)
	now = now.Add(time.Second)
	want("d.example", 2, "new")
	want("gone.example", 2, "back")
}

func TestOneAsksForAll(t *testing.T) {
	s := dnsstub.Start(t, time.Minute)
	r := resolver(t, Config{Servers: []string{s.Addr()}})
	s.Set("d.example", "TXT", "text")
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			if got, err := r.TXT(t.Context(), "d.example"); err != nil || len(got) != 1 {
				t.Errorf("%q, %v", got, err)
			}
		})
	}
	wg.Wait()
	if n := s.Queries("d.example", "TXT"); n != 1 {
		t.Errorf("asked %d times, want once", n)
	}
}

func TestNextServerWhereOneFails(t *testing.T) {
	bad, good := dnsstub.Start(t, 0), dnsstub.Start(t, 0)
	r := resolver(t, Config{Servers: []string{bad.Addr(), good.Addr()}})
	bad.Fail("d.example", "TXT", dnsstub.ServFail)
	good.Set("d.example", "TXT", "text")
	for range 3 {
		if got, err := r.TXT(t.Context(), "d.example"); err != nil || len(got) != 1 {
			t.Fatalf("%q, %v", got, err)
		}
	}
	if n := bad.Queries("d.example", "TXT"); n != 1 {
		t.Errorf("the failing server was asked %d times, want once", n)
	}
}

// TestAFailureNamesEachServerOnce: operators read it in the queue.
func TestAFailureNamesEachServerOnce(t *testing.T) {
	r, s := open(t, Config{Tries: 3})
	s.Fail("d.example", "TXT", dnsstub.ServFail)
	_, err := r.TXT(t.Context(), "d.example")
	if n := s.Queries("d.example", "TXT"); n != 3 {
		t.Errorf("asked %d times, want 3", n)
	}
	if err == nil || strings.Count(err.Error(), "query "+s.Addr()) != 1 {
		t.Errorf("err = %v, want the server named once", err)
	}
}

func TestALookupEndsWithItsContext(t *testing.T) {
	r, s := open(t, Config{Timeout: time.Hour})
	s.Fail("d.example", "TXT", dnsstub.Silence)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := r.TXT(ctx, "d.example"); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("err = %v, want that of the context", err)
	}
}

func TestQuestionsWaitForEachOther(t *testing.T) {
	r, s := open(t, Config{Timeout: time.Hour})
	s.Set("d.example", "TXT", "text")
	for range maxInFlight {
		r.inFlight <- struct{}{}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := r.TXT(ctx, "d.example"); reasonOf(t, err) != Failed || s.Queries("d.example", "TXT") != 0 {
		t.Errorf("err = %v, want none of the servers asked", err)
	}
	<-r.inFlight
	for range 2 { // the place comes back
		if got, err := r.TXT(t.Context(), "d.example"); err != nil || len(got) != 1 {
			t.Errorf("%q, %v", got, err)
		}
	}
}

// TestReasons: who maps an Error to a reply or a report may go by its kind, its status or
// Temporary.
func TestReasons(t *testing.T) {
	for reason := range numReasons {
		err := &Error{Domain: "d.example", Reason: reason, Err: errors.New("cause")}
		if kind := covey.KindOf(err); kind != reasons[reason].kind || kind.Temporary() != err.Temporary() {
			t.Errorf("%v: kind %v, temporary %v", err, kind, err.Temporary())
		}
		if err.Temporary() != (err.Status()[0] == '4') {
			t.Errorf("%v: status %s, temporary %v", err, err.Status(), err.Temporary())
		}
	}
	for reason, want := range map[Reason]string{NullMX: "5.1.10", NoHost: "5.4.4", Loop: "5.4.6"} { // RFC 7505, RFC 3463
		if got := (&Error{Reason: reason}).Status(); got != want {
			t.Errorf("reason %d: status %s, want %s", reason, got, want)
		}
	}
}

func TestNewRefusesNonsense(t *testing.T) {
	for _, cfg := range []Config{
		{Servers: []string{"127.0.0.1"}}, {Servers: []string{":53"}}, {Timeout: -1}, {Tries: -1}, {Cache: 1},
	} {
		if _, err := New(cfg); !errors.Is(err, covey.Invalid) {
			t.Errorf("%+v: err = %v, want invalid", cfg, err)
		}
	}
}
