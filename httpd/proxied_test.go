package httpd

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey/internal/serve"
)

func TestForwardedForOverUnixSocket(t *testing.T) {
	s := &Server{cfg: Config{Proxies: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}}}
	for header, want := range map[string]string{
		"198.51.100.7": "198.51.100.7", "198.51.100.7:4711": "198.51.100.7", "[2001:db8::1]:4711": "2001:db8::1", "[2001:db8::1]": "2001:db8::1",
		"2001:db8::1:80": "2001:db8::1:80", "[::ffff:198.51.100.7]:1": "198.51.100.7", "203.0.113.9, 198.51.100.7:1, 192.0.2.1:2": "198.51.100.7",
		"203.0.113.9, unknown": "invalid IP",
	} {
		r := httptest.NewRequestWithContext(t.Context(), "GET", "/", nil)
		r.Header = http.Header{"X-Forwarded-For": {header}, "X-Forwarded-Proto": {"https"}}
		if got := s.clientAt(netip.Addr{}, r); got.Remote.String() != want || !got.TLS {
			t.Errorf("%s: got %v, want %s with TLS", header, got, want)
		}
	}
}

func FuzzParseHop(f *testing.F) {
	f.Add("[2001:db8::1]:80")
	f.Fuzz(func(t *testing.T, hop string) {
		if a, ok := parseHop(hop); ok != a.IsValid() {
			t.Errorf("parseHop(%q) = %v, %v", hop, a, ok)
		}
	})
}

// proxyListener accepts connections that seem to come from 192.0.2.1.
type proxyListener struct{ net.Listener }

type proxyConn struct{ net.Conn }

func (proxyListener) Close() error { return nil }

func (proxyListener) Accept() (net.Conn, error) {
	c, _ := net.Pipe()
	return proxyConn{c}, nil
}

func (proxyConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

func TestLimitAppliesToClientsBehindAProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxies := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
		l := serve.Wrap(proxyListener{}, serve.Config{Name: "http", PerAddr: 1, Proxies: proxies})
		s := &Server{cfg: Config{Proxies: proxies}, log: slog.New(slog.DiscardHandler)}
		release := make(chan struct{})
		h := s.limitProxied(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
		request := func(from string) chan int {
			conn, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			r := httptest.NewRequestWithContext(context.WithValue(t.Context(), connKey{}, serve.From(conn)), "GET", "/", nil)
			r.Header.Set("X-Forwarded-For", from)
			status := make(chan int, 1)
			go func() {
				w := httptest.NewRecorder()
				h.ServeHTTP(w, r)
				status <- w.Code
			}()
			synctest.Wait()
			return status
		}
		open := []chan int{request("198.51.100.7"), request("198.51.100.8"), request("2001:db8::1")}
		for _, from := range []string{"198.51.100.7:99", "2001:db8::2"} {
			if got := <-request(from); got != http.StatusServiceUnavailable {
				t.Errorf("second request of %s: %d, want 503", from, got)
			}
		}
		open = append(open, request("198.51.100.7")) // gets the slot that is about to be freed
		close(release)
		for i, status := range open {
			if got := <-status; got != http.StatusOK {
				t.Errorf("request %d: %d, want 200", i, got)
			}
		}
	})
}
