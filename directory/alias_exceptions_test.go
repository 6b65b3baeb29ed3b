package directory

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

func exceptOnly(names ...string) EditAlias {
	return EditAlias{Address: at("all"), Edit: ReplaceTargets, Except: addresses(names...), ExceptEdit: ReplaceTargets}
}

func withBobExcepted(t *testing.T) local {
	l := withPeople(t, Level)
	l.edit(CreateAlias, "all", "@a.example")
	l.edit(RemoveTargets, "all", "bob+x@al.example")
	l.reaches("all", alice, carol)
	return l
}

func TestExceptionFollowsItsAccount(t *testing.T) {
	const successor = carol + 1
	l := withBobExcepted(t)
	l.admits("all", alice, carol)
	l.must(RenameAccount{at("bob"), at("robert")})
	l.reaches("all", alice, carol)
	l.must(RetainAccount{at("robert"), testTime}, addAccount("robert"))
	l.reaches("all", alice, carol, successor)
	l.change(exceptOnly("carol"))
	l.must(ReviveAccount{bob, at("back")})
	l.reaches("all", alice, successor)
	l.edit(AddTargets, "all", "back", "carol")
	l.admits("all", alice, bob, carol, successor)
	if a, _ := l.Alias(at("all")); len(a.Targets) != 1 {
		t.Errorf("ending exceptions left the targets %v", a.Targets)
	}

	// An external source gives the same account to the next user of the address.
	sync := SyncAccount{NewAccount: NewAccount{Address: at("sql")}, Time: testTime}
	l.must(sync)
	l.edit(RemoveTargets, "all", "sql", "back")
	l.must(Withdraw{at("sql")}, sync)
	l.reaches("all", alice, carol, successor, successor+1)
}

func TestExceptionsLastAsLongAsTheListHasEveryone(t *testing.T) {
	l := withBobExcepted(t)
	l.change(EditAlias{Address: at("all"), Edit: ReplaceTargets, Senders: addresses("carol")})
	l.edit(ReplaceTargets, "all", "@a.example", "alice", "carol")
	l.edit(RemoveTargets, "all", "carol")
	l.admits("all", carol)
	l.change(EditAlias{Address: at("all"), Edit: ReplaceTargets, Clear: NamedSenders})
	l.reaches("all", alice)
	if list, err := l.AliasMembers(at("all")); len(list) != 1 {
		t.Errorf("members: %v, %v", list, err)
	}
	l.edit(RemoveTargets, "all", "@a.example")
	l.edit(AddTargets, "all", "@a.example")
	l.reaches("all", alice, bob, carol)

	l.must(RetainAccount{at("alice"), testTime}, addAccount("alice"))
	l.edit(RemoveTargets, "all", "alice") // the missing target, not the new owner
	l.admits("all", bob, carol, carol+1)
}

func TestExceptionsAreRejected(t *testing.T) {
	l := withBobExcepted(t)
	old := withPeople(t, LevelOffice-1)
	old.edit(CreateAlias, "all", "@a.example", "alice")
	old.edit(RemoveTargets, "all", "alice")
	l.must(addAccount("eve@b.example"))
	for name, tt := range map[string]struct {
		in   local
		c    EditAlias
		want covey.Kind
	}{
		"during an upgrade": {old, EditAlias{Address: at("all"), Edit: RemoveTargets, Targets: addresses("bob")}, covey.Unavailable},
		"one is unknown":    {l, EditAlias{Address: at("all"), Edit: RemoveTargets, Targets: addresses("alice", "nobody")}, covey.NotFound},
		"an ordinary alias": {l, EditAlias{Address: at("team"), Targets: addresses("alice"), Except: addresses("bob")}, covey.Invalid},
		"another domain":    {l, exceptOnly("eve@b.example"), covey.NotFound},
		"not an account":    {l, exceptOnly("all"), covey.NotFound},
		"too many":          {l, exceptOnly(slices.Repeat([]string{"bob"}, maxExceptions+1)...), covey.Limit},
	} {
		if err := tt.in.EditAlias(t.Context(), tt.c); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
	l.reaches("all", alice, carol)
}

func TestExceptionsAtTheirLimit(t *testing.T) {
	l := withBobExcepted(t)
	var accounts []NewAccount
	var names []string
	for i := range maxExceptions - 1 {
		names = append(names, fmt.Sprint("m", i))
		accounts = append(accounts, NewAccount{Address: at(names[i])})
	}
	for part := range slices.Chunk(accounts, MaxBatch) {
		l.must(AddAccounts{Accounts: part, Time: testTime})
	}
	l.edit(RemoveTargets, "all", names...)
	err := l.EditAlias(t.Context(), EditAlias{Address: at("all"), Edit: RemoveTargets, Targets: addresses("carol")})
	if !errors.Is(err, covey.Limit) {
		t.Errorf("above the limit: %v", err)
	}
	l.edit(AddTargets, "all", "bob")
	l.reaches("all", alice, bob, carol)
}

func TestDumpKeepsExceptions(t *testing.T) {
	from := withBobExcepted(t)
	from.change(EditAlias{Address: at("all"), Edit: ReplaceTargets, Senders: addresses("carol")})
	want := from.pages(nil)
	pages := from.pages(func(page int) {
		if page == 0 {
			from.change(exceptOnly())
		}
	})
	if diff := cmp.Diff(want, pages); diff != "" {
		t.Errorf("(-before +during):\n%s", diff)
	}
	from.reaches("all", alice, bob, carol)
	to := newLocal(t, 2, Level)
	to.load(pages)
	to.reaches("all", alice, carol)
	to.admits("all", carol)
}

func exceptionSamples() []Command {
	load := listSamples()[1].(loadList)
	load.Alias.Except = []DumpedSender{{DumpedAddress(at("carol")), Binding{toAccount, 301, testTime.Unix()}}}
	return []Command{exceptOnly("bob"), load}
}
