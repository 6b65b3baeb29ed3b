package directory

import (
	"testing"

	"github.com/covey-mail/covey"
)

// A hold on the account in ChosenBy stops the forward, so it must be the only way to the address.
func TestForwardToListIsChosenByItsUser(t *testing.T) {
	l := withPeople(t, Level)
	l.edit(CreateAlias, "partners", "x@far.example")
	l.edit(CreateAlias, "nickname", "alice")
	l.edit(CreateAlias, "both", "alice", "partners")
	l.edit(CreateAlias, "all", "@a.example")
	for name, f := range map[string]Forwarding{
		"alice": {To: addresses("partners"), SetBy: SetByUser},
		"bob":   {To: addresses("alice")},
		"carol": {To: addresses("alice", "partners")},
	} {
		if err := l.SetForwarding(t.Context(), at(name), f); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]covey.AccountID{
		"alice": alice, "nickname": alice, "alice@al.example": alice, "bob": alice,
		"partners": 0, "both": 0, "carol": 0, "all": 0,
	} {
		x, err := l.Expand(t.Context(), at(name))
		if err != nil || len(x.External) != 1 || x.External[0].ChosenBy != want {
			t.Errorf("%s: got %+v, %v; want one forward chosen by %d", name, x.External, err, want)
		}
	}
}
