package webmail

import (
	"strings"
	"testing"
)

// The page follows a switch in which its own node becomes the main node.
func TestConsoleSwitch(t *testing.T) {
	c := newAdminConsoleOf(t, 2)
	settled := func(main string) {
		c.WaitFor(main+" is the main node", func() bool {
			page := c.pageText()
			return strings.Contains(page, main+" is the main node") && strings.Contains(page, "The standby is in sync")
		})
	}
	c.visit("/cluster")
	c.click("Switch main node")
	settled("mx1.example.org")
	c.look("pair")
	c.click("Switch roles")
	c.shows("Make mx2.example.org the main node?")
	c.click("Switch")
	settled("mx2.example.org")
}
