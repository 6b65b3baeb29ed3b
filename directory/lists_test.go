package directory

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

func (l local) change(c EditAlias) {
	l.t.Helper()
	if err := l.EditAlias(l.t.Context(), c); err != nil {
		l.t.Fatal(err)
	}
}

// admits checks that exactly these of the first accounts may post to an address.
func (l local) admits(name string, want ...covey.AccountID) {
	l.t.Helper()
	x, err := l.Expand(l.t.Context(), at(name))
	if err != nil {
		l.t.Fatal(err)
	}
	var got []covey.AccountID
	for id := range l.state.meta.nextAccount { // 0 is an author without an account
		if !slices.ContainsFunc(x.Restricted, func(alias covey.Address) bool {
			return l.CheckAuthor(l.t.Context(), alias, id, at("x@far.example")) != nil
		}) {
			got = append(got, id)
		}
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("the accounts %v may post to %s, want %v", got, name, want)
	}
}

func (l local) hasNoOwners(name string) {
	l.t.Helper()
	if list, _ := l.Owners(l.t.Context(), at(name)); len(list) > 0 {
		l.t.Errorf("%s may send as %s", list[0].Address, name)
	}
}

func TestEveryoneFollowsTheDomain(t *testing.T) {
	const dave, eve = carol + 1, carol + 2
	l := withPeople(t, Level)
	l.edit(CreateAlias, "all", "@a.example")
	l.reaches("all", alice, bob, carol)
	l.must(addAccount("dave"), addAccount("eve@b.example"))
	l.reaches("all+x@al.example", alice, bob, carol, dave)
	l.must(SetAccount{Address: at("bob"), Disabled: new(true)})
	l.reaches("all", alice, carol, dave)
	l.admits("all", alice, carol, dave)
	l.must(RenameAccount{at("dave"), at("dave@b.example")})
	l.reaches("all", alice, carol)
	l.must(RetainAccount{at("carol"), testTime})
	l.edit(AddTargets, "all", "eve@b.example")
	l.reaches("all", alice, eve)
	if list := l.dangling(); len(list) > 0 {
		t.Errorf("dangling: %v", list)
	}

	// Once it has been opened, it stays open. Nobody can get the right to send as it.
	l.change(EditAlias{Address: at("all"), Edit: ReplaceTargets, Clear: List | MembersOnly})
	l.edit(ReplaceTargets, "all", "@a.example")
	l.admits("all", 0, alice, bob, carol, dave, eve)
	l.edit(CreateAlias, "outer", "all")
	l.hasNoOwners("all")
	l.hasNoOwners("outer")
}

