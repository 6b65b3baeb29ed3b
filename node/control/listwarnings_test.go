package control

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
func expectWarnings(ctx context.Context, t *testing.T, s *Server, name string, want ...string) {
	t.Helper()
	a, err := s.showAlias(ctx, name)
	if err != nil || !slices.EqualFunc(a.Warnings, want, strings.Contains) {
		t.Errorf("%s has the warnings %q, %v; want %q", name, a.Warnings, err, want)
	}
}

func TestWarningsAndMembersCoverOnlyTheCallersDomains(t *testing.T) {
	s, operator := &Server{cfg: Config{Directory: directorytest.New(t)}}, t.Context()
	own := WithCaller(operator, Caller{Role: admin.DomainAdmin, Domains: []string{"acme.example"}})
	directorytest.Add(t, s.cfg.Directory, "ann@acme.example", "")
	directorytest.Add(t, s.cfg.Directory, "eve@rival.example", "")
	for _, a := range []admin.Alias{
		{Address: "typos@acme.example", Targets: []string{"ann@acme.exmaple", "eve@rivall.example", "eve@rival.example", "zoe@far.example"}},
		{Address: "all@acme.example", Everyone: new(true)},
		{Address: "open@acme.example", Targets: []string{"all@acme.example"}},
		{Address: "group@rival.example", Targets: []string{"all@acme.example"}, MembersOnly: new(true)},
		{Address: "mute@acme.example", Targets: []string{"ann@acme.example"}, NamedSenders: new(true)},
	} {
		if err := s.AddAlias(operator, a); err != nil {
			t.Fatal(err)
		}
	}
	expectWarnings(operator, t, s, "typos@acme.example", "meant ann@acme.example", "meant eve@rival.example")
	expectWarnings(own, t, s, "typos@acme.example", "meant ann@acme.example")
	expectWarnings(own, t, s, "open@acme.example", "includes all@acme.example, so it rejects")
	expectWarnings(operator, t, s, "group@rival.example", "all@acme.example, which is for members only")
	expectWarnings(operator, t, s, "all@acme.example", "part of group@rival.example")
	expectWarnings(own, t, s, "all@acme.example")
	expectWarnings(own, t, s, "mute@acme.example", "nobody can post")

	page, err := s.aliasMembers(own, admin.MembersRequest{Address: "typos@acme.example", Search: "eve"})
	if want := []admin.Member{{Address: "eve@rivall.example", Kind: admin.MemberExternal}}; err != nil || page.Total != 3 || !slices.Equal(page.Members, want) {
		t.Errorf("got %+v, %v", page, err)
	}
}

// An emptySource is an external source that is in use, but knows no address.
type emptySource struct{}

func (emptySource) Ask(context.Context, covey.Address) error { return nil }
func (emptySource) InUse() bool                              { return true }

func TestListOfEveryoneWarnsAboutExternalAccounts(t *testing.T) {
	s := &Server{cfg: Config{Directory: directorytest.WithOutside(t, emptySource{})}}
	directorytest.Add(t, s.cfg.Directory, "ann@acme.example", "")
	if err := s.AddAlias(t.Context(), admin.Alias{Address: "all@acme.example", Everyone: new(true)}); err != nil {
		t.Fatal(err)
	}
	expectWarnings(t.Context(), t, s, "all@acme.example", "only in LDAP or SQL")
}

func TestListOfEveryoneWarnsAboutItsSize(t *testing.T) {
	dir, proposer := directorytest.Open(t)
	s, ctx := &Server{cfg: Config{Directory: dir}}, t.Context()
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
		if got, err := s.dangling(ctx, admin.Empty{}); err != nil || !slices.EqualFunc(got.LargeLists, want, strings.Contains) {
			t.Errorf("with %d,001 accounts: %q, %v", thousands, got.LargeLists, err)
		}
		if thousands == 9 {
			expectWarnings(ctx, t, s, "all@acme.example", want...)
		}
	}
	if a, err := s.showAlias(ctx, "all@acme.example"); a.Problem == "" {
		t.Errorf("no problem is shown: %v", err)
	}
}
