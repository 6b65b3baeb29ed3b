package password

import (
	"crypto/sha256"
	"strings"
	"testing"
)

func TestVerifyLogin(t *testing.T) {
	long := strings.Repeat("x", sha256.BlockSize+1)
	digest := sha256.Sum256([]byte(long))
	h := NewHasher(1)
	for stored, attempts := range map[string]map[string]Match{
		"m2":        {"m2": {OK: true, ByVerifier: true}, "m3": {}, "m²": {}, "m\u00ad2": {}, "m2\x00": {}},
		"m²":        {"m²": {OK: true}, "m2": {}},
		"caf\u00e9": {"caf\u00e9": {OK: true, ByVerifier: true}, "cafe\u0301": {OK: true}},
		long:        {long: {OK: true}, string(digest[:]): {}},
	} {
		hash := newHash(stored)
		verifier, err := h.Scram(t.Context(), stored)
		if err != nil {
			t.Fatal(err)
		}
		for attempt, want := range attempts {
			got, err := h.VerifyLogin(t.Context(), hash, verifier, attempt)
			if got != want || err != nil {
				t.Errorf("%q for %q: got %+v, %v, want %+v", attempt, stored, got, err, want)
			}
		}
	}
}

func TestVerifyLoginUsesTheHash(t *testing.T) {
	slow, v := newHash("secret"), newScram("secret")
	for name, tt := range map[string]struct {
		hash, verifier string
		want           Match
	}{
		"no verifier":                    {slow, "", Match{OK: true, Renew: true}},
		"verifier from an older version": {slow, v.String(), Match{OK: true, Renew: true}},
		"fast hash":                      {"{SSHA}OC76xgPyh87jKnXdYKPimTVjW9Rb+ZHA", v.encodeFor("secret"), Match{OK: true}},
	} {
		got, err := NewHasher(1).VerifyLogin(t.Context(), tt.hash, tt.verifier, "secret")
		if got != tt.want || err != nil {
			t.Errorf("%s: got %+v, %v, want %+v", name, got, err, tt.want)
		}
	}
}
