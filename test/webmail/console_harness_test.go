package webmail

import (
	"context"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

const (
	operator = "u0@example.org"

	// busyReply is how the server of busy.example defers all mail. The markup must stay text.
	busyReply = "451 4.7.1 <img src=x> Greylisted, try again later"
)

// An adminConsole is a cluster, usually of three nodes, and a browser in which an operator has logged in. All
// DNS queries and outbound mail go to stubs on loopback.
type adminConsole struct {
	*nodetest.Cluster
	t      *testing.T
	ctx    context.Context
	dns    *dnsstub.Server
	remote *mxstub.Server // for partner.example and busy.example

	front *nodetest.Node // the node that the browser uses; at first it does not lead the operator's shard
}

func newAdminConsole(t *testing.T) *adminConsole {
	t.Helper()
	return newAdminConsoleOf(t, 3)
}

func newAdminConsoleOf(t *testing.T, nodes int) *adminConsole {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(browser(t)), 10*time.Minute) // these tests visit many pages
	t.Cleanup(cancel)
	c := &adminConsole{t: t, ctx: ctx, dns: dnsstub.Start(t, 0), remote: mxstub.New(t, mxstub.Config{Name: "mx.remote.example"})}
	at := c.remote.Listen("127.0.7.1:0")
	c.dns.Set("mx.remote.example", "A", at.Addr().String())
	c.dns.Set("partner.example", "MX", "10 mx.remote.example.")
	c.dns.Set("busy.example", "MX", "10 mx.remote.example.")
	c.remote.Script(func(line string) (step mxstub.Step) {
		if strings.Contains(line, "@busy.example") {
			step.Reply = busyReply
		}
		return step
	})
	number := 0
	c.Cluster = nodetest.Started(t, nodes, nodetest.Options{Configure: func(cfg *node.Config) {
		number++
		cfg.Limits.UndoSend = 0 // webmail sends immediately
		cfg.Node.Hostname, cfg.Listen.Console = fmt.Sprintf("mx%d.example.org", number), []string{servertest.Address(t)}
		cfg.Listen.HTTP = []string{servertest.Address(t)}
		cfg.Outbound = node.OutboundConfig{
			Resolver: []string{c.dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}, Source: []string{fmt.Sprintf("127.0.8.%d", number)},
		}
	}})
	c.front = c.Nodes()[0]
	c.WaitFor("the operator has the role", func() bool {
		_, err := nodetest.Run(t.Context(), c.front, ops.RoleSet, admin.RoleRequest{Address: operator, Role: admin.Operator})
		return err == nil
	})
	if c.leaderOf(operator) == c.front {
		c.front = c.Nodes()[1]
	}
	c.visit("/")
	c.look("login")
	c.click("Log in", "user", operator, "password", "secret")
	return c
}

// leaderOf returns the node that leads an account's shard.
func (c *adminConsole) leaderOf(address string) (leader *nodetest.Node) {
	c.t.Helper()
	c.WaitFor("the shard of "+address+" has a leader", func() bool {
		u, _ := nodetest.Run(c.t.Context(), c.front, ops.UserShow, admin.Name{Name: address})
		for _, n := range c.Nodes() {
			if n.Name() == u.Leader {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

func (c *adminConsole) visit(path string) {
	c.t.Helper()
	open(c.t, c.ctx, "http://"+c.front.Config.Listen.Console[0]+path)
}

// click fills in fields, given as pairs of name and value, clicks the first button or link with a
// label, and waits for the next page.
func (c *adminConsole) click(label string, fields ...string) {
	c.t.Helper()
	c.clickIn("", label, fields...)
}

// clickIn is like click, within the table row that has a text.
func (c *adminConsole) clickIn(row, label string, fields ...string) {
	c.t.Helper()
	scope := "document"
	if row != "" {
		scope = fmt.Sprintf(`[...document.querySelectorAll("tr")].find(r=>r.textContent.includes(%q))`, row)
	}
	target := fmt.Sprintf(`[...%s.querySelectorAll("main a, main button")].find(e=>e.textContent.trim()===%q)`, scope, label)
	until(c.t, c.ctx, target)
	js := "window.previous=true;"
	for i := 0; i < len(fields); i += 2 {
		js += fmt.Sprintf("%s.form.elements[%q].value=%s;", target, fields[i], strconv.Quote(fields[i+1]))
	}
	script(c.t, c.ctx, js+target+".click()")
	until(c.t, c.ctx, `!window.previous&&document.readyState==="complete"`)
}

func (c *adminConsole) pageText() string {
	c.t.Helper()
	return strings.Join(strings.Fields(ask(c.t, c.ctx, chromedp.Evaluate[string](`document.body.innerText`))), " ")
}

// shows fails the test unless the current page has all of the texts.
func (c *adminConsole) shows(texts ...string) {
	c.t.Helper()
	page := c.pageText()
	for _, s := range texts {
		if !strings.Contains(page, s) {
			c.t.Fatalf("the page lacks %q:\n%s", s, page)
		}
	}
}

// await reloads a page until it has a text.
func (c *adminConsole) await(path, text string) {
	c.t.Helper()
	c.WaitFor(path+" shows "+text, func() bool {
		c.visit(path)
		return strings.Contains(c.pageText(), text)
	})
}

// look checks the current page at both widths, light and dark; see rules.
func (c *adminConsole) look(name string) {
	c.t.Helper()
	rules(c.t, c.ctx, "console "+name)
}

// submit sends a message from a local user.
func (c *adminConsole) submit(from, to, subject string) {
	c.t.Helper()
	conn, err := c.Nodes()[2].Dial("submission")
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	login := base64.StdEncoding.EncodeToString([]byte("\x00" + from + "\x00secret"))
	if _, err := conn.Ask("EHLO client.example.net", "AUTH PLAIN "+login, "MAIL FROM:<"+from+">", "RCPT TO:<"+to+">", "DATA",
		"From: "+from+"\r\nSubject: "+subject+"\r\n\r\nHello\r\n."); err != nil {
		c.t.Fatal(err)
	}
}
