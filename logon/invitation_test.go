package logon

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestInvitationGuessesAreLimited(t *testing.T) {
	const limit = 3
	dir, _ := directorytest.Open(t)
	id, ctx := directorytest.Add(t, dir, "ann@example.org", "").ID, t.Context()
	s, err := New(Config{Directory: dir, Delay: -1, PerAddr: limit, PerDay: limit})
	if err != nil {
		t.Fatal(err)
	}
	secret, hash := NewInvitation(id)
	if _, err := dir.AddInvitations(ctx, []directory.Invitation{{Account: id, Hash: hash, Expires: time.Now().Add(time.Hour)}}); err != nil {
		t.Fatal(err)
	}
	guesser := Conn{Remote: netip.MustParseAddr("192.0.2.1"), Secure: true}
	for i := range limit {
		if _, err := s.Invitation(ctx, guesser, fmt.Sprint(secret, i)); !errors.Is(err, covey.Denied) {
			t.Errorf("guess %d: %v", i, err)
		}
	}
	if _, err := s.Invitation(ctx, guesser, secret); !errors.Is(err, covey.Limit) {
		t.Errorf("after the limit: %v", err)
	}
	if i, err := s.Invitation(ctx, Conn{Remote: netip.MustParseAddr("192.0.2.2"), Secure: true}, secret); err != nil || i.Account != id {
		t.Errorf("the owner gets %+v, %v", i, err)
	}
}

func FuzzInvitedAccount(f *testing.F) {
	secret, _ := NewInvitation(42)
	if id := invitedAccount(secret); id != 42 {
		f.Fatalf("%s names account %d", secret, id)
	}
	f.Add(secret)
	f.Add("18446744073709551615-A")
	f.Fuzz(func(t *testing.T, secret string) {
		if id := invitedAccount(secret); id > math.MaxInt64 {
			t.Errorf("account %d does not fit in the database", id)
		}
	})
}
