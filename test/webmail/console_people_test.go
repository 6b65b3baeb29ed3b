package webmail

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

// TestConsolePeople covers the search, the selection of several accounts, the picker and the domain menus.
func TestConsolePeople(t *testing.T) {
	c := newAdminConsoleOf(t, 2)
	for address, name := range map[string]string{"u1@example.org": "José García", "u2@example.org": "Josefine Åberg", "u3@example.org": "Maya Lindqvist"} {
		nodetest.MustRun(t, c.front, ops.UserSet, admin.UserRequest{Address: address, Info: map[string]string{"name": name}})
	}

	c.visit("/accounts/show?address=u3@example.org")
	typeIn(t, c.ctx, "[name=delegate]", "jose")
	until(t, c.ctx, `document.querySelectorAll("[role=option]").length===2`)
	do(t, c.ctx, chromedp.KeyEvent(kb.ArrowUp))
	c.look("picker")
	// chromedp.KeyEvent would submit the form, because it sends the character even if the key was handled.
	wantValue(t, c.ctx, `document.activeElement.dispatchEvent(new KeyboardEvent("keydown",{key:"Enter",cancelable:true}))`, "false")
	c.click("Share mailbox")
	c.shows("The mailbox is shared with u2@example.org")
	c.click("Share mailbox", "delegate", "jose")
	c.look("pick")
	script(t, c.ctx, `document.querySelector("[type=radio]").click()`)
	c.click("Continue")
	c.shows("The mailbox is shared with u1@example.org")

	c.visit("/accounts")
	c.click("Search", "q", "JOSE")
	script(t, c.ctx, `document.querySelector(".select-all").click()`)
	c.shows("2 selected")
	c.look("accounts selected")
	c.click("Set quota")
	c.look("accounts bulk")
	nodetest.MustRun(t, c.front, ops.UserRemove, admin.Name{Name: "u2@example.org"})
	c.click("Set the quota of 2 accounts", "quota", "2 GiB")
	c.shows("1 of 2 accounts changed", "u1@example.org Quota set", "u2@example.org Failed")
	c.look("accounts bulk result")
	c.click("Accounts")
	if c.shows("José García", "of 2 GiB"); strings.Contains(c.pageText(), "Maya") {
		t.Error("the search was lost")
	}

	c.visit("/domains")
	c.click("Add domain", "name", "example.net", "alias_of", "example.org")
	c.visit("/domains")
	c.shows("example.net Alias of example.org")
	c.look("domains with alias")
	c.visit("/accounts/new")
	c.look("account new with domain")
	c.click("Create account", "address", "noor")
	c.shows("noor@example.org was created")
}
