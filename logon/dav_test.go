package logon

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/logon/history"
)

func expectDAV(t *testing.T, s *Service, user, pass string, want error) {
	t.Helper()
	c := from("192.0.2.1")
	c.Protocol = ProtocolDAV
	if _, err := s.Password(t.Context(), c, user, pass); !errors.Is(err, want) {
		t.Fatalf("login of %s with %q: got %v, want %v", user, pass, err, want)
	}
}

func TestDAVHistory(t *testing.T) {
	log := history.New(history.Config{Path: filepath.Join(t.TempDir(), "logons.db"), FS: durable.OS()})
	defer log.Close()
	now := time.Now()
	s, dir, _ := open(t, Config{Delay: -1, History: log, Now: func() time.Time { return now }})
	bob := directorytest.Add(t, dir, "bob@example.org", secretHash)
	phone, err := s.AddAppPassword(t.Context(), bob, "phone", []string{"imap"})
	if err != nil {
		t.Fatal(err)
	}
	for range 25 {
		expectDAV(t, s, "bob", phone, nil)
		now = now.Add(time.Minute)
	}
	got, err := log.Of(bob.ID, 10)
	if err != nil || len(got.Past) != 1 || got.Past[0].Times != 3 || got.Past[0].AppPassword != "phone" {
		t.Errorf("got %+v, %v; want 3 logins of the phone", got, err)
	}
}

func TestDAVRejectionNeedsCurrentDirectory(t *testing.T) {
	s, _, proposer := open(t, Config{Delay: -1})
	expectDAV(t, s, "alice", "new", covey.Denied)
	proposer.Fail(covey.Errorf(covey.Unavailable, "no quorum"))
	expectDAV(t, s, "alice", "new", covey.Unavailable)
}

// A cachedSource shows its changes only when it is reloaded.
type cachedSource struct {
	bindServer
	reload func() error
}

func (c *cachedSource) Reload(context.Context, covey.Address) error { return c.reload() }

func TestDAVRejectionNeedsCurrentSource(t *testing.T) {
	source := &cachedSource{bindServer: bindServer{password: "bound"}}
	dir := directorytest.WithOutside(t, source)
	directorytest.Add(t, dir, "local@example.org", secretHash)
	store := func(secret string) error {
		_, err := dir.Sync(t.Context(), directory.External{Address: directorytest.Address(t, "ann@example.org"), Secret: secret})
		return err
	}
	s, err := New(Config{Directory: dir, Delay: -1, PerAddr: 3, Reload: source.Reload})
	if err := errors.Join(err, store(password.Remote("1"))); err != nil {
		t.Fatal(err)
	}
	source.reload = func() error { return nil }
	expectDAV(t, s, "ann", "wrong", covey.Denied)
	if source.binds != 1 {
		t.Errorf("got %d binds for one wrong password", source.binds)
	}

	source.reload = func() error { return store(secretHash) }
	expectDAV(t, s, "ann", "secret", nil)

	source.reload = func() error { return errors.New("down") }
	expectDAV(t, s, "ann", "secret", nil)
	expectDAV(t, s, "local", "wrong", covey.Denied)
	for _, guess := range []string{"a", "b", "c"} {
		expectDAV(t, s, "ann", guess, covey.Unavailable)
	}
	expectDAV(t, s, "ann", "d", covey.Limit)
}
