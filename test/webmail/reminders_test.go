package webmail

import (
	"context"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/chromedp"
)

// TestRemindersInTabs follows reminders from a phone to two open tabs.
func TestRemindersInTabs(t *testing.T) {
	u := newCalendarUser(t)
	put := func(uid string, ringsIn time.Duration, lines ...string) {
		t.Helper()
		start := time.Now().Add(10*time.Minute + ringsIn).UTC().Format("20060102T150405Z")
		u.put(t, "default", uid, append(lines, "DTSTART:"+start, "BEGIN:VALARM", "ACTION:DISPLAY", "TRIGGER:-PT10M", "END:VALARM")...)
	}
	other, closeTab := chromedp.NewContext(u.ctx)
	defer closeTab()
	do(t, other, chromedp.EmulateViewport(375, 700), chromedp.Navigate(u.cluster.url+"/calendar"))
	tabs := []context.Context{u.ctx, other}
	shows := func(titles string) {
		t.Helper()
		for _, tab := range tabs {
			until(t, tab, `[...document.querySelectorAll(".reminder small + a")].map(a=>a.textContent).join()==="`+titles+`"`)
		}
	}

	// It needs no permission, and outlasts a reload.
	put("review", 4*time.Second, "SUMMARY:<b>Review", "LOCATION:Attic", "CONFERENCE:https://video.example.net/42")
	shows("<b>Review")
	u.visit(t, "/settings/mail")
	shows("<b>Review")
	until(t, other, `document.querySelector(".reminder .button").href==="https://video.example.net/42"`)
	rules(t, u.ctx, "a reminder")
	shot(t, other, "reminder")
	script(t, other, `document.querySelector(".reminder button").click()`)
	shows("")

	grant := cdpbrowser.SetPermissionParams{Permission: &cdpbrowser.PermissionDescriptor{Name: "notifications"}, Setting: "granted", Origin: u.cluster.url}
	if _, err := chromedp.CallBrowser(u.ctx, cdpbrowser.SetPermission, grant); err != nil {
		t.Fatal(err)
	}
	u.visit(t, "/settings/notifications")
	for _, tab := range tabs {
		recordNotifications(t, tab)
	}
	script(t, u.ctx, `document.querySelector("#notify button").click()`)
	until(t, u.ctx, text("Notifications are on in this browser."))
	put("lunch", 0, "SUMMARY:Lunch")
	shows("Lunch")
	notified := ""
	for _, tab := range tabs {
		script(t, tab, `navigator.locks.request("notify "+document.documentElement.dataset.user+" reminders",()=>{window.settled=true})`)
		until(t, tab, `window.settled`)
		notified += ask(t, tab, chromedp.Evaluate[string](`shown.map(n=>n.title).join()`))
	}
	if notified != "Lunch" {
		t.Errorf("notifications %q, want one for Lunch", notified)
	}

	// A deletion also takes the notification off the screen.
	for _, tab := range tabs {
		script(t, tab, `window.shown=[];Notification.prototype.close=function(){this.closed=true};0`)
	}
	put("tea", 0, "SUMMARY:Tea")
	shows("Tea,Lunch")
	if _, err := u.dav.Do(t.Context(), "DELETE", u.home+"default/tea.ics", ""); err != nil {
		t.Fatal(err)
	}
	shows("Lunch")
	count := 0
	for _, tab := range tabs {
		script(t, tab, `navigator.locks.request("notify "+document.documentElement.dataset.user+" reminders",()=>{window.idle=true})`)
		until(t, tab, `window.idle&&shown.every(n=>n.closed)`)
		count += ask(t, tab, chromedp.Evaluate[int](`shown.length`))
	}
	if count != 1 {
		t.Errorf("%d notifications for Tea, want 1", count)
	}

	script(t, other, `document.querySelector(".reminder a").click()`)
	until(t, other, `location.pathname==="/calendar/event"&&document.title.includes("Lunch")`)
	shows("Lunch")
	if _, err := u.dav.Do(t.Context(), "DELETE", u.home+"default/lunch.ics", ""); err != nil {
		t.Fatal(err)
	}
	shows("")
}

// TestRemindersAfterSleep replaces the clock and the responses, as for a laptop that wakes up offline.
func TestRemindersAfterSleep(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t)
	logIn(t, ctx, url, "alice@example.org")
	until(t, ctx, `sessionStorage.getItem("reminders cursor "+document.documentElement.dataset.user)`)
	script(t, ctx, `{
		const now = Date.now, send = fetch;
		window.hours = 2;
		Date.now = () => now() + hours * 36e5;
		window.respond = () => {
			window.failed = true;
			throw new TypeError("offline");
		};
		window.fetch = async (url, options) => String(url).startsWith("/calendar/reminders") ? respond() : send(url, options);
	}`)
	until(t, ctx, `window.failed`)
	script(t, ctx, `respond=()=>Response.json({cursor:{},wait:600,due:[{id:"1",title:"Review",url:"/calendar",link:""}]});hours++`)
	until(t, ctx, `document.querySelector(".reminder")?.querySelectorAll("a").length===1`)

	// A page whose session has ended shows no titles.
	script(t, ctx, `respond=()=>({type:"opaqueredirect"});hours++`)
	until(t, ctx, `!document.querySelector(".reminder")`)
}
