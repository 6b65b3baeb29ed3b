package storage

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
)

// outgoingMessage returns an outbound message without its recipients, or nil if it does not exist.
func (m *machine) outgoingMessage(number uint64) *OutgoingMessage {
	if number > m.entry.Index {
		return nil
	}
	return m.t.outgoing(number)
}

// recipient returns a recipient of an outbound message, or nil if it does not exist.
func (m *machine) recipient(message uint64, n uint32) *OutgoingRecipient {
	if message > m.entry.Index || n >= maxRows {
		return nil
	}
	return m.t.recipient(keyOf(message, n))
}

// changeRecipients calls fn for each selected recipient that exists. It stores the recipients for
// which fn returns true and returns their numbers. If all are finished, it deletes the message.
func (m *machine) changeRecipients(s Selection, fn func(*OutgoingMessage, *OutgoingRecipient) bool) (changed []uint32) {
	msg := m.outgoingMessage(s.Message)
	if msg == nil || m.locked(msg) {
		return nil
	}
	unfinished := msg.Unfinished
	for _, n := range s.Recipients {
		rcpt := m.recipient(s.Message, n)
		if rcpt == nil {
			continue
		}
		before := rcpt.State
		if !fn(msg, rcpt) {
			continue
		}
		changed = append(changed, n)
		if before.pending() && !rcpt.State.pending() {
			m.outgoing.waiting--
		}
		if !before.finished() && rcpt.State.finished() {
			unfinished--
		}
		if unfinished == 0 {
			m.dropOutgoing(msg)
			m.t.ref(covey.BodyID(msg.Number), -1)
			return changed
		}
		m.t.putRecipient(s.Message, rcpt)
		m.outgoingChanges.note(rcpt)
	}
	if unfinished < msg.Unfinished {
		msg.Unfinished = unfinished
		m.t.putUnfinished(msg)
	}
	settleJournal(m, msg)
	return changed
}

// dropOutgoing deletes the rows of a message. The caller must already have subtracted the message's
// recipients from m.outgoing.waiting, and must release the message's reference to its body.
func (m *machine) dropOutgoing(msg *OutgoingMessage) {
	m.outgoing.messages--
	m.outgoing.recipients -= m.t.dropOutgoing(msg.Number)
	if !msg.NotBefore.IsZero() { // only a scheduled message can have a copyRecord
		m.t.dropRecord(copyID(msg.Account, msg.Number))
	}
}

func (r *Result) addOutgoing(message uint64, recipients []uint32) {
	if len(recipients) > 0 {
		r.Outgoing = append(r.Outgoing, Selection{message, recipients})
	}
}

func countSelected(list []Selection) (n int) {
	for _, s := range list {
		n += len(s.Recipients)
	}
	return n
}

func (m *machine) attempt(c *Attempt, r *Result) error {
	if c.Node == 0 {
		return covey.Errorf(covey.Invalid, "attempt has no node ID")
	}
	if err := checkSelectedCount(countSelected(c.Messages)); err != nil {
		return err
	}
	m.advanceClock(c.Time)
	for _, s := range c.Messages {
		r.addOutgoing(s.Message, m.changeRecipients(s, func(_ *OutgoingMessage, rcpt *OutgoingRecipient) bool {
			if rcpt.triedBy(c.Node, c.Time) {
				return true
			}
			if rcpt.State != Waiting || rcpt.Held || rcpt.Due.After(c.Time) {
				return false
			}
			rcpt.State, rcpt.Node, rcpt.Begun = Trying, c.Node, c.Time
			rcpt.Tries++
			return true
		}))
	}
	return nil
}

// triedBy reports whether the given node started the current attempt at the given time.
func (rcpt *OutgoingRecipient) triedBy(node covey.NodeID, begun time.Time) bool {
	return rcpt.State == Trying && rcpt.Node == node && seconds(rcpt.Begun) == seconds(begun)
}

