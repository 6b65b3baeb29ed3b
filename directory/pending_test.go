package directory

import (
	"testing"

	"github.com/covey-mail/covey/internal/option"
)

func TestPendingDomainAlias(t *testing.T) {
	l := withPeople(t, Level)
	l.edit(CreateAlias, "team", "bob@al.example")
	l.edit(CreateAlias, "partner@b.example", "bob@al.example")

	l.impose("al.example", option.Pending, option.On)
	l.reaches("bob@al.example", bob)
	l.hasNoOwners("bob@al.example")
	l.leavesFor("team", "bob@al.example")
	l.leavesFor("partner@b.example", "bob@al.example")

	l.impose("a.example", option.Pending, option.On)
	l.reaches("team", bob)
	l.leavesFor("partner@b.example", "bob@al.example")

	l.impose("al.example", option.Pending, "")
	l.reaches("partner@b.example", bob)
}

func TestPendingDomainsAreExternalToEachOther(t *testing.T) {
	const zoe = "zoe@xn--bcher-kva.example"
	l := withPeople(t, Level)
	l.must(AddDomain{"xn--bcher-kva.example", testTime}, addAccount(zoe))
	l.edit(CreateAlias, "partner", "zoe@bücher.example")
	l.impose("bücher.example", option.Pending, option.On)
	l.leavesFor("partner", zoe)
	l.impose("a.example", option.Pending, option.On)
	l.leavesFor("partner", zoe)
}

func TestPostmasterInAPendingDomainGetsOnlyItsMail(t *testing.T) {
	const zoe = carol + 1
	l := withPeople(t, Level)
	l.must(addAccount("zoe@b.example"), SetSettings{Postmaster: new(at("bob"))})
	l.reaches("postmaster@b.example", bob)
	l.impose("a.example", option.Pending, option.On)
	l.reaches("postmaster", bob)
	l.reaches("postmaster@b.example", zoe)

	l.edit(CreateAlias, "postmaster@b.example", "x@remote.example")
	if a, err := l.Postmaster(t.Context(), "b.example"); err != nil || a.ID != zoe {
		t.Errorf("got %s, %v, want zoe", a.Address, err)
	}
}

func TestActivationIsRecorded(t *testing.T) {
	l := withPeople(t, Level)
	hosting := Hosting{l.Service}
	for i, step := range []struct {
		name, text string
		want       bool
	}{
		{option.Pending, "", false},
		{option.Pending, option.On, false},
		{option.MaxAccounts, "5", false},
		{option.Pending, "", true},
	} {
		l.impose("a.example", step.name, step.text)
		if at := hosting.Activated("a.example"); at.IsZero() == step.want {
			t.Errorf("step %d: activated at %v", i, at)
		}
	}
}
