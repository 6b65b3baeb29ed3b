package directory_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

// selectors returns what a domain has, in order.
func selectors(keys []directory.Key) (list []string) {
	for _, k := range keys {
		list = append(list, k.Selector+" "+k.Secret)
	}
	return list
}

func TestKeysOfADomain(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	at := time.Unix(1_700_000_000, 0).UTC()
	add := func(domain, selector string, signs time.Duration) error {
		k := directory.Key{Domain: domain, Selector: selector, Made: at, Signs: at.Add(signs), Secret: "one"}
		return s.AddKey(ctx, directory.AddKey{Key: k, Sealed: []byte("sealed " + selector)})
	}
	if err := add("example.org", "a", 0); !errors.Is(err, covey.NotFound) {
		t.Errorf("key of a domain that is not here: %v", err)
	}
	if err := s.AddDomain(ctx, "example.org"); err != nil {
		t.Fatal(err)
	}
	for _, err := range []error{add("example.org", "later", time.Hour), add("example.org", "now", 0)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := add("example.org", "now", 0); !errors.Is(err, covey.Exists) {
		t.Errorf("a key twice: %v", err)
	}
	first := directory.AddKey{Key: directory.Key{Domain: "example.org", Selector: "first"}, Only: true}
	if err := s.AddKey(ctx, first); !errors.Is(err, covey.Exists) {
		t.Errorf("another first key: %v", err)
	}
	keys := s.Keys("Example.org")
	if diff := cmp.Diff([]string{"now one", "later one"}, selectors(keys)); diff != "" {
		t.Errorf("keys (-want +got):\n%s", diff)
	}
	for after, want := range map[time.Duration]string{-time.Second: "", 0: "now", time.Hour - time.Second: "now", time.Hour: "later"} {
		if k, _ := directory.Signing(keys, at.Add(after)); k.Selector != want {
			t.Errorf("%v later %q signs, want %q", after, k.Selector, want)
		}
	}
	if err := s.StartKey(ctx, "example.org", "later", at.Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	err := s.SealKeys(ctx, directory.SealKeys{Secret: "two", Keys: []directory.Resealed{
		{Domain: "example.org", Selector: "now", Was: []byte("sealed now"), Sealed: []byte("anew")},
		{Domain: "example.org", Selector: "later", Was: []byte("not so any more"), Sealed: []byte("anew")},
		{Domain: "example.org", Selector: "gone"}, {Domain: "example.com", Selector: "now"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"later one", "now two"}, selectors(s.Keys("example.org"))); diff != "" {
		t.Errorf("keys, one sealed anew (-want +got):\n%s", diff)
	}
	for selector, want := range map[string]string{"now": "anew", "later": "sealed later"} {
		if _, got, err := s.SealedKey("example.org", selector); err != nil || string(got) != want {
			t.Errorf("sealed key %s is %q, %v; want %q", selector, got, err, want)
		}
	}
	if err := s.RemoveKey(ctx, "example.org", "now"); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.SealedKey("example.org", "now"); !errors.Is(err, covey.NotFound) {
		t.Errorf("a key that was removed: %v", err)
	}
	for i := range directory.MaxKeys {
		if err = add("example.org", fmt.Sprint(i), 0); err != nil {
			break
		}
	}
	if !errors.Is(err, covey.Limit) || len(s.Keys("example.org")) != directory.MaxKeys {
		t.Errorf("%d keys, then %v", len(s.Keys("example.org")), err)
	}
	// A domain that comes back has none of them.
	if err := errors.Join(s.RemoveDomain(ctx, "example.org"), s.AddDomain(ctx, "example.org")); err != nil {
		t.Fatal(err)
	}
	if got := s.Keys("example.org"); len(got) > 0 {
		t.Errorf("a new domain has keys %v", got)
	}
}