func TestListChangesAreRejected(t *testing.T) {
	l, old := withPeople(t, Level), withPeople(t, LevelPeople-1)
	l.edit(CreateAlias, "team", "alice")
	everyone := EditAlias{Address: at("all"), Targets: addresses("@a.example")}
	named := func(edit AliasEdit, senders ...string) EditAlias {
		return EditAlias{Address: at("team"), Edit: AddTargets, Targets: addresses("bob"), Senders: addresses(senders...), SenderEdit: edit}
	}
	for name, tt := range map[string]struct {
		in   local
		c    EditAlias
		want covey.Kind
	}{
		"everyone during an upgrade": {old, everyone, covey.Unavailable},
		"senders during an upgrade":  {old, named(AddTargets, "bob"), covey.Unavailable},
		"another domain":             {l, EditAlias{Address: at("all"), Targets: addresses("@b.example")}, covey.Invalid},
		"in a domain alias":          {l, EditAlias{Address: at("all@al.example"), Targets: addresses("@al.example")}, covey.Invalid},
		"catch-all":                  {l, EditAlias{Address: at("@a.example"), Targets: addresses("@a.example")}, covey.Invalid},
		"unknown sender":             {l, named(AddTargets, "nobody"), covey.NotFound},
		"alias as a sender":          {l, named(ReplaceTargets, "team"), covey.NotFound},
		"external sender":            {l, named(AddTargets, "x@far.example"), covey.NotFound},
		"removing another sender":    {l, named(RemoveTargets, "bob"), covey.NotFound},
		"too many senders":           {l, named(AddTargets, slices.Repeat([]string{"bob"}, MaxSenders+1)...), covey.Limit},
	} {
		if err := tt.in.EditAlias(t.Context(), tt.c); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
	l.reaches("team", alice)
	old.change(EditAlias{Address: at("team"), Targets: addresses("alice"), Clear: NamedSenders})
}

func TestEveryoneIsNeverReachedInPart(t *testing.T) {
	l := withPeople(t, Level)
	l.edit(CreateAlias, "all", "@a.example")
	l.forward("alice", "bob") // so that the first MaxMembers+1 accounts have only MaxMembers mailboxes
	var accounts []NewAccount
	for i := range MaxMembers - 2 {
		accounts = append(accounts, NewAccount{Address: at(fmt.Sprint("m", i))})
	}
	for part := range slices.Chunk(accounts, MaxBatch) {
		l.must(AddAccounts{Accounts: part, Time: testTime})
	}
	if x, err := l.Expand(t.Context(), at("all")); !errors.Is(err, covey.Limit) {
		t.Errorf("above the limit: %d accounts, %v", len(x.Accounts), err)
	}
	if err := l.EditAlias(t.Context(), EditAlias{Address: at("staff"), Targets: addresses("@a.example")}); !errors.Is(err, covey.Limit) {
		t.Errorf("creating a list above the limit: %v", err)
	}
	l.must(SetAccount{Address: at("carol"), Disabled: new(true)})
	if x, err := l.Members(t.Context(), at("all")); len(x.Accounts) != MaxMembers {
		t.Errorf("at the limit: %d accounts, %v", len(x.Accounts), err)
	}
}

func TestNamedSendersAreAccounts(t *testing.T) {
	const successor, sql = carol + 1, carol + 2
	l := withPeople(t, Level)
	senders := func(edit AliasEdit, names ...string) {
		t.Helper()
		l.change(EditAlias{Address: at("news"), Edit: ReplaceTargets, Senders: addresses(names...), SenderEdit: edit})
	}
	l.change(EditAlias{Address: at("news"), Targets: addresses("alice"), Senders: addresses("carol+x@al.example", "carol")})
	l.reaches("news", alice)
	l.admits("news", carol)
	l.hasNoOwners("news")
	if list, _ := l.LeadingTo(at("carol")); len(list) > 0 {
		t.Errorf("a sender counts as a target of %v", list)
	}
	if page, _ := l.Aliases(Page{Prefix: "news"}); len(page) != 1 || !slices.Equal(page[0].Targets, addresses("alice")) || page[0].Options != NamedSenders {
		t.Errorf("listed as %+v", page)
	}
	l.must(RetainAccount{at("carol"), testTime})
	senders(ReplaceTargets, "carol", "bob") // a removed account can be saved again
	l.must(addAccount("carol"))
	l.admits("news", bob)
	l.must(ReviveAccount{carol, at("back")}, RenameAccount{at("bob"), at("robert")})
	l.edit(ReplaceTargets, "news", "alice", "carol")
	l.admits("news", bob, carol)
	l.must(SetAccount{Address: at("back"), Disabled: new(true)})
	l.admits("news", bob)

	// An external source gives the same account to the next user of the address.
	sync := SyncAccount{NewAccount: NewAccount{Address: at("sql")}, Time: testTime}
	l.must(sync)
	senders(AddTargets, "sql")
	senders(RemoveTargets, "robert", "back")
	l.admits("news", sql)
	l.must(Withdraw{at("sql")}, sync)
	l.admits("news")

	senders(AddTargets, "alice")
	l.change(EditAlias{Address: at("news"), Edit: ReplaceTargets, Set: MembersOnly, Clear: NamedSenders})
	l.admits("news", alice, successor)
	senders(AddTargets, "sql")
	l.admits("news", sql)
	l.must(RemoveAlias{at("news")})
	l.change(EditAlias{Address: at("news"), Targets: addresses("alice"), Set: NamedSenders})
	l.admits("news")
}

func TestOuterListsDoNotBypassRestrictions(t *testing.T) {
	const eve = carol + 1
	l := withPeople(t, Level)
	l.must(addAccount("eve@b.example"))
	l.edit(CreateAlias, "all", "@a.example")
	l.edit(CreateAlias, "open", "all", "eve@b.example")
	l.admits("open", alice, bob, carol)
	l.change(EditAlias{Address: at("closed"), Targets: addresses("all", "eve@b.example"), Set: MembersOnly})
	l.admits("closed", alice, bob, carol, eve)
	if x, _ := l.Members(t.Context(), at("closed")); !slices.Equal(x.Waived, addresses("all")) {
		t.Errorf("waived: %v", x.Waived)
	}
	l.change(EditAlias{Address: at("all"), Edit: ReplaceTargets, Clear: MembersOnly})
	l.forward("eve@b.example", "all")
	l.change(EditAlias{Address: at("all"), Edit: ReplaceTargets, Senders: addresses("bob")})
	l.admits("open", bob)
	l.admits("closed", bob)
	l.reaches("eve@b.example", eve)
}

func TestDumpKeepsLists(t *testing.T) {
	from, to := withPeople(t, Level), newLocal(t, 2, Level)
	from.edit(CreateAlias, "all", "@a.example")
	from.change(EditAlias{Address: at("news"), Targets: addresses("all"), Senders: addresses("bob", "carol")})
	from.must(RetainAccount{at("carol"), testTime}, addAccount("carol"))
	want := from.pages(nil)
	pages := from.pages(func(page int) {
		if page == 0 {
			from.change(EditAlias{Address: at("news"), Edit: ReplaceTargets, Senders: addresses("alice")})
		}
	})
	if diff := cmp.Diff(want, pages); diff != "" {
		t.Errorf("(-before +during):\n%s", diff)
	}
	to.load(pages)
	to.must(bindReferences{}, addAccount("dave"))
	to.reaches("news", alice, bob, carol+1, carol+2)
	to.admits("all", alice, bob, carol+1, carol+2)
	to.admits("news", bob)

	old := withPeople(t, LevelPeople-1)
	for _, a := range flatten(pages).Aliases {
		if err := old.Load(t.Context(), &Dump{Aliases: []DumpedAlias{a}}); errors.Is(err, covey.Unavailable) != (a.Address.Local != "") {
			t.Errorf("loading %s during an upgrade: %v", a.Address, err)
		}
	}
}

func listSamples() []Command {
	return []Command{
		EditAlias{Address: at("news"), Edit: AddTargets, Targets: addresses("@a.example"), Set: NamedSenders, Senders: addresses("bob"), SenderEdit: AddTargets},
		loadList{DumpedAlias{
			Address: DumpedAddress(at("news")), Targets: []DumpedAddress{{Domain: "a.example"}}, Bindings: []Binding{{Kind: toAddress}},
			Options: List | NamedSenders, Senders: []DumpedSender{{DumpedAddress(at("bob")), Binding{toAccount, 300, testTime.Unix()}}},
		}},
	}
}
