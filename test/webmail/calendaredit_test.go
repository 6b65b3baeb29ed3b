package webmail

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

const saveEvent = ".event-form .main"

func (u *calendarUser) checkEditor(t *testing.T) {
	t.Run("inviting", u.checkInviting)
	t.Run("series", u.checkSeries)
	t.Run("without scripts", u.checkDetails)
}

func (u *calendarUser) pressWhenReady(t *testing.T, button string, fields ...string) {
	t.Helper()
	u.waitFor(t, button)
	press(t, u.ctx, button, fields...)
}

func (u *calendarUser) openEvent(t *testing.T, date, title string) {
	t.Helper()
	u.visit(t, "/calendar?view=day&date="+date)
	u.pressWhenReady(t, eventLink(title))
	u.waitFor(t, ".event-facts")
}

func (u *calendarUser) inspect(t *testing.T, name string) {
	t.Helper()
	for width, scheme := range map[int64]string{390: "dark", 1360: "light"} {
		do(t, u.ctx, chromedp.EmulateViewport(width, 1000), paper(scheme))
		shot(t, u.ctx, fmt.Sprint("event-", name, "-", width))
		checkFit(t, u.ctx, name)
	}
	rules(t, u.ctx, name)
	do(t, u.ctx, chromedp.EmulateViewport(1360, 900), paper("light"))
}

// addColleague returns a user who has only a DAV client.
func (u *calendarUser) addColleague(t *testing.T, name string) *calendarUser {
	c := &calendarUser{cluster: u.cluster, address: name + "@example.org"}
	if _, err := u.cluster.nodes[2].Covey(t.Context(), name+"\n", "user", "add", c.address); err != nil {
		t.Fatal(err)
	}
	c.dav = davclient.Client{URL: u.cluster.url, User: c.address, Password: name}
	u.cluster.wait("the calendar home", func() bool {
		homes, err := c.dav.Discover(t.Context())
		c.home = homes.Calendars
		return err == nil
	})
	return c
}

func (u *calendarUser) awaitSynced(t *testing.T, title, pattern string) {
	t.Helper()
	u.cluster.wait(u.address+" to have "+pattern, func() bool { return regexp.MustCompile(pattern).MatchString(u.synced(t, title)) })
}

func (u *calendarUser) checkInviting(t *testing.T) {
	if _, err := u.cluster.nodes[2].Covey(t.Context(), "", "domain", "set", "example.org", "--colleagues", "on"); err != nil {
		t.Fatal(err)
	}
	maria, noah, olga := u.addColleague(t, "maria"), u.addColleague(t, "noah"), u.addColleague(t, "olga")
	maria.put(t, "default", "trip", "SUMMARY:Trip", "DTSTART:20550302T080000Z", "DURATION:PT2H")
	noah.put(t, "default", "talk", "SUMMARY:Talk", "DTSTART:20550302T093000Z", "DURATION:PT2H", "ORGANIZER:mailto:"+noah.address, "ATTENDEE:mailto:"+u.address)

	u.visit(t, "/calendar/edit?start=2055-03-02T10:00&title=Kickoff")
	script(t, u.ctx, `document.querySelector("#guests").focus()`)
	for _, prefix := range []string{"mar", "noa", "olg"} {
		do(t, u.ctx, chromedp.KeyEvent(prefix))
		u.waitFor(t, ".people:not([hidden]) li")
		do(t, u.ctx, chromedp.KeyEvent("\r"))
	}
	do(t, u.ctx, chromedp.KeyEvent("nobody@example.org\r"))
	u.waitFor(t, "#busy:not([aria-busy]) .chosen [data-state=busy] + [data-state=busy] + [data-state=free] + [data-state=unknown]")
	u.inspect(t, "guests")
	script(t, u.ctx, `document.querySelector("#busy [value='13:30']").focus()`)
	do(t, u.ctx, chromedp.KeyEvent(kb.ArrowDown+"\r"))
	u.waitFor(t, ".chosen [value='14:00']:focus")
	press(t, u.ctx, saveEvent, "place", "Room 4, https://meet.example.org/kickoff", "notes", "Goals\nBudget")
	shown(t, u.ctx, "Event saved.")
	for _, guest := range []*calendarUser{maria, noah, olga} {
		guest.awaitSynced(t, "Kickoff", "DTEND.*20550302T150000")
	}
	listing, err := olga.dav.List(t.Context(), olga.home+"default/")
	if err != nil {
		t.Fatal(err)
	}
	for name := range listing {
		accepted := regexp.MustCompile(`NEEDS-ACTION(.*olga@)`).ReplaceAllString(olga.synced(t, "Kickoff"), "ACCEPTED$1")
		if _, err := olga.dav.Do(t.Context(), "PUT", olga.home+"default/"+name, accepted, "Content-Type: text/calendar"); err != nil {
			t.Fatal(err)
		}
	}
	u.awaitSynced(t, "Kickoff", "ACCEPTED.*olga@")
	u.openEvent(t, "2055-03-02", "Kickoff")
	shown(t, u.ctx, "Accepted")
	u.inspect(t, "page")
	u.deleteAndUndo(t, func() { olga.awaitSynced(t, "Kickoff", "^$|STATUS:CANCELLED") })
	olga.awaitSynced(t, "Kickoff", "SEQUENCE:[2-9]")
	if got := olga.synced(t, "Kickoff"); strings.Contains(got, "CANCELLED") {
		t.Errorf("still canceled:\n%s", got)
	}

	u.awaitSynced(t, "Talk", "UID")
	u.openEvent(t, "2055-03-02", "Talk")
	press(t, u.ctx, "[value=yes]")
	noah.awaitSynced(t, "Talk", "ACCEPTED")
	u.openEvent(t, "2055-03-02", "Talk")
	u.inspect(t, "invited")
	u.deleteAndUndo(t, func() { noah.awaitSynced(t, "Talk", "DECLINED") })
	noah.awaitSynced(t, "Talk", "ACCEPTED")
}

