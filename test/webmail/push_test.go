package webmail

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/serviceworker"
	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/service/push"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/pushtest"
	"github.com/covey-mail/covey/node"
)

// fakePushManager replaces the browser's push service. It keeps the subscription in localStorage, numbers
// the endpoints, and records whether the first subscription was requested during a click.
const fakePushManager = `{
	const origin = %q, keys = {p256dh: %q, auth: %q};
	const current = async () => {
		const s = JSON.parse(localStorage.getItem("fake"));
		return s && {
			endpoint: s.endpoint, toJSON: () => ({endpoint: s.endpoint, keys}), unsubscribe: async () => localStorage.removeItem("fake"),
			options: {applicationServerKey: Uint8Array.from(atob(s.key.replaceAll("-", "+").replaceAll("_", "/")), (c) => c.charCodeAt(0)).buffer},
		};
	};
	PushManager.prototype.getSubscription = current;
	PushManager.prototype.subscribe = ({applicationServerKey: key}) => {
		localStorage.duringClick ??= window.event?.type === "click";
		if (!localStorage.fake) {
			localStorage.count = Number(localStorage.count ?? 0) + 1;
			localStorage.fake = JSON.stringify({key, endpoint: origin + "/" + localStorage.count});
		}
		return current();
	};
}`

func onEveryPage(t *testing.T, ctx context.Context, source string) {
	t.Helper()
	if _, err := chromedp.Call(ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: source}); err != nil {
		t.Fatal(err)
	}
}

