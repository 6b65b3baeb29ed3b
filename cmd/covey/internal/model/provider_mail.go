package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

// A hostedMessage is mail from or to a customer.
type hostedMessage struct {
	author   *customer // nil if it came from the remote server
	account  covey.AccountID
	to       string
	audience []*customer // those who may see it

	outbound  bool // it was accepted for the remote server, and has not arrived
	excused   bool // it need not arrive, because someone may have removed it from the queue
	frozen    bool // the operator holds it
	noForward bool // it reached an account of a pending domain
}

// setMX is "mx accepts|defers".
func (p *provider) setMX(args []string) bool {
	defers := args[0] == "defers"
	if p.mxDefers.Swap(defers) == defers {
		return false
	}
	p.retryQueue()
	return true
}

func (p *provider) mxReply(line string) mxstub.Step {
	if strings.HasPrefix(line, "RCPT") && p.mxDefers.Load() {
		return mxstub.Step{Reply: "450 4.2.2 Mailbox full"}
	}
	return mxstub.Step{}
}

func (p *provider) retryQueue() {
	p.syncDirectory()
	p.changeOutgoing(admin.OutgoingRequest{Change: admin.RetryOutgoing})
}

// queued returns the keys of a customer's queued recipients that are in a state, or in any if that is "".
func (p *provider) queued(c *customer, state string) (keys []string) {
	for _, m := range p.changeOutgoing(admin.OutgoingRequest{Domains: []string{c.domain}}) {
		for _, to := range m.Recipients {
			if state == "" || to.State == state {
				keys = append(keys, queueKey(m, to))
			}
		}
	}
	return keys
}

func queueKey(m admin.Outgoing, to admin.OutgoingRecipient) string {
	return m.Delivery + " " + to.Address
}

// settleQueues waits until all queued mail is held or has been deferred.
func (p *provider) settleQueues() {
	var busy string
	err := poll(func() bool {
		busy = p.busy()
		if busy == "" {
			busy = p.busy() // a message that moves between the queues can evade one scan
		}
		return busy == ""
	})
	if err != nil {
		p.t.Fatalf("the queues do not settle: %s", busy)
	}
}

func (p *provider) busy() string {
	for _, q := range call(p.world, ops.QueueList, admin.QueueRequest{}).Deliveries {
		if q.Tries == 0 {
			return fmt.Sprintf("%+v", q)
		}
	}
	for _, m := range p.outgoing() {
		for _, to := range m.Recipients {
			deferred := to.State == "waiting" && time.Until(*to.Next) > 0
			if to.State != "held" && !deferred {
				return fmt.Sprintf("from <%s>: %+v", m.Sender, to)
			}
		}
	}
	return ""
}

// admitQueued lets the owner of an active domain get the mail for it that is still queued.
func (p *provider) admitQueued() {
	for _, m := range p.mail {
		if c := p.ownerOf(domainOf(m.to)); m.outbound && c != nil && !c.pending {
			m.audience = append(m.audience, c)
			m.excused = true
		}
	}
}

// excuse notes that a customer's queued mail may have been removed or held.
func (p *provider) excuse(c *customer) {
	for _, m := range p.mail {
		m.excused = m.excused || m.author == c
	}
}

// checkSent checks the mail that the remote server has accepted during a step.
func (p *provider) checkSent() {
	all := p.remote.Mails()
	for _, mail := range all[p.checked:] {
		it := identify(string(mail.Data))
		for _, to := range mail.To {
			p.checkCopy(it.message, it.kind, inBrackets(to))
		}
	}
	p.checked = len(all)
}

func (p *provider) checkCopy(name string, kind itemKind, to string) {
	m := p.mail[name]
	var sender *customer
	if mark := customerMark.FindStringSubmatch(to); mark != nil {
		sender = p.customer(mark[1])
	}
	direct := m != nil && m.author != nil && m.to == to && kind == original
	if direct {
		sender = m.author
		m.outbound = false
	} else if sender != nil && kind == original {
		p.countRecipient(sender)
	}
	owner := p.ownerOf(domainOf(to))
	switch {
	case owner != nil && !owner.pending:
		p.failf(customersApart, "%s for the active domain of %s went to its MX", name, owner.name)
	case sender != nil && sender.suspended && !sender.left:
		p.failf(imposedStays, "%s sent %s to %s while it was suspended", sender.name, name, to)
	case direct && (m.frozen || p.holds[m.account]) && !sender.left:
		p.failf(imposedStays, "%s was sent although the operator holds it", name)
	case m != nil && m.noForward && kind != report:
		p.failf(imposedStays, "an account of a pending domain forwarded or answered %s", name)
	case m != nil && sender != nil && !slices.ContainsFunc(m.audience, func(c *customer) bool { return c == sender || c.targets[sender.domain] }):
		p.failf(customersApart, "%s went to %s, which is an address of %s", name, to, sender.name)
	}
}

