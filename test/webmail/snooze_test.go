package webmail

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// A user snoozes a conversation by keyboard, in the browser's time zone, and takes it back early.
func TestSnooze(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	do(t, ctx, chromedp.EmulateViewport(1440, 900))
	open(t, ctx, at)
	script(t, ctx, rowWith("night train")+`.querySelector("a").focus()`)
	do(t, ctx, chromedp.KeyEvent("b"))
	sees(t, ctx, `document.querySelector("[name=zone]")?.value&&document.activeElement.value==="later"`)
	rules(t, ctx, "snooze")
	do(t, ctx, chromedp.KeyEvent(kb.Tab+kb.Enter))
	sees(t, ctx, text("1 conversation snoozed until ")+"&&!"+text("night train"))

	open(t, ctx, at+"/?folder=Snoozed")
	sees(t, ctx, `new Date(document.querySelector(".place time").dateTime).getHours()===8`)
	rules(t, ctx, "snoozed")
	open(t, ctx, link(t, ctx, "night train"))
	sees(t, ctx, text("Snoozed until "))
	rules(t, ctx, "snoozed conversation")
	press(t, ctx, ".open [value=snooze]")
	sees(t, ctx, text("Unsnooze"))
	press(t, ctx, "[value=unsnooze]")
	sees(t, ctx, text("No messages in Snoozed."))
	open(t, ctx, at)
	sees(t, ctx, `document.querySelector(".rows li").innerText.includes("night train")`)
}
