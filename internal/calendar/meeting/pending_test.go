package meeting

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/itip"
	"github.com/covey-mail/covey/internal/option"
)

func (r *reception) setPending(domain, text string) {
	r.t.Helper()
	r.must(directory.Options{Directory: r.dir}.ChangeDomain(r.t.Context(), domain, map[string]string{option.Pending: text}))
}

func (o *organizing) invites(address, want string) {
	o.t.Helper()
	o.put(rewritten(o.mail("X", 0, "me@example.org", address), "METHOD:X\n", "").Data, want)
}

func TestGuestInAPendingDomainIsExternal(t *testing.T) {
	for _, when := range []string{"before the invitation", "after the invitation"} {
		t.Run(when, func(t *testing.T) {
			o := organizingIn(newReception(t))
			zoe := o.user("zoe@firm.test")
			if when == "before the invitation" {
				o.setPending("firm.test", option.On)
			}
			o.invites("zoe@firm.test", "REQUEST zoe")
			o.setPending("firm.test", option.On)
			_, err := o.dir.RenameAccount(t.Context(), zoe.From, o.remote("thief@firm.test").From)
			o.must(err)
			o.must(o.dir.RemoveAlias(t.Context(), zoe.From))
			o.add("LOCATION:b", "REQUEST zoe")
			o.accepts(o.remote("zoe@firm.test"), Applied)
		})
	}
}

func TestListInAPendingDomainIsNotExpanded(t *testing.T) {
	o := organizingIn(newReception(t))
	o.user("zoe@firm.test")
	o.user("max@firm.test")
	directorytest.Alias(t, o.dir, "all@firm.test", "zoe@firm.test", "max@firm.test")
	o.setPending("firm.test", option.On)
	o.invites("all@firm.test", "REQUEST all")
}

func TestListMemberWhoseDomainLeaves(t *testing.T) {
	o := organizingIn(newReception(t))
	zoe := o.user("zoe@firm.test")
	o.list("board", directory.CreateAlias, directory.List, zoe)
	o.put(o.meetingWith("board"), "REQUEST zoe")
	o.setPending("firm.test", option.On)
	o.add("LOCATION:b", "REQUEST zoe")
	o.accepts(o.remote("zoe@firm.test"), Applied)
}

func TestGuestRenamedOutOfAPendingDomainStaysLocal(t *testing.T) {
	o := organizingIn(newReception(t))
	zoe := o.user("zoe@firm.test")
	o.invites("zoe@firm.test", "REQUEST zoe")
	_, err := o.dir.RenameAccount(t.Context(), zoe.From, o.remote("moved@example.org").From)
	o.must(err)
	o.setPending("firm.test", option.On)
	o.add("LOCATION:b", "REQUEST moved")
}

func TestPendingDomainKeepsItsOwnMeetings(t *testing.T) {
	o := organizingIn(newReception(t))
	o.setPending("example.org", option.On)
	o.put(o.meetingWith("bob"), "REQUEST bob")
	if role, err := o.Role(t.Context(), o.me, o.object()); role.Role != itip.Organizer {
		t.Errorf("got %+v, %v", role, err)
	}
}

func TestNothingIsAppliedDirectlyAcrossAPendingDomain(t *testing.T) {
	o := organizingIn(newReception(t))
	zoe := directorytest.Add(t, o.dir, "zoe@firm.test", "")
	o.setPending("firm.test", option.On)
	m := itip.Message{Method: itip.Cancel, Calendar: ical.NewCalendar()}
	for _, pair := range [][2]directory.Account{{o.me, zoe}, {zoe, o.me}} {
		if err := o.deliver(t.Context(), nil, pair[0], m, bindingOf(pair[1])); !errors.Is(err, ErrNeedsMail) {
			t.Errorf("from %s: got %v", pair[0].Address, err)
		}
	}
}
