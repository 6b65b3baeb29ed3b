package webmail

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/nodetest"
)

// served starts a node with webmail, where a letter can be taken back for a time, and returns the
// URL. u0@example.org and some others have mailboxes there, with the password secret.
func served(t *testing.T, undo time.Duration) string {
	t.Helper()
	at := servertest.Address(t)
	nodetest.Started(t, 1, nodetest.Options{Configure: func(cfg *node.Config) {
		cfg.Listen.HTTP, cfg.Limits.UndoSend = []string{at}, node.Duration(undo)
	}})
	return "http://" + at
}

// sees waits until a script says yes of the page that is shown.
func sees(t *testing.T, ctx context.Context, script string) {
	t.Helper()
	nodetest.WaitFor(t, "the page has "+script, func() bool {
		yes, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("Boolean("+script+")")) // an error: it is being loaded
		return err == nil && yes
	})
}

// press fills in fields of the page, given as name, value, name, value …, and presses a button.
func press(t *testing.T, ctx context.Context, button string, fields ...string) {
	t.Helper()
	script := ""
	for i := 0; i < len(fields); i += 2 {
		script += fmt.Sprintf(`{const e=%s;e[e.matches(".rich")?"innerText":"value"]=%q}`, visibleField("[name="+fields[i]+"]"), fields[i+1])
	}
	do(t, ctx, chromedp.Evaluate[chromedp.Void](script+"document.querySelector("+strconv.Quote(button)+").click()"))
}

const (
	whenText = `document.body.innerText.includes(%q)`
	onWrite  = `location.pathname==="/write"&&document.querySelector("[name=text]")`
)

func text(s string) string { return fmt.Sprintf(whenText, s) }

// Somebody takes a message back, changes it and has it wait for a morning, then sends it after
// all. The offer to undo goes by itself.
func TestUndoAndLater(t *testing.T) {
	ctx := browser(t)
	base := served(t, time.Minute) // browsers are slow on a busy machine
	do(t, ctx, chromedp.EmulateViewport(1200, 800), chromedp.Navigate(base))
	press(t, ctx, "form button.main", "user", "u0@example.org", "password", "secret")
	sees(t, ctx, text("Your inbox is empty."))

	do(t, ctx, chromedp.Navigate(base+"/write"))
	press(t, ctx, "[formaction='/send']", "to", "u0@example.org", "subject", "Hasty", "text", "Dear all")
	sees(t, ctx, text("Sent to "))
	picture(t, ctx, "undo")
	do(t, ctx, chromedp.Navigate(base+"/contacts")) // who looks at something else first can still take it back
	sees(t, ctx, text("Sent to "))
	press(t, ctx, ".note button")
	sees(t, ctx, onWrite+`.value.startsWith("Dear all")`)

	press(t, ctx, "[formaction='/later']", "subject", "Considered")
	sees(t, ctx, `document.querySelector("[name=zone]")?.value===Intl.DateTimeFormat().resolvedOptions().timeZone`)
	picture(t, ctx, "later")
	press(t, ctx, "[value=tomorrow]")
	sees(t, ctx, text("Your message will be sent on "))
	do(t, ctx, chromedp.Navigate(base+"/settings/mail"))
	press(t, ctx, "main button.main", "undo", "5") // from here on nothing has to be done in time
	sees(t, ctx, text("Settings saved."))
	do(t, ctx, chromedp.Navigate(base+"/scheduled"))
	sees(t, ctx, text("Considered"))
	picture(t, ctx, "scheduled")
	press(t, ctx, "[value=now]")
	sees(t, ctx, text("Sent to "))
	sees(t, ctx, `document.querySelector(".note")&&!document.querySelector(".note button")`)
	nodetest.WaitFor(t, "the message arrives", func() bool {
		do(t, ctx, chromedp.Navigate(base))
		return ask(t, ctx, chromedp.Evaluate[bool](text("Considered")))
	})

	// Times to choose from are those of the zone that was set, and an hour from now is offered. A file may be forgotten in these letters, too.
	do(t, ctx, chromedp.Navigate(base+"/settings/mail"))
	press(t, ctx, "main button.main", "zone", "Pacific/Kiritimati")
	sees(t, ctx, text("Settings saved."))
	do(t, ctx, chromedp.Navigate(base+"/write"), chromedp.Evaluate[chromedp.Void](`confirm=()=>!sessionStorage.setItem("asked","yes")`))
	press(t, ctx, "[formaction='/later']", "to", "u0@example.org", "subject", "See the attached plan")
	sees(t, ctx, `document.querySelector("[name=at]")&&sessionStorage.getItem("asked")`)
	if off := ask(t, ctx, chromedp.Evaluate[float64](`Math.abs(new Date(document.querySelector("[name=at]").value+"Z")-Date.now()-15*36e5)/6e4`)); off > 5 {
		t.Errorf("the time is %v minutes off", off)
	}
}

// The button of the browser that leads back to a letter which was sent says so, and leads on.
func TestBackAfterSending(t *testing.T) {
	ctx := browser(t)
	base := served(t, 0)
	do(t, ctx, chromedp.Navigate(base))
	press(t, ctx, "form button.main", "user", "u0@example.org", "password", "secret")
	sees(t, ctx, text("Your inbox is empty."))
	do(t, ctx, chromedp.Navigate(base+"/write"))
	press(t, ctx, "[formaction='/save']", "to", "u0@example.org", "subject", "Once", "text", "Dear all")
	sees(t, ctx, text("Draft saved."))
	press(t, ctx, "[formaction='/send']")
	sees(t, ctx, text("Sent to "))
	do(t, ctx, chromedp.Evaluate[chromedp.Void](`document.title="before";history.back()`))
	sees(t, ctx, `location.pathname==="/"&&document.title!=="before"&&`+text("Your message was sent."))
}
