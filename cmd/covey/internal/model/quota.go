package model

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// fill is "fill PERSON MESSAGE". It uploads a message and lowers the quota to less than its size.
func fill(w *world, args []string) bool {
	p := w.user(args[0])
	// A quota would purge deleted mail, and whether a second crossing counts depends on timing.
	if p == nil || p.hasDeleted || p.wasFull || len(p.forward) > 0 || len(w.stranded) > 0 || w.messages[args[1]] != nil {
		return false
	}
	m := w.newMessage(args[1], nil)
	c := w.mustLogin("imap", p)
	defer c.Close()
	_, err := c.Append("INBOX", m.text(p.address, "plain")+strings.Repeat("ballast\r\n", 500))
	w.must(err)
	p.mail.at(item{kind: original, message: m.name}).add()

	p.wasFull = true
	w.restriction = restriction{full: p, warnings: notices(w, p, quotaWarning) + 1}
	w.covey("user", "set", p.address, "--quota", "4KiB")
	awaitNotices(w, p, quotaWarning, w.warnings)
	awaitFull(w, p)
	return true
}

// awaitFull waits until every node lists a person, and defers their mail.
func awaitFull(w *world, p *person) {
	for _, n := range w.running() {
		err := poll(func() bool {
			list, _ := callNode(w, n, ops.UserNearlyFull, admin.NearlyFullRequest{}) // empty after an error
			if len(list.Accounts) != 1 || list.Accounts[0].Address != p.address {
				return false
			}
			c, err := n.Dial("smtp")
			w.must(err)
			defer c.Close()
			_, err = c.Ask("EHLO mx."+remoteDomain, "MAIL FROM:<"+remoteAccepts+">", "RCPT TO:<"+p.address+">")
			return isOverQuota(err)
		})
		if err != nil {
			w.failf(limitsApply, "a node does not list only %s as full, or does not defer their mail", p.name)
		}
	}
}

func isOverQuota(err error) bool { return strings.HasPrefix(mailclient.Code(err), "452") }

// reachesFull reports whether an address may lead to the full mailbox.
func reachesFull(w *world, addr string) bool {
	if w.full == nil {
		return false
	}
	r := w.route(addr)
	for _, domain := range slices.Clone(r.fallbacks) {
		r.postmaster(domain)
	}
	return slices.Contains(r.passed, w.full)
}

// unfill is "unfill". It lifts the quota, so the copies that have waited must arrive.
func unfill(w *world, _ []string) bool {
	p := w.full
	if p == nil {
		return false
	}
	awaitFull(w, p)
	for _, command := range [][]string{{"status"}, {"user", "list", "--nearly-full", domainOf(p.address)}} {
		if out := w.covey(command...); !strings.Contains(out, p.address) {
			w.t.Fatalf("covey %s does not name %s:\n%s", command[0], p.address, out)
		}
	}
	w.checkMailboxes() // everyone else has their copies already
	if n := notices(w, p, quotaWarning); n != w.warnings {
		w.failf(limitsApply, "%s has %d quota warnings, want %d", p.name, n, w.warnings)
	}
	w.covey("user", "set", p.address, "--quota", "0")
	w.lift()
	return true
}
