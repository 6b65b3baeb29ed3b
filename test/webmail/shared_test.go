package webmail

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// Alice and Ann answer mail in support@, and Ann loses access while she is writing.
func TestSharedMailbox(t *testing.T) {
	alice, ann := browser(t), browser(t)
	var dir string
	n, url := serve(t, func(cfg *node.Config) { dir = cfg.Node.Data })
	client := admin.NewClient(dir)
	defer client.Close()
	password := "secret"
	if _, err := ops.UserAdd.Call(t.Context(), client, admin.UserRequest{Address: "support@example.org", Password: &password}); err != nil {
		t.Fatal(err)
	}
	imap := connect(t, n, "support@example.org")
	receive := func(subject string) {
		t.Helper()
		if _, err := imap.Append("INBOX", "From: Bob <bob@example.org>\r\nTo: support@example.org\r\nMessage-ID: <"+strings.Fields(subject)[0]+"@example.org>\r\nSubject: "+subject+"\r\n\r\nCan you help?\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	receive("Printer is on fire")

	owner := alice // the same browser, before Alice logs in
	logIn(t, owner, url, "support@example.org")
	for _, user := range []string{"alice@example.org", "ann@example.org"} {
		open(t, owner, url+"/settings/sharing")
		script(t, owner, `document.querySelector("[name=send]").checked=true;document.querySelector("form.set [name=delegate]").value="`+user+`"`)
		press(t, owner, "[value=share]", "access", "full", "old", "secret")
		shown(t, owner, "Shared with "+user)
	}
	rules(t, owner, "sharing")
	do(t, owner, paper("light"))

	for ctx, user := range map[context.Context]string{alice: "alice@example.org", ann: "ann@example.org"} {
		logIn(t, ctx, url, user)
		typeIn(t, ctx, ".account summary", "\r\t\t\r") // by keyboard: open the menu and choose the second mailbox
		shown(t, ctx, "Shared mailbox support@example.org, opened as "+user)
	}
	receive("Invoice is wrong")
	inbox := ask(t, ann, chromedp.Evaluate[string](`location.href`))
	reply := func(ctx context.Context, subject, words string) {
		t.Helper()
		open(t, ctx, link(t, ctx, subject)) // the second message has arrived by a live update
		script(t, ctx, `document.querySelector("[data-key=r]").click()`)
		insert(t, ctx, words)
		until(t, ctx, `document.querySelector(".state").textContent.startsWith("Saved")`)
	}
	script(t, alice, `document.querySelector(".account").open=true`)
	rules(t, alice, "switcher")
	do(t, alice, chromedp.EmulateViewport(1200, 800))
	reply(alice, "Printer", "Please unplug it.")
	reply(ann, "Invoice", "We will send a new invoice")

	// Alice's own mailbox in another tab does not affect her reply.
	ownTab, closeOwn := chromedp.NewContext(alice)
	do(t, ownTab, chromedp.Navigate(url))
	shown(t, ownTab, "Your inbox is empty.")
	const count = `document.querySelector("#mailboxes [data-address='support@example.org'] b")`
	until(t, ownTab, count+`.checkVisibility()===false`) // both messages have been read
	receive("Password reset")
	until(t, ownTab, count+`.checkVisibility()&&`+count+`.textContent==="1 unread"`)
	script(t, ownTab, `document.querySelector("#menu").checked=true`)
	rules(t, ownTab, "shared sidebar")
	closeOwn()
	listTab, closeList := chromedp.NewContext(ann)
	defer closeList()
	do(t, listTab, chromedp.Navigate(inbox))
	shown(t, listTab, "Invoice is wrong")

	if _, err := ops.UserUnshare.Call(t.Context(), client, admin.UnshareRequest{Address: "support@example.org", Delegate: "ann@example.org"}); err != nil {
		t.Fatal(err)
	}
	shown(t, listTab, "You no longer have access to support@example.org. This is your own mailbox.")
	shown(t, listTab, "Your inbox is empty.")
	shot(t, listTab, "shared-revoked-list")
	closeList()
	sees(t, ann, text("You no longer have access to support@example.org. Anything you've typed is still here."))
	const send = `document.querySelector("[formaction$='/send']").click()`
	script(t, ann, send)
	until(t, ann, `document.querySelector("[name=text]").value.includes("We will send a new invoice")`)
	shot(t, ann, "shared-revoked-writing")

	shot(t, alice, "shared-reply")
	script(t, alice, send)
	shown(t, alice, "Sent to Bob")
	open(t, alice, inbox+"?folder=Sent")
	wantSubjects(t, alice, "Printer is on fire")
	open(t, alice, link(t, alice, "Printer"))
	shown(t, alice, "Answered by alice@example.org")
	rules(t, alice, "sent by a colleague")

	// The mailbox leaves the sidebar of an open page.
	open(t, alice, url)
	until(t, alice, count+`.textContent==="1 unread"`)
	if _, err := ops.UserUnshare.Call(t.Context(), client, admin.UnshareRequest{Address: "support@example.org", Delegate: "alice@example.org"}); err != nil {
		t.Fatal(err)
	}
	until(t, alice, `!document.querySelector("#mailboxes")`)
	bob := connect(t, n, "bob@example.org")
	_, err := bob.IMAP("SELECT INBOX")
	if err != nil {
		t.Fatal(err)
	}
	lines, err := bob.IMAP("FETCH 1:* BODY[]")
	if got := fmt.Sprint(lines); err != nil || !strings.Contains(got, "support@example.org") || !strings.Contains(got, "Please unplug it.") || strings.Contains(got, "alice@") || strings.Contains(got, "new invoice") {
		t.Errorf("Bob has %s, error %v", got, err)
	}
}
