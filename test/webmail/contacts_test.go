package webmail

import (
	"fmt"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// A user adds two contacts to a group, gives one a photo, and writes to the group.
func TestContactsAndGroups(t *testing.T) {
	ctx := browser(t)
	base := served(t, 0)
	do(t, ctx, chromedp.EmulateViewport(1200, 800), chromedp.Navigate(base))
	press(t, ctx, "form button.main", "user", "u0@example.org", "password", "secret")
	sees(t, ctx, text("Compose"))
	open(t, ctx, base+"/contacts#contact")
	press(t, ctx, ".contact .main", "name", "Bob Stone", "addresses", "bob@a.example", "groups", "Choir")
	sees(t, ctx, text("Bob Stone was saved")+`&&document.readyState==="complete"`)
	clickOn(t, ctx, `document.querySelector(".jump")`)
	do(t, ctx, chromedp.Evaluate[chromedp.Void](`{
		const canvas = document.createElement("canvas"), chosen = new DataTransfer();
		canvas.getContext("2d").fillRect(0, 0, 300, 150);
		chosen.items.add(new File([Uint8Array.from(atob(canvas.toDataURL().split(",")[1]), (c) => c.charCodeAt())], "ann.png"));
		document.querySelector("[name=photo]").files = chosen.files;
		for (const more of document.querySelectorAll(".contact details")) more.open = true;
	}`))
	press(t, ctx, ".contact .main", "name", "Ann Lee", "addresses", "ann@a.example", "groups", "Choir\nFriends",
		"phone", "+39 06 1234", "phone_label", "cell", "street", "1 Main St", "city", "Rome", "company", "Acme")
	sees(t, ctx, text("Ann Lee was saved"))
	open(t, ctx, base+"/contacts?group=Choir&address=ann@a.example")
	sees(t, ctx, `document.querySelector(".contact img").naturalWidth===300&&document.querySelector("[name=phone_label]").value==="cell"`)
	for _, width := range []int64{360, 1200} {
		for _, scheme := range []string{"light", "dark"} {
			do(t, ctx, chromedp.EmulateViewport(width, 1500), paper(scheme))
			picture(t, ctx, fmt.Sprintf("contacts-%d-%s", width, scheme))
			sees(t, ctx, `document.querySelector(".book").scrollWidth<=innerWidth`)
		}
	}

	open(t, ctx, base+"/write")
	sees(t, ctx, `document.activeElement.matches(".chips [name=to]")`)
	do(t, ctx, chromedp.KeyEvent("cho"))
	sees(t, ctx, text("Choir (group)"))
	do(t, ctx, chromedp.KeyEvent(kb.Enter))
	sees(t, ctx, `new FormData(document.querySelector("form.letter")).get("to")==="Ann Lee <ann@a.example>, Bob Stone <bob@a.example>"`)
}
