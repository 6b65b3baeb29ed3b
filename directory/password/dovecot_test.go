package password

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey"
)

// dovecotHashes were written by doveadm pw, except for the last four: Dovecot also reads a digest
// in the other encoding, and a plain digest under {MD5}.
var dovecotHashes = []struct{ hash, password string }{
	{"{CRAM-MD5}cd3ba7deaad6e5ca23448ba42e379747a9e0f7f1fbc00c8a81bbaac395731b56", "secret"},
	{"{HMAC-MD5}cd3ba7deaad6e5ca23448ba42e379747a9e0f7f1fbc00c8a81bbaac395731b56", "secret"},
	{"{CRAM-MD5.B64}zTun3qrW5cojRIukLjeXR6ng9/H7wAyKgbuqw5VzG1Y=", "secret"},
	{"{PLAIN-MD5}5ebe2294ecd0e0f08eab7690d2a6ee69", "secret"},
	{"{PLAIN-MD5.B64}Xr4ilOzQ4PCOq3aQ0qbuaQ==", "secret"},
	{"{LDAP-MD5}Xr4ilOzQ4PCOq3aQ0qbuaQ==", "secret"},
	{"{MD5}$1$GKaHmeW3$aXBsxTg8iFW5QsELNkuRl/", "secret"},
	{"{MD5.B64}JDEkVHViYTJCc2ckaTJBLjRlRWlMU25Fck5CVXREYkNELw==", "secret"},
	{"{SMD5}wIH8lK3Kr53Y5LUL3y9UMhmQEBE=", "secret"},
	{"{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", "secret"},
	{"{SHA1}5en6G6MezRroT3XKqkdPOmY/BfQ=", "secret"},
	{"{SHA1.HEX}e5e9fa1ba31ecd1ae84f75caaa474f3a663f05f4", "secret"},
	{"{SHA256}K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=", "secret"},
	{"{SHA512}vSsar3708Jvp9Szi2NWZZ02Bqp1qRCFpbcTZPdBhnWgs5WtNZKnvCXdhztmeD2cmW192CF5bDufKRpayrW/isg==", "secret"},
	{"{PBKDF2}$1$2z06BIG7Ryjzy5Wq$5000$15b2be826df1762e9c07f0e7ce98073e83cd2248", "secret"},
	{"{SCRAM-SHA-1}4096,h9EGehR9mb/g4oVyVEedrQ==,M3mh4xNDjtIOa4m5D2WomsVs9M4=,gUxwpxlHcnxkNgNVXDZ2ONSlM7o=", "secret"},
	{"{SCRAM-SHA-256}4096,zt3H1u7v+p6Qsgy8vLNxeg==,ZdN6FqmfKS4C/dVdckkFN80Tn8XauARdgJw15TLED0Y=,ltYZTGGqvCIcJ80Qt11P9h5SiBXkmhMIVLgHKTiC7is=", "secret"},
	{"{CRAM-MD5}e51338154b220368fd9db1144b75cf512ca25a9e7183170945cfa868ceb3df87", strings.Repeat("long", 20)},
	{"{SCRAM-SHA-256}4096,qz737Ikiw3ttJcf50ZNwtA==,pNbAILrVwfV1BY4pKi98JMGJ3RtaVA67wskUMadntak=,c3PUW6x2xBVk4L3q2mCUGWF7WzRpXUb61s5N7vK8wUY=", "a\u00a0b"},
	{"{MD5}5ebe2294ecd0e0f08eab7690d2a6ee69", "secret"},
	{"{MD5}Xr4ilOzQ4PCOq3aQ0qbuaQ==", "secret"},
	{"{PLAIN-MD5}Xr4ilOzQ4PCOq3aQ0qbuaQ==", "secret"},
	{"{sha1}E5E9FA1BA31ECD1AE84F75CAAA474F3A663F05F4", "secret"},
}

func TestDovecotSchemes(t *testing.T) {
	h := NewHasher(1)
	for _, tt := range dovecotHashes {
		for password, want := range map[string]bool{tt.password: true, tt.password + "x": false} {
			if got, err := h.Verify(t.Context(), tt.hash, password); got != want || err != nil {
				t.Errorf("Verify(%s, %q) = %v, %v; want %v", tt.hash, password, got, err, want)
			}
		}
	}
}

func TestMalformedDovecotHashes(t *testing.T) {
	key := strings.Repeat("00", 20)
	for hash, want := range map[string]error{
		"{MD5}": covey.Invalid, "{MD5}abc": covey.Invalid, "{SHA256}": covey.Invalid, "{CRAM-MD5}cd3b": covey.Invalid,
		"{PBKDF2}$1$salt$5000$": covey.Invalid, "{PBKDF2}$1$salt$0$" + key: covey.Invalid, "{PBKDF2}$1$salt$10000001$" + key: covey.Limit,
		"{SCRAM-SHA-1}4096,c2FsdA==,,": covey.Invalid,
	} {
		if err := Check(hash); !errors.Is(err, want) {
			t.Errorf("Check(%s) = %v, want %v", hash, err, want)
		}
	}
}

func TestHashesShareAMemoryBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rest = ",t=1,p=1$c2FsdHNhbHQ$c2FsdHNhbHRzYWx0"
		h := NewHasherWithin(512 << 20)
		if _, err := h.Verify(t.Context(), "{ARGON2ID}$argon2id$v=19$m=262144"+rest, "x"); !errors.Is(err, covey.Unavailable) {
			t.Errorf("a hash of half the node's memory: %v, want Unavailable", err)
		}
		release, err := h.reserve(t.Context(), 64<<20)
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 2)
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			_, err := h.Hash(ctx, "x")
			done <- err
		}()
		go func() {
			_, err := h.Verify(t.Context(), "{ARGON2ID}$argon2id$v=19$m=64"+rest, "x")
			done <- err
		}()
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("a hash ran while the budget was spent")
		}
		if ok, err := h.Verify(t.Context(), dovecotHashes[0].hash, "secret"); !ok || err != nil {
			t.Errorf("a scheme that needs no memory: %v, %v", ok, err)
		}
		cancel()
		if err := <-done; !errors.Is(err, covey.Unavailable) {
			t.Errorf("canceled hash: %v, want Unavailable", err)
		}
		release()
		if err := <-done; err != nil {
			t.Errorf("after the budget was released: %v", err)
		}
	})
}
