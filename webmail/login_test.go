package webmail

import (
	"context"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/covey-mail/covey"
)

func TestLocalPath(t *testing.T) {
	for given, want := range map[string]string{
		"/?folder=Sent": "/?folder=Sent", "/write": "/write", "": "/", "//evil.example": "/", "/\\evil.example": "/", "https://evil.example/": "/",
		"javascript:alert(1)": "/", "/a\r\nSet-Cookie: x": "/", "/\tx": "/", "x": "/", "/%": "/",
	} {
		if got := localPath(given); got != want {
			t.Errorf("%q becomes %q, want %q", given, got, want)
		}
	}
}

func TestTicket(t *testing.T) {
	made := newToken(123456)
	if got, ok := parseToken(made.String()); got != made || !ok {
		t.Errorf("%v came back as %v, %v", made, got, ok)
	}
	for _, bad := range []string{"", ".", "1.", "1.AAAA", "0." + made.String()[4:], "-1" + made.String(), made.String() + "=", made.String() + "A", "zzzzzzzzzzzzzzzzzz.x"} {
		if got, ok := parseToken(bad); ok {
			t.Errorf("%q is taken for %v", bad, got)
		}
	}
}

func FuzzSession(f *testing.F) {
	f.Add((&session{started: time.Unix(1, 0), remote: "::1", agent: "x"}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		is, err := decodeSession(b)
		if err != nil {
			return
		}
		again, err := decodeSession(is.encode())
		if again != is || err != nil {
			t.Errorf("%+v came back as %+v, error %v", is, again, err)
		}
	})
}

// A proxy is believed if it is known, and so is one before it; nobody else is.
func TestClient(t *testing.T) {
	networks := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("2001:db8::/64")}
	s := &Server{cfg: Config{Proxies: networks}}
	for _, tt := range []struct {
		from, forwarded, proto string
		want                   client
	}{
		{"192.0.2.1", "198.51.100.7", "https", client{netip.MustParseAddr("198.51.100.7"), true}},
		{"192.0.2.1", "203.0.113.9, 198.51.100.7, 2001:db8::5", "https", client{netip.MustParseAddr("198.51.100.7"), true}},
		{"192.0.2.1", "nonsense", "http", client{netip.MustParseAddr("192.0.2.1"), false}},
		{"192.0.2.1", "", "", client{netip.MustParseAddr("192.0.2.1"), false}},
		{"198.51.100.7", "203.0.113.9", "https", client{netip.MustParseAddr("198.51.100.7"), false}},
	} {
		r := httptest.NewRequestWithContext(context.Background(), "GET", "/", nil)
		if tt.forwarded != "" {
			r.Header.Set("X-Forwarded-For", tt.forwarded)
		}
		r.Header.Set("X-Forwarded-Proto", tt.proto)
		if got := s.clientAt(netip.MustParseAddr(tt.from), r); got != tt.want {
			t.Errorf("%+v: %+v", tt, got)
		}
	}
}

// orNil makes no error one of a kind that no test wants.
func orNil(err error) error {
	if err == nil {
		return covey.Loop
	}
	return err
}
