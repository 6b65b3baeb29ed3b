package aliases

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
)

// newService returns a Service whose callers see every domain.
func newService(dir *directory.Service) *Service {
	nothing := func(covey.Address) bool { return false }
	return New(Config{
		Directory:  dir,
		HiddenFrom: func(context.Context) func(covey.Address) bool { return nothing },
		OwnDomains: func(context.Context) ([]string, bool) { return nil, false },
	})
}

func TestOneTypoApart(t *testing.T) {
	for typed, want := range map[string]bool{
		"acme.exmaple": true, "came.example": true, "acme.exampel": true, "acme.exampl": true, "acme.exxample": true, "ácme.example": true, "acm.eexample": true,
		"acme.example": false, "acme.exam": false, "came.exmaple": false, "emca.example": false, "acme.exzzple": false, "": false,
	} {
		if oneTypoApart(typed, "acme.example") != want || oneTypoApart("acme.example", typed) != want {
			t.Errorf("%q: want %v", typed, want)
		}
	}
}

// expectWarnings checks that an alias has one warning for each of the given texts, and no others.
func expectWarnings(ctx context.Context, t *testing.T, s *Service, name string, want ...string) {
	t.Helper()
	a, err := s.ShowAlias(ctx, name)
	if err != nil || !slices.EqualFunc(a.Warnings, want, strings.Contains) {
		t.Errorf("%s has the warnings %q, %v; want %q", name, a.Warnings, err, want)
	}
}

// An emptySource is an external source that is in use, but knows no address.
type emptySource struct{}

func (emptySource) Ask(context.Context, covey.Address) error { return nil }

func (emptySource) InUse() bool { return true }

func TestListOfEveryoneWarnsAboutExternalAccounts(t *testing.T) {
	s := newService(directorytest.WithOutside(t, emptySource{}))
	directorytest.Add(t, s.cfg.Directory, "ann@acme.example", "")
	if err := s.AddAlias(t.Context(), admin.Alias{Address: "all@acme.example", Everyone: new(true)}); err != nil {
		t.Fatal(err)
	}
	expectWarnings(t.Context(), t, s, "all@acme.example", "only in LDAP or SQL")
}

func TestListOfEveryoneWarnsAboutItsSize(t *testing.T) {
	dir, proposer := directorytest.Open(t)
	s, ctx := newService(dir), t.Context()
	directorytest.Add(t, dir, "ann@acme.example", "")
	if err := s.AddAlias(ctx, admin.Alias{Address: "all@acme.example", Everyone: new(true)}); err != nil {
		t.Fatal(err)
	}
	for thousands := 1; thousands <= 10; thousands++ {
		var c directory.AddAccounts
		for i := range 1000 {
			c.Accounts = append(c.Accounts, directory.NewAccount{Address: covey.Address{Local: fmt.Sprint("m", thousands, "-", i), Domain: "acme.example"}})
		}
		if _, err := proposer.Propose(ctx, covey.DirectoryShard, directory.Encode(c)); err != nil {
			t.Fatal(err)
		}
		want := map[int][]string{9: {"close to the limit"}, 10: {"is deferred, because it exceeds"}}[thousands]
		if got, err := s.Dangling(ctx, admin.Empty{}); err != nil || !slices.EqualFunc(got.LargeLists, want, strings.Contains) {
			t.Errorf("with %d,001 accounts: %q, %v", thousands, got.LargeLists, err)
		}
		if thousands == 9 {
			expectWarnings(ctx, t, s, "all@acme.example", want...)
		}
	}
	if a, err := s.ShowAlias(ctx, "all@acme.example"); a.Problem == "" {
		t.Errorf("no problem is shown: %v", err)
	}
}
