package webmail

import (
	"testing"

	"github.com/chromedp/chromedp"
)

// TestSearch: somebody searches and acts on what is found by keys alone, on two messages and then on more than a
// page shows, and takes both back.
func TestSearch(t *testing.T) {
	ctx := browser(t)
	at := filled(t)
	logIn(t, ctx, at, "ann@example.org")
	const (
		loaded   = `document.readyState==="complete"&&location.pathname==="/search"&&`
		archived = `[...document.querySelectorAll(".rows .place")].filter(p=>p.textContent==="Archive").length`
	)
	until(t, ctx, `document.readyState==="complete"&&document.querySelector(".rows")`)
	typeIn(t, ctx, "[name=q]", "subject:\"two books\" OR subject:ticket\r")
	until(t, ctx, loaded+`document.querySelectorAll(".rows li").length===7&&`+archived+`===0`)
	do(t, ctx, chromedp.KeyEvent("j"), chromedp.KeyEvent("x"), chromedp.KeyEvent("j"), chromedp.KeyEvent("x"))
	shot(t, ctx, "search-selected")
	do(t, ctx, chromedp.KeyEvent("e"))
	until(t, ctx, loaded+`document.querySelector(".note")?.textContent.includes("2 messages archived.")&&`+archived+`===2`)
	do(t, ctx, chromedp.KeyEvent("z"))
	until(t, ctx, loaded+`document.querySelector(".note")?.textContent.includes("2 messages moved to Inbox.")&&`+archived+`===0`)

	do(t, ctx, chromedp.Navigate(at+"/search?q=to:me+older_than:1d"))
	until(t, ctx, loaded+`/^Select all \d+ results$/.test(document.querySelector(".allof")?.textContent)`)
	script(t, ctx, `document.querySelector("[name=all]").click()`)
	shot(t, ctx, "search-all")
	do(t, ctx, chromedp.KeyEvent("#"))
	until(t, ctx, loaded+`document.querySelector(".note")?.textContent.includes("moved to Trash.")&&document.querySelector("main").textContent.includes("No messages found.")`)
	shot(t, ctx, "search-words")
	do(t, ctx, chromedp.KeyEvent("z"))
	until(t, ctx, loaded+`document.querySelectorAll(".rows li").length===50`)
}
