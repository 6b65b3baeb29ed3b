package webmail

import (
	"image/color"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// TestWideMail checks that the end of wide mail is visible on a phone.
func TestWideMail(t *testing.T) {
	ctx := browser(t)
	r := newReader(t)
	r.options.Measure = true
	table := func(width string) string {
		return `<table width=` + width + ` style="min-width:` + width + `px"><td>Start<td align=right><b id=end>End</b></table>`
	}
	for name, html := range map[string]string{
		"newsletter":     table("600"),
		"report":         table("1200"),
		"centered":       `<center>` + table("700") + `</center>`,
		"right to left":  `<body dir=rtl>` + table("700"),
		"wide body":      `<body style="width:800px;padding:20px">` + table("800"),
		"hidden":         `<style>html,body{overflow-x:hidden}</style>` + table("700"),
		"wrapper":        `<div style="overflow:hidden">` + table("700") + `</div>`,
		"small print":    `<p style="white-space:nowrap;font-size:9px">` + strings.Repeat("small print ", 18) + `<b id=end>End</b>`,
		"preformatted":   `<pre>` + strings.Repeat("a long line ", 60) + `<b id=end>End</b></pre>`,
		"in quoted text": `Yes.<blockquote type=cite>` + table("700") + `</blockquote>`,
	} {
		r.mails = []string{"Content-Type: text/html\r\n\r\n" + html}
		do(t, ctx, chromedp.EmulateViewport(390, 700), chromedp.Navigate(r.URL+"/frame?n=0"), drawn)
		script(t, ctx, `document.querySelector("summary")?.click()`)
		do(t, ctx, drawn, drawn)
		const visible = `(r=>r.left>=0&&r.right<=innerWidth&&document.elementFromPoint(r.x+r.width/2,r.y+r.height/2)?.id==="end")(document.querySelector("#end").getBoundingClientRect())`
		if !ask(t, ctx, chromedp.Evaluate[bool](visible)) {
			t.Errorf("%s is clipped", name)
		}
	}

	// A wider window, as after turning the phone, restores the size.
	r.mails = []string{"Content-Type: text/html\r\n\r\n" + table("600")}
	do(t, ctx, chromedp.Navigate(r.URL+"/frame?n=0"), drawn, chromedp.EmulateViewport(800, 700))
	until(t, ctx, `document.querySelector("table").getBoundingClientRect().width===600`)
}

// TestMailFollowsTheme checks the color that the reader sees behind an HTML message.
func TestMailFollowsTheme(t *testing.T) {
	ctx := browser(t, oneProcess...)
	n, at := serve(t)
	c := connect(t, n, "ann@example.org")
	mails := []struct {
		subject, html string
		follows       bool
	}{
		{"Plain", `<p>Thursday works. See <a href="https://example.net/">the plan</a>.</p><blockquote type=cite>Which day?</blockquote>`, true},
		{"Outlook", `<div style="color:rgb(0,0,0);background-color:white">Thursday works. See <a href="https://example.net/">the plan</a>.</div>`, true},
		{"Colored", `<table width=900 style="min-width:900px;color:navy"><td>Thursday works.<td align=right>Right edge</table>`, false},
	}
	for _, m := range mails {
		if _, err := c.Append("INBOX", "From: bob@example.org\r\nSubject: "+m.subject+"\r\nContent-Type: text/html\r\n\r\n"+m.html+"\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	logIn(t, ctx, at, "ann@example.org")
	for _, m := range mails {
		do(t, ctx, chromedp.EmulateViewport(390, 700), chromedp.Navigate(at))
		open(t, ctx, link(t, ctx, m.subject))
		for _, scheme := range []string{"light", "dark"} {
			do(t, ctx, paper(scheme), drawn)
			corner := ask(t, ctx, chromedp.Evaluate[[]int](`(r=>[r.x+4|0,r.y+4|0])(document.querySelector("iframe").getBoundingClientRect())`))
			gray := color.GrayModel.Convert(picture(t, ctx, "theme-"+m.subject+"-"+scheme).At(corner[0], corner[1])).(color.Gray)
			if dark := gray.Y < 128; dark != (m.follows && scheme == "dark") {
				t.Errorf("%s in the %s theme has a background of %v", m.subject, scheme, gray)
			}
		}
	}
}
