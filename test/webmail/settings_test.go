package webmail

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/test/process"
)

// Somebody logs in, changes the profile, and sees from where.
func TestSettings(t *testing.T) {
	if os.Getenv("COVEY_SCENARIOS") == "" {
		t.Skip("skipped; run it with: make scenarios")
	}
	dir := t.TempDir()
	bin, err := process.Build(dir) // first: the browser has its time
	if err != nil {
		t.Fatal(err)
	}
	ctx := browser(t)
	n := process.Start(t, bin, dir+"/data", "COVEY_LISTEN_HTTP=127.0.0.1:0")
	if err := n.AddUsers(ctx, "example.org", "alice"); err != nil {
		t.Fatal(err)
	}
	fill := func(fields ...string) string {
		var b strings.Builder
		for i := 0; i < len(fields); i += 2 {
			b.WriteString("document.querySelector('main [name=" + fields[i] + "]').value='" + fields[i+1] + "';")
		}
		return b.String() + "document.querySelector('main button.main').click()"
	}
	shows := func(text string) { // on this page or the next one
		t.Helper()
		script := "document.readyState==='complete'&&!!document.querySelector('main')?.innerText.includes('" + text + "')"
		for {
			if there, err := chromedp.Run(ctx, chromedp.Evaluate[bool](script)); err == nil && there {
				return
			}
			select {
			case <-time.After(20 * time.Millisecond):
			case <-ctx.Done():
				t.Fatalf("no page with %q", text)
			}
		}
	}
	open := func(path string) chromedp.Action[chromedp.Void] {
		return chromedp.Navigate("http://" + n.Addr("http") + path)
	}
	run := func(script string) chromedp.Action[chromedp.Void] { return chromedp.Evaluate[chromedp.Void](script) }
	do(t, ctx, chromedp.EmulateViewport(1440, 900), open("/settings"), run(fill("user", "alice", "password", "alice")))
	shows("Profile")
	do(t, ctx, run(fill("name", "Alice Virtanen", "phone", "+358 1 234")))
	shows("Profile saved.")
	if got := ask(t, ctx, chromedp.Evaluate[string]("document.querySelector('[name=name]').value")); got != "Alice Virtanen" {
		t.Errorf("the name is %q", got)
	}
	do(t, ctx, open("/settings/password"))
	shows("App passwords")
	// Until there is an answer the browser keeps what was typed, but no password.
	kept := ask(t, ctx, chromedp.Evaluate[string](`(async()=>{const send=HTMLFormElement.prototype.submit;HTMLFormElement.prototype.submit=()=>{};
		const f=document.querySelector("#apps > form").elements;f.name.value="Tablet";f.old.value="alice";f.do.click();
		let s;while(!(s=sessionStorage.getItem("sent")))await new Promise(ok=>setTimeout(ok,20));
		sessionStorage.removeItem("sent");HTMLFormElement.prototype.submit=send;return s})()`, chromedp.EvalAwaitPromise))
	if !strings.Contains(kept, "Tablet") || strings.Contains(kept, `"old"`) {
		t.Errorf("the browser keeps %s", kept)
	}
	do(t, ctx, open("/settings/password"))
	shows("App passwords")
	do(t, ctx, run(`const f=document.querySelector("#apps > form").elements;f.name.value="Phone";f.old.value="alice";f.do.click()`))
	shows("It will not be shown again.")
	picture(t, ctx, "settings-apppassword")
	for _, filter := range []string{
		`f.text[0].value="invoice";f.part[0].value="3";f.to.value="Archive";f.star.click()`,
		`f.text[0].value="boss@example.org";f.text[1].value="Plan für die Messe in Łódź";f.part[1].value="3";f.star.click();f.goon.click()`,
	} {
		do(t, ctx, open("/settings/filters?edit=0"))
		shows("New filter")
		do(t, ctx, run("{const f=document.querySelector('main form').elements;"+filter+";f.do.click()}"))
		shows("Filter saved.")
	}
	for _, page := range []struct{ path, text, name string }{
		{"/settings", "Email addresses", "profile"}, {"/settings/mail", "Signature", "preferences"}, {"/settings/password", "App passwords", "password"},
		{"/settings/password/factor", "Set up", "factor"}, {"/settings/filters", "New filter", "filters"}, {"/settings/filters?edit=2", "Edit filter", "filter"},
		{"/settings/vacation", "Send automatic replies", "vacation"}, {"/settings/logins", "this browser", "logins"},
	} {
		do(t, ctx, chromedp.EmulateViewport(1440, 900), open(page.path))
		shows(page.text)
		picture(t, ctx, "settings-"+page.name)
		do(t, ctx, chromedp.EmulateViewport(360, 740))
		picture(t, ctx, "settings-"+page.name+"-phone")
		if wide := ask(t, ctx, chromedp.Evaluate[float64]("document.documentElement.scrollWidth")); wide > 360 {
			t.Errorf("%s is %v px wide on a phone", page.path, wide)
		}
	}
	if buttons := ask(t, ctx, chromedp.Evaluate[float64]("document.querySelectorAll('button[name=session]').length")); buttons != 1 {
		t.Errorf("%v buttons for one session", buttons)
	}

	// Who chooses no time zone has that of each device: the page does not choose one.
	do(t, ctx, chromedp.EmulateViewport(1440, 900), open("/settings/mail"))
	shows("Signature")
	if zone := ask(t, ctx, chromedp.Evaluate[string]("document.querySelector('[name=zone]').value")); zone != "" {
		t.Errorf("the page has chosen the time zone %s", zone)
	}

	// A signature that is too long is rejected, but stays in the form.
	do(t, ctx, run("document.querySelector('.rich').textContent='я'.repeat(4001);document.querySelector('main button.main').click()"))
	shows("A signature can have at most")
	keptSignature := func() {
		t.Helper()
		shows("Date and time format")
		if n := ask(t, ctx, chromedp.Evaluate[float64]("document.querySelector('.rich').textContent.length")); n != 4001 {
			t.Errorf("%v letters of the signature are left", n)
		}
	}
	keptSignature()
	// Nor is it where the answer is a page without the form.
	do(t, ctx, run("document.querySelector('[name=undo]').selectedOptions[0].value='x';document.querySelector('main button.main').click()"))
	shows("The request is not valid")
	do(t, ctx, run("document.querySelector('.server a').click()"))
	keptSignature()
}
