package webmail

import (
	"encoding/base64"
	"encoding/csv"
	"fmt"
	"net"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

const (
	manager, managerPassword = "noor@example.com", "quartz meadow violin"
	allStaff, salesList      = "all@example.com", "sales@example.com"

	mayasPassword, successorsPassword = "marble tundra oboe", "copper lagoon thistle"

	// microsoftUsers is an export from the Microsoft 365 admin center.
	microsoftUsers = "\ufeffBlock credential,Display name,Licenses,Proxy addresses,User principal name\r\n" +
		"False,Maya Lindström,Microsoft 365 Business Basic,SMTP:maya@example.com+smtp:ml@example.com,maya@acme.onmicrosoft.com\r\n" +
		"False,\"Haddad, Noor\",Microsoft 365 Business Basic,,noor@example.com\r\n" +
		"True,Kai Former,Unlicensed,,kai@example.com\r\n"
)

// A company is a cluster of three nodes, each of which serves one person: the administrator, the manager
// and Maya. The manager's and Maya's webmail have different host names, so that their cookies are separate.
type company struct {
	*adminConsole
	managersWebmail, mayasWebmail string
}

// TestJoinWriteAndLeave follows an employee from the import of her account to its next owner.
func TestJoinWriteAndLeave(t *testing.T) {
	c := company{adminConsole: newAdminConsole(t)}
	do(t, c.ctx, chromedp.EmulateViewport(1440, 900)) // the arrow keys move by line, so no line may wrap
	for _, n := range c.Nodes() {
		_, port, _ := net.SplitHostPort(n.Config.Listen.HTTP[0])
		if n != c.front && c.managersWebmail == "" {
			c.managersWebmail = "http://127.0.0.1:" + port
		} else if n != c.front {
			c.mayasWebmail = "http://localhost:" + port
		}
	}
	c.visit("/domains")
	c.click("Add domain", "name", "example.com")
	c.visit("/aliases/new")
	script(t, c.ctx, `document.querySelector("[name=everyone]").click()`)
	c.click("Create alias", "address", allStaff) // before there is any staff

	c.acceptInvitation(c.managersWebmail, c.importStaff()[manager], managerPassword)
	c.acceptInvitation(c.mayasWebmail, c.inviteMaya(), mayasPassword)
	c.answerAllStaffMail()
	c.giveMayaThings()
	unusedLink := c.inviteMaya()
	c.mayaLeaves()
	c.checkSuccessor(unusedLink)
}

// importStaff returns the invitation links that the import offers, by address.
func (c company) importStaff() map[string]string {
	c.visit("/accounts/import")
	file := fmt.Sprintf("%q", microsoftUsers)
	script(c.t, c.ctx, `{const d=new DataTransfer();d.items.add(new File([`+file+`],"users.csv"));document.querySelector("[type=file]").files=d.files}`)
	c.click("Preview")
	c.shows("3 accounts will be created")
	c.click("Import")
	until(c.t, c.ctx, `document.querySelector("main")?.innerText.includes("Download invitation links")`)
	download := ask(c.t, c.ctx, chromedp.Evaluate[string](
		`(f=>fetch(f.action,{method:"POST",body:new URLSearchParams(new FormData(f))}))(document.querySelector("main form")).then(r=>r.text())`, chromedp.EvalAwaitPromise))
	rows, err := csv.NewReader(strings.NewReader(download)).ReadAll()
	if err != nil || len(rows) != 3 { // a header, and no link for the blocked account
		c.t.Fatalf("the links are %q: %v", download, err)
	}
	return map[string]string{rows[1][0]: rows[1][2], rows[2][0]: rows[2][2]}
}

// openMaya finds Maya by her name, and opens a tab of her account.
func (c company) openMaya(tab string) {
	c.visit("/accounts")
	c.click("Search", "q", "lindstrom")
	c.click(maya)
	c.click(tab)
}

func (c company) inviteMaya() (link string) {
	c.openMaya("Security")
	c.click("Create link")
	return c.shownLink()
}

func (c company) shownLink() string {
	return ask(c.t, c.ctx, chromedp.Evaluate[string](`document.querySelector(".copyable code").textContent`))
}

// openInvitation opens a link at another node than the one that issued it.
func (c company) openInvitation(webmail, link string) {
	c.t.Helper()
	u, err := url.Parse(link)
	if err != nil {
		c.t.Fatal(err)
	}
	open(c.t, c.ctx, webmail+u.RequestURI())
}

func (c company) acceptInvitation(webmail, link, password string) {
	c.t.Helper()
	c.openInvitation(webmail, link)
	typeIn(c.t, c.ctx, "[name=new]", password+"\t"+password+"\r")
	until(c.t, c.ctx, `document.querySelector("h1")?.textContent==="Your password is set"`)
	typeIn(c.t, c.ctx, "[name=password]", password+"\r")
	shown(c.t, c.ctx, "Inbox")
}

// managerWrites submits a message from a mail client.
func (c company) managerWrites(to, subject, body string) error {
	conn, err := c.front.Dial("submission")
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Ask("EHLO client.example.net", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+manager+"\x00"+managerPassword)),
		"MAIL FROM:<"+manager+">", "RCPT TO:<"+to+">", "DATA", "From: "+manager+"\r\nTo: "+to+"\r\nSubject: "+subject+"\r\n\r\n"+body+"\r\n.")
	return err
}

