package directory_test

import (
	"context"
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestReserveAccountIDs(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	first := directorytest.Add(t, s, "alice@example.org", "")
	for _, highest := range []covey.AccountID{9, 4} { // the second changes nothing
		if err := s.ReserveAccountIDs(ctx, highest); err != nil {
			t.Fatal(err)
		}
	}
	if a := directorytest.Add(t, s, "bob@example.org", ""); a.ID != 10 {
		t.Errorf("new account has ID %d, want 10", a.ID)
	}
	if _, err := s.RemoveAccount(ctx, first.Address); err != nil {
		t.Fatal(err)
	}
	for id, want := range map[covey.AccountID]bool{first.ID: true, first.ID + 1: false, 9: false} {
		if got, err := s.Removed(id); got != want || err != nil {
			t.Errorf("Removed(%d) = %v, %v; want %v", id, got, err, want)
		}
	}
}

func TestBeforeNewAccounts(t *testing.T) {
	s, notYet := directorytest.New(t), errors.New("not yet")
	a := directorytest.Add(t, s, "alice@example.org", "")
	s.BeforeNewAccounts(func(context.Context) error { return notYet })
	if _, err := s.AddAccount(t.Context(), directorytest.Address(t, "bob@example.org"), "", 0); !errors.Is(err, notYet) {
		t.Errorf("create an account: %v, want %v", err, notYet)
	}
	if _, err := s.RemoveAccount(t.Context(), a.Address); err != nil {
		t.Errorf("other changes are blocked too: %v", err)
	}
}

func TestReserveAccountIDsKeepsItsEncoding(t *testing.T) {
	c, stored := directory.ReserveAccountIDs{Highest: 300}, "\x08\x1e\xac\x02"
	if got, err := directory.Decode([]byte(stored)); got != c || err != nil || string(directory.Encode(c)) != stored {
		t.Errorf("decoded %v, %v; encoded %x", got, err, directory.Encode(c))
	}
}
