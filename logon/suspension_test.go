package logon

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/option"
)

func switchDomain(t *testing.T, dir *directory.Service, domain, name, text string) {
	t.Helper()
	if err := (directory.Options{Directory: dir}).ChangeDomain(t.Context(), domain, map[string]string{name: text}); err != nil {
		t.Fatal(err)
	}
}

func TestSuspendedLoginsAreNotFailures(t *testing.T) {
	s, dir, _ := open(t, Config{Delay: -1})
	const user = "alice@example.org"
	session, err := s.Password(t.Context(), from("192.0.2.1"), user, "secret") // also creates the SCRAM verifier
	if err != nil {
		t.Fatal(err)
	}
	app, err := s.AddAppPassword(t.Context(), session, "phone", []string{"imap", "submission"})
	if err != nil {
		t.Fatal(err)
	}
	logins := map[string]func() (directory.Account, error){
		"password":     func() (directory.Account, error) { return s.Password(t.Context(), from("192.0.2.2"), user, "secret") },
		"app password": func() (directory.Account, error) { return s.Password(t.Context(), from("192.0.2.2"), user, app) },
		"SCRAM": func() (directory.Account, error) {
			return run(t, s, "SCRAM-SHA-256", newScramClient(t, user, "secret", ""))
		},
	}

	switchDomain(t, dir, "example.org", option.Suspended, option.On)
	if err := s.Allowed(t.Context(), session); !errors.Is(err, covey.Denied) {
		t.Errorf("the session continues: %v", err)
	}
	for name, logIn := range logins {
		for range 25 { // more than the limit on failures
			if _, err := logIn(); !errors.Is(err, directory.ErrSuspended) {
				t.Fatalf("%s: got %v", name, err)
			}
		}
	}
	if _, err := s.Password(t.Context(), from("192.0.2.2"), user, "wrong"); !errors.Is(err, covey.Denied) || errors.Is(err, directory.ErrSuspended) {
		t.Errorf("wrong password: got %v", err)
	}

	switchDomain(t, dir, "example.org", option.Suspended, "")
	for name, logIn := range logins {
		if _, err := logIn(); err != nil {
			t.Errorf("%s after the suspension: %v", name, err)
		}
	}
}
