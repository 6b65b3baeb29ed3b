package webmail

import (
	"context"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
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

func TestRanges(t *testing.T) {
	list, err := parseRanges("9,3-5,4,6,20-20")
	want := []storage.UIDRange{{First: 3, Last: 6}, {First: 9, Last: 9}, {First: 20, Last: 20}}
	if d := cmp.Diff(want, list); d != "" || err != nil {
		t.Errorf("(-want +got), error %v:\n%s", err, d)
	}
	if got := rangesText(list); got != "3-6,9,20" || countUIDs(list) != 6 {
		t.Errorf("%q, %d UIDs", got, countUIDs(list))
	}
	if got := rangesText(lastUIDs(list, 4)); got != "5-6,9,20" {
		t.Errorf("the latest four are %q", got)
	}
	for _, bad := range []string{"", "0", "5-3", "x", "1-", "4294967296", "1,,2"} {
		if got, err := parseRanges(bad); covey.KindOf(orNil(err)) != covey.Invalid {
			t.Errorf("%q: %v, error %v", bad, got, err)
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

func FuzzRanges(f *testing.F) {
	f.Add("3,5-9")
	f.Fuzz(func(t *testing.T, s string) {
		if list, err := parseRanges(s); err == nil {
			again, err := parseRanges(rangesText(list))
			if d := cmp.Diff(list, again); d != "" || err != nil {
				t.Errorf("(-want +got), error %v:\n%s", err, d)
			}
		}
	})
}
