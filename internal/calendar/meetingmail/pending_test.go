package meetingmail

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/option"
)

func TestPendingDomainIsExternalAndSendsNothing(t *testing.T) {
	dir := directorytest.New(t)
	ann := directorytest.Add(t, dir, "ann@example.org", "")
	zoe := directorytest.Add(t, dir, "zoe@firm.test", "")
	err := directory.Options{Directory: dir}.ChangeDomain(t.Context(), "firm.test", map[string]string{option.Pending: option.On})
	if err != nil {
		t.Fatal(err)
	}
	sender := &Sender{cfg: Config{Directory: dir, Meetings: meeting.New(meeting.Config{Directory: dir})}}
	a := attempt{Sender: sender, user: ann}
	remote := directorytest.Address(t, "max@remote.test")
	if got := a.batches([]covey.Address{zoe.Address, ann.Address, remote}, 0); len(got) != 2 || len(got[0]) != 1 || got[0][0].to != ann.Address {
		t.Errorf("batches: %v", got)
	}
	for _, actor := range []covey.AccountID{zoe.ID, meeting.Administrator} {
		a := attempt{Sender: sender, user: zoe, change: &meeting.Announcement{Actor: actor}}
		if err := a.authorize(t.Context()); covey.KindOf(err) != covey.Denied {
			t.Errorf("actor %d: got %v", actor, err)
		}
	}
}
