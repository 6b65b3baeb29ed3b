package webmail

import (
	"context"
	"testing"

	"github.com/chromedp/chromedp"
)

// TestTranslatedLayout checks that translated labels fit on a phone, and in the toolbars of a laptop.
func TestTranslatedLayout(t *testing.T) {
	for _, language := range []string{"de", "ja", "en-XA"} {
		t.Run(language, func(t *testing.T) {
			ctx := browser(t, chromedp.Flag("accept-lang", language))
			url := filled(t)
			visit := func(page string) {
				t.Helper()
				open(t, ctx, page)
				wantValue(t, ctx, `document.documentElement.lang`, language)
				script(t, ctx, `document.querySelector(".rows [name=uid]")?.click()`) // shows a list's toolbar
				checkFit(t, ctx, page)
			}
			phone := chromedp.EmulateViewport(360, 740)
			do(t, ctx, phone)
			visit(url + "/login")

			logIn(t, ctx, url, "ann@example.org")
			conversation := link(t, ctx, "night train")
			invitation := link(t, ctx, "Review of the plan")
			do(t, ctx, chromedp.EmulateViewport(1280, 800))
			visit(url)
			visit(conversation)

			do(t, ctx, phone)
			visit(conversation)
			visit(invitation)
			for _, path := range []string{"/", "/?only=attachments&sort=oldest", "/write", "/search?q=plan", "/search?q=zzzz", "/contacts#contact", "/folders", "/settings/filters?edit=0"} {
				visit(url + path)
			}
			tabs := ask(t, ctx, chromedp.Evaluate[[]string](`[...document.querySelectorAll(".tabs a")].map(a=>a.href)`))
			if len(tabs) == 0 {
				t.Fatal("found no settings tabs")
			}
			for _, tab := range tabs {
				visit(tab)
			}
		})
	}
}

// checkFit reports the elements of the open page that have too little space for their text.
func checkFit(t *testing.T, ctx context.Context, page string) {
	t.Helper()
	const findProblems = `{
		const find = (problem, selector, test) => [...document.querySelectorAll(selector)]
			.filter(e => e.checkVisibility() && !e.matches(".word") && test(e))
			.map(e => e.localName + " " + JSON.stringify(e.innerText.slice(0, 40)) + " " + problem);
		[
			...find("overflows", "html, main, form, button, .acts, .field > :first-child, .rows time", e => e.scrollWidth > e.clientWidth + 1),
			...find("wraps", ".acts button span", e => e.offsetHeight > parseFloat(getComputedStyle(e).lineHeight) * 1.5),
			...find("is too narrow for a host name", ".set dd", e => e.offsetWidth < 140),
		];
	}`
	for _, problem := range ask(t, ctx, chromedp.Evaluate[[]string](findProblems)) {
		t.Errorf("%s: %s", page, problem)
	}
}