func (u *calendarUser) deleteAndUndo(t *testing.T, between func()) {
	t.Helper()
	press(t, u.ctx, ".event-bar button")
	u.pressWhenReady(t, ".event-ask .main")
	shown(t, u.ctx, "Event deleted.")
	between()
	u.pressWhenReady(t, ".toast button")
	shown(t, u.ctx, "Event restored.")
}

func (u *calendarUser) checkSeries(t *testing.T) {
	u.visit(t, "/calendar/edit?start=2027-03-01T10:00")
	script(t, u.ctx, `{const e=document.querySelector("[name=start]");e.value="2027-03-09";e.dispatchEvent(new Event("change",{bubbles:true}))}`)
	until(t, u.ctx, `document.querySelector("[value=nth]").text.includes("second Tuesday")`)
	press(t, u.ctx, saveEvent, "title", "Council", "repeat", "nth")
	shown(t, u.ctx, "Event saved.")
	change := func(date, scope string, fields ...string) {
		u.openEvent(t, date, "Council")
		do(t, u.ctx, chromedp.KeyEvent("e"))
		u.pressWhenReady(t, saveEvent, fields...)
		u.pressWhenReady(t, "[name=scope][value="+scope+"]")
		if scope == "following" {
			u.inspect(t, "question")
		}
		press(t, u.ctx, ".event-ask .main")
		shown(t, u.ctx, "Event saved.")
	}
	change("2027-04-13", "this", "place", "Garden")
	u.wantSynced(t, "Council", "BYDAY=2TU", "RECURRENCE-ID;TZID=Europe/Berlin:20270413T100000", "Garden")
	change("2027-06-08", "following", "starttime", "09:00")
	u.wantSynced(t, "Council", "UNTIL=20270608T075959Z", "20270608T090000")
	change("2027-05-11", "all", "start", "2027-05-12", "end", "2027-05-12")
	u.wantSynced(t, "Council", "BYDAY=2WE", "RECURRENCE-ID;TZID=Europe/Berlin:20270414T100000")
	u.openEvent(t, "2027-04-14", "Council")
	u.deleteAndUndo(t, func() { u.wantSynced(t, "Council", "EXDATE") })
	u.wantSynced(t, "Council", "Garden")
}

// New York's clocks go forward on 14 March 2027, two weeks before Berlin's.
func (u *calendarUser) checkDetails(t *testing.T) {
	disableScripts := func(disabled bool) {
		do(t, u.ctx, chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
			_, err := cdp.Call(ctx, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: disabled})
			return err
		}))
	}
	disableScripts(true)
	u.visit(t, "/calendar/edit?start=2027-03-08T09:00")
	press(t, u.ctx, saveEvent, "title", "Overseas", "repeat", "weekly", "tz", "America/New_York", "reminder", "15", "place", "https://meet.example.org/us")
	u.awaitSynced(t, "Overseas", "TRIGGER:-PT15M")
	disableScripts(false)
	for date, local := range map[string]string{"2027-03-08": "3pm – 4pm", "2027-03-15": "2pm – 3pm"} {
		u.openEvent(t, date, "Overseas")
		shown(t, u.ctx, local)
		shown(t, u.ctx, "9am – 10am (America/New_York)")
	}
	u.waitFor(t, ".event-facts [href='https://meet.example.org/us']")
	do(t, u.ctx, chromedp.KeyEvent("e"))
	u.waitFor(t, saveEvent)
	u.inspect(t, "form")
}
