package directory_test

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/option"
)

func setDomainState(t *testing.T, dir *directory.Service, name, text string) {
	t.Helper()
	if err := (directory.Options{Directory: dir}).ChangeDomain(t.Context(), "example.org", map[string]string{name: text}); err != nil {
		t.Fatal(err)
	}
}

// Callers take ErrSuspended to mean that nothing else stops the account.
func TestSuspensionIsTheLastReason(t *testing.T) {
	dir := directorytest.New(t)
	alice := directorytest.Add(t, dir, "alice@example.org", "secret")
	setDomainState(t, dir, option.Suspended, option.On)
	if c, err := dir.ActiveSender(t.Context(), alice.ID); !errors.Is(err, directory.ErrSuspended) || c.ID != alice.ID {
		t.Errorf("suspended: got account %d and %v", c.ID, err)
	}
	setDomainState(t, dir, option.Pending, option.On)
	if _, err := dir.ActiveSender(t.Context(), alice.ID); !errors.Is(err, directory.ErrNotActivated) {
		t.Errorf("also pending: got %v", err)
	}
	if err := dir.SetAccount(t.Context(), alice.Address, nil, new(true)); err != nil {
		t.Fatal(err)
	}
	if _, err := dir.Active(t.Context(), alice.ID); !errors.Is(err, covey.Denied) || errors.Is(err, directory.ErrSuspended) {
		t.Errorf("also disabled: got %v", err)
	}
}

func TestDomainAliasSharesTheSuspension(t *testing.T) {
	dir := directorytest.New(t)
	alice := directorytest.Add(t, dir, "alice@example.org", "secret")
	directorytest.Add(t, dir, "bob@example.net", "secret")
	directorytest.Add(t, dir, "zoe@other.example", "secret")
	err := dir.EditAlias(t.Context(), directory.EditAlias{Address: covey.Address{Domain: "example.net"}, Targets: []covey.Address{{Domain: "example.org"}}})
	if err != nil {
		t.Fatal(err)
	}
	setDomainState(t, dir, option.Suspended, option.On)
	hosting := directory.Hosting{Directory: dir}
	for domain, want := range map[string]bool{"example.org": true, "EXAMPLE.net": true, "other.example": false, "unknown.example": false} {
		if got := hosting.Suspension(domain).Active; got != want {
			t.Errorf("%s: got %v, want %v", domain, got, want)
		}
	}
	if !hosting.Suspension("other.example", 0, 999, alice.ID).Active {
		t.Error("the domain of an account does not count")
	}
}

func TestEachLiftingHasALaterTime(t *testing.T) {
	dir := directorytest.New(t)
	directorytest.Add(t, dir, "alice@example.org", "secret")
	hosting := directory.Hosting{Directory: dir}
	setDomainState(t, dir, option.Suspended, "")
	last := hosting.Suspension("example.org")
	if last != (directory.Suspension{}) {
		t.Fatalf("never suspended: %+v", last)
	}
	for range 3 {
		setDomainState(t, dir, option.Suspended, option.On)
		setDomainState(t, dir, option.Suspended, "")
		got := hosting.Suspension("example.org")
		if got.Active || !got.Lifted.After(last.Lifted) {
			t.Errorf("got %+v after %+v", got, last)
		}
		last = got
	}
}
