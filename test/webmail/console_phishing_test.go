package webmail

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

const (
	phisher        = "it-desk@evil.example"
	phishingID     = "<reset.1@evil.example>"
	phishingTitle  = "Your password expires <img src=x> today" // the markup must stay text
	phishingHeader = "From: IT Desk <" + phisher + ">\r\nMessage-ID: " + phishingID + "\r\nSubject: " + phishingTitle + "\r\n"
	phishingText   = phishingHeader + "\r\nEnter your password at https://evil.example/reset\r\n"
)

// A phishingCase is a console whose cluster has 300 more accounts.
type phishingCase struct {
	*adminConsole
	staff []string // the first one complains
}

// TestConsoleStopsPhishing goes from a user's complaint to 300 clean mailboxes and a rule, with a node
// killed on the way, and then undoes the removal.
func TestConsoleStopsPhishing(t *testing.T) {
	c := &phishingCase{adminConsole: newAdminConsole(t)}
	c.createStaff()
	c.deliverMail()
	c.complain()
	before := c.allMail()
	others := slices.DeleteFunc(slices.Clone(before), storedCopy.isPhishing)
	if got := len(before) - len(others); got != len(c.staff) {
		t.Fatalf("%d copies were delivered", got)
	}

	c.await("/trace?q="+url.QueryEscape(phishingID), "Remove from all mailboxes")
	c.look("trace with actions")
	c.click("Remove from all mailboxes")
	c.WaitFor("one round finds all copies", func() bool {
		if strings.Contains(c.pageText(), "Found 300 messages") {
			return true
		}
		c.click("Search")
		return false
	})
	c.shows(phishingTitle+" 300 300 2", c.staff[0]+" Trash Read", c.staff[2]+" INBOX Unread")
	c.look("mail found")

	c.leaderOfSomeStaff().Kill()
	id := c.removeShown()
	if diff := cmp.Diff(others, c.allMail()); diff != "" {
		t.Fatalf("mailboxes after the removal (-want +got):\n%s", diff)
	}
	c.tryToRecover()
	c.blockSender()

	c.visit("/mail")
	c.look("mail")
	c.click("Undo", "undo", id)
	c.WaitFor("the undo is complete", func() bool { return !c.retry(id) })
	c.shows("Restored")
	c.look("mail restored")
	if diff := cmp.Diff(before, c.allMail()); diff != "" {
		t.Errorf("mailboxes after the undo (-want +got):\n%s", diff)
	}
}

func (c *phishingCase) createStaff() {
	sum := sha256.Sum256([]byte("secretsalt"))
	hash := "{SSHA256}" + base64.StdEncoding.EncodeToString(append(sum[:], "salt"...)) // cheap to verify
	var lines []string
	for i := range 300 {
		c.staff = append(c.staff, fmt.Sprintf("staff%03d@example.org", i))
		lines = append(lines, c.staff[i]+" "+hash)
	}
	nodetest.MustRun(c.t, c.front, ops.UserImport, admin.ImportRequest{Lines: lines})
}

// smtp sends a message from outside the cluster.
func (c *phishingCase) smtp(from string, to []string, text string) error {
	conn, err := c.front.Dial("smtp")
	if err != nil {
		return err
	}
	defer conn.Close()
	commands := []string{"EHLO client.example.net", "MAIL FROM:<" + from + ">"}
	for _, address := range to {
		commands = append(commands, "RCPT TO:<"+address+">")
	}
	_, err = conn.Ask(append(commands, "DATA", text+".")...)
	return err
}

// deliverMail puts the phishing message between two others, one of which has the same subject.
func (c *phishingCase) deliverMail() {
	for _, m := range []struct{ from, text string }{
		{"it@partner.example", "From: it@partner.example\r\nMessage-ID: <real@partner.example>\r\nSubject: " + phishingTitle + "\r\n\r\nIt really does.\r\n"},
		{phisher, phishingText},
		{"cook@partner.example", "From: cook@partner.example\r\nMessage-ID: <lunch@partner.example>\r\nSubject: Lunch\r\n\r\nSoup.\r\n"},
	} {
		for to := range slices.Chunk(c.staff, 100) {
			c.WaitFor("mail from "+m.from+" is accepted", func() bool { return c.smtp(m.from, to, m.text) == nil })
		}
	}
	for _, user := range c.staff { // a busy shard gets its mail from the queue
		c.WaitFor(user+" has all mail", func() bool {
			u, err := nodetest.Run(c.t.Context(), c.front, ops.UserShow, admin.Name{Name: user})
			return err == nil && u.Messages == 3
		})
	}
}

// change runs IMAP commands on the message in a user's inbox that has a Message-ID, whose UID replaces #.
func (c *phishingCase) change(user, messageID string, commands ...string) {
	conn, err := c.front.Login(user)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	inbox, err := conn.View("SELECT", "INBOX", mailclient.Texts)
	i := slices.IndexFunc(inbox.List, func(m mailclient.Message) bool { return strings.Contains(m.Text, messageID) })
	if err != nil || i < 0 {
		c.t.Fatalf("%s does not have %s: %v", user, messageID, err)
	}
	for _, command := range commands {
		if _, err := conn.IMAP(strings.ReplaceAll(command, "#", fmt.Sprint(inbox.List[i].UID))); err != nil {
			c.t.Fatal(err)
		}
	}
}

