package directory_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
)

func TestExpandAndOwners(t *testing.T) {
	s, ctx := directorytest.New(t), t.Context()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	parse := func(text string) (list []covey.Address) {
		for _, word := range strings.Fields(text) {
			local, domain, ok := strings.Cut(word, "@")
			if !ok {
				domain = "example.org"
			}
			list = append(list, covey.Address{Local: local, Domain: domain})
		}
		return list
	}
	alias := func(name, targets string, o directory.AliasOptions) error {
		return s.EditAlias(ctx, directory.EditAlias{Address: parse(name)[0], Targets: parse(targets), Set: o})
	}
	forward := func(name, to string, by directory.ForwardSource) error {
		return s.SetForwarding(ctx, at(name), directory.Forwarding{To: parse(to), SetBy: by})
	}
	for _, name := range strings.Fields("ann bob moved away ping pong") {
		directorytest.Add(t, s, name+"@example.org", "")
	}
	must(s.AddDomain(ctx, "old.example"))
	must(errors.Join(
		alias("sales", "ann Zoe@far.example", 0), alias("news", "ann bob", directory.List), alias("board", "ann", directory.MembersOnly),
		alias("outer", "board bob", 0), alias("@old.example", "@example.org", 0), alias("via", "bob@old.example", 0),
		forward("moved", "bob", directory.SetByOperator), forward("away", "x@far.example", directory.SetByUser),
		forward("ping", "pong", directory.SetByOperator), forward("pong", "ping", directory.SetByOperator)))
	for what, err := range map[string]error{
		"typo in an alias": alias("bad", "anne", 0), "typo in a domain alias": alias("bad", "anne@old.example", 0),
		"typo in a forward": forward("ann", "bop", 0), "forward to a restricted alias": forward("bob", "board", 0),
		"forward to oneself": forward("ann", "ann@old.example", 0), "whole domain for an address": alias("bad", "@old.example", 0),
	} {
		if err == nil {
			t.Errorf("%s was accepted", what)
		}
	}
	check := func(to, want string) {
		t.Helper()
		x, _ := s.Expand(ctx, parse(to)[0])
		owners, _ := s.Owners(ctx, parse(to)[0])
		var got []string
		for _, a := range x.Accounts {
			got = append(got, a.Address.Local)
		}
		for _, f := range x.External {
			got = append(got, f.Via.Local+">"+f.To.String())
		}
		for _, a := range x.Restricted {
			got = append(got, "only:"+a.Local)
		}
		for _, a := range owners {
			got = append(got, "as:"+a.Address.Local)
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%s: got %q, want %q", to, text, want)
		}
	}
	check("sales", "ann sales>Zoe@far.example as:ann")
	check("news", "ann bob")
	check("outer", "ann bob only:board as:bob")
	check("bob+x@old.example", "bob as:bob")
	check("postmaster@old.example", "ann as:ann")
	check("nobody@old.example", "")
	check("via", "bob as:bob")
	check("moved", "bob as:moved")
	check("ping", "ping as:ping")
	check("away", "away away>x@far.example as:away")
	must(s.ForbidUserForwarding(ctx))
	check("away", "away as:away")

	// A list that shrinks does not start to give the right to send as it.
	crowd := "ann"
	for i := range directory.MaxTargets {
		crowd += fmt.Sprintf(" m%d@far.example", i)
	}
	must(alias("crowd", crowd, 0))
	must(s.EditAlias(ctx, directory.EditAlias{Address: at("crowd"), Edit: directory.RemoveTargets, Targets: parse(crowd)[1:]}))
	check("crowd", "ann")

	must(s.SetSettings(ctx, directory.SetSettings{Postmaster: new(at("news"))}))
	check("postmaster", "ann bob")

	if name, ok := s.OnlyDomain(); name != "example.org" || !ok {
		t.Errorf("with a domain alias, the only domain is %q, %v", name, ok)
	}
	must(s.AddDomain(ctx, "new.example"))
	must(alias("info@new.example", "ann", 0))
	if name, ok := s.OnlyDomain(); ok {
		t.Errorf("with two domains, the only domain is %q", name)
	}
}
