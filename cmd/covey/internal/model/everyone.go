package model

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A staffList is the list of everyone in a domain. Only the operations in this file use its address.
type staffList struct {
	named   bool // posting is limited to the senders
	senders map[*person]covey.AccountID
}

func staffAddress(domain string) string { return "everyone@" + domain }

// staffList returns a domain's list, and creates it on first use.
func (w *world) staffList(domain string) *staffList {
	if w.staffLists[domain] == nil {
		call(w, ops.AliasAdd, admin.Alias{Address: staffAddress(domain), Everyone: new(true)})
		w.staffLists[domain] = &staffList{senders: make(map[*person]covey.AccountID)}
	}
	return w.staffLists[domain]
}

// toggleSender is "sender PERSON DOMAIN". It names the person as a sender, or removes them if they are one.
func (w *world) toggleSender(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil {
		return false
	}
	list, req := w.staffList(args[1]), admin.SendersRequest{Address: staffAddress(args[1]), Senders: []string{p.address}}
	if list.senders[p] == p.id {
		call(w, ops.AliasSendersRemove, req)
		delete(list.senders, p)
		return true
	}
	call(w, ops.AliasSendersAdd, req)
	list.named, list.senders[p] = true, p.id
	return true
}

// announce is "announce PERSON MESSAGE DOMAIN". It writes to everyone in the domain.
func (w *world) announce(args []string) bool {
	p, domain, to := w.user(args[0]), args[2], staffAddress(args[2])
	if p == nil || w.degraded() || w.messages[args[1]] != nil {
		return false
	}
	list, m, r := w.staffList(domain), w.newMessage(args[1], p), &route{w: w}
	for _, member := range w.people {
		if member.readable() && domainOf(member.address) == domain {
			r.account(member)
		}
	}
	allowed := list.named && list.senders[p] == p.id || !list.named && domainOf(p.address) == domain
	c := w.mustLogin("submission", p)
	defer c.Close()
	switch _, err := c.Ask("MAIL FROM:<"+m.from+"> RET=FULL", "RCPT TO:<"+to+">", "DATA", m.text(to, "plain")+".", "QUIT"); {
	case err == nil && !allowed:
		w.failf(rightPerson, "%s posted to %s", p.name, to)
	case err == nil:
		w.accept(m, r)
	case allowed && len(r.passed) > 0:
		w.failf(nothingLost, "mail from %s for %s was rejected: %v", p.name, to, err)
	}
	return true
}
