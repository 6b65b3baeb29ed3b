package mtasts

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/outbound/mx"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// A site is the world of one Cache: DNS, and an HTTPS host on loopback to which all policy
// hosts lead. Its certificate is for example.com and names below it.
type site struct {
	*Cache
	dns     *dnsstub.Server
	now     time.Time
	serve   atomic.Pointer[http.HandlerFunc]
	fetched atomic.Int32
	dialled atomic.Int32
}

func open(t *testing.T, change func(*Config)) *site {
	t.Helper()
	s := &site{dns: dnsstub.Start(t, 0), now: time.Unix(1e9, 0)}
	host := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.fetched.Add(1)
		(*s.serve.Load())(w, r)
	}))
	host.Config.ErrorLog = log.New(io.Discard, "", 0) // handshakes that are meant to fail
	host.StartTLS()
	t.Cleanup(host.Close)
	resolver, err := mx.New(mx.Config{Servers: []string{s.dns.Addr()}})
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{
		Resolver: resolver,
		Allow:    []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")},
		Roots:    x509.NewCertPool(),
		Now:      func() time.Time { return s.now },
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			s.dialled.Add(1)
			if addr != "127.0.0.2:443" {
				return nil, fmt.Errorf("a policy host at %s", addr)
			}
			return new(net.Dialer).DialContext(ctx, network, host.Listener.Addr().String())
		},
	}
	cfg.Roots.AddCert(host.Certificate())
	if change != nil {
		change(&cfg)
	}
	s.Cache = New(cfg)
	s.dns.Set("mta-sts.example.com", "A", "127.0.0.2")
	return s
}

// publish has the site serve a policy, and announce it.
func (s *site) publish(id, mode string, age time.Duration) {
	s.answer(func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "mta-sts.example.com" || r.URL.Path != "/.well-known/mta-sts.txt" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = fmt.Fprintf(w, "version: STSv1\nmode: %s\nmx: mx.example.com\nmax_age: %d\n", mode, age/time.Second)
	})
	s.announce(id)
}

func (s *site) answer(h http.HandlerFunc) { s.serve.Store(&h) }

func (s *site) announce(id string) {
	s.dns.Set("_mta-sts.example.com", "TXT", `"v=STSv1; " "id=`+id+`"`)
}

// want holds the policy's mode, and how often it was fetched so far.
func (s *site) want(t *testing.T, when string, mode Mode, fetched int32) {
	t.Helper()
	p, err := s.Policy(t.Context(), "Example.com")
	if err != nil || p.Mode != mode {
		t.Errorf("%s: %+v, %v; want %s", when, p, err, mode)
	}
	if n := s.fetched.Load(); n != fetched {
		t.Errorf("%s: fetched %d times, want %d", when, n, fetched)
	}
}

func TestAPolicyIsFetchedWhenItsIDIsNew(t *testing.T) {
	s := open(t, nil)
	s.want(t, "before any", None, 0)
	s.publish("1", "enforce", time.Hour)
	s.want(t, "announced", Enforce, 1)
	s.publish("1", "testing", time.Hour)
	s.want(t, "changed without notice", Enforce, 1)
	s.announce("2")
	s.want(t, "another id", Testing, 2)
	s.publish("3", "none", time.Hour)
	s.want(t, "taken back", None, 3)
	s.want(t, "and again", None, 3)
}

// TestNobodyTurnsAPolicyOff: neither who disturbs DNS nor who disturbs HTTPS gets mail for
// which a policy is known over to the wrong host.
func TestNobodyTurnsAPolicyOff(t *testing.T) {
	s := open(t, nil)
	s.publish("1", "enforce", time.Hour)
	s.want(t, "announced", Enforce, 1)
	s.dns.Fail("_mta-sts.example.com", "TXT", dnsstub.ServFail)
	s.want(t, "DNS fails", Enforce, 1)
	s.dns.Fail("_mta-sts.example.com", "TXT", dnsstub.NXDomain)
	s.want(t, "no announcement", Enforce, 1)
	s.answer(http.NotFound)
	s.announce("2")
	s.want(t, "no policy", Enforce, 2)
	s.now = s.now.Add(time.Hour - 1)
	s.want(t, "just before its end", Enforce, 3)
	s.now = s.now.Add(1)
	s.want(t, "at its end", None, 3)
}

func TestAFailedFetchIsNotRepeatedAtOnce(t *testing.T) {
	s := open(t, nil)
	s.answer(http.NotFound)
	s.announce("1")
	s.want(t, "no policy", None, 1)
	s.publish("1", "enforce", time.Hour)
	s.now = s.now.Add(retryDelay - 1)
	s.want(t, "a moment later", None, 1)
	s.now = s.now.Add(1)
	s.want(t, "five minutes later", Enforce, 2)
}

func TestAPolicyIsRenewedBeforeItEnds(t *testing.T) {
	s := open(t, nil)
	s.publish("1", "enforce", 30*time.Hour)
	s.want(t, "announced", Enforce, 1)
	s.now = s.now.Add(refreshAge)
	s.want(t, "a day later", Enforce, 2)
	s.now = s.now.Add(refreshAge - 1)
	s.want(t, "two days later", Enforce, 2)
}

