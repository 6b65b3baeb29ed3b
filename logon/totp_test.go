package logon

import (
	"bytes"
	"net/url"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

// RFC 6238 appendix B, of which the last six digits are ours.
func TestCodesOfTheRFC(t *testing.T) {
	for at, want := range map[int64]string{59: "287082", 1111111109: "081804", 1111111111: "050471", 1234567890: "005924", 2000000000: "279037", 20000000000: "353130"} {
		if got := codeAt([]byte("12345678901234567890"), uint64(at/30)); got != want {
			t.Errorf("at %d: %s, want %s", at, got, want)
		}
	}
}

// A code works once, and so do those before it; a clock may be a little wrong.
func TestCodesWorkOnce(t *testing.T) {
	codes, sums := newRecovery()
	f := &factor{secret: []byte("12345678901234567890"), recovery: sums}
	now := time.Unix(1_700_000_000, 0)
	at := uint64(now.Unix() / 30)
	for _, tt := range []struct {
		name, code string
		want       bool
	}{
		{"two steps old", codeAt(f.secret, at-2), false},
		{"two steps ahead", codeAt(f.secret, at+2), false},
		{"a step old", codeAt(f.secret, at-1), true},
		{"a step old again", codeAt(f.secret, at-1), false},
		{"a step ahead, with a blank", codeAt(f.secret, at+1)[:3] + " " + codeAt(f.secret, at+1)[3:], true},
		{"the present one, after that", codeAt(f.secret, at), false},
		{"empty", "", false},
		{"recovery", codes[3], true},
		{"recovery again", codes[3], false},
		{"another one, typed", " " + codes[9][:9] + codes[9][10:], true},
		{"a hash of one", string(sums[0][:]), false},
	} {
		updated := f.use(tt.code, now)
		if (updated != nil) != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, updated != nil, tt.want)
		}
		if updated != nil {
			f = updated
		}
	}
	if len(f.recovery) != numRecoveryCodes-2 {
		t.Errorf("%d recovery codes are left", len(f.recovery))
	}
}

func TestFactorURL(t *testing.T) {
	u, err := url.Parse(FactorURL(covey.Address{Local: "ann+x", Domain: "example.org"}, "ABC"))
	if err != nil {
		t.Fatal(err)
	}
	if got := []string{u.Scheme, u.Host, u.Path, u.Query().Get("secret"), u.Query().Get("issuer")}; !cmp.Equal(got, []string{"otpauth", "totp", "/example.org:ann+x@example.org", "ABC", "example.org"}) {
		t.Errorf("%q", got)
	}
}

func FuzzFactor(f *testing.F) {
	_, sums := newRecovery()
	f.Add((&factor{secret: []byte("secret"), lastStep: 300, recovery: sums}).encode())
	f.Add([]byte{1, 0, 0, 255, 255, 255, 127})
	f.Fuzz(func(t *testing.T, b []byte) {
		is, err := decodeFactor(b)
		if err != nil {
			return
		}
		if again, err := decodeFactor(is.encode()); err != nil || !bytes.Equal(again.encode(), is.encode()) {
			t.Errorf("%+v came back as %+v, error %v", is, again, err)
		}
	})
}
