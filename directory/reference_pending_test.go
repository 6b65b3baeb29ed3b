package directory

import (
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
)

func (l local) impose(domain, name, text string) {
	l.t.Helper()
	l.succeeds(Options{Directory: l.Service}.ChangeDomain(l.t.Context(), domain, map[string]string{name: text}))
}

func (l local) succeeds(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l local) hasPlainTarget(holder, target string) bool {
	l.t.Helper()
	plain, err := Hosting{l.Service}.PlainTargets(at(holder))
	l.succeeds(err)
	return plain[at(target)]
}

// leavesFor checks that mail for an address goes to one external address.
func (l local) leavesFor(name, want string) {
	l.t.Helper()
	x, err := l.Expand(l.t.Context(), at(name))
	if err != nil || len(x.External) != 1 || x.External[0].To != at(want) {
		l.t.Errorf("%s goes to %v, %v, want %s", name, x.External, err, want)
	}
}

func (l local) brokenBy(domain string) (list []string) {
	l.t.Helper()
	broken, err := Hosting{l.Service}.BrokenTargets(domain)
	l.succeeds(err)
	for _, d := range broken {
		list = append(list, d.Alias.Local+d.Forwarder.Local+">"+d.Target.Address.Local)
	}
	return list
}

func TestSavingKeepsATargetWhoseDomainHasJoined(t *testing.T) {
	const zoe = "zoe@c.example"
	l := withPeople(t, Level)
	l.edit(CreateAlias, "board", "bob", zoe)
	l.forward("alice", zoe)
	l.must(AddDomain{"c.example", testTime}, addAccount(zoe))
	l.edit(ReplaceTargets, "board", "carol", zoe)
	l.edit(AddTargets, "board", zoe)
	l.forward("alice", zoe, "bob")
	l.edit(CreateAlias, "later", zoe)
	for holder, want := range map[string]bool{"board": true, "alice": true, "later": false, "bob": false, "nobody": false} {
		if got := l.hasPlainTarget(holder, zoe); got != want {
			t.Errorf("%s has the plain target: got %v", holder, got)
		}
	}
	l.reaches("board", carol, newcomer)

	l.impose("c.example", option.Pending, option.On)
	l.must(RetainAccount{at(zoe), testTime}, RemoveDomain{"c.example"})
	l.leavesFor("board", zoe)
	l.leavesFor("alice", zoe)
	if got := l.brokenBy("c.example"); !slices.Equal(got, []string{"later>zoe"}) {
		t.Errorf("broken: %v", got)
	}
}

func TestTargetInAPendingDomainIsExternal(t *testing.T) {
	const zoe, unknown = "zoe@b.example", "unknown@b.example"
	l := withPeople(t, Level)
	l.must(addAccount(zoe))
	l.impose("b.example", option.Pending, option.On)
	l.edit(CreateAlias, "board", zoe)
	l.edit(CreateAlias, "other", unknown)
	l.forward("alice", zoe)
	if got := l.dangling(); got != nil {
		t.Errorf("dangling: %v", got)
	}
	l.edit(CreateAlias, "own@b.example", zoe)
	if l.hasPlainTarget("own@b.example", zoe) {
		t.Error("the domain's own alias is not bound to its account")
	}
	l.rejects(EditAlias{Address: at("bad@b.example"), Targets: addresses(unknown)}, covey.NotFound)

	// The domain's admin must not be able to redirect or end other domains' mail.
	_, err := l.RenameAccount(t.Context(), at(zoe), at("thief@b.example"))
	l.succeeds(err)
	l.succeeds(l.RemoveAlias(t.Context(), at(zoe)))
	l.succeeds(l.RemoveAlias(t.Context(), at("own@b.example")))
	l.must(RetainAccount{at("thief@b.example"), testTime}, RemoveDomain{"b.example"})
	l.leavesFor("board", zoe)
	l.leavesFor("other", unknown)
	l.leavesFor("alice", zoe)
}

func TestBrokenTargetsOfARemovedDomain(t *testing.T) {
	const zoe, desk = "zoe@b.example", "desk@b.example"
	for _, indexFirst := range []bool{false, true} {
		l := withPeople(t, Level)
		if indexFirst {
			l.brokenBy("none.example")
		}
		l.must(addAccount(zoe))
		l.edit(CreateAlias, desk, "bob")
		l.edit(CreateAlias, "board", "carol", zoe, desk, "x@remote.example")
		l.forward("alice", zoe, "carol")
		l.must(RetainAccount{at(zoe), testTime}, RetainAccount{at("carol"), testTime})
		l.succeeds(l.RemoveAlias(t.Context(), at(desk)))
		l.must(RemoveDomain{"b.example"})
		if !indexFirst {
			l.state.db.byTarget = targetIndex{}
		}
		if got, want := l.brokenBy("b.example"), []string{"alice>zoe", "board>zoe", "board>desk"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestJoinedCustomerCannotChangeOthersTargets(t *testing.T) {
	const zoe, max = "zoe@c.example", "max@c.example"
	for name, c := range map[string]struct {
		level   uint32
		options [][2]string
		plain   bool
	}{
		"with a plan":       {Level, [][2]string{{option.MaxAccounts, "10"}}, true},
		"activated":         {Level, [][2]string{{option.Pending, option.On}, {option.Pending, ""}}, true},
		"no customer":       {Level, nil, false},
		"during an upgrade": {LevelHosting - 1, nil, false},
	} {
		l := withPeople(t, c.level)
		l.edit(CreateAlias, "board", zoe, max)
		l.forward("alice", zoe)
		l.must(AddDomain{"c.example", testTime}, addAccount(zoe), addAccount(max))
		for _, o := range c.options {
			l.impose("c.example", o[0], o[1])
		}
		_, err := l.RenameAccount(t.Context(), at(zoe), at("zoey@c.example"))
		l.succeeds(err)
		l.must(RetainAccount{at(max), testTime})
		for _, pair := range [][2]string{{"board", zoe}, {"board", max}, {"alice", zoe}} {
			if got := l.hasPlainTarget(pair[0], pair[1]); got != c.plain {
				t.Errorf("%s: %s is a plain target of %s: got %v", name, pair[1], pair[0], got)
			}
		}
		l.reaches("board", newcomer)
	}
}

// Earlier versions bind a target at the next edit, and replicas must agree with them.
func TestJoinedTargetIsBoundDuringAnUpgrade(t *testing.T) {
	const zoe = "zoe@c.example"
	l := withPeople(t, LevelHosting-1)
	l.edit(CreateAlias, "board", "bob", zoe)
	l.forward("alice", zoe)
	l.must(AddDomain{"c.example", testTime})
	l.rejects(EditAlias{Address: at("board"), Edit: ReplaceTargets, Targets: addresses("bob", "new@c.example")}, covey.NotFound)
	l.must(addAccount(zoe))
	l.edit(ReplaceTargets, "board", "carol", zoe)
	l.forward("alice", zoe, "bob")
	if l.hasPlainTarget("board", zoe) || l.hasPlainTarget("alice", zoe) {
		t.Error("a target has stayed plain")
	}
}