func TestRenew(t *testing.T) {
	s := open(t, nil)
	s.publish("1", "enforce", time.Hour)
	s.want(t, "announced", Enforce, 1)
	s.publish("1", "testing", time.Hour)
	for _, step := range []struct {
		wait time.Duration
		want Mode
	}{{0, Enforce}, {retryDelay - 1, Enforce}, {1, Testing}} {
		s.now = s.now.Add(step.wait)
		if p, err := s.Renew(t.Context(), "example.com"); err != nil || p.Mode != step.want {
			t.Errorf("after %v more: %+v, %v; want %s", step.wait, p, err, step.want)
		}
	}
}

func TestWhatIsNoPolicy(t *testing.T) {
	const policy = "version: STSv1\nmode: enforce\nmx: mx.example.com\nmax_age: 3600\n"
	text := func(media, body string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", media)
			_, _ = io.WriteString(w, body) // the other side may have read enough
		}
	}
	good := text("text/plain", policy)
	for name, h := range map[string]http.HandlerFunc{
		"another media type": text("text/html", policy),
		"no media type":      text("", policy),
		"too long":           text("text/plain", policy+strings.Repeat("\n", maxPolicy)),
		"malformed":          text("text/plain", "hello"),
		"an error":           func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusTeapot); good(w, r) },
		"a redirect": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/there" {
				good(w, r)
				return
			}
			http.Redirect(w, r, "/there", http.StatusFound)
		},
	} {
		s := open(t, nil)
		s.answer(h)
		s.announce("1")
		s.want(t, name, None, 1)
		s.answer(good)
		s.now = s.now.Add(retryDelay)
		s.want(t, name+", then a good one", Enforce, 2)
	}
}

func TestPolicyHostsAreVerified(t *testing.T) {
	s := open(t, func(cfg *Config) { cfg.Roots = x509.NewCertPool() })
	s.publish("1", "enforce", time.Hour)
	s.want(t, "an authority that nobody knows", None, 0)

	s = open(t, nil)
	s.publish("1", "enforce", time.Hour)
	s.dns.Set("_mta-sts.example.org", "TXT", `"v=STSv1; id=1"`)
	s.dns.Set("mta-sts.example.org", "A", "127.0.0.2")
	if p, err := s.Policy(t.Context(), "example.org"); err != nil || p.Mode != None || s.fetched.Load() != 0 {
		t.Errorf("a certificate for another name: %+v, %v", p, err)
	}
	if s.dialled.Load() != 1 {
		t.Errorf("dialled %d times, want once", s.dialled.Load())
	}
}

func TestPolicyHostsAreGuarded(t *testing.T) {
	s := open(t, func(cfg *Config) { cfg.Allow = nil })
	s.publish("1", "enforce", time.Hour)
	s.want(t, "a policy host on loopback", None, 0)
	if n := s.dialled.Load(); n != 0 {
		t.Errorf("dialled %d times", n)
	}
}

func TestEndedContextIsAnError(t *testing.T) {
	s := open(t, nil)
	s.publish("1", "enforce", time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	s.answer(func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	if p, err := s.Policy(ctx, "example.com"); !errors.Is(err, context.Canceled) {
		t.Errorf("%+v, %v; want canceled", p, err)
	}
	s.publish("1", "enforce", time.Hour)
	s.want(t, "the next caller", Enforce, 2)
}

func TestAddressLiteralsHaveNoPolicy(t *testing.T) {
	s := open(t, nil)
	if p, err := s.Policy(t.Context(), "[127.0.0.1]"); err != nil || p.Mode != None {
		t.Errorf("%+v, %v", p, err)
	}
}

func TestRestore(t *testing.T) {
	a := open(t, nil)
	a.publish("1", "enforce", time.Hour)
	a.want(t, "announced", Enforce, 1)
	entries := a.Entries()
	if len(entries) != 1 {
		t.Fatalf("%d entries, want one", len(entries))
	}

	b := open(t, nil)
	b.Restore(entries)
	b.announce("1")
	b.want(t, "restored", Enforce, 0)
	if diff := cmp.Diff(entries, b.Entries()); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	older := entries[0]
	older.Fetched, older.Policy.Mode = older.Fetched.Add(-1), Testing
	long, crowded := entries[0], entries[0]
	long.Domain, long.Policy.MaxAge = "long.example", maxAge+1
	crowded.Domain, crowded.Policy.MX = "crowded.example", make([]string, maxPatterns+1)
	b.Restore([]Entry{older, long, crowded})
	b.want(t, "after an older one", Enforce, 0)
	if n := len(b.Entries()); n != 1 {
		t.Errorf("%d entries, want one", n)
	}
	b.now = b.now.Add(time.Hour)
	b.Restore(entries)
	if n := len(b.Entries()); n != 0 {
		t.Errorf("%d entries after their end, want none", n)
	}
}
