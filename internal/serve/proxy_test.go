package serve

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// proxiedEcho serves a listener that answers each connection with its remote address and its input.
// dial connects and sends input, and stop closes the listener and returns its log.
func proxiedEcho(t *testing.T, from string, cfg ProxyConfig) (dial func(string) *net.TCPConn, stop func() string) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	cfg.From, cfg.Logger = []netip.Prefix{netip.MustParsePrefix(from)}, slog.New(slog.NewTextHandler(&log, nil))
	l := Wrap(Proxied(inner, cfg), Config{PerAddr: 1, Refusal: func(reason string) string { return reason }})
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.WriteString(c, From(c).Remote().String()+" ")
				_, _ = io.Copy(c, c)
			}()
		}
	}()
	t.Cleanup(func() { _ = l.Close() })
	dial = func(input string) *net.TCPConn {
		c, err := net.DialTCP("tcp", nil, inner.Addr().(*net.TCPAddr))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		_, _ = io.WriteString(c, input)
		return c
	}
	return dial, func() string { _ = l.Close(); return log.String() }
}

func proxiedReply(c *net.TCPConn) string {
	_ = c.CloseWrite()
	b, _ := io.ReadAll(c) // a rejected connection may be reset
	return string(b)
}

func TestProxyHeaderIsRequiredFromListedNetworks(t *testing.T) {
	const header = "PROXY TCP4 192.0.2.7 10.0.0.1 1 25\r\n"
	dial, stop := proxiedEcho(t, "127.0.0.0/8", ProxyConfig{Timeout: time.Hour})
	dial("PROXY TC") // must delay neither other connections nor Close
	first := dial(header + "hello")
	if _, err := io.ReadFull(first, make([]byte, len("192.0.2.7"))); err != nil {
		t.Fatal(err)
	}
	for input, want := range map[string]string{
		header: "Too many connections from your address, at most 1",
		"PROXY TCP4 192.0.2.8 10.0.0.1 1 25\r\nx": "192.0.2.8 x",
		"PROXY UNKNOWN\r\n":                       "0.0.0.0 ",
		"EHLO example.net\r\n":                    "",
		"PROXY TCP4 a b 1 2\r\n":                  "",
		"":                                        "",
	} {
		if got := proxiedReply(dial(input)); got != want {
			t.Errorf("%q: got %q, want %q", input, got, want)
		}
	}
	if got := proxiedReply(first); got != " hello" {
		t.Errorf("data after the header: got %q", got)
	}
	if log := stop(); strings.Count(log, "\n") != 2 || !strings.Contains(log, "does not start with") || !strings.Contains(log, "invalid TCP4 address") {
		t.Errorf("log:\n%s", log)
	}

	dial, _ = proxiedEcho(t, "192.0.2.0/24", ProxyConfig{})
	if got := proxiedReply(dial(header)); got != "127.0.0.1 "+header {
		t.Errorf("from an unlisted address: got %q", got)
	}
}

func TestWaitingForProxyHeadersIsBounded(t *testing.T) {
	dial, stop := proxiedEcho(t, "127.0.0.0/8", ProxyConfig{Timeout: time.Millisecond})
	_, _ = io.ReadAll(dial("PROXY "))
	if log := stop(); !strings.Contains(log, "no complete PROXY header within 1ms") {
		t.Errorf("log:\n%s", log)
	}
	dial, stop = proxiedEcho(t, "127.0.0.0/8", ProxyConfig{Timeout: time.Hour, Pending: 1})
	dial("")
	_, _ = io.ReadAll(dial(""))
	if log := stop(); !strings.Contains(log, "already waiting") {
		t.Errorf("log:\n%s", log)
	}
}

func TestOptionalProxyHeader(t *testing.T) {
	const v2 = "\r\n\r\n\x00\r\nQUIT\n"
	for input, want := range map[string]string{
		"PROXY TCP4 192.0.2.8 10.0.0.1 1 80\r\nGET /":                                                "192.0.2.8 GET /",
		v2 + "\x20\x00\x00\x07\x03\x00\x04abcdGET /":                                                 "0.0.0.0 GET /", // LOCAL with a TLV
		v2 + "\x21\x11\x00\x10\xc0\x00\x02\x09\x0a\x00\x00\x01\x00\x01\x00\x50\x04\x00\x01\x00GET /": "192.0.2.9 GET /",
		"GET /readyz HTTP/1.0\r\n":                                                                   "127.0.0.1 GET /readyz HTTP/1.0\r\n",
		"POST /readyz HTTP/1.0\r\n":                                                                  "127.0.0.1 POST /readyz HTTP/1.0\r\n",
		"PROXY TCP4 a b 1 2\r\n":                                                                     "",
	} {
		dial, _ := proxiedEcho(t, "127.0.0.0/8", ProxyConfig{Optional: true, Timeout: time.Hour})
		if got := proxiedReply(dial(input)); got != want {
			t.Errorf("%q: got %q, want %q", input, got, want)
		}
	}
	dial, _ := proxiedEcho(t, "127.0.0.0/8", ProxyConfig{Optional: true, Timeout: time.Millisecond})
	if _, err := io.ReadFull(dial(""), make([]byte, len("127.0.0.1"))); err != nil {
		t.Errorf("a client that waits before its first request: %v", err)
	}
}

func TestBurstWaitsForProxyHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &proxyListener{pending: make(chan struct{}, 1)}
		time.AfterFunc(time.Millisecond, func() { <-p.pending })
		began := time.Now()
		for i, want := range []bool{true, true, false, false} {
			if got := p.acquirePending(); got != want {
				t.Errorf("connection %d: got %v, want %v", i, got, want)
			}
		}
		if got := time.Since(began); got != time.Second+time.Millisecond {
			t.Errorf("waited %v, want only one timeout", got)
		}
	})
}

func TestHTTPProxyMayOmitHeader(t *testing.T) {
	for network, want := range map[string]string{"127.0.0.1/32": "127.0.0.1 POST / ", "127.0.0.2/32": ""} {
		dial, _ := proxiedEcho(t, "127.0.0.0/8", ProxyConfig{HTTPProxies: []netip.Prefix{netip.MustParsePrefix(network)}, Timeout: time.Hour})
		if got := proxiedReply(dial("POST / ")); got != want {
			t.Errorf("HTTP proxy %s: got %q, want %q", network, got, want)
		}
	}
}
