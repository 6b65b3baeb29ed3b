package directory

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/option"
)

// barePostmasterIs checks who gets the mail for <postmaster>. The ID 0 stands for nobody.
func (l local) barePostmasterIs(want covey.AccountID) {
	l.t.Helper()
	list, err := l.Resolve(l.t.Context(), covey.Address{Local: postmaster})
	if want == 0 && covey.KindOf(err) == covey.NotFound {
		return
	}
	if err != nil || len(list) != 1 || list[0].ID != want {
		l.t.Errorf("<postmaster> reaches %v, %v, want account %d", list, err, want)
	}
}

func (l local) setNodePostmaster(address string) {
	l.t.Helper()
	l.succeeds(NodePostmaster{l.Service}.Set(l.t.Context(), address))
}

func TestNodePostmasterStaysWithItsAccount(t *testing.T) {
	l := withPeople(t, Level)
	p := NodePostmaster{l.Service}
	l.setNodePostmaster("Carol@A.example")
	l.barePostmasterIs(carol)
	l.reaches("postmaster@a.example", alice)
	l.must(SetSettings{Postmaster: new(at("bob"))})
	l.barePostmasterIs(carol)
	l.reaches("postmaster@a.example", bob)

	_, err := l.RenameAccount(t.Context(), at("carol"), at("caroline"))
	l.succeeds(err)
	l.barePostmasterIs(carol)
	if got := p.Get(); got != "caroline@a.example" {
		t.Errorf("after a rename: %q", got)
	}
	l.must(RetainAccount{at("caroline"), testTime}, addAccount("caroline"))
	l.barePostmasterIs(bob)
	if got := p.Get(); got != "" {
		t.Errorf("after the address was reused: %q", got)
	}
}

func TestNodePostmasterDoesNotPassToTheNextCustomer(t *testing.T) {
	for _, address := range []string{"ops@b.example", "postmaster@b.example"} {
		l := withPeople(t, Level)
		l.edit(CreateAlias, "ops@b.example", "bob")
		l.setNodePostmaster(address)
		l.succeeds(l.RemoveAlias(t.Context(), at("ops@b.example")))
		l.must(RemoveDomain{"b.example"}, AddDomain{"b.example", testTime})
		l.edit(CreateAlias, address, "carol")
		l.barePostmasterIs(alice)
	}
}

func TestNodePostmasterMustReceiveMail(t *testing.T) {
	l := withPeople(t, Level)
	p := NodePostmaster{l.Service}
	l.must(addAccount("zoe@b.example"))
	l.setNodePostmaster("postmaster@b.example")
	l.barePostmasterIs(newcomer)
	l.impose("b.example", option.Pending, option.On)
	l.barePostmasterIs(alice)
	if !p.Needed() {
		t.Error("a postmaster in a pending domain counts as named")
	}
	l.succeeds(l.EditAlias(t.Context(), EditAlias{Address: at("closed"), Targets: addresses("bob"), Set: MembersOnly}))
	for _, address := range []string{"bob", "nobody@a.example", "x@remote.example", "zoe@b.example", "closed@a.example"} {
		if err := p.Set(t.Context(), address); err == nil {
			t.Errorf("%s was accepted", address)
		}
	}
	l.setNodePostmaster("bob@al.example")
	l.barePostmasterIs(bob)
	l.setNodePostmaster("")
	l.barePostmasterIs(alice)

	old := withPeople(t, LevelHosting-1)
	if err := (NodePostmaster{old.Service}).Set(t.Context(), "bob@a.example"); covey.KindOf(err) != covey.Unavailable {
		t.Errorf("during an upgrade: %v", err)
	}
}

func TestBarePostmasterAvoidsCustomers(t *testing.T) {
	for name, text := range map[string]string{option.Pending: option.On, option.Suspended: option.On, option.MaxAccounts: "10"} {
		l := withPeople(t, Level)
		l.must(addAccount("zoe@b.example"))
		l.barePostmasterIs(alice)
		if (NodePostmaster{l.Service}).Needed() {
			t.Error("there are customers by default")
		}
		l.impose("a.example", name, text)
		l.barePostmasterIs(newcomer)
		if !(NodePostmaster{l.Service}).Needed() {
			t.Errorf("%s does not make a customer", name)
		}
		l.impose("b.example", name, text)
		if name == option.Pending {
			l.barePostmasterIs(0)
		} else {
			l.barePostmasterIs(alice)
		}
	}
}