// complain has two users read the message. One forwards it to the operator, which quotes its Message-ID.
func (c *phishingCase) complain() {
	user := c.staff[0]
	c.change(c.staff[1], phishingID, `UID STORE # +FLAGS (\Seen \Flagged todo)`, "UID MOVE # Archive")
	c.change(user, phishingID, "UID FETCH # BODY[]", "UID MOVE # Trash")
	c.change(user, "<lunch@partner.example>", `UID STORE # +FLAGS (\Deleted)`, "EXPUNGE")
	conn, err := c.front.Dial("submission")
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	login := base64.StdEncoding.EncodeToString([]byte("\x00" + user + "\x00secret"))
	report := "From: " + user + "\r\nSubject: Is this real?\r\nReferences: " + phishingID + "\r\nMIME-Version: 1.0\r\nContent-Type: message/rfc822\r\n\r\n" + phishingText
	if _, err := conn.Ask("EHLO client.example.net", "AUTH PLAIN "+login, "MAIL FROM:<"+user+">", "RCPT TO:<"+operator+">", "DATA", report+"."); err != nil {
		c.t.Fatal(err)
	}
	c.WaitFor("the operator has the complaint", func() bool {
		inbox, _, err := c.front.Inbox(operator)
		return err == nil && len(inbox) == 1
	})
}

// A storedCopy is a message as an IMAP client sees it.
type storedCopy struct {
	Account, Folder, Flags, Text string
	UID                          uint32 // 0 for the phishing message, which gets a new one when it is restored
}

func (m storedCopy) isPhishing() bool {
	header, _, _ := strings.Cut(m.Text, "\r\n\r\n")
	return strings.Contains(header, "Message-ID: "+phishingID)
}

// allMail returns every message in every folder of the staff and the operator.
func (c *phishingCase) allMail() (all []storedCopy) {
	for _, user := range append([]string{operator}, c.staff...) {
		var list []storedCopy
		c.WaitFor("the mail of "+user+" is read", func() bool {
			var err error
			if list, err = c.mailOf(user); err != nil {
				c.t.Log(err)
			}
			return err == nil
		})
		slices.SortStableFunc(list, func(a, b storedCopy) int { return int(a.UID) - int(b.UID) })
		all = append(all, list...)
	}
	return all
}

func (c *phishingCase) mailOf(user string) (list []storedCopy, err error) {
	conn, err := c.front.Login(user)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	folders, err := conn.IMAP(`LIST "" * RETURN (STATUS (MESSAGES))`)
	if err != nil {
		return nil, err
	}
	for _, r := range folders {
		words := strings.Fields(r.Text)
		if words[0] != "STATUS" || strings.HasSuffix(r.Text, "(MESSAGES 0)") {
			continue
		}
		view, err := conn.View("EXAMINE", words[1], mailclient.Texts)
		if err != nil {
			return nil, err
		}
		for _, m := range view.List {
			flags := strings.Fields(strings.ReplaceAll(m.Flags, `\Recent`, ""))
			stored := storedCopy{Account: user, Folder: words[1], Flags: strings.Join(flags, " "), Text: m.Text}
			if !stored.isPhishing() {
				stored.UID = m.UID
			}
			list = append(list, stored)
		}
	}
	return list, nil
}

// leaderOfSomeStaff returns a node that the removal needs, other than the one that the browser uses.
func (c *phishingCase) leaderOfSomeStaff() *nodetest.Node {
	for _, user := range c.staff {
		if n := c.leaderOf(user); n != c.front {
			return n
		}
	}
	return c.bystander() // it has replicas
}

// retry does what an operator does if the page reports an error or is not the last, and reports whether it did.
// It undoes the removal with the given ID, or else searches.
func (c *phishingCase) retry(undo string) bool {
	switch page := c.pageText(); {
	case c.has(`document.querySelector("[role=alert]")`) && undo != "":
		c.click("Undo")
	case c.has(`document.querySelector("[role=alert]")`):
		c.click("Search")
	case strings.Contains(page, "Undo again"):
		c.click("Undo again")
	case strings.Contains(page, "Search again"):
		c.click("Search again")
	case strings.Contains(page, "More accounts remain"):
		c.click("Continue")
	default:
		return false
	}
	return true
}

// removeShown confirms the removal, repeats it until it is complete, and returns its ID.
func (c *phishingCase) removeShown() (id string) {
	c.WaitFor("the removal is complete", func() bool {
		label := ask(c.t, c.ctx, chromedp.Evaluate[string](`document.querySelector("main .main.danger")?.textContent??""`))
		if label != "" {
			c.click(label)
		}
		if shown := ask(c.t, c.ctx, chromedp.Evaluate[string](`document.querySelector("button[name=undo]")?.value??""`)); shown != "" {
			if id != "" && shown != id {
				c.t.Fatalf("the removal %s was continued as %s", id, shown)
			}
			id = shown
			c.look("mail removed")
		}
		return !c.retry("")
	})
	return id
}

// tryToRecover checks that the user can recover the message that they deleted, but not the one that was removed.
func (c *phishingCase) tryToRecover() {
	webmail := "http://" + c.front.Config.Listen.HTTP[0]
	logIn(c.t, c.ctx, webmail, c.staff[0])
	open(c.t, c.ctx, webmail+"/deleted")
	if page := c.pageText(); !strings.Contains(page, "Lunch") || strings.Contains(page, phishingTitle) {
		c.t.Errorf("the user can recover:\n%s", page)
	}
}

func (c *phishingCase) blockSender() {
	const rule = "block-it-desk-evil.example"
	c.visit("/trace?q=" + phisher)
	c.click("Block this sender")
	c.look("rule")
	c.click("Save rule")
	c.shows("The rule " + rule + " was saved")
	err := c.smtp(phisher, c.staff[:1], "From: "+phisher+"\r\nSubject: Last warning\r\n\r\nHurry.\r\n")
	if mailclient.Code(err) != "550" {
		c.t.Fatalf("the reply to the next message is %v", err)
	}
	c.await("/trace?q="+phisher, rule)
	c.await("/rules", "Mail from this sender is not accepted 1")
	c.look("rules")
}
