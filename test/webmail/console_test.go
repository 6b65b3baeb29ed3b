package webmail

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

const maya = "maya@example.com"

// TestConsole follows an operator through a day's work on three nodes. Each page on the way must also
// pass the accessibility rules.
func TestConsole(t *testing.T) {
	c := newAdminConsole(t)
	c.addDomainAndFixDNS()
	c.createUser()
	c.traceMessage()
	c.releaseHeldMail()
	c.recoverFolder()
	c.checkOverview()
	c.watchNodeDieAndRecover()
	c.surviveFailure()
}

// TestConsoleOtherPages covers the pages that TestConsole does not reach.
func TestConsoleOtherPages(t *testing.T) {
	c := newAdminConsole(t)
	c.visit("/domains")
	c.click("Add domain", "name", "example.com")
	c.visit("/accounts/new")
	c.click("Create account", "address", maya, "quota", "1.5 GiB")
	c.useTestPassword(maya)
	c.traceMessage()
	c.restoreFromBackup()
	c.visitOtherPages()
	c.replaceNode()
}

func (c *adminConsole) addDomainAndFixDNS() {
	c.dns.Set("example.com", "MX", "10 mail.old-provider.example.")
	c.dns.Set("example.com", "TXT", `"v=spf1 ip4:192.0.2.1 -all"`, `"unrelated"`)
	c.visit("/domains")
	c.click("Add domain", "name", "Example.com")
	c.shows("example.com was added")
	c.await("/domains/show?name=example.com", "_domainkey")
	c.shows("records need fixing", "10 mail.old-provider.example.", "v=spf1 ip4:192.0.2.1 -all", "Incorrect", "Missing")
	c.look("domain wrong")

	// Publish exactly what the copy buttons offer.
	rows := ask(c.t, c.ctx, chromedp.Evaluate[[][]string](`[...document.querySelector(".records").tBodies[0].rows].map(r=>
		[r.cells[0].firstChild.data,...[...r.querySelectorAll(".copy:not([hidden])")].map(b=>b.previousElementSibling.textContent)])`))
	zone := make(map[[2]string][]string)
	for _, r := range rows {
		kind, name, value := r[0], r[1], r[2]
		if kind == "TXT" { // as a DNS provider does
			half := len(value) / 2
			value = `"` + value[:half] + `" "` + value[half:] + `"`
		}
		zone[[2]string{name, kind}] = append(zone[[2]string{name, kind}], value)
	}
	for key, values := range zone {
		c.dns.Set(key[0], key[1], values...)
	}
	c.await("/domains/show?name=example.com", "All required records are correct")
	c.look("domain")
}

func (c *adminConsole) createUser() {
	c.visit("/accounts")
	c.click("New account")
	c.click("Create account", "address", maya, "name", "Maya Lindqvist", "quota", "5")
	c.shows("Enter the quota with a unit")
	c.click("Create account", "password", "lindqvist", "quota", "5 GiB") // the other fields were kept
	c.shows("The password is too similar")
	c.look("account new")
	c.click("Create account", "password", "a green tandem")
	c.useTestPassword(maya)
	c.shows(maya+" was created", "of 5 GiB")
	c.look("account")
	if u := nodetest.MustRun(c.t, c.front, ops.UserShow, admin.Name{Name: maya}); u.Quota != 5<<30 || u.Info["name"] != "Maya Lindqvist" {
		c.t.Errorf("the account is %+v", u)
	}
}

// useTestPassword sets the password that the harness logs in with, which the console would reject.
func (c *adminConsole) useTestPassword(address string) {
	nodetest.MustRun(c.t, c.front, ops.UserSet, admin.UserRequest{Address: address, Password: new("secret")})
}

func (c *adminConsole) traceMessage() {
	nodetest.MustRun(c.t, c.Nodes()[2], ops.ClusterSet, admin.Settings{TraceSubjects: new(true)})
	c.WaitFor("another node accepts mail for the new account", func() bool { return c.Nodes()[2].Send(maya, "Welcome") == nil })
	c.await("/trace?q="+maya, "mx3.example.org")
	c.visit("/trace")
	c.click("Search", "q", maya)
	c.shows("to "+maya, "mx3.example.org")
}

