package webmail

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

func TestConsoleErasure(t *testing.T) {
	c := newAdminConsole(t)
	c.visit("/domains")
	c.click("Add domain", "name", "example.com")
	c.visit("/accounts/new")
	c.click("Create account", "address", maya, "password", "a green tandem")
	c.useTestPassword(maya)
	nodetest.MustRun(t, c.front, ops.UserRemove, admin.Name{Name: maya})
	c.visit("/cluster/compact")
	c.has(`document.querySelector("[name=erase]").checked=true`)
	c.click("Compact now")
	c.WaitFor("the erasure ends", func() bool { return strings.Count(c.pageText(), "Done (erase)") == 3 })
	c.shows("Erasure was started", "when the job ended: 1 removed account")
	if text := c.pageText(); strings.Contains(text, "0 deleted messages") {
		t.Errorf("the page counts what is not there: %s", text)
	}
	c.look("compaction")
}
