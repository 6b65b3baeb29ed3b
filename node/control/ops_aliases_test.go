package control

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/aliases"
)

func TestWarningsAndMembersCoverOnlyTheCallersDomains(t *testing.T) {
	s := &Server{cfg: Config{Directory: directorytest.New(t)}}
	s.aliases = aliases.New(aliases.Config{Directory: s.cfg.Directory, HiddenFrom: s.hiddenFrom, OwnDomains: callerDomains})
	operator := t.Context()
	expectWarnings := func(ctx context.Context, name string, want ...string) {
		t.Helper()
		a, err := s.aliases.ShowAlias(ctx, name)
		if err != nil || !slices.EqualFunc(a.Warnings, want, strings.Contains) {
			t.Errorf("%s has the warnings %q, %v; want %q", name, a.Warnings, err, want)
		}
	}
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
		if err := s.aliases.AddAlias(operator, a); err != nil {
			t.Fatal(err)
		}
	}
	expectWarnings(operator, "typos@acme.example", "meant ann@acme.example", "meant eve@rival.example")
	expectWarnings(own, "typos@acme.example", "meant ann@acme.example")
	expectWarnings(own, "open@acme.example", "includes all@acme.example, so it rejects")
	expectWarnings(operator, "group@rival.example", "all@acme.example, which is for members only")
	expectWarnings(operator, "all@acme.example", "part of group@rival.example")
	expectWarnings(own, "all@acme.example")
	expectWarnings(own, "mute@acme.example", "nobody can post")

	page, err := s.aliases.AliasMembers(own, admin.MembersRequest{Address: "typos@acme.example", Search: "eve"})
	if want := []admin.Member{{Address: "eve@rivall.example", Kind: admin.MemberExternal}}; err != nil || page.Total != 3 || !slices.Equal(page.Members, want) {
		t.Errorf("got %+v, %v", page, err)
	}
}
