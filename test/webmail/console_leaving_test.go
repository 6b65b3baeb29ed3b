package webmail

import (
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

// TestConsoleLeaving follows an operator from a copy that does not fit to the removal of the account.
func TestConsoleLeaving(t *testing.T) {
	const leaver, colleague = "u1@example.org", "u2@example.org"
	c := newAdminConsole(t)
	nodetest.MustRun(t, c.front, ops.AliasAdd, admin.Alias{Address: "sales@example.org", Targets: []string{leaver}})
	nodetest.MustRun(t, c.front, ops.UserShare, admin.Share{Address: colleague, Delegate: leaver, SendAs: true})
	nodetest.MustRun(t, c.front, ops.UserSet, admin.UserRequest{Address: colleague, Quota: new(int64(10))})
	c.WaitFor("a message is accepted", func() bool { return c.front.Send(leaver, "Contract") == nil })
	awaitCopy := func(state admin.CopyState) {
		c.WaitFor("the copy has ended", func() bool {
			job, err := nodetest.Run(t.Context(), c.front, ops.UserCopy, admin.Name{Name: leaver})
			return err == nil && job.State == state
		})
	}

	c.visit("/accounts/show?address=" + leaver)
	c.click("Leaving")
	c.shows("sales@example.org (reaches nobody else)", "full access to the mailbox of "+colleague)
	c.look("leaving")
	c.click("Continue", "reply", "Please write to u2@example.org.", "colleague", colleague)
	c.click("Apply changes")
	awaitCopy(admin.CopyFailed)
	c.click("Leaving")
	c.shows("raise the quota")
	c.look("leaving failed")

	nodetest.MustRun(t, c.front, ops.UserSet, admin.UserRequest{Address: colleague, Quota: new(int64(0))})
	script(t, c.ctx, `document.querySelector("[name=remove]").click()`)
	c.click("Continue", "colleague", colleague)
	c.click("Apply changes")
	awaitCopy(admin.CopyRemoved)
	until(t, c.ctx, `document.querySelector("main").textContent.includes("the account was removed")`) // the page updates itself
	c.look("leaving removed")
}