// deliverPush passes a decrypted push message to the service worker.
func deliverPush(t *testing.T, ctx context.Context, origin, data string) {
	t.Helper()
	events := chromedp.Events(ctx, serviceworker.WorkerRegistrationUpdated)
	for _, command := range []cdp.Command[cdp.Empty, cdp.Empty]{serviceworker.Disable, serviceworker.Enable} {
		if _, err := chromedp.Call(ctx, command, cdp.Empty{}); err != nil {
			t.Fatal(err)
		}
	}
	for e, err := range events {
		if err != nil {
			t.Fatal(err)
		}
		if len(e.Registrations) > 0 {
			message := serviceworker.DeliverPushMessageParams{Origin: origin, RegistrationID: e.Registrations[0].RegistrationID, Data: data}
			if _, err := chromedp.Call(ctx, serviceworker.DeliverPushMessage, message); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
}

// serviceWorker returns a context that runs scripts in the service worker, which must be running.
func serviceWorker(t *testing.T, ctx context.Context) context.Context {
	t.Helper()
	targets, err := chromedp.Targets(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, target := range targets {
		if strings.Contains(target.URL, "notify-worker.js") {
			worker, cancel := chromedp.NewContext(ctx, chromedp.WithTargetID(target.TargetID))
			t.Cleanup(cancel)
			return worker
		}
	}
	t.Fatal("the service worker is not running")
	return nil
}

// awaitPromise waits until an asynchronous expression has a value.
func awaitPromise(t *testing.T, ctx context.Context, expression, want string) {
	t.Helper()
	script(t, ctx, `window.latest=null`)
	until(t, ctx, fmt.Sprintf(`(%s).then((v)=>window.latest=String(v)),window.latest===%q`, expression, want))
}

func TestPushInTheBrowser(t *testing.T) {
	ctx := browser(t)
	_, url := serve(t, func(cfg *node.Config) {
		cfg.Outbound.Disabled = false
		cfg.Outbound.Resolver = []string{dnsstub.Start(t, 0).Addr()}
	})
	remote := pushtest.New(t)
	service := httptest.NewTLSServer(remote) // the node may not connect to loopback
	defer service.Close()
	keys := remote.Form("")
	onEveryPage(t, ctx, fmt.Sprintf(fakePushManager, service.URL, keys.Get("p256dh"), keys.Get("auth")))
	grant := cdpbrowser.SetPermissionParams{Permission: &cdpbrowser.PermissionDescriptor{Name: "notifications"}, Setting: "granted", Origin: url}
	if _, err := chromedp.CallBrowser(ctx, cdpbrowser.SetPermission, grant); err != nil {
		t.Fatal(err)
	}
	const (
		subscribed    = `fetch("/settings/push").then((r)=>r.json()).then((s)=>s.subscribed)`
		notifications = `navigator.serviceWorker.getRegistration("/static/").then((r)=>r.getNotifications()).then((l)=>l.map((n)=>[n.title,n.body,n.data].join("|")))`
	)
	awaitEndpoint := func(number int) {
		t.Helper()
		until(t, ctx, fmt.Sprintf(`JSON.parse(localStorage.push).endpoint.endsWith("/%d")`, number))
		awaitPromise(t, ctx, subscribed, "true")
	}

	logIn(t, ctx, url, "alice@example.org")

	// Notifications that were turned on in an earlier version do not subscribe.
	script(t, ctx, `localStorage["notify "+document.documentElement.dataset.user]="on"`)
	do(t, ctx, chromedp.EmulateViewport(390, 700, chromedp.EmulateMobile), chromedp.Navigate(url+"/settings/notifications"))
	until(t, ctx, text("To also get them while webmail is closed"))
	awaitPromise(t, ctx, `navigator.locks.request("push",()=>"fake" in localStorage)`, "false")
	script(t, ctx, `document.querySelector("#notify button").click()`)
	until(t, ctx, text("Notifications are off in this browser."))
	until(t, ctx, `document.querySelector("#notify").dataset.ready==="true"`)
	worker := serviceWorker(t, ctx)
	script(t, ctx, `document.querySelector("#notify button").click()`)
	until(t, ctx, text("They also arrive while webmail is closed"))
	until(t, ctx, `localStorage.duringClick==="true"`)
	awaitEndpoint(1)
	script(t, ctx, `document.querySelector("#notify .test").click()`)
	until(t, ctx, text("could not reach the push service 127.0.0.1"))
	script(t, ctx, `document.querySelector("#notify").scrollIntoView()`)
	shot(t, ctx, "push")
	until(t, ctx, `document.documentElement.scrollWidth<=390`)
	script(t, ctx, `document.querySelector("#notify input").click()`)
	until(t, ctx, `JSON.parse(localStorage.push).details===false`)

	// The service worker shows every message, also one that it cannot read.
	// Chromium forgets a notification if getNotifications runs while it is being shown, so that is not polled.
	script(t, worker, `const show=registration.showNotification.bind(registration);
		registration.showNotification=(...args)=>show(...args).then(()=>self.shown=true)`)
	wantShown := func(data, want string) {
		t.Helper()
		script(t, worker, `self.shown=false`)
		deliverPush(t, ctx, url, data)
		until(t, worker, `self.shown`)
		awaitPromise(t, ctx, notifications, want)
	}
	data, _ := json.Marshal(push.Notification{Title: "Bob", Body: "Lunch <today>", URL: "/message?uid=1", Tag: "many"})
	wantShown("not JSON", "Covey||/")
	wantShown(string(data), "Bob|Lunch <today>|/message?uid=1")

	// DevTools cannot tap a notification or expire a subscription, so the worker gets the events from a script.
	const tap = `(async()=>{
		const [notification]=await registration.getNotifications();
		clients.openWindow=async(url)=>url;
		return dispatch(new NotificationEvent("notificationclick",{notification}));
	})()`
	script(t, worker, `self.dispatch=(event)=>new Promise((ok)=>self.dispatchEvent(Object.assign(event,{waitUntil:ok})))`)
	if got := ask(t, worker, chromedp.Evaluate[string](tap, chromedp.EvalAwaitPromise)); got != "/message?uid=1" {
		t.Errorf("a tap opens %q", got)
	}
	awaitPromise(t, ctx, notifications, "")
	byName := strings.Replace(service.URL, "127.0.0.1", "localhost", 1)
	renewed := fmt.Sprintf(`{endpoint:%q,keys:{p256dh:%q,auth:%q}}`, byName, keys.Get("p256dh"), keys.Get("auth"))
	change := `dispatch(Object.assign(new ExtendableEvent("pushsubscriptionchange"),{newSubscription:{toJSON:()=>(` + renewed + `)}}))`
	do(t, worker, chromedp.Evaluate[chromedp.Void](change, chromedp.EvalAwaitPromise))
	script(t, ctx, `document.querySelector("#notify .test").click()`)
	until(t, ctx, text("could not reach the push service localhost"))
	wantShown("{}", "Covey||/")

	// Any page replaces a subscription that the server has deleted, or that is for another key.
	do(t, ctx, chromedp.Evaluate[chromedp.Void](`fetch("/settings/push/off",{method:"POST"}).then((r)=>r.ok)`, chromedp.EvalAwaitPromise))
	do(t, ctx, chromedp.Navigate(url+"/"))
	awaitEndpoint(2)
	script(t, ctx, `localStorage.fake=JSON.stringify({...JSON.parse(localStorage.fake),key:"AAAA"})`)
	do(t, ctx, chromedp.Navigate(url+"/settings/notifications"))
	awaitEndpoint(3)

	// Another user does not inherit it. The first one gets a new one after logging in again.
	logInOver := func(user string) {
		t.Helper()
		login := fmt.Sprintf(`fetch("/login",{method:"POST",body:new URLSearchParams({user:%q,password:"secret"})}).then((r)=>r.ok)`, user)
		do(t, ctx, chromedp.Evaluate[chromedp.Void](login, chromedp.EvalAwaitPromise), chromedp.Navigate(url+"/settings/notifications"))
	}
	logInOver("bob@example.org")
	until(t, ctx, text("Notifications are off in this browser.")+`&&!localStorage.fake&&!localStorage.push`)
	awaitPromise(t, ctx, notifications, "")
	logInOver("alice@example.org")
	awaitEndpoint(4)

	script(t, ctx, `document.querySelector("#notify button").click()`)
	until(t, ctx, `!localStorage.fake&&!localStorage.push`)
	awaitPromise(t, ctx, subscribed, "false")

	// Safari on an iPhone has notifications only in the installed app.
	onEveryPage(t, ctx, `delete window.Notification;navigator.standalone=false`)
	do(t, ctx, chromedp.Navigate(url+"/settings/notifications"))
	until(t, ctx, text("Add to Home Screen"))
}
