package webmail

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// A calendarUser has a browser in Berlin and a DAV client. Neither talks to the account's leader.
type calendarUser struct {
	cluster *cluster
	ctx     context.Context
	address string
	dav     davclient.Client
	home    string // of the calendars
}

func newCalendarUser(t *testing.T) *calendarUser {
	t.Helper()
	s := newCluster(t)
	name := s.userAt(2)
	u := &calendarUser{cluster: s, ctx: browser(t), address: name + "@example.org"}
	u.dav = davclient.Client{URL: s.url, User: u.address, Password: name}
	s.wait("the calendar home", func() bool {
		homes, err := u.dav.Discover(t.Context())
		u.home = homes.Calendars
		return err == nil
	})
	do(t, u.ctx, chromedp.EmulateViewport(1360, 900), chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Europe/Berlin"})
		return err
	}))
	s.logIn(u.ctx, name)
	return u
}

func (u *calendarUser) visit(t *testing.T, path string) {
	t.Helper()
	do(t, u.ctx, chromedp.Navigate(u.cluster.url+path))
}

// put stores an event with the DAV client.
func (u *calendarUser) put(t *testing.T, calendar, uid string, lines ...string) {
	t.Helper()
	data := fmt.Sprintf("BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:test\r\nBEGIN:VEVENT\r\nUID:%s\r\nDTSTAMP:20260101T000000Z\r\n%s\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n",
		uid, strings.Join(lines, "\r\n"))
	if _, err := u.dav.Put(t.Context(), u.home+calendar+"/"+uid+".ics", data, ""); err != nil {
		t.Fatal(err)
	}
}

// synced returns the unfolded objects in the default calendar that have a title, as the DAV client sees them.
func (u *calendarUser) synced(t *testing.T, title string) (objects string) {
	t.Helper()
	listing, err := u.dav.List(t.Context(), u.home+"default/")
	if err != nil {
		t.Fatal(err)
	}
	for name := range listing {
		r, err := u.dav.Get(t.Context(), u.home+"default/"+name)
		if err != nil {
			t.Fatal(err)
		}
		if body := strings.ReplaceAll(r.Body, "\r\n ", ""); strings.Contains(body, "SUMMARY:"+title) {
			objects += body
		}
	}
	return objects
}

func (u *calendarUser) wantSynced(t *testing.T, title string, texts ...string) {
	t.Helper()
	got := u.synced(t, title)
	for _, want := range texts {
		if !strings.Contains(got, want) {
			t.Fatalf("%s: want %q in\n%s", title, want, got)
		}
	}
}

// The everyday tasks of a calendar user.
func TestCalendarTasks(t *testing.T) {
	u := newCalendarUser(t)
	t.Run("views", u.checkViews)
	t.Run("dragging", u.checkDragging)
	t.Run("search and undo", u.checkSearchAndUndo)
	t.Run("editor", u.checkEditor)
}