// end ends the attempt in progress, if any, and sets the recipient's state to s.
func (rcpt *OutgoingRecipient) end(s RecipientState) {
	rcpt.State, rcpt.Node, rcpt.Begun = s, 0, time.Time{}
}

func (m *machine) outcome(c *Outcome, r *Result) error {
	selected := 0
	for i := range c.Results {
		res := &c.Results[i]
		selected += len(res.Recipients)
		if res.End > AcceptedNoDSN {
			return covey.Errorf(covey.Invalid, "invalid attempt result %d", res.End)
		}
		if len(res.Reply) > maxReplyText {
			return tooLong("remote server reply", maxReplyText)
		}
	}
	if err := checkSelectedCount(selected); err != nil {
		return err
	}
	for i := range c.Results {
		res := &c.Results[i]
		r.addOutgoing(res.Message, m.changeRecipients(res.Selection, func(msg *OutgoingMessage, rcpt *OutgoingRecipient) bool {
			if res.accepted() && rcpt.State.delivered() || !res.accepted() && !rcpt.triedBy(c.Node, c.Time) {
				return false
			}
			res.apply(msg, rcpt)
			return true
		}))
	}
	return nil
}

func (res *AttemptResult) accepted() bool { return res.End == Accepted || res.End == AcceptedNoDSN }

// apply updates a recipient with the result of an attempt.
func (res *AttemptResult) apply(msg *OutgoingMessage, rcpt *OutgoingRecipient) {
	if res.Reply != "" {
		rcpt.SetReply(res.Reply)
	}
	switch res.End {
	case NotBegun:
		rcpt.end(Waiting)
		rcpt.Tries--
	case Accepted:
		rcpt.end(Delivered)
	case PutOff:
		rcpt.end(Waiting)
		rcpt.Due = res.Until
	case Refused:
		rcpt.end(msg.failureState(rcpt))
	case AcceptedNoDSN:
		rcpt.end(msg.successState(rcpt))
	}
}

// failureState returns the state of a recipient that failed permanently: Failed if a bounce must be
// sent, and Done otherwise.
func (msg *OutgoingMessage) failureState(rcpt *OutgoingRecipient) RecipientState {
	if msg.Sender == "" && !rcpt.Forwarded() || rcpt.Notify != 0 && rcpt.Notify&NotifyFailure == 0 {
		return Done
	}
	return Failed
}

// successState returns the state of a recipient whose server accepted the message but does not
// support DSN. A sender who has already received a bounce gets no second report.
func (msg *OutgoingMessage) successState(rcpt *OutgoingRecipient) RecipientState {
	if msg.Sender == "" || rcpt.Notify&NotifySuccess == 0 || rcpt.State == Done {
		return Delivered
	}
	return Relayed
}

func (m *machine) changeOutgoing(c *ChangeOutgoing, r *Result) error {
	if c.Change > GiveUp {
		return covey.Errorf(covey.Invalid, "invalid outbound queue operation %d", c.Change)
	}
	if len(c.Reason) > maxReplyText {
		return tooLong("reason", maxReplyText)
	}
	if msg := m.outgoingMessage(c.Message); msg == nil {
		return covey.Errorf(covey.NotFound, "outbound message %d", c.Message)
	} else if m.locked(msg) {
		return accountMoved(msg.Account)
	}
	for _, n := range c.Recipients {
		if m.recipient(c.Message, n) == nil {
			return covey.Errorf(covey.NotFound, "message %d has no recipient %d", c.Message, n)
		}
	}
	if len(c.Recipients) == 0 {
		c.Recipients = ordinaryNumbers(m, c.Message)
	}
	m.advanceClock(c.Time)
	r.addOutgoing(c.Message, m.changeRecipients(c.Selection, c.changeRecipient))
	return nil
}

