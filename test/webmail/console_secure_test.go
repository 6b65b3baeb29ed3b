package webmail

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

// TestConsoleSecuresHeldAccount follows an operator from a held account to the removal of its mail.
func TestConsoleSecuresHeldAccount(t *testing.T) {
	const victim = "u1@example.org"
	c := newAdminConsole(t)
	nodetest.MustRun(t, c.front, ops.UserSet, admin.UserRequest{Address: victim, Forward: &admin.Forwarding{To: &[]string{"thief@partner.example"}}})
	nodetest.MustRun(t, c.front, ops.UserShare, admin.Share{Address: victim, Delegate: "u2@example.org", SendAs: true})
	nodetest.MustRun(t, c.front, ops.SendingHold, admin.HoldAccountRequest{Address: victim})
	for _, n := range c.Nodes() { // a node that did not know of the hold yet would send the message
		c.WaitFor(n.Name()+" knows of the hold", func() bool {
			s, err := nodetest.Run(t.Context(), n, ops.SendingShow, admin.Name{Name: victim})
			return err == nil && s.Hold != nil
		})
	}
	c.submit(victim, "stranger@partner.example", "Spam")

	c.visit("/sending")
	c.click("Save limits", "name", "example.org", "hourly", "200", "daily", "none")
	c.clickIn("200", "Edit")
	c.click("Save limits", "bounces", "15")
	c.shows("200", "No limit", "15%")
	c.look("sending")
	c.click(victim)
	c.look("account sending held")
	c.click("Security")
	c.look("account security")
	c.click("Review and secure")
	c.shows("to thief@partner.example", "u2@example.org can read and change mail, and send", "Recent logins")
	c.look("secure")
	script(t, c.ctx, `document.querySelector("[name=shares]").click()`)
	c.click("Secure account")
	c.shows("Other accounts will lose their access")
	c.click("Secure account")
	c.shows("The account is secured. Give the user this password.", "Removed 1 share", "On all nodes")
	c.look("secured")
	for _, n := range c.Nodes() {
		if d, err := n.Login(victim); err == nil {
			d.Close()
			t.Errorf("the stolen password works on node %s", n.Name())
		}
	}
	c.click("Review the held mail")
	c.shows("Outbound mail is on hold", "1 message")
	c.click("Delete held mail")
	c.click("Delete")
	c.look("account sending")
	if s := nodetest.MustRun(t, c.front, ops.SendingShow, admin.Name{Name: victim}); s.Hold != nil || c.remote.Copies("stranger@partner.example", "Subject: Spam") > 0 {
		t.Errorf("the hold is %+v, or the spam was sent", s.Hold)
	}
}
