package webmail

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/test/process"
)

// TestDemoScreenshots visits what covey demo shows. With COVEY_PICTURES, it saves the manual's
// screenshots under the names that they have in docs.
func TestDemoScreenshots(t *testing.T) {
	ctx := browser(t, oneProcess...)
	bin, err := process.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	d := process.StartDemo(t, bin, "--nodes", "3")
	visitDemoWebmail(t, ctx, d.Find(`Webmail: (\S+)`)[0])

	tab, closeTab := chromedp.NewContext(ctx) // the first one has an unsent reply
	defer closeTab()
	console := d.Find(`Cluster map: (\S+)cluster`)[0]
	logInToDemo(t, tab, console)
	until(t, tab, healthyMap+`&&document.body.innerText.includes("This is a demo")`)
	shot(t, tab, "demo-overview")
	do(t, tab, chromedp.EmulateViewport(1440, 570), chromedp.Navigate(console+"cluster"))
	d.Type("kill 2")
	until(t, tab, `document.querySelector("[data-state=Down]")&&document.querySelector(".verdict.warning")`)
	shot(t, tab, "console-cluster")
	open(t, tab, console)
	until(t, tab, `document.querySelector(".attention").innerText.includes("node2.example.org")`)
	d.Type("quit")
	d.Wait()
}

func logInToDemo(t *testing.T, ctx context.Context, url string) {
	t.Helper()
	do(t, ctx, chromedp.EmulateViewport(1440, 640), chromedp.Navigate(url))
	typeIn(t, ctx, "[name=user]", "alice@example.org")
	typeIn(t, ctx, "[name=password]", "covey\r")
}

func visitDemoWebmail(t *testing.T, ctx context.Context, url string) {
	logInToDemo(t, ctx, url)
	shown(t, ctx, "Welcome to the Covey demo")
	until(t, ctx, `document.body.textContent.includes("support@example.org")`)
	do(t, ctx, chromedp.EmulateViewport(1440, 520))
	shot(t, ctx, "webmail-list")

	do(t, ctx, chromedp.EmulateViewport(1440, 720))
	for _, page := range []struct{ name, subject, want string }{
		{"webmail-conversation", "Our stand at the Lisbon fair", "budget.csv"},
		{"demo-invitation", "Invitation: Catalog review", "Meeting room 2"},
		{"demo-newsletter", "Three new papers", "Unsubscribe"},
	} {
		row := `[...document.querySelectorAll(".rows .subject")].find(s=>s.textContent.includes("` + page.subject + `"))`
		open(t, ctx, ask(t, ctx, chromedp.Evaluate[string](row+`.closest("a").href`)))
		shown(t, ctx, page.want)
		shot(t, ctx, page.name)
		open(t, ctx, url)
	}

	do(t, ctx, chromedp.EmulateViewport(1440, 1000))
	choose(t, ctx, ".view", "Turn on reading pane")
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".vacant")`)
	open(t, ctx, link(t, ctx, "The proofs are ready"))
	do(t, ctx, chromedp.KeyEvent("r"))
	until(t, ctx, `document.activeElement.isContentEditable`)
	insert(t, ctx, "Thank you, I will pick them up at five.")
	shot(t, ctx, "webmail-pane")
}

// TestDemoInvitation accepts the open invitation, and follows its card to the calendar.
func TestDemoInvitation(t *testing.T) {
	ctx := browser(t, oneProcess...)
	bin, err := process.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	url := process.StartDemo(t, bin).Find(`Webmail: (\S+)`)[0]
	logInToDemo(t, ctx, url)
	shown(t, ctx, "Welcome to the Covey demo")
	open(t, ctx, link(t, ctx, "Invitation: Catalog review"))
	shown(t, ctx, "Dentist")
	shot(t, ctx, "demo-conflict")
	until(t, ctx, `!document.querySelector(".event [value=apply]")`)
	clickOn(t, ctx, `document.querySelector(".event [value=yes]")`)
	shown(t, ctx, "Your response: Yes.")
	do(t, ctx, chromedp.EmulateViewport(390, 800))
	shot(t, ctx, "demo-conflict-phone")
	open(t, ctx, url)
	open(t, ctx, link(t, ctx, "Invitation: Catalog review"))
	for _, want := range []string{"will attend", "Meeting room 2", "Your response: Yes."} { // the reply and the invitation
		shown(t, ctx, want)
	}
	until(t, ctx, `!document.body.textContent.includes("cannot change the calendar")`)
	checkFit(t, ctx, "answered invitation")
	shot(t, ctx, "demo-answered-phone")
	do(t, ctx, chromedp.EmulateViewport(1440, 900))
	clickOn(t, ctx, `document.querySelector(".event a[href^='/calendar?']")`)
	until(t, ctx, `location.pathname==="/calendar"&&document.body.innerText.includes("Catalog review")`)
	open(t, ctx, url+"calendar?view=week")
	shown(t, ctx, "Poster print run")
	shown(t, ctx, "Team breakfast") // in the office calendar
	shot(t, ctx, "demo-week")
	do(t, ctx, chromedp.EmulateViewport(390, 800))
	open(t, ctx, url+"calendar?view=agenda")
	until(t, ctx, `document.querySelector(".cal-shared .cal-owner")?.checkVisibility()`)
	checkFit(t, ctx, "agenda")
	shot(t, ctx, "demo-agenda-phone")
	do(t, ctx, chromedp.EmulateViewport(1440, 900))
	open(t, ctx, url+"settings/calendars/office")
	shown(t, ctx, "Meeting room 1")
	clickOn(t, ctx, `document.querySelector(".app[href='/contacts']")`)
	shown(t, ctx, "Colleagues")
	until(t, ctx, `/room1@example.org\s+Room/.test(document.querySelector(".directory").innerText)`)
	shot(t, ctx, "demo-colleagues")
}
