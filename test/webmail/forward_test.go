package webmail

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// A forward shows the original's table and styles in the editor, and sends them, also after the page was loaded again. A reply does
// so from the plain-text editor.
func TestForwardKeepsFormatting(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	message := "From: ann@example.org\nTo: alice@example.org\nSubject: Order\nMessage-ID: <1@x>\nContent-Type: text/html\n\n" +
		"<style>.old{text-decoration:line-through;color:#c00}</style><h2>Order 7731</h2><p>Price: <s>$120</s> $95. Delivery <span class=old>Monday</span> Friday. See the attached terms.</p>\n" +
		"<table border=1 cellpadding=6 style='border-collapse:collapse'><tr><th>Item<th>Shipped<th>Cancelled<tr><td>Pipe<td><td>40<tr><td>Valve<td>12<td></table>\n" +
		"<p>10<sup>3</sup></p><ol start=5 type=a><li>five<li value=9>nine</ol><ol reversed><li>two<li>one</ol>\n"
	if _, err := connect(t, n, "alice@example.org").Append("INBOX", strings.ReplaceAll(message, "\n", "\r\n")); err != nil {
		t.Fatal(err)
	}
	logIn(t, ctx, url, "alice@example.org")
	const shown = `document.querySelectorAll(".rich td").length===6&&getComputedStyle(document.querySelector(".rich span")).textDecorationLine==="line-through"`
	send := func() {
		t.Helper()
		script(t, ctx, `confirm=()=>false;document.querySelector("[formaction='/send']").click()`) // the quote's "attached" prompts nobody
		until(t, ctx, `document.querySelector(".note")?.textContent.includes("Sent to ")`)
	}

	do(t, ctx, chromedp.Navigate(url+"/write?answer=forward&folder=INBOX&uid=1"))
	until(t, ctx, shown)
	typeIn(t, ctx, "[name=to]", "bob@example.org")
	typeIn(t, ctx, ".rich", "My note")
	until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	picture(t, ctx, "write-forward")
	address := ask(t, ctx, chromedp.Evaluate[string](`location.href`))
	do(t, ctx, chromedp.Navigate("about:blank"), chromedp.Navigate(address))
	until(t, ctx, shown)
	if got := ask(t, ctx, chromedp.Evaluate[string](`new FormData(document.querySelector(".letter")).get("text")`)); !strings.Contains(got, "Pipe |  | 40") || !strings.Contains(got, "~~Monday~~") ||
		!strings.Contains(got, "10^3\ne. five\ni. nine\n2. two\n1. one") {
		t.Errorf("as plain text: %q", got)
	}
	send()

	preferPlainText(t, ctx, url)
	do(t, ctx, chromedp.Navigate(url+"/write?answer=reply&folder=INBOX&uid=1"))
	script(t, ctx, `document.querySelector("[name=to]").value="bob@example.org"`)
	typeIn(t, ctx, "[name=text]", "My note")
	picture(t, ctx, "write-reply")
	send()

	script(t, ctx, `document.querySelector("[action='/logout'] button").click()`)
	until(t, ctx, `location.pathname==="/login"`)
	logIn(t, ctx, url, "bob@example.org")
	for _, uid := range []string{"1", "2"} {
		got := ask(t, ctx, chromedp.Evaluate[string](`fetch("/frame?folder=INBOX&uid=`+uid+`").then(r=>r.text())`, chromedp.EvalAwaitPromise))
		for _, want := range []string{"My note", "<s>$120</s>", `<span style="text-decoration:line-through;color:#c00">Monday`, "<td>Pipe</td><td></td><td>40</td>"} {
			if !strings.Contains(got, want) {
				t.Errorf("message %s lacks %q:\n%s", uid, want, got)
			}
		}
	}
}