func (c *adminConsole) releaseHeldMail() {
	c.submit(maya, "ann@busy.example", "First")
	c.submit(maya, "bob@busy.example", "Second")
	c.WaitFor("both messages form one group", func() bool {
		c.visit("/queue")
		return ask(c.t, c.ctx, chromedp.Evaluate[bool](`document.querySelectorAll("tbody tr").length===1`)) &&
			strings.Contains(c.pageText(), "<img src=x> Greylisted") && strings.Contains(c.pageText(), "Waiting")
	})
	c.clickIn("busy.example", "Hold")
	c.shows("2 messages held")

	c.click("Hold all outbound mail")
	c.click("Hold all mail")
	c.WaitFor("all nodes know of the hold", func() bool {
		return c.Nodes()[0].Status().OutboundHold != nil && c.Nodes()[1].Status().OutboundHold != nil && c.Nodes()[2].Status().OutboundHold != nil
	})
	c.submit(maya, "carol@partner.example", "Offer")
	c.await("/queue", "partner.example")
	c.look("queue")
	c.clickIn("partner.example", "Release") // it was not held individually
	c.shows("Nothing is sent until the hold on all outbound mail ends")
	if n := len(c.remote.Mails()); n != 0 {
		c.t.Fatalf("%d held messages were sent", n)
	}
	c.click("End the hold")
	c.WaitFor("the released message arrives", func() bool { return c.remote.Copies("carol@partner.example", "Offer") == 1 })

	c.click("busy.example")
	c.look("queue messages")
	c.clickIn("bob@busy.example", "Delete")
	c.shows("Delete 1 message?", "1 recipient will never receive this mail")
	c.look("confirm")
	c.click("Delete")
	c.remote.Script(nil)
	c.clickIn("busy.example", "Release")
	c.shows("1 message released")
	c.WaitFor("the other released message arrives", func() bool {
		if c.visit("/queue"); strings.Contains(c.pageText(), "Waiting") && strings.Contains(c.pageText(), "busy.example") {
			c.clickIn("busy.example", "Retry")
		}
		return c.remote.Copies("ann@busy.example", "First") == 1
	})
	if c.remote.Copies("bob@busy.example", "Second") != 0 {
		c.t.Error("the deleted message was sent")
	}
	c.await("/trace?q="+maya, "Sent")
	c.look("trace")
}

// imap runs commands as maya, and returns the responses to the last.
func (c *adminConsole) imap(commands ...string) (responses string) {
	c.t.Helper()
	conn, err := c.front.Login(maya)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	for _, command := range commands {
		list, err := conn.IMAP(command)
		if err != nil {
			c.t.Fatalf("%s: %v", command, err)
		}
		responses = fmt.Sprint(list)
	}
	return responses
}

func (c *adminConsole) hasProjects() {
	c.t.Helper()
	if status := c.imap("STATUS Projects (MESSAGES)"); !strings.Contains(status, "MESSAGES 1") {
		c.t.Fatalf("the folder has %s", status)
	}
}

func (c *adminConsole) createProjects() {
	c.WaitFor("the first message is in the Inbox", func() bool { return !strings.Contains(c.imap("STATUS INBOX (MESSAGES)"), "MESSAGES 0") })
	c.imap("CREATE Projects", "SELECT INBOX", "COPY 1 Projects")
}

func (c *adminConsole) recoverFolder() {
	c.createProjects()
	c.imap("DELETE Projects")
	c.visit("/accounts/show?address=" + maya)
	c.click("Recovery")
	c.shows("Projects Folder deleted")
	c.look("recovery")
	c.clickIn("Projects", "Recover")
	c.shows("Recovered 1 message and 1 folder")
	c.hasProjects()
}

