package keys

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/outbound/sign"
)

// A world is a cluster of one node, as far as keys need it.
type world struct {
	*Keeper
	dir       *directory.Service
	secrets   []peer.Secret
	now       time.Time
	published bool
	leads     bool
}

func newWorld(t *testing.T) *world {
	w := &world{dir: directorytest.New(t), secrets: []peer.Secret{{1}}, now: time.Unix(1_700_000_000, 0), leads: true}
	w.Keeper = New(w.config())
	if err := w.dir.AddDomain(t.Context(), "example.org"); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *world) config() Config {
	return Config{
		Directory: w.dir, Secrets: func() []peer.Secret { return w.secrets }, Leads: func() bool { return w.leads },
		Published: func(context.Context, *sign.Signer) (bool, error) { return w.published, nil },
		Now:       func() time.Time { return w.now }, Logger: slog.New(slog.DiscardHandler),
	}
}

// after lets time pass, and has a look at the keys.
func (w *world) after(t *testing.T, d time.Duration) {
	t.Helper()
	w.now = w.now.Add(d)
	if err := w.maintain(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func (w *world) selectors() (list []string) {
	for _, k := range w.dir.Keys("example.org") {
		list = append(list, k.Selector)
	}
	return list
}

// A domain gets a key by itself, from the node that leads.
func TestFirstKey(t *testing.T) {
	w := newWorld(t)
	w.leads = false
	w.after(t, 0)
	if w.Current("example.org") != "" {
		t.Errorf("a node that does not lead made %s", w.Current("example.org"))
	}
	w.leads = true
	for range 2 {
		w.after(t, time.Second)
	}
	if diff := cmp.Diff([]string{"covey20231114"}, w.selectors()); diff != "" {
		t.Errorf("keys (-want +got):\n%s", diff)
	}
	name := w.Current("Example.ORG")
	s, err := w.Signer(name)
	if err != nil || s == nil || s.Domain != "example.org" || name != "covey20231114@example.org" {
		t.Errorf("%q is %+v, %v", name, s, err)
	}
	if _, sealed, err := w.dir.SealedKey("example.org", "covey20231114"); err != nil || strings.Contains(string(sealed), string(s.Key.D.Bytes())) {
		t.Errorf("the private key is in the directory, %v", err)
	}
}

// A new key signs when its record is seen, or after a week; the old one stays for ten days
// after that, and then messages that name it are signed with the new one.
func TestRotate(t *testing.T) {
	for _, published := range []bool{true, false} {
		w := newWorld(t)
		w.after(t, 0)
		old := w.Current("example.org")
		next, err := w.Rotate(t.Context(), "example.org")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Rotate(t.Context(), "example.org"); !errors.Is(err, covey.Exists) {
			t.Errorf("a second new key: %v", err)
		}
		w.after(t, checkInterval)
		if got := w.Current("example.org"); got != old {
			t.Errorf("%s signs before its record is there", got)
		}
		w.published = published
		w.after(t, checkInterval)
		if got := w.Current("example.org"); (got != old) != published {
			t.Errorf("published %t: %s signs", published, got)
		}
		w.after(t, publishTimeout)
		if got := w.Current("example.org"); got != next.Selector+"@example.org" {
			t.Errorf("after a week %s signs, want %s", got, next.Selector)
		}
		if s, err := w.Signer(old); err != nil || s.Selector+"@example.org" != old {
			t.Errorf("the old key is %+v, %v", s, err)
		}
		w.after(t, retiredKeyTTL+time.Hour)
		if diff := cmp.Diff([]string{next.Selector}, w.selectors()); diff != "" {
			t.Errorf("keys that are left (-want +got):\n%s", diff)
		}
		if s, err := w.Signer(old); err != nil || s.Selector != next.Selector {
			t.Errorf("instead of the old key %+v, %v", s, err)
		}
	}
}

// The three steps in which a secret is replaced, and what one that is simply gone leaves.
func TestKeysFollowTheSecret(t *testing.T) {
	w := newWorld(t)
	w.after(t, 0)
	name := w.Current("example.org")
	private, err := w.Signer(name)
	if err != nil {
		t.Fatal(err)
	}
	one, two := peer.Secret{1}, peer.Secret{2}
	for _, step := range [][]peer.Secret{{one, two}, {two, one}, {two}} {
		w.secrets = step
		w.after(t, time.Second)
		w.Keeper = New(w.config()) // one that has nothing open
		if s, err := w.Signer(name); err != nil || s == nil || !s.Key.Equal(private.Key) {
			t.Fatalf("with %d secrets %s is %v, %v", len(step), name, s, err)
		}
		if got := w.dir.Keys("example.org")[0].Secret; got != step[0].Fingerprint() {
			t.Errorf("sealed with %s, want %s", got, step[0].Fingerprint())
		}
	}
	w.secrets = []peer.Secret{{3}}
	w.after(t, time.Second)
	w.Keeper = New(w.config())
	if s, err := w.Signer(name); s != nil || err != nil {
		t.Errorf("without the secret %s is %v, %v; want none", name, s, err)
	}
	w.now = w.now.Add(time.Second)
	next, err := w.Rotate(t.Context(), "example.org")
	if err != nil {
		t.Fatal(err)
	}
	if got := w.Current("example.org"); got != next.Selector+"@example.org" {
		t.Errorf("%s signs, want the new key at once", got)
	}
}

// A key that is not needed goes at once, and not the only one that can sign.
func TestRemove(t *testing.T) {
	w := newWorld(t)
	w.after(t, 0)
	first := w.selectors()[0]
	next, err := w.Rotate(t.Context(), "example.org")
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		domain, selector string
		want             error
	}{
		{"example.org", first, covey.Denied}, // the other one waits for its record
		{"example.org", "nothing", covey.NotFound},
		{"example.com", first, covey.NotFound},
	} {
		if _, err := w.Remove(t.Context(), tt.domain, tt.selector); !errors.Is(err, tt.want) {
			t.Errorf("remove %s of %s: %v, want %v", tt.selector, tt.domain, err, tt.want)
		}
	}
	w.after(t, publishTimeout)
	if signs, err := w.Remove(t.Context(), "Example.org", strings.ToUpper(next.Selector)+"._domainkey.example.org"); err != nil || signs.Selector != first {
		t.Errorf("after the new key was removed %q signs, %v; want the old one", signs.Selector, err)
	}
	w.secrets = []peer.Secret{{3}}
	if _, err := w.Remove(t.Context(), "example.org", first); err != nil {
		t.Errorf("remove one that nobody can open: %v", err)
	}
	if left := w.selectors(); len(left) > 0 {
		t.Errorf("%v are left", left)
	}
}

func TestImport(t *testing.T) {
	w := newWorld(t)
	w.after(t, 0)
	private, err := sign.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	text, err := sign.FormatKey(private)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Import(t.Context(), "example.org", "Mail", text); err != nil {
		t.Fatal(err)
	}
	w.now = w.now.Add(time.Second)
	if s, err := w.Signer(w.Current("example.org")); err != nil || s.Selector != "mail" || !s.Key.Equal(private) {
		t.Errorf("%s signs: %+v, %v", w.Current("example.org"), s, err)
	}
	for selector, want := range map[string]string{"next._domainkey.example.org": "next", "Last._DomainKey.example.org.": "last"} {
		if key, err := w.Import(t.Context(), "example.org", selector, text); err != nil || key.Selector != want {
			t.Errorf("import as %s: selector %q, %v", selector, key.Selector, err)
		}
	}
	if key, err := w.Import(t.Context(), "example.org", "", text); err != nil || !key.Signs.Equal(w.now.Add(publishTimeout)) {
		t.Errorf("a key whose record nobody has published signs at %v, %v", key.Signs, err)
	}
	for _, tt := range []struct {
		domain, selector string
		text             []byte
		want             error
	}{
		{"example.org", "mail", text, covey.Exists},
		{"example.org", "no name", text, covey.Invalid},
		{"example.org", strings.Repeat("x", 64), text, covey.Invalid},
		{"example.com", "", text, covey.NotFound},
		{"example.org", "", text[:100], covey.Invalid},
	} {
		if _, err := w.Import(t.Context(), tt.domain, tt.selector, tt.text); !errors.Is(err, tt.want) {
			t.Errorf("import %.20q for %s: %v, want %v", tt.selector, tt.domain, err, tt.want)
		}
	}
}
