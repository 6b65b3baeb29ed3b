package node

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

const calendarSharing = "/settings/calendars/sharing"

func wantCalendarShares(t *testing.T, n *Node, want int) {
	t.Helper()
	if got := call(t, n, ops.CalendarShares, admin.Name{}); len(got) != want {
		t.Fatalf("got %+v, want %d shares", got, want)
	}
}

func shareCalendarForm(calendar, delegate, password string) url.Values {
	return url.Values{"calendar": {calendar}, "delegate": {delegate}, "access": {"edit"}, "old": {password}}
}

func TestWebCalendarSharing(t *testing.T) {
	t.Parallel()
	n := withUsers(t, onTheWeb(config(t.TempDir())))
	alice, bob := browse(t, n, "http"), browse(t, n, "http")
	alice.logIn(aliceAddr, "secret")
	bob.logIn(bobAddr, "secret")
	choir := url.Values{"id": {"cx1"}, "title": {"<Choir>"}, "do": {"create"}}
	alice.post("/settings/calendars", choir)
	for want, form := range map[string]url.Values{
		"Incorrect password":     shareCalendarForm("cx1", "nobody@example.org", "wrong"),
		"There is no account":    shareCalendarForm("cx1", "nobody@example.org", "secret"),
		"ask your administrator": shareCalendarForm("cx1", "ann@example.net", "secret"),
		"your own address":       shareCalendarForm("*", aliceAddr, "secret"),
	} {
		alice.post(calendarSharing, form).expect(t, want)
	}
	for _, id := range []string{"", "c", "cmissing", "adefault"} {
		alice.post(calendarSharing, shareCalendarForm(id, bobAddr, "secret"))
	}
	wantCalendarShares(t, n, 0)

	alice.post(calendarSharing, shareCalendarForm("cx1", bobAddr, "secret")).expect(t, "&lt;Choir&gt;</bdi> · View and edit")
	bob.get(calendarSharing).expect(t, aliceAddr, `value="1:2:x1"`)
	bob.post(calendarSharing, url.Values{"end": {"1:2:x1"}}).without(t, aliceAddr)
	if e := call(t, n, ops.AuditList, admin.AuditRequest{Operation: admin.CalendarRevoke}).Entries[0]; e.Who != bobAddr || e.Target != aliceAddr {
		t.Errorf("audit entry: %+v", e)
	}

	call(t, n, ops.CalendarGrant, admin.CalendarShare{Address: aliceAddr, Delegate: bobAddr, Calendar: "<choir>"})
	if got := call(t, n, ops.CalendarShares, admin.Name{Name: bobAddr})[0]; got.Calendar != "x1" || got.Title != "<Choir>" {
		t.Errorf("shared by its title: %+v", got)
	}
	alice.post("/settings/calendars", again(choir, "do", "delete"))
	wantCalendarShares(t, n, 0)

	call(t, n, ops.UserAdd, admin.UserRequest{Address: "team@example.org", NoPassword: true})
	call(t, n, ops.CalendarGrant, admin.CalendarShare{Address: "team@example.org", Delegate: aliceAddr})
	alice.get(calendarSharing).expect(t, `value="3:1:"`)
	bob.post(calendarSharing, url.Values{"end": {"3:1:"}})
	shareBobs(t, n, admin.Share{})
	alice.get(inBobs + "/open")
	alice.post(inBobs+calendarSharing, shareCalendarForm("*", "team@example.org", "secret"))
	wantCalendarShares(t, n, 1)
}

func TestHiddenColleaguesCannotShareCalendars(t *testing.T) {
	t.Parallel()
	cfg := onTheWeb(config(t.TempDir()))
	cfg.Webmail.HideColleagues = true
	n := withUsers(t, cfg)
	alice := browse(t, n, "http")
	alice.logIn(aliceAddr, "secret")
	alice.post(calendarSharing, shareCalendarForm("cdefault", bobAddr, "secret")).expect(t, "Only your administrator")
	call(t, n, ops.CalendarGrant, admin.CalendarShare{Address: aliceAddr, Delegate: bobAddr})
	alice.post(calendarSharing, url.Values{"end": {"1:2:"}})
	wantCalendarShares(t, n, 0)
}

func TestAdminsManageCalendarShares(t *testing.T) {
	t.Parallel()
	n, u := withConsole(t)
	u.logIn("alice").post("/domains", "name", "firm.test", "colleagues", "on").expect(200, "are treated as colleagues")
	u.post("/domains/colleagues?name=firm.test").expect(200, "are not treated as colleagues")
	const share = "/accounts/share-calendar?address=" + bobAddr
	u.post(share, "person", aliceAddr, "calendar", "Rota").expect(404, "use one of: default")
	u.post(share, "person", aliceAddr, "calendar", "default", "right", "edit").expect(200, `"Access">Edit`)
	u.post(share, "person", aliceAddr).expect(200, `"Calendar">All`)
	u.post("/accounts/unshare-calendar?address="+bobAddr, "delegate", aliceAddr, "calendar", "default").expect(200, "was removed")

	for address, want := range map[string]string{aliceAddr: "can read all calendars of " + bobAddr, bobAddr: aliceAddr + " can read all calendars"} {
		review := call(t, n, ops.UserReview, admin.Name{Name: address})
		leaving := call(t, n, ops.UserLeaving, admin.Name{Name: address})
		if got := fmt.Sprint(review.Settings, leaving.Settings); strings.Count(got, want) != 2 {
			t.Errorf("got %s, want %q in both lists", got, want)
		}
	}
	call(t, n, ops.UserSecure, admin.SecureRequest{Address: bobAddr})
	wantCalendarShares(t, n, 1)
	call(t, n, ops.UserSecure, admin.SecureRequest{Address: bobAddr, RemoveShares: true})
	wantCalendarShares(t, n, 0)
}
