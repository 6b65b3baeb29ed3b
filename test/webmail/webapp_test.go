package webmail

import (
	"context"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// recordNotifications makes a tab's page keep the notifications that it shows in window.shown.
func recordNotifications(t *testing.T, ctx context.Context) {
	t.Helper()
	until(t, ctx, `document.readyState==="complete"`)
	script(t, ctx, `window.shown=[];window.Notification=class extends Notification{constructor(...a){super(...a);shown.push(this)}}`)
}

// TestWebApp checks that Chromium can install webmail, and that one of two tabs announces new mail.
func TestWebApp(t *testing.T) {
	ctx := browser(t)
	n, url := serve(t)
	c := connect(t, n, "alice@example.org")
	deliver := func(folder, subject string) {
		t.Helper()
		if _, err := c.Append(folder, "From: Bob Jones <bob@example.org>\r\nSubject: "+subject+"\r\n\r\nhello\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	deliver("INBOX", "Earlier")
	logIn(t, ctx, url, "alice@example.org")
	installable, err := chromedp.Call(ctx, page.GetInstallabilityErrors, cdp.Empty{})
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range installable.InstallabilityErrors {
		t.Errorf("not installable: %s", e.ErrorID)
	}
	grant := cdpbrowser.SetPermissionParams{Permission: &cdpbrowser.PermissionDescriptor{Name: "notifications"}, Setting: "granted", Origin: url}
	if _, err := chromedp.CallBrowser(ctx, cdpbrowser.SetPermission, grant); err != nil {
		t.Fatal(err)
	}

	do(t, ctx, chromedp.Navigate(url+"/settings/notifications"))
	recordNotifications(t, ctx)
	until(t, ctx, text("Notifications are off in this browser."))
	script(t, ctx, `document.querySelector("#notify button").click()`)
	until(t, ctx, text("Notifications are on in this browser."))
	script(t, ctx, `document.querySelector("#notify").scrollIntoView()`)
	shot(t, ctx, "notifications")

	other, closeTab := chromedp.NewContext(ctx)
	defer closeTab()
	do(t, other, chromedp.Navigate(url+"/"))
	recordNotifications(t, other)
	deliver("Junk", "Spam")
	deliver("INBOX", "Lunch <today>")
	until(t, ctx, `shown.map(n=>n.title+": "+n.body).join()==="Bob Jones: Lunch <today>"`)

	// The other tab takes over, and does not repeat what the first has shown.
	until(t, other, `localStorage.getItem("notify "+document.documentElement.dataset.user+" /")?.includes('"after":"2"')`)
	do(t, ctx, chromedp.Navigate("about:blank"))
	deliver("INBOX", "Dinner")
	until(t, other, `shown.map(n=>n.body).join()==="Dinner"`)
	script(t, other, `shown[0].dispatchEvent(new Event("click"))`)
	until(t, other, `location.pathname==="/message"&&document.title.includes("Dinner")`)

	// On phones, the constructor throws and a service worker shows the notification.
	until(t, other, `document.readyState==="complete"`)
	script(t, other, `window.Notification=class extends Notification{constructor(){throw new TypeError()}};`+
		`const show=ServiceWorkerRegistration.prototype.showNotification;`+
		`ServiceWorkerRegistration.prototype.showNotification=async function(title,o){await show.call(this,title,o);window.fromWorker=o.body}`)
	deliver("INBOX", "Breakfast")
	until(t, other, `window.fromWorker==="Breakfast"&&!navigator.serviceWorker.controller`)
}
