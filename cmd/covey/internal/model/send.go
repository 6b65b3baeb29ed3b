package model

import (
	"fmt"
	"strings"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// newMessage returns a message from a person or, if that is nil, from a remote address of its own. It
// returns nil if the name is in use.
func (w *world) newMessage(name string, sender *person) *message {
	if w.messages[name] != nil {
		return nil
	}
	m := &message{name: name, from: name + "@" + remoteDomain, sender: sender}
	if sender != nil {
		m.from = sender.address
	}
	w.messages[name] = m
	return m
}

// text returns the message in one of the forms plain, no-id and spam.
func (m *message) text(to, form string) string {
	header := fmt.Sprintf("From: %s\r\nTo: %s\r\nDate: Mon, 05 Jan 2026 10:00:00 +0000\r\nSubject: [%s]\r\n", m.from, to, m.name)
	if form != "no-id" {
		header += "Message-ID: <" + m.name + "@model.test>\r\n"
	}
	if form == "spam" {
		header += "X-Spam-Flag: YES\r\n" // honored, because loopback is trusted
	}
	return header + "\r\nThis is [" + m.name + "].\r\n"
}

// transact sends a message and returns the recipients for which it may have been stored.
func (w *world) transact(c *mailclient.Conn, m *message, mail string, to []string, text string) (accepted []string) {
	_, err := c.Ask(mail)
	w.must(err)
	for _, addr := range to {
		_, err := c.Ask("RCPT TO:<" + addr + ">")
		switch code := mailclient.Code(err); {
		case err == nil:
			accepted = append(accepted, addr)
		case strings.HasPrefix(code, "5"):
			w.checkRejection(addr, err)
		case isOverQuota(err) && m.sender != nil:
			w.failf(limitsApply, "mail from %s, who has logged in, was deferred for %s: %v", m.sender.name, addr, err)
		case isOverQuota(err) && reachesFull(w, addr):
		case code == "" || !w.degraded() && len(w.route(addr).keepers) > 0:
			w.must(err)
		}
	}
	if len(accepted) == 0 {
		return nil
	}
	_, err = c.Ask("DATA", text+".")
	if strings.HasPrefix(mailclient.Code(err), "5") && len(w.route(accepted...).fallbacks) > 0 {
		return nil // spam, with no postmaster to keep it
	}
	if m.unacknowledged = strings.HasPrefix(mailclient.Code(err), "4") && w.degraded(); !m.unacknowledged {
		w.must(err)
	}
	_, _ = c.Ask("QUIT") // shows Covey that the reply has arrived, so that it expects no resend
	return accepted
}

// checkRejection fails if a rejected address has somebody behind it.
func (w *world) checkRejection(addr string, err error) {
	r := w.route(addr)
	if isPostmaster(addr) || domainOf(addr) == remoteDomain || !r.vague && len(r.passed) > 0 {
		w.failf(nothingLost, "mail for %s was rejected: %v", addr, err)
	}
}

// receive is "receive MESSAGE ADDRESS,ADDRESS… plain|no-id|spam".
func (w *world) receive(args []string) bool {
	m := w.newMessage(args[0], nil)
	if m == nil {
		return false
	}
	m.spam = args[2] == "spam"
	c, err := w.front().Dial("smtp")
	w.must(err)
	defer c.Close()
	_, err = c.Ask("EHLO mx." + remoteDomain)
	w.must(err)
	if to := w.transact(c, m, "MAIL FROM:<"+m.from+">", strings.Split(args[1], ","), m.text(args[1], args[2])); to != nil {
		w.accept(m, w.route(to...))
	}
	return true
}

// receiveMany is "receive-many MESSAGE PERSON plain|no-id". The messages are MESSAGE.1 and so on.
func (w *world) receiveMany(args []string) bool {
	p := w.activePerson(args[1])
	if p == nil || w.newMessage(args[0], nil) == nil {
		return false
	}
	for i := range 8 {
		w.receive([]string{fmt.Sprint(args[0], ".", i+1), p.address, args[2]})
	}
	return true
}

// send is "send PERSON MESSAGE ADDRESS".
func (w *world) send(args []string) bool {
	m, accepted := w.submit(args, "")
	if accepted {
		w.accept(m, w.route(args[2]))
	}
	return m != nil
}

// submit submits a message. It returns nil if the step does not apply.
func (w *world) submit(args []string, params string) (m *message, accepted bool) {
	p := w.user(args[0])
	if p == nil {
		return nil, false
	}
	if m = w.newMessage(args[1], p); m == nil {
		return nil, false
	}
	c := w.mustLogin("submission", p)
	defer c.Close()
	return m, w.transact(c, m, "MAIL FROM:<"+m.from+"> RET=FULL"+params, args[2:], m.text(args[2], "plain")) != nil
}

// sendAs is "send-as OWNER DELEGATE MESSAGE ADDRESS". The delegate uses their own login.
func (w *world) sendAs(args []string) bool {
	owner, delegate := w.activePerson(args[0]), w.user(args[1])
	if owner == nil || delegate == nil || owner == delegate || w.degraded() || w.messages[args[2]] != nil {
		return false
	}
	m := w.newMessage(args[2], owner)
	m.delegate = delegate
	c := w.mustLogin("submission", delegate)
	defer c.Close()
	mail, shared := "MAIL FROM:<"+m.from+"> RET=FULL", w.shares[[2]*person{owner, delegate}]
	if !shared || owner.disabled {
		failed := rightPerson
		if shared {
			failed = revoked
		}
		if _, err := c.Ask(mail, "RCPT TO:<"+remoteAccepts+">", "DATA", m.text(remoteAccepts, "plain")+"."); err == nil {
			w.failf(failed, "%s sent a message as %s", delegate.name, owner.name)
		}
	} else if w.transact(c, m, mail, args[3:], m.text(args[3], "plain")) != nil {
		w.accept(m, w.route(args[3]))
	}
	return true
}

// endDeferral is "remote accepts|rejects". The remote server decides about the mail that it has
// deferred, and afterwards defers again.
func (w *world) endDeferral(args []string) bool {
	deferred := w.deferred
	if len(deferred) == 0 {
		return false
	}
	like := remoteRejects
	if args[0] == "accepts" {
		like = remoteAccepts
	}
	w.deferred = nil
	w.deferral.Store(&like)
	for _, route := range deferred {
		route()
	}
	w.changeOutgoing(admin.OutgoingRequest{To: remoteDefers, Change: admin.RetryOutgoing})
	w.settle()
	w.deferral.Store(nil)
	return true
}