func (c *adminConsole) restoreFromBackup() {
	c.visit("/backups")
	c.shows("Backups are not set up")
	dir := c.t.TempDir()
	key, err := backup.NewKey()
	if err != nil {
		c.t.Fatal(err)
	}
	repo, err := backup.Create(c.t.Context(), backup.NewDirStore(dir), key)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { // before the directory is removed
		for _, n := range c.Nodes() {
			if n.Running() {
				n.Stop()
			}
		}
	})
	c.createProjects()
	c.imap("SELECT INBOX", `STORE 1:* +FLAGS (\Deleted)`, "EXPUNGE") // the backup gets only the copy
	nodetest.MustRun(c.t, c.front, ops.BackupSet, admin.BackupRequest{
		Target: &admin.BackupTarget{Destination: dir, Repository: repo.ID()}, Secrets: &admin.BackupSecrets{Key: key.Marshal()},
	})
	c.await("/backups", "Backups are working")
	c.look("backups")
	c.click("Pause")
	c.click("Pause backups")

	c.imap("DELETE Projects")
	nodetest.MustRun(c.t, c.front, ops.DeletedPurge, admin.DeletedRequest{Name: maya})
	c.visit("/accounts/recover?address=" + maya)
	script(c.t, c.ctx, `document.querySelector("[name=run] option:last-child").selected=true`) // the first backup
	c.click("Continue", "folder", "Projects")
	c.shows("1 message (")
	c.click("Restore")
	c.shows("Restored 1 message")
	c.hasProjects()
}

func (c *adminConsole) visitOtherPages() {
	c.visit("/aliases/new")
	c.look("new alias")
	c.click("Create alias", "address", "team@example.com", "targets", maya+"\n"+operator)
	c.shows("team@example.com was created")
	c.click("Add everyone in this domain")
	c.click("Add everyone")
	c.click("Add members", "members", "zoe@example.cmo")
	c.click("Add senders", "senders", operator)
	c.shows("Everyone in example.com is on this list", "you may have meant zoe@example.com", "Only the people named here")
	c.look("alias")

	c.visit("/accounts/import")
	file, _ := json.Marshal("Email,Password,Name\nnoor@example.com,correct horse,Noor Haddad\n" + maya + ",another one,\nx@unknown.example,whatever1,\n")
	script(c.t, c.ctx, `{const d=new DataTransfer();d.items.add(new File([`+string(file)+`],"users.csv"));document.querySelector("[type=file]").files=d.files}`)
	c.click("Preview")
	c.shows("1 account will be created", "1 existing account will be replaced", "Unknown domain unknown.example")
	c.look("import")
	c.click("Import")
	until(c.t, c.ctx, `document.body.innerText.includes("The import is complete")`)
	c.shows("1 created, 1 updated, 0 unchanged, 1 rejected")

	c.visit("/tokens")
	c.click("Create token", "name", "billing")
	c.shows("The token billing was created")
	c.look("tokens")
	for _, path := range []string{
		"/domains", "/accounts", "/aliases", "/audit", "/security", "/settings", "/two-factor", "/accounts/security?address=" + operator, "/accounts/sessions?address=" + maya,
	} {
		c.visit(path)
		name, _, _ := strings.Cut(path[1:], "?")
		c.look(strings.ReplaceAll(name, "/", " "))
	}
	c.visit("/settings")
	c.click("Save", "rebuild_after", "10", "shards", "1")
	c.shows("Check “Shards”, “Rebuild after”", "with a unit")
	c.look("settings rejected")
	c.visit("/audit?operation=domain.add")
	c.shows(operator + " Console from 127.0.0.1")
}

// surviveFailure kills the node that leads the operator's own shard. The session continues, on each
// of the other nodes.
func (c *adminConsole) surviveFailure() {
	victim := c.leaderOf(operator)
	victim.Kill()
	for i, n := range c.Nodes() {
		if c.front = n; n == victim {
			continue
		}
		c.visit("/domains") // without waiting for an election
		c.shows("example.com")
		domain := fmt.Sprintf("after%d.example", i)
		c.WaitFor("a change succeeds", func() bool {
			c.visit("/domains")
			if !strings.Contains(c.pageText(), domain) {
				c.click("Add domain", "name", domain)
				return false
			}
			return true
		})
	}
	c.front = c.Nodes()[0]
	if c.front == victim {
		c.front = c.Nodes()[1]
	}
	c.visit("/trace")
	c.shows("1 node did not respond")
}
