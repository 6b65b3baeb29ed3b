package node

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/davclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

// officeDomain has the accounts that the release ea13223a added to its sample.
const officeDomain = "@team.example"

// releasedOffice is what that release reported for them.
type releasedOffice struct {
	Mail      map[string]officeMail // by address
	Searches  map[string]string     // in pat's Inbox, by query
	Recovered map[string]string     // what undelete adds to each of pat's folders
	People    map[string]officePerson
	Shares    map[string][]admin.CalendarShare
	Limits    []admin.SendLimitOverride
}

type officePerson struct {
	Reminder     string                    // the default, in minutes
	FromContacts bool                      // invitations from contacts enter the calendar
	Calendars    map[string]officeCalendar // by path
}

type officeCalendar struct {
	Objects map[string]string // checksums by name
	ETags   davclient.Listing
}

// An upgrade keeps everything that clients have cached, and deleted mail. A restore keeps the rest.
// The mail is converted and packed in the sample of 5507605d.
func TestReleasedOffice(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	commits := []string{"ea13223a", "5507605d"}
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) { testReleasedOffice(t, commit) })
	}
}

func testReleasedOffice(t *testing.T, commit string) {
	b, err := os.ReadFile("testdata/released/office/ea13223a.json")
	if err != nil {
		t.Fatal(err)
	}
	var want releasedOffice
	if err := json.Unmarshal(b, &want); err != nil {
		t.Fatal(err)
	}
	// That release also showed readers the request that the room has declined.
	hall := want.People["ray"].Calendars["/dav/calendars/23/shared-by-29-default/"]
	delete(hall.Objects, "clash.ics")
	delete(hall.ETags, "clash.ics")
	t.Run("data directory", func(t *testing.T) {
		dir := unpack(t, "testdata/released/"+commit+".tar.gz")
		n := runReleased(t, dir)
		want.check(t, n)
		if err := n.Stop(); err != nil {
			t.Fatal(err)
		}
		n = runReleased(t, dir)
		want.check(t, n)
		checkOfficeMeetings(t, n)
		checkOfficeReply(t, n)
		if releasedWithin(decade) {
			checkOfficeUndelete(t, n, want.Recovered)
		}
	})
	t.Run("backup", func(t *testing.T) {
		dir := t.TempDir()
		restoreLatest(t, releasedRepository(t, release{commit: commit}), dir)
		n := runReleased(t, dir)
		want.check(t, n, cmpopts.IgnoreFields(officeFolder{}, "Sync"), cmpopts.IgnoreFields(officeCalendar{}, "ETags"))
		checkOfficeMeetings(t, n)
		checkOfficeReply(t, n)
	})
}

// check compares everything that can be read without changing it.
func (want releasedOffice) check(t *testing.T, n *Node, opts ...cmp.Option) {
	t.Helper()
	got := releasedOffice{
		Mail:     make(map[string]officeMail),
		Searches: make(map[string]string),
		People:   make(map[string]officePerson),
		Shares:   make(map[string][]admin.CalendarShare),
		Limits:   call(t, n, ops.SendingLimits, admin.Empty{}),
	}
	for address := range want.Mail {
		got.Mail[address] = readOfficeMail(t, n, address)
	}
	pat := openOfficeIMAP(t, n, patAddr)
	for query := range want.Searches {
		got.Searches[query] = pat.found("SEARCH " + query)
	}
	for user, person := range want.People {
		got.People[user] = readOfficePerson(t, n, user, person.Calendars)
	}
	for user := range want.Shares {
		got.Shares[user] = call(t, n, ops.CalendarShares, admin.Name{Name: user + officeDomain})
	}
	byName := cmpopts.SortSlices(func(a, b admin.SendLimitOverride) bool { return a.Name < b.Name })
	if diff := cmp.Diff(want, got, cmp.Options(opts), byName, cmpopts.IgnoreFields(want, "Recovered")); diff != "" {
		t.Errorf("the office (-want +got):\n%s", diff)
	}
	if !call(t, n, ops.UserShow, admin.Name{Name: "hall" + officeDomain}).Room {
		t.Error("hall is no longer a room")
	}
}

