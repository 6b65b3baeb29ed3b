package storage

import "github.com/covey-mail/covey/internal/fixedtext"

// Suspended reports whether nothing but the suspension of a domain holds the recipient. See ChangeOutgoing.
func (rcpt *OutgoingRecipient) Suspended() bool {
	return rcpt.Held && rcpt.Reply == fixedtext.DomainSuspended
}

// changeSuspension applies a Hold or Release that concerns a suspension, and reports whether the recipient changed.
func (c *ChangeOutgoing) changeSuspension(rcpt *OutgoingRecipient) bool {
	switch {
	case c.Reason == fixedtext.DomainSuspended:
		if rcpt.Held || rcpt.State != Waiting {
			return false
		}
		rcpt.Held, rcpt.Reply = true, c.Reason
	case !rcpt.Suspended() || !rcpt.State.pending():
		return false
	case c.Reason == fixedtext.DomainResumed:
		rcpt.Held, rcpt.Reply = false, c.Reason
	case c.Change == Release:
		return false
	case c.Reason == fixedtext.AccountHeld:
		rcpt.Reply = c.Reason
	default:
		rcpt.Reply = ""
	}
	return true
}
