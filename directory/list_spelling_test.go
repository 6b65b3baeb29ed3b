package directory_test

import (
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

func TestPrefixMatchesInAnySpelling(t *testing.T) {
	forEachPair(t, func(r spellingRig, stored, typed covey.Address) {
		account := stored
		account.Local += ".van"
		alias := stored
		alias.Local += ".team"
		r.addAsSpelled(account)
		r.addAsSpelled(covey.Address{Local: "nguyen", Domain: "example.org"})
		r.check(r.apply(directory.SetAlias{Address: alias, Targets: []covey.Address{r.ann.Address}}))

		page := directory.Page{Prefix: typed.Local}
		accounts, err := r.Accounts(page)
		if err != nil || len(accounts) != 1 || accounts[0].Address != account {
			r.t.Errorf("got accounts %+q, %v; want %+q", names(accounts), err, account)
		}
		aliases, err := r.Aliases(page)
		if err != nil || len(aliases) != 1 || aliases[0].Address != alias {
			r.t.Errorf("got aliases %+v, %v; want %+q", aliases, err, alias)
		}
	})
}

func TestPagesOfSeveralSpellingsAreInOrder(t *testing.T) {
	t.Parallel()
	r := newSpellingRig(t)
	var want []string
	for _, addr := range spellings {
		for _, ending := range []string{"", ".an", ".anh"} {
			a := r.addAsSpelled(covey.Address{Local: addr.Local + ending, Domain: addr.Domain})
			want = append(want, a.Address.Local)
		}
	}
	slices.Sort(want)
	for _, typed := range spellings {
		var got []string
		page := directory.Page{Prefix: typed.Local, Limit: 2}
		for range want {
			list, err := r.Accounts(page)
			if err != nil || len(list) > page.Limit {
				t.Fatalf("got a page of %d, %v", len(list), err)
			}
			for _, a := range list {
				got = append(got, a.Address.Local)
				page.After = a.Address
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("prefix %+q: got %+q, want %+q", typed.Local, got, want)
		}
	}
}
