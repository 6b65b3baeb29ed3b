package webmail

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/chromedp/chromedp"
)

// TestInvitationPages follows a link from the console to the first login.
func TestInvitationPages(t *testing.T) {
	c := newAdminConsole(t)
	c.visit("/domains")
	c.click("Add domain", "name", "example.com")
	c.visit("/accounts/new")
	script(t, c.ctx, `document.querySelector("[name=invite]").click()`)
	c.look("account new invited")
	c.click("Create account", "address", maya, "name", "Maya Lindqvist")
	c.shows("The account was created", "Give the user this invitation link")
	c.look("account invited")
	link, err := url.Parse(ask(t, c.ctx, chromedp.Evaluate[string](`document.querySelector(".copyable code").textContent`)))
	if err != nil {
		t.Fatal(err)
	}
	c.visit("/accounts/security?address=" + maya)
	c.shows("An unused link expires")
	c.look("account security invited")

	c.visit("/accounts/import")
	file, _ := json.Marshal("Display name,User principal name\nNoor Haddad,noor@example.com\n")
	script(t, c.ctx, `{const d=new DataTransfer();d.items.add(new File([`+string(file)+`],"users.csv"));document.querySelector("[type=file]").files=d.files}`)
	c.click("Preview")
	c.click("Import")
	until(t, c.ctx, `document.body.innerText.includes("Download invitation links")`)
	c.look("import done")

	page := "http://" + c.front.Config.Listen.HTTP[0] + link.RequestURI()
	open(t, c.ctx, page)
	c.click("Set password", "new", "password1", "again", "password1")
	c.shows("too common")
	rules(t, c.ctx, "invite")
	if from := ask(t, c.ctx, chromedp.Evaluate[string](`document.referrer`)); from != "http://"+c.front.Config.Listen.HTTP[0]+"/" {
		t.Errorf("the Referer was %q", from)
	}
	c.click("Set password", "new", "marble tundra oboe", "again", "marble tundra oboe")
	rules(t, c.ctx, "invite done")
	c.click("Log in", "password", "marble tundra oboe")
	c.shows("Inbox")
	open(t, c.ctx, page)
	c.shows("This link no longer works")
	rules(t, c.ctx, "invite used")
}
