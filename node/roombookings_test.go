package node

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/node/admin"
)

const hallAddr = "hall@example.org"

// A bookingTest has a running node on which alice has booked the hall for a meeting with bob.
type bookingTest struct {
	*outboxTest
	hall directory.Account
}

func newBookingTest(t *testing.T) bookingTest { return newBookingTestIn(t, t.TempDir()) }

func newBookingTestIn(t *testing.T, dir string) bookingTest {
	x := bookingTest{outboxTest: &outboxTest{t: t, n: withUsers(t, config(dir))}}
	x.alice = x.account("alice").ID
	x.addUser("hall")
	x.check(directory.CalendarsOf(x.n.engine.directory).SetColleagues(t.Context(), directory.SetColleagues{Domain: "example.org", On: true}))
	call(t, x.n, ops.UserSet, admin.UserRequest{Address: hallAddr, Room: new(true)})
	x.hall = x.account("hall")
	x.apply(x.booking("T100000Z"))
	x.awaitMail("alice", "Accepted: Plan")
	x.awaitCopy(x.owner(), "PARTSTAT=ACCEPTED", true)
	return x
}

func (x bookingTest) booking(start string) meeting.Change {
	c := x.change("Plan\nDURATION:PT1H\nLOCATION:"+hallAddr, "alice", "bob", "hall")
	c.Data = []byte(strings.Replace(string(c.Data), "T100000Z", start, 1))
	return c
}

func (x bookingTest) awaitMail(name, subject string) {
	x.t.Helper()
	waitFor(x.t, name+" gets "+subject, func() bool {
		subjects, _ := x.mail(name)
		return slices.Contains(subjects, subject)
	})
}

func (x bookingTest) awaitCopy(a directory.Account, text string, want bool) {
	x.t.Helper()
	store := x.n.engine.collections.Open(mailbox.Objects{Account: x.n.engine.mailboxes.Account(a.ID, a.Shard, 0)})
	waitFor(x.t, text+" changes in the copy of "+a.Address.Local, func() bool {
		o, err := store.Get(x.t.Context(), collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}, "m.ics")
		return err == nil && strings.Contains(strings.ReplaceAll(string(o.Data), "\r\n ", ""), text) == want
	})
}

func TestUndeleteAndRemovalReachRoom(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	x := newBookingTest(t)
	undelete := admin.UndeleteRequest{DeletedRequest: admin.DeletedRequest{Name: aliceAddr}}
	x.apply(x.change(""))
	x.awaitCopy(x.hall, "STATUS:CANCELLED", true)
	got := call(t, x.n, ops.Undelete, undelete)
	if want := []string{`"Plan" on 2090-03-01`}; !slices.Equal(got.Bookings, want) || !slices.Equal(got.Meetings, want) {
		t.Errorf("got the bookings %q and the meetings %q, want %q", got.Bookings, got.Meetings, want)
	}
	x.awaitCopy(x.hall, "STATUS:CANCELLED", false)
	x.awaitCopy(x.owner(), "PARTSTAT=ACCEPTED", true)

	call(t, x.n, ops.UserRemove, admin.Name{Name: aliceAddr})
	x.awaitCopy(x.hall, "STATUS:CANCELLED", true)
	call(t, x.n, ops.Undelete, undelete)
	x.awaitCopy(x.hall, "STATUS:CANCELLED", false)
	x.awaitCopy(x.owner(), "PARTSTAT=ACCEPTED", true)
	waitFor(t, "the outbox is empty", x.empty)
	x.expect("bob", "Invitation: Plan", "Canceled: Plan")

	call(t, x.n, ops.UserPurge, admin.Name{Name: aliceAddr})
	x.awaitCopy(x.hall, "STATUS:CANCELLED", true)
}

func TestLostRoomIsNotShown(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(bookingTest){
		"purged": func(x bookingTest) { call(x.t, x.n, ops.UserPurge, admin.Name{Name: hallAddr}) },
		"disabled": func(x bookingTest) {
			call(x.t, x.n, ops.UserSet, admin.UserRequest{Address: hallAddr, Disabled: new(true)})
			x.apply(x.booking("T120000Z"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x := newBookingTest(t)
			lose(x)
			x.awaitMail("alice", "Room declined: Plan")
			x.expectText("alice", hallAddr+": ", "1 March 2090")
			x.awaitCopy(x.owner(), "LOCATION", false)
			x.awaitCopy(x.account("bob"), "LOCATION", false)
		})
	}
}

func TestDisabledOrganizerStillFreesRoom(t *testing.T) {
	t.Parallel()
	x := newBookingTest(t)
	call(t, x.n, ops.UserSet, admin.UserRequest{Address: aliceAddr, Disabled: new(true)})
	x.apply(x.change(""))
	x.awaitCopy(x.hall, "STATUS:CANCELLED", true)
	waitFor(t, "the outbox is empty", x.empty)
	x.expect("bob", "Invitation: Plan")
}

func TestPeriodicReviewFreesRoomAfterCrash(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	x := newBookingTestIn(t, dir)
	_, err := x.n.engine.directory.RetainAccount(t.Context(), x.owner().Address) // without the lifecycle steps
	x.check(err)
	x.check(x.n.Stop())
	x.n = run(t, config(dir))
	x.awaitCopy(x.hall, "STATUS:CANCELLED", true)
}

func TestRestoreByTheNodeBooksRoom(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	x := newBookingTest(t)
	backups := stateCase{t: t, stateFixture: &stateFixture{n: x.n, repository: t.TempDir()}}
	backups.backUp()
	x.apply(x.change(""))
	x.awaitCopy(x.hall, "STATUS:CANCELLED", true)
	backupRun := call(t, x.n, ops.BackupRuns, admin.Empty{})[0]
	call(t, x.n, ops.BackupRestore, admin.BackupRestoreRequest{Address: aliceAddr, Run: backupRun.ID})
	x.awaitCopy(x.hall, "STATUS:CANCELLED", false)
	waitFor(t, "the outbox is empty", x.empty)
	x.expect("bob", "Invitation: Plan", "Canceled: Plan")
}
