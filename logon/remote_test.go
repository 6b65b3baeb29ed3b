package logon

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/directory/password"
)

// A bindServer accepts one password. It is down if that is empty.
type bindServer struct {
	password string
	binds    int
	onBind   func()
}

func (*bindServer) Ask(context.Context, covey.Address) error { return nil }

func (b *bindServer) CheckPassword(_ context.Context, _ directory.Credentials, pass string) error {
	b.binds++
	if b.onBind != nil {
		b.onBind()
	}
	switch b.password {
	case "":
		return covey.Errorf(covey.Unavailable, "down")
	case pass:
		return nil
	}
	return covey.Errorf(covey.Denied, "rejected")
}

func TestLastPasswordIsSharedByNodes(t *testing.T) {
	server, now := &bindServer{password: "first"}, time.Now()
	dir := directorytest.WithOutside(t, server)
	directorytest.Add(t, dir, "local@example.org", "")
	if _, err := dir.Sync(t.Context(), directory.External{Address: directorytest.Address(t, "ann@example.org"), Secret: password.Remote("1")}); err != nil {
		t.Fatal(err)
	}
	var nodes [2]*Service
	for i := range nodes {
		nodes[i], _ = New(Config{Directory: dir, Delay: -1, PerAddr: 2, Now: func() time.Time { return now }})
	}
	expect := func(node int, remote, pass string, want error) directory.Account {
		t.Helper()
		a, err := nodes[node].Password(t.Context(), from(remote), "ann", pass)
		if !errors.Is(err, want) {
			t.Fatalf("%q on node %d: %v, want %v", pass, node, err, want)
		}
		return a
	}
	const home, stranger = "192.0.2.1", "192.0.2.2"
	old := expect(0, home, "first", nil)
	if expect(0, home, "first", nil); server.binds != 1 {
		t.Errorf("%d binds for two logins", server.binds)
	}

	server.password = ""
	expect(1, home, "first", nil)
	expect(1, stranger, "guess 1", covey.Unavailable)
	expect(1, stranger, "guess 2", covey.Unavailable)
	expect(1, stranger, "first", covey.Limit)

	server.password = "second"
	current := expect(1, home, "second", nil)
	if nodes[0].Allowed(t.Context(), old) == nil || nodes[1].Allowed(t.Context(), current) != nil {
		t.Error("a new password must end the old sessions, and only those")
	}
	expect(0, home, "first", covey.Denied) // although this node has it cached

	server.password, now = "third", now.Add(remoteCacheTTL)
	expect(1, home, "second", covey.Denied)
	server.password = ""
	expect(0, home, "second", covey.Unavailable)
}

func TestCanceledBindIsNotAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, server := openRemote(t, "first")
		startLogin(t.Context(), t, s, annFirst, nil) // caches the last password
		wait(remoteCacheTTL)
		ctx, cancel := context.WithCancel(t.Context())
		server.password = ""
		server.onBind = cancel
		startLogin(ctx, t, s, annFirst, covey.Unavailable)
	})
}