func (c *ChangeOutgoing) changeRecipient(msg *OutgoingMessage, rcpt *OutgoingRecipient) bool {
	switch c.Change {
	case Hold, Release:
		if rcpt.dormant() {
			return false
		}
		if c.Change == Hold && isHoldMark(c.Reason) {
			return rcpt.holdWithMark(c.Reason)
		}
		if rcpt.Suspended() || c.Reason == fixedtext.DomainSuspended || c.Reason == fixedtext.DomainResumed {
			return c.changeSuspension(rcpt)
		}
		held := c.Change == Hold
		if rcpt.Held == held || !rcpt.State.pending() || c.Reason == fixedtext.AccountHeld && rcpt.State == Trying {
			return false
		}
		rcpt.Held = held
		if c.Reason == fixedtext.AccountHeld || c.Reason == fixedtext.AccountReleased {
			rcpt.Reply = c.Reason
		} else if isHoldMark(rcpt.Reply) {
			rcpt.Reply = ""
		}
	case Retry:
		due := c.Time
		if due.Before(msg.NotBefore) {
			due = msg.NotBefore
		}
		if rcpt.State != Waiting || !rcpt.Due.After(due) {
			return false
		}
		rcpt.Due = due
	case Remove:
		if rcpt.State.finished() {
			return false
		}
		rcpt.end(rcpt.State.reported())
	case GiveUp:
		if !rcpt.State.pending() {
			return false
		}
		if c.Reason != "" {
			rcpt.Reply = c.Reason
		}
		rcpt.end(msg.failureState(rcpt))
	}
	return true
}

func isHoldMark(reply string) bool {
	return reply == fixedtext.HeldByOperator || reply == fixedtext.HeldByDomainAdmin
}

// holdWithMark holds a recipient, records who did so, and reports whether that changed anything.
func (rcpt *OutgoingRecipient) holdWithMark(mark string) bool {
	marked := rcpt.Held && (rcpt.Reply == mark || rcpt.Reply == fixedtext.HeldByOperator)
	if marked || !rcpt.State.pending() {
		return false
	}
	rcpt.Held = true
	rcpt.Reply = mark
	return true
}

func (m *machine) withdraw(c *Withdraw, r *Result) error {
	msg := m.outgoingMessage(c.Message)
	if msg == nil || c.Account == 0 || msg.Account != c.Account || msg.Unfinished == len(pendingJournal(m, c.Message)) {
		return covey.Errorf(covey.NotFound, "outbound message %d of account %d", c.Message, c.Account)
	}
	to, err := m.target(c.Account, c.Mailbox)
	if err != nil {
		return err
	}
	if err := to.checkUIDSpace(1); err != nil {
		return err
	}
	flags, keywords, err := canonicalFlags(to.existing, c.Flags)
	if err != nil {
		return err
	}
	var list []string
	for _, rcpt := range m.t.recipients(c.Message) {
		if rcpt.IsJournal() {
			continue
		}
		if rcpt.Tries > 0 || rcpt.State.delivered() {
			return covey.Errorf(covey.Denied, "message %d may already have been sent", c.Message)
		}
		list = append(list, rcpt.Address)
	}
	body := covey.BodyID(c.Message)
	refs, err := m.referencesOf(body)
	if err != nil {
		return err
	}
	extents, _ := m.t.extents(body)
	draft := m.planDraftRestore(msg, c.Mailbox, c.Flags)
	m.advanceClock(c.Time)
	m.t.ref(body, 1) // for the restored message
	if len(pendingJournal(m, c.Message)) == 0 {
		m.removeOutgoing(c.Message)
	} else {
		removeRecipients(m, c.Message)
	}
	m.unconfirmed.withdraw(remotePlacement(msg.Hash, hashAddresses(list)), c.Message)
	if draft != nil {
		m.t.ref(body, -1)
		m.applyDraftMove(draft, r)
		return nil
	}
	m.storeMessage(to, keywords, &Message{
		Flags: flags, Date: msg.Time, Size: sizeOf(extents), Body: body, Conversation: m.assignConversation(c.Account, refs),
	}, r)
	return nil
}