// countRecipient counts a recipient in another domain. A run is too short for the allowance to grow back.
func (p *provider) countRecipient(c *customer) {
	c.sent++
	if c.sent > c.hourly*len(p.cluster.Nodes()) {
		p.failf(withinPlan, "%s has sent to %d recipients, with a limit of %d per node", c.name, c.sent, c.hourly)
	}
}

func (p *provider) checkAllSent() {
	for name, m := range p.mail {
		if m.outbound && !m.excused {
			p.failf(nothingLost, "%s has not reached the MX of %s", name, m.to)
		}
	}
}

// transmit sends a message, and returns the reply that rejected or deferred it.
func (p *provider) transmit(c *mailclient.Conn, name, from, to string) error {
	defer c.Close()
	text := (&message{name: name, from: from}).text(to, "plain")
	_, err := c.Ask("MAIL FROM:<"+from+">", "RCPT TO:<"+to+">", "DATA", text+".", "QUIT")
	if err != nil && mailclient.Code(err) == "" {
		p.must(err)
	}
	return err
}

// write is "write ADDRESS MESSAGE ADDRESS". A user submits a message to another domain.
func (p *provider) write(args []string) bool {
	from, name, to := args[0], args[1], args[2]
	u, c := p.account(from)
	canLogIn := c != nil && p.loginOK[u.ID] && !u.Disabled && u.Blocked == ""
	revealsMark := domainOf(to) != remoteDomain && customerMark.MatchString(from+to)
	if !canLogIn || revealsMark || p.mail[name] != nil || domainOf(to) == c.domain {
		return false
	}
	m := &hostedMessage{author: c, account: u.ID, to: to, audience: []*customer{c}}
	p.mail[name] = m
	conn, err := p.login("submission", from, c.password())
	if c.suspended {
		if err == nil {
			conn.Close()
			p.failf(imposedStays, "%s logged in while it was suspended", from)
		}
		return true
	}
	p.must(err)
	receiver := p.ownerOf(domainOf(to))
	local := receiver != nil && !receiver.pending
	if local {
		m.audience = append(m.audience, receiver)
	}
	err = p.transmit(conn, name, from, to)
	_, held := c.view.Holds[from]
	mayBeLimited := c.sent >= c.hourly || len(c.targets) > 0 // forwards count too, also while they are queued
	switch {
	case err == nil && c.pending:
		p.failf(imposedStays, "%s sent mail while its domain was pending", from)
	case err == nil:
		p.countRecipient(c)
		m.outbound = !local
		m.excused = held && !p.holds[u.ID]
	case c.pending, held, mayBeLimited && strings.HasPrefix(mailclient.Code(err), "4"):
		p.checkVisible(c, "a reply", err.Error())
	case !local || p.hasMailbox(to):
		p.failf(nothingLost, "mail from %s to %s was not accepted: %v", from, to, err)
	}
	if err == nil && local && !held {
		p.checkArrival(name, to)
	}
	return true
}

// deliver is "deliver MESSAGE ADDRESS". The remote server sends a message, whatever the domain's state.
func (p *provider) deliver(args []string) bool {
	name, to := args[0], args[1]
	c := p.ownerOf(domainOf(to))
	if c == nil || p.mail[name] != nil {
		return false
	}
	u, _ := p.account(to)
	p.mail[name] = &hostedMessage{to: to, audience: []*customer{c}, noForward: c.pending && u.ID != 0}
	conn, err := p.front().Dial("smtp")
	p.must(err)
	_, err = conn.Ask("EHLO mx." + remoteDomain)
	p.must(err)
	if err = p.transmit(conn, name, c.name+"-fan@"+remoteDomain, to); err == nil {
		p.checkArrival(name, to)
	} else if p.hasMailbox(to) {
		p.failf(nothingLost, "mail for %s was not accepted: %v", to, err)
	}
	return true
}

func (p *provider) hasMailbox(addr string) bool {
	u, c := p.account(addr)
	return c != nil && !u.Disabled
}

func (p *provider) checkArrival(name, to string) {
	if !p.hasMailbox(to) {
		return
	}
	u := call(p.world, ops.UserShow, admin.Name{Name: to})
	if poll(func() bool { return strings.Contains(p.mailOf(u), "["+name+"]") }) != nil {
		p.failf(nothingLost, "%s is not in the mailbox of %s", name, to)
	}
}