func readOfficePerson(t *testing.T, n *Node, user string, calendars map[string]officeCalendar) officePerson {
	web := browse(t, n, "http")
	web.logIn(user+officeDomain, "secret")
	page := web.get("/settings/calendars").text
	person := officePerson{
		Reminder:     firstGroup(`name="reminder".*value="(\d+)" selected`, page),
		FromContacts: strings.Contains(page, `name="contacts" checked`),
		Calendars:    make(map[string]officeCalendar),
	}
	c := openOfficeDAV(t, n, user)
	for path := range calendars {
		etags, err := c.List(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		objects := make(map[string]string)
		for name := range etags {
			objects[name] = officeSum(pythonString(c.read(path + name)))
		}
		person.Calendars[path] = officeCalendar{objects, etags}
	}
	return person
}

// checkOfficeMeetings uses the state that no client can read: the room's bookings, and the members that
// a list had when the meeting was last saved.
func checkOfficeMeetings(t *testing.T, n *Node) {
	ray := openOfficeDAV(t, n, "ray")
	sam := openOfficeDAV(t, n, "sam")
	tia := openOfficeDAV(t, n, "tia")
	uma := openOfficeDAV(t, n, "uma")
	for _, request := range []struct{ uid, day, answer string }{
		{"over-booking", "20460305", "DECLINED"},
		{"over-series", "20460410", "DECLINED"},
		{"over-exception", "20460417", "ACCEPTED"},
	} {
		event := davclient.Event(request.uid, request.uid, "DURATION:PT1H", "ORGANIZER:mailto:sam"+officeDomain,
			"ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:hall"+officeDomain)
		sam.store(request.uid, strings.Replace(event, "20900102T1000", request.day+"T0930", 1))
		sam.await(request.uid, "PARTSTAT="+request.answer+".*mailto:hall@")
	}

	uma.edit("planning", "NEEDS-ACTION(.*mailto:uma@)", "ACCEPTED$1")
	uma.await("planning", "TRIGGER.*:-PT30M")
	ray.await("planning", "PARTSTAT=ACCEPTED.*mailto:uma@")

	call(t, n, ops.AliasMembersRemove, admin.Alias{Address: "crew" + officeDomain, Targets: []string{"tia" + officeDomain}})
	ray.edit("planning", "SUMMARY:planning", "SUMMARY:replanning")
	tia.await("planning", "STATUS:CANCELLED")
	sam.await("planning", "SUMMARY:replanning")
	sam.await("planning", "PARTSTAT=ACCEPTED.*mailto:sam@")
}

// An officeDAV is a user's CalDAV client. It finds events by UID in the default calendar.
type officeDAV struct {
	davclient.Client
	t        *testing.T
	calendar string
}

func openOfficeDAV(t *testing.T, n *Node, user string) officeDAV {
	t.Helper()
	return openDAV(t, n, user+officeDomain)
}

func openDAV(t *testing.T, n *Node, user string) officeDAV {
	t.Helper()
	_, address := addr(t, n, "http")
	c := davclient.Client{HTTP: &browse(t, n, "http").Client, URL: "http://" + address, User: user, Password: "secret"}
	homes, err := c.Discover(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return officeDAV{c, t, homes.Calendars + "default/"}
}

func (c officeDAV) read(path string) string {
	c.t.Helper()
	r, err := c.Get(c.t.Context(), path)
	if err != nil {
		c.t.Fatal(err)
	}
	return r.Body
}

// event returns an event with its lines unfolded.
func (c officeDAV) event(uid string) string {
	c.t.Helper()
	return strings.ReplaceAll(c.read(c.calendar+uid+".ics"), "\r\n ", "")
}

func (c officeDAV) store(uid, event string) {
	c.t.Helper()
	if _, err := c.Do(c.t.Context(), "PUT", c.calendar+uid+".ics", event, "Content-Type: text/calendar"); err != nil {
		c.t.Fatal(err)
	}
}

func (c officeDAV) edit(uid, pattern, replacement string) {
	c.t.Helper()
	c.store(uid, regexp.MustCompile(pattern).ReplaceAllString(c.event(uid), replacement))
}

func (c officeDAV) await(uid, pattern string) {
	c.t.Helper()
	re := regexp.MustCompile(pattern)
	waitFor(c.t, uid+" of "+c.User+" has "+pattern, func() bool { return re.MatchString(c.event(uid)) })
}

// firstGroup returns the first submatch of a pattern, or "" if it does not match.
func firstGroup(pattern, text string) string {
	if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}
