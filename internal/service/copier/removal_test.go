package copier

import (
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

func TestRemovedMailIsNotStoredAgain(t *testing.T) {
	run(t, "", func(f *fixture) {
		ctx := f.t.Context()
		f.add(ann, "A:abcd")
		f.add(bob, "A:ab B:c")
		for _, name := range []string{"A", "B"} {
			f.apply(bob, storage.RemoveMessages{
				Account: bob.ID, Mailbox: f.box(bob, name).ID, UIDs: []storage.UIDRange{{First: 1, Last: 9}}, Time: time.Now(), Removal: storage.Removal{ID: 1},
			})
		}
		if got := must(f.copy(f.mail, Options{}, nil)); got != "PPPS" {
			f.t.Errorf("outcomes %q", got)
		}
		f.expect("A:d B:")
		for below, want := range map[string]int{"": 0, "A": 1} {
			v := Verifier{Mail: f.mail, From: ann, To: bob, Below: below}
			must(v.Mark(ctx))
			if got := int(must(v.Missing(ctx))); got != want {
				f.t.Errorf("%d missing below %q, want %d", got, below, want)
			}
		}
	})
}