// awaitInbox reloads an Inbox until it has exactly these subjects, newest first.
func (c company) awaitInbox(webmail string, subjects ...string) {
	c.t.Helper()
	c.WaitFor(fmt.Sprintf("the Inbox has %q", subjects), func() bool {
		open(c.t, c.ctx, webmail)
		return strings.Join(subjects, "|") == ask(c.t, c.ctx, chromedp.Evaluate[string](`[...document.querySelectorAll(".rows .subject")].map(e=>e.textContent).join("|")`))
	})
}

func (c company) answerAllStaffMail() {
	t := c.t
	if err := c.managerWrites(allStaff, "Offsite", "Can you come on Friday?\r\nDo you need a room?\r\nThanks"); err != nil {
		t.Fatal(err)
	}
	if err := c.front.Send(allStaff, "Spam"); !strings.HasPrefix(mailclient.Code(err), "5") {
		t.Errorf("an outsider writes to all staff: %v", err)
	}
	c.awaitInbox(c.mayasWebmail, "Offsite")
	open(t, c.ctx, link(t, c.ctx, "Offsite"))
	do(t, c.ctx, chromedp.KeyEvent("r"))
	until(t, c.ctx, `document.activeElement.matches(".letter.live .rich")`)
	do(t, c.ctx, chromedp.KeyEvent("Hi Noor,"+strings.Repeat(kb.ArrowDown, 3)+kb.End+"\rYes, gladly."+kb.ArrowDown+kb.End+"\rNo, I live nearby."))
	shot(t, c.ctx, "staff-answer")
	control(t, c.ctx, "\r")
	until(t, c.ctx, text("Sent to "))

	c.WaitFor("the manager has the answer", func() bool {
		open(t, c.ctx, c.managersWebmail)
		return strings.Contains(fetchText(t, c.ctx, "/source?folder=INBOX&uid=2"), "Re: Offsite")
	})
	parts := received(t, c.ctx, 2)
	const want = "> Can you come on Friday?\nYes, gladly.\n> Do you need a room?\nNo, I live nearby.\n> Thanks"
	if got := parts["text/plain"]; !strings.HasPrefix(got, "Hi Noor,\n") || !strings.HasSuffix(got, "wrote:\n"+want) {
		t.Errorf("the text part is %q", got)
	}
	quoted := fmt.Sprintf(`[...new DOMParser().parseFromString(%q,"text/html").querySelectorAll("blockquote")].map(e=>e.textContent.trim()).join("|")`, parts["text/html"])
	wantValue(t, c.ctx, quoted, "Can you come on Friday?|Do you need a room?|Thanks")
	open(t, c.ctx, c.managersWebmail+"/frame?folder=INBOX&uid=2")
	c.shows("Yes, gladly.", "No, I live nearby.") // neither is hidden as quoted text
}

