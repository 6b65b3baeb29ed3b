package logon

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/emersion/go-sasl"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

// by is a connection of a protocol.
func by(protocol string) Conn {
	c := from("192.0.2.1")
	c.Protocol = protocol
	return c
}

func TestAppPasswords(t *testing.T) {
	s, dir, _ := open(t, Config{Delay: -1})
	ctx := t.Context()
	alice, err := s.Password(ctx, by("imap"), "alice", "secret")
	if err != nil {
		t.Fatal(err)
	}
	phone, err := s.AddAppPassword(ctx, alice, "Phone", []string{"imap", "submission"})
	if err != nil {
		t.Fatal(err)
	}
	robot, err := s.AddAppPassword(ctx, alice, "Robot", []string{"pop3"})
	if err != nil {
		t.Fatal(err)
	}
	bob := directorytest.Add(t, dir, "bob@example.org", secretHash)
	attempt := func(protocol, user, pass, want string) {
		t.Helper()
		a, err := s.Password(ctx, by(protocol), user, pass)
		if (err == nil) != (want != "no") || err == nil && a.AppPassword != want || err != nil && !errors.Is(err, covey.Denied) {
			t.Errorf("%s, %s, %q: by %q, error %v; want %q", protocol, user, pass, a.AppPassword, err, want)
		}
	}
	attempt("imap", "alice", phone, "Phone")
	attempt("submission", "alice", strings.ToUpper(strings.ReplaceAll(phone, "-", " ")), "Phone")
	attempt("pop3", "alice", phone, "no")
	attempt("web", "alice", phone, "no")
	attempt("pop3", "alice", robot, "Robot")
	attempt("imap", "alice", robot, "no")
	attempt("imap", "bob", phone, "no")
	attempt("imap", "alice", phone[1:]+"a", "no")
	attempt("imap", "alice", "secret", "")
	list, err := s.AppPasswords(ctx, alice)
	if err != nil || len(list) != 2 || list[0].Name != "Phone" || !cmp.Equal(list[0].Protocols, []string{"imap", "submission"}) || list[0].Made.IsZero() {
		t.Errorf("list %+v, error %v", list, err)
	}
	for _, tt := range []struct {
		name string
		for_ []string
		want covey.Kind
	}{{"Phone", []string{"imap"}, covey.Exists}, {"", []string{"imap"}, covey.Invalid}, {"x", nil, covey.Invalid}, {"x", []string{"web"}, covey.Invalid}, {strings.Repeat("x", 65), []string{"imap"}, covey.Invalid}} {
		if _, err := s.AddAppPassword(ctx, alice, tt.name, tt.for_); !errors.Is(err, tt.want) {
			t.Errorf("%q for %v: %v, want %v", tt.name, tt.for_, err, tt.want)
		}
	}

	// One that is removed logs nobody in, and who is logged in by it is out at once.
	a, err := s.Password(ctx, by("imap"), "alice", phone)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := s.RemoveAppPassword(ctx, alice, "Phone"); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Allowed(ctx, a); !errors.Is(err, covey.Denied) {
		t.Errorf("who was logged in by it: %v", err)
	}
	attempt("imap", "alice", phone, "no")
	attempt("pop3", "alice", robot, "Robot")
	if _, err := dir.RemoveAccount(ctx, alice.Address); err != nil {
		t.Fatal(err)
	}
	attempt("pop3", "alice", robot, "no")
	directorytest.Add(t, dir, "alice@example.org", secretHash)
	attempt("pop3", "alice", robot, "no")
	if updated, err := s.AppPasswords(ctx, bob); len(updated) != 0 || err != nil {
		t.Errorf("bob has %v, error %v", updated, err)
	}
}

// A client of SCRAM can have any of the passwords, also after the account got another one.
func TestAppPasswordsByScram(t *testing.T) {
	s, dir, _ := open(t, Config{Delay: -1})
	ctx := t.Context()
	alice, err := s.Password(ctx, by("imap"), "alice", "secret") // makes the verifier
	if err != nil {
		t.Fatal(err)
	}
	secrets := make(map[string]string)
	for name, protocol := range map[string]string{"Phone": "submission", "Robot": "pop3"} {
		if secrets[name], err = s.AddAppPassword(ctx, alice, name, []string{protocol}); err != nil {
			t.Fatal(err)
		}
	}
	attempt := func(pass string, want error, name string) {
		t.Helper()
		a, err := run(t, s, "SCRAM-SHA-256", newScramClient(t, "alice@example.org", pass, ""))
		if !errors.Is(err, want) || a.AppPassword != name {
			t.Errorf("%q: by %q, error %v; want %q, %v", pass, a.AppPassword, err, name, want)
		}
	}
	all := func(main string) {
		t.Helper()
		attempt(main, nil, "")
		attempt(secrets["Phone"], nil, "Phone")
		attempt(secrets["Robot"], covey.Denied, "") // for POP3
		attempt("wrong", covey.Denied, "")
	}
	all("secret")
	if err := dir.SetPassword(ctx, alice.Address, "other"); err != nil {
		t.Fatal(err)
	}
	all("other")
	if err := dir.SetPassword(ctx, alice.Address, "{SSHA}1G904nLkTkGWjKNnQuB/hpWXC/hzYWx0c2FsdA=="); err != nil { // of "secret", without a verifier
		t.Fatal(err)
	}
	if _, err := run(t, s, "PLAIN", sasl.NewPlainClient("", "alice", "secret")); err != nil {
		t.Fatal(err)
	}
	all("secret")
	for _, password := range []string{"{SSHA}1G904nLkTkGWjKNnQuB/hpWXC/hzYWx0c2FsdA==", "third"} { // nobody logs in between
		if err := dir.SetPassword(ctx, alice.Address, password); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := run(t, s, "PLAIN", sasl.NewPlainClient("", "alice", "third")); err != nil {
		t.Fatal(err)
	}
	all("third")
	secret := NewFactorSecret()
	if _, err := s.AddSecondFactor(ctx, alice, secret, codeNow(t, secret)); err != nil {
		t.Fatal(err)
	}
	attempt("third", covey.Denied, "")
	attempt(secrets["Phone"], nil, "Phone")
}

func FuzzAppPassword(f *testing.F) {
	f.Add((&AppPassword{Protocols: []string{"imap"}, verifier: "v"}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := decodeApp(directory.Authenticator{Name: "x", Value: b})
		if err != nil {
			return
		}
		again, err := decodeApp(directory.Authenticator{Name: "x", Value: p.encode()})
		if err != nil || !slices.Equal(again.encode(), p.encode()) {
			t.Errorf("%+v came back as %+v, error %v", p, again, err)
		}
	})
}