// giveMayaThings gives Maya what a successor must not inherit.
func (c company) giveMayaThings() {
	nodetest.MustRun(c.t, c.front, ops.AliasAdd, admin.Alias{Address: salesList, Targets: []string{maya, manager}})
	nodetest.MustRun(c.t, c.front, ops.UserShare, admin.Share{Address: manager, Delegate: maya, SendAs: true})
	nodetest.MustRun(c.t, c.front, ops.RoleSet, admin.RoleRequest{Address: maya, Role: admin.DomainAdmin, Domains: []string{"example.com"}})
	nodetest.MustRun(c.t, c.front, ops.UserSet, admin.UserRequest{Address: maya, Forward: &admin.Forwarding{To: &[]string{"maya@partner.example"}}})
	open(c.t, c.ctx, c.mayasWebmail+"/contacts#contact")
	press(c.t, c.ctx, ".contact .main", "id", strings.Repeat("ab", 16), "name", "Private Friend", "addresses", "friend@partner.example")
	sees(c.t, c.ctx, text("was saved to your contacts"))
}

func (c company) mayaLeaves() {
	c.openMaya("Leaving")
	c.shows(salesList, allStaff, manager, "maya@partner.example")
	script(c.t, c.ctx, `document.querySelector("[name=remove]").click()`)
	c.click("Continue", "colleague", manager, "reply", "Maya has left.")
	c.click("Apply changes")
	sees(c.t, c.ctx, text("The copy is verified, and the account was removed")) // the page updates itself
	open(c.t, c.ctx, c.managersWebmail+"/?folder="+url.QueryEscape(maya+"/INBOX"))
	wantSubjects(c.t, c.ctx, "Offsite")
}

func (c company) checkSuccessor(mayasLink string) {
	t := c.t
	c.visit("/accounts/new")
	script(t, c.ctx, `document.querySelector("[name=invite]").click()`)
	c.click("Create account", "address", "maya", "domain", "example.com", "name", "Maya Okafor")
	ownLink := c.shownLink()

	open(t, c.ctx, c.mayasWebmail) // with her session's cookie
	wantValue(t, c.ctx, "location.pathname", "/login")
	c.click("Log in", "user", maya, "password", mayasPassword)
	wantValue(t, c.ctx, "location.pathname", "/login")
	c.openInvitation(c.mayasWebmail, mayasLink)
	c.shows("This link no longer works")

	c.acceptInvitation(c.mayasWebmail, ownLink, successorsPassword)
	for _, m := range [][2]string{{salesList, "Forecast"}, {maya, "Welcome"}, {allStaff, "Lunch"}} {
		if err := c.managerWrites(m[0], m[1], "Hello"); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitInbox(c.mayasWebmail, "Lunch", "Welcome")
	for _, path := range []string{"/", "/?folder=Sent", "/contacts", "/write", "/settings"} {
		open(t, c.ctx, c.mayasWebmail+path)
		page := ask(t, c.ctx, chromedp.Evaluate[string](`document.body.innerHTML`))
		for _, hers := range []string{"Offsite", "Private Friend", "Lindström", salesList} {
			if strings.Contains(page, hers) {
				t.Errorf("the successor's page %s has %q", path, hers)
			}
		}
	}
	u := nodetest.MustRun(t, c.front, ops.UserShow, admin.Name{Name: maya})
	shares := nodetest.MustRun(t, c.front, ops.UserShares, admin.Name{Name: maya})
	leaving := nodetest.MustRun(t, c.front, ops.UserLeaving, admin.Name{Name: maya})
	if u.Role != "" || u.Forward != nil || u.Messages > 2 || len(shares) > 0 || leaving.Reply != "" {
		t.Errorf("the successor's account is %+v, with shares %v and the reply %q", u, shares, leaving.Reply)
	}
}
